/* Reads a key's readings, and finds their episodes.
 *
 * A scan starts and stops only where the key is *quiet*: the condition does not hold, and neither an episode nor a
 * stored alert is within its cooldown. Nothing on one side of such a time depends on the other side. The scan that
 * reaches the newest reading becomes the live one, which later readings continue. */
#include <math.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "gateway/alerts/runner__.h"
#include "protocol/event_time/backdated.h"

constexpr uint64_t SLICE_READINGS = 20000;          /* then other keys get their turn */
constexpr uint64_t JITTER_NS = NS_PER_S;            /* a value lasts only once the next one is this overdue */
constexpr uint64_t OUTAGE_NS = 5 * NS_PER_S;        /* from a reading to the runner's start */
constexpr uint64_t AFTER_OUTAGE_NS = 20 * NS_PER_S; /* for the readings that were buffered meanwhile */
constexpr uint64_t PAUSE_FACTOR = 4;                /* a key's changes take at most a fifth of the time */

struct scan {
    struct runner *runner;
    struct subject *subject;
    struct episodes episodes;
    struct episode_reading passed; /* usable or not */
    struct found found;
    uint64_t count;
    uint64_t changed_to; /* it may stop after this time; 0: it continues the live scan */
    uint64_t busy_until; /* it is known not to be quiet before this */
    bool has_stopped, lacks_memory;
};

/* False: it tells nothing about the condition. */
static bool read_version(struct runner *runner, const struct subject *subject, const struct sluice_object *version,
                         struct episode_reading *out)
{
    *out = (struct episode_reading){.time = subject->by_commit ? version->time_ns : version->object_time_ns,
                                    .commit = version->time_ns,
                                    .version = version->version,
                                    .number = NAN};
    if (version->deleted || out->time < BACKDATED_ABSOLUTE_NS)
        return out->time >= BACKDATED_ABSOLUTE_NS;
    const enum alert_finding finding =
        version->data == nullptr
            ? ALERT_UNUSABLE
            : alert_rule_test(&runner->rule, (struct json_text){version->data, version->data_size}, &out->number);
    *(finding == ALERT_UNUSABLE ? &runner->has_unusable : &runner->has_usable) = true;
    out->holds = finding == ALERT_HOLDS;
    return finding != ALERT_UNUSABLE;
}

static bool walk(struct scan *self, struct sluice_history request, alert_store__visit visit)
{
    request.values = true;
    request.by_object_time = !self->subject->by_commit;
    return alert_store__walk(self->runner->store, self->subject->key, request, visit, self) &&
           (!self->lacks_memory || alert_store__no_memory(self->runner->store));
}

/* --- Quiet times --- */

/* The alert that is within its cooldown at that time, and has started before `before`. */
static const struct alert *busy_with(const struct scan *self, uint64_t time, uint64_t before)
{
    const uint64_t cooldown = MAX(self->runner->rule.cooldown_ns, 1);
    for (const struct alert *each = self->subject->alerts; each != nullptr; each = each->next)
        if (each->state != ALERT_RETRACTED && each->cause.time < before &&
            (each->state == ALERT_OPEN || each->end + cooldown > time))
            return each;
    return nullptr;
}

static bool step_back(void *arg, const struct sluice_object *version)
{
    struct scan *self = arg;
    struct episode_reading reading;
    if (!read_version(self->runner, self->subject, version, &reading))
        return ++self->count < SLICE_READINGS;
    self->found.from = reading.holds ? reading.time : self->found.from;
    return reading.holds;
}

/* Moves `found.from` back until the key was quiet before it. */
static bool find_start(struct scan *self)
{
    for (uint64_t before = 0; before != self->found.from && self->found.from > 1;) {
        before = self->found.from;
        const struct alert *alert = busy_with(self, before, before);
        if (alert != nullptr)
            self->found.from = alert->cause.time;
        else if (!walk(self, (struct sluice_history){.time_to_ns = before - 1, .descending = true}, step_back))
            return false;
    }
    self->count = 0;
    return true;
}

static bool may_stop(struct scan *self, uint64_t time)
{
    const struct subject *subject = self->subject;
    if (self->changed_to == 0)
        return self->count >= SLICE_READINGS;
    if ((time <= self->changed_to && self->count < SLICE_READINGS) || self->episodes.last.holds ||
        self->episodes.is_open || time < self->busy_until || !subject->is_live ||
        time >= episodes_settled(&subject->live))
        return false;
    const struct alert *alert = busy_with(self, time, time + 1);
    if (alert != nullptr)
        self->busy_until = alert->state == ALERT_OPEN ? UINT64_MAX : alert->end + self->runner->rule.cooldown_ns;
    return alert == nullptr;
}

/* --- Forward --- */

static void add_episode(struct scan *self, const struct episode *episode)
{
    self->lacks_memory |= bytes_append(&self->found.episodes, episode, sizeof(*episode)) != SLUICE_OK;
}

static bool step_forward(void *arg, const struct sluice_object *version)
{
    struct scan *self = arg;
    struct episode_reading reading;
    struct episode closed;
    const bool is_usable = read_version(self->runner, self->subject, version, &reading);
    if (reading.time == self->passed.time && reading.version <= self->passed.version)
        return true;
    /* A clock that was wrong for a moment must not make every later value last until then. */
    if (reading.time > reading.commit + BACKDATED_SKEW_NS && self->passed.commit > reading.commit)
        return true;
    if (reading.time > self->passed.time && may_stop(self, self->passed.time)) {
        self->has_stopped = true;
        return false;
    }
    self->passed = reading;
    self->count++;
    if (is_usable && episodes_add(&self->episodes, reading, &closed))
        add_episode(self, &closed);
    return !self->lacks_memory;
}

