/* The keys of a rule, and the watch that tells where their readings have changed. The watch brings no values. Its
 * handler runs within any call to the store, so it only takes notes. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/watch/flagged.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "gateway/alerts/runner__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/wire.h"

constexpr uint64_t RECENT_NS = 600 * NS_PER_S;
constexpr uint64_t GATHER_NS = 100 * NS_PER_MS; /* for the changes that come together */

struct subject *subjects__find(struct runner *runner, const char *key, size_t size)
{
    struct subject *self = nullptr;
    HASH_FIND(hh, runner->subjects, key, size, self);
    if (self != nullptr || (self = calloc(1, sizeof(*self))) == nullptr)
        return self;
    if ((self->key = strndup(key, size)) == nullptr) {
        free(self);
        return nullptr;
    }
    HASH_ADD_KEYPTR(hh, runner->subjects, self->key, size, self);
    return self;
}

static void widen(struct changes *self, struct changes more)
{
    if (self->to == 0) {
        more.due_ns = MAX(more.due_ns, self->due_ns);
        *self = more;
    }
    self->from = MIN(self->from, more.from);
    self->to = MAX(self->to, more.to);
    self->since = MIN(self->since, more.since);
}

void subjects__note(struct runner *runner, struct subject *self, uint64_t from, uint64_t to, uint64_t commit)
{
    const uint64_t now = alert_store__now(runner->store);
    widen(from + RECENT_NS > now ? &self->late : &self->past, (struct changes){from, to, commit, now + GATHER_NS});
}

static void note_clock(struct subject *self, const struct sluice_object *version)
{
    if (version->deleted || labels_backdated(version->labels, version->labels_size))
        return;
    const bool by_commit = version->object_time_ns < BACKDATED_ABSOLUTE_NS;
    self->is_live &= by_commit == self->by_commit;
    self->by_commit = by_commit;
}

static void note_version(struct runner *runner, struct subject *self, const struct sluice_object *version)
{
    struct withdrawn_range range;
    if (labels_withdrawal(version->labels, version->labels_size, &range)) {
        subjects__note(runner, self, self->by_commit ? 1 : MAX(range.from, 1), self->by_commit ? UINT64_MAX : range.to,
                       version->time_ns);
        return;
    }
    if (version->object_time_ns == WITHDRAWAL_TIME)
        return;
    note_clock(self, version);
    const uint64_t time = self->by_commit ? version->time_ns : version->object_time_ns;
    const bool corrects = labels_have(version->labels, version->labels_size, REPLACES_LABEL);
    if (!self->is_live || time < self->passed.time || (corrects && time == self->passed.time))
        subjects__note(runner, self, time, time, version->time_ns);
    if (!self->is_live || time >= self->passed.time)
        widen(&self->arrived, (struct changes){time, time, version->time_ns, 0});
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    struct runner *runner = arg;
    const struct sluice_object *version = event->object;
    struct alert_match match;
    if (event->type == SLUICE_WATCH_END) {
        runner->watch = nullptr;
        runner->has_gap = true;
    } else if (event->type == SLUICE_WATCH_PROGRESS) {
        runner->has_gap |= event->gap != nullptr;
        runner->closed_ns = MAX(runner->closed_ns, event->closed_ns);
    } else if (event->type != SLUICE_WATCH_READY && version->version != 0 &&
               alert_rule_matches(&runner->rule, (struct json_text){version->key, version->key_size}, &match)) {
        struct subject *subject = subjects__find(runner, version->key, version->key_size);
        if (subject != nullptr)
            note_version(runner, subject, version);
        runner->has_gap |= subject == nullptr;
        runner->has_news = true;
        runner->changed_ns = MAX(runner->changed_ns, version->time_ns);
    }
}

/* --- The start --- */

struct loading {
    struct runner *runner;
    bool has_failed;
};

static bool add_alert(void *arg, const struct sluice_object *object)
{
    struct runner *runner = ((struct loading *)arg)->runner;
    struct alert *alert = record__read(runner, object);
    struct alert_match match;
    if (alert == nullptr || alert->state != ALERT_OPEN)
        return true;
    const char *key = alert->subject->key;
    if (!alert_rule_matches(&runner->rule, (struct json_text){key, strlen(key)}, &match)) {
        alert->state = ALERT_CLOSED;
        alert->end = MAX(runner->defined_ns, alert->cause.time);
        record__changed(runner, alert);
    }
    return true;
}

/* Any key may have a stretch that only waits for the time to pass. */
static bool add_key(void *arg, const struct sluice_object *object)
{
    struct loading *self = arg;
    struct runner *runner = self->runner;
    struct alert_match match;
    if (!alert_rule_matches(&runner->rule, (struct json_text){object->key, object->key_size}, &match))
        return true;
    struct subject *subject = subjects__find(runner, object->key, object->key_size);
    if (subject == nullptr) {
        self->has_failed = true;
        return false;
    }
    note_clock(subject, object);
    subject->is_live = false;
    const uint64_t time = subject->by_commit || object->deleted ? object->time_ns : object->object_time_ns;
    widen(&subject->arrived, (struct changes){time, time, runner->position + 1, 0});
    if (runner->position == 0)
        subjects__note(runner, subject, 1, UINT64_MAX, 1);
    return true;
}

bool subjects__start(struct runner *runner)
{
    struct loading loading = {.runner = runner};
    char prefix[KEY_BYTES_MAX + 1], filter[128], cursor[CLOCK_TEXT_BYTES], error[256];
    if (runner->watch != nullptr)
        sluice_watch_stop(runner->watch);
    runner->watch = nullptr;
    runner->position = runner->has_gap ? 0 : runner->position;
    runner->has_gap = false;
    runner->started_ns = alert_store__now(runner->store);
    runner->closed_ns = runner->position != 0 ? runner->position : runner->started_ns - NS_PER_S;

    (void)snprintf(prefix, sizeof(prefix), ALERT_PREFIX "%s/", runner->name);
    const size_t size = (size_t)snprintf(filter, sizeof(filter), ALERT_RULE_LABEL "=%s", runner->name);
    const struct sluice_list alerts = {.values = true, .label_filter = filter, .label_filter_size = size};
    if (!runner->is_loaded && !alert_store__list(runner->store, prefix, alerts, add_alert, &loading))
        return false;
    runner->is_loaded = true;

    (void)snprintf(prefix, sizeof(prefix), "%.*s", (int)runner->rule.prefix_size, runner->rule.watch);
    if (!alert_store__list(runner->store, prefix, (struct sluice_list){.deleted = true}, add_key, &loading))
        return false;
    clock_format_rfc3339(runner->closed_ns, cursor);
    const struct sluice_watch_options options = {
        .kind = WIRE_PATTERN_PREFIX, .pattern = prefix, .pattern_size = strlen(prefix), .cursor = cursor, .gaps = true};
    if (loading.has_failed)
        return alert_store__no_memory(runner->store);
    runner->has_gap = sluice__watch_with(runner->store->client, &options, WIRE_FLAG_FOLLOWS, on_event, runner,
                                         &runner->watch, error) != SLUICE_OK;
    return !runner->has_gap || alert_store__fail(runner->store, "%s cannot be watched: %s", prefix, error);
}

void subjects__free(struct runner *runner)
{
    struct subject *subject = runner->subjects;
    if (runner->watch != nullptr)
        sluice_watch_stop(runner->watch);
    HASH_CLEAR(hh, runner->subjects);
    while (subject != nullptr) {
        struct subject *next = subject->hh.next;
        while (subject->alerts != nullptr) {
            struct alert *alert = subject->alerts;
            subject->alerts = alert->next;
            free(alert->id);
            free(alert);
        }
        free(subject->key);
        free(subject);
        subject = next;
    }
}