/* --- The present --- */

/* When the last value will have lasted until `time`. That counts from its arrival, since readings can lag. */
static uint64_t lasted_at(const struct scan *self, uint64_t time)
{
    const struct episode_reading *last = &self->episodes.last;
    const uint64_t due = last->commit + (time - MIN(time, last->time)) + JITTER_NS;
    const uint64_t started = self->runner->started_ns;
    return last->holds && last->commit + OUTAGE_NS < started ? MAX(due, started + AFTER_OUTAGE_NS) : due;
}

static bool was_raised(const struct scan *self)
{
    for (const struct alert *each = self->subject->alerts; each != nullptr; each = each->next)
        if (each->state == ALERT_OPEN && each->cause.time == self->episodes.stretch.time)
            return true;
    return false;
}

/* `now` is 0 unless the key had no further reading then. The next one may still be older than what is assumed here, so
 * the live scan stays as it is. */
static void add_present(struct scan *self, uint64_t now)
{
    struct episodes present = self->episodes;
    struct episode closed;
    const uint64_t due = episodes_due(&present);
    const bool has_lasted = due != 0 && (lasted_at(self, due) <= now || (present.last.holds && was_raised(self)));
    if (has_lasted && episodes_advance(&present, due, &closed))
        add_episode(self, &closed);
    if (present.is_open)
        add_episode(self, &present.open);
    self->found.is_last_open = present.is_open;
    self->subject->due_ns = due != 0 && !has_lasted ? lasted_at(self, due) : 0;
}

/* The readings from `from` on, up to `to` unless that is 0. */
static bool finish(struct scan *self, uint64_t from, uint64_t to)
{
    struct subject *subject = self->subject;
    const uint64_t now = alert_store__now(self->runner->store);
    const bool by_commit = subject->by_commit;
    bool good = walk(self, (struct sluice_history){.time_from_ns = from, .time_to_ns = to}, step_forward);
    const bool is_live = self->changed_to == 0 || !self->has_stopped;
    self->found.to = is_live ? UINT64_MAX : self->passed.time;
    if (good && is_live)
        add_present(self, to == 0 && !self->has_stopped ? now : 0);
    good = good && (!self->lacks_memory || alert_store__no_memory(self->runner->store)) &&
           settle__episodes(self->runner, subject, &self->found);
    bytes_free(&self->found.episodes);
    if (!good || !is_live)
        return good;
    subject->is_live = by_commit == subject->by_commit;
    subject->live = self->episodes;
    subject->passed = self->passed;
    /* The watch has compared these with the former position. */
    if (subject->arrived.to != 0 && subject->arrived.from < subject->passed.time)
        subjects__note(self->runner, subject, subject->arrived.from, subject->passed.time, subject->arrived.since);
    return true;
}

static struct scan scan_from(struct runner *runner, struct subject *subject, uint64_t from, uint64_t to)
{
    return (struct scan){.runner = runner,
                         .subject = subject,
                         .episodes = {.for_ns = runner->rule.for_ns, .cooldown_ns = runner->rule.cooldown_ns},
                         .found = {.from = from},
                         .changed_to = to};
}

/* The watch may have noted more meanwhile. */
static void put_back(struct changes *self, struct changes rest)
{
    if (rest.to != 0 && self->to != 0)
        rest = (struct changes){MIN(self->from, rest.from), MAX(self->to, rest.to), MIN(self->since, rest.since), 0};
    if (rest.to != 0)
        *self = rest;
}

bool scan__arrived(struct runner *runner, struct subject *subject)
{
    struct changes arrived = subject->arrived;
    const bool is_due = subject->due_ns != 0 && subject->due_ns <= alert_store__now(runner->store);
    const uint64_t newest = MAX(MIN(arrived.to, alert_store__now(runner->store)), 1);
    struct scan scan = scan_from(runner, subject, newest, UINT64_MAX);
    bool good;
    subject->arrived = (struct changes){};
    if (subject->is_live) {
        scan = scan_from(runner, subject, episodes_settled(&subject->live), 0);
        scan.episodes = subject->live;
        scan.passed = subject->passed;
        good = finish(&scan, MAX(scan.passed.time, 1), is_due ? 0 : MAX(arrived.to, scan.passed.time));
    } else {
        good = find_start(&scan) && finish(&scan, scan.found.from, 0);
    }
    if (good && scan.has_stopped)
        arrived = (struct changes){scan.passed.time, MAX(arrived.to, scan.passed.time), arrived.since, 0};
    if (!good || scan.has_stopped)
        put_back(&subject->arrived, arrived);
    return good;
}

bool scan__changes(struct runner *runner, struct subject *subject, struct changes *changes)
{
    struct changes rest = *changes;
    struct scan scan = scan_from(runner, subject, rest.from, rest.to);
    const uint64_t began = alert_store__now(runner->store);
    *changes = (struct changes){};
    const bool good = find_start(&scan) && finish(&scan, scan.found.from, 0);
    if (good && scan.has_stopped && scan.passed.time <= rest.to)
        rest.from = scan.passed.time + 1;
    else if (good)
        rest.to = 0;
    put_back(changes, rest);
    const uint64_t now = alert_store__now(runner->store);
    changes->due_ns = rest.to != 0 ? now : MAX(changes->due_ns, now + PAUSE_FACTOR * (now - MIN(now, began)));
    return good;
}
