/* The order of a rule's work. New readings and pages come first. Each step then does one other thing: it scans changed
 * history, stores an old alert, or copies evidence. Whatever fails stays queued, and is repeated after a pause. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "gateway/alerts/runner__.h"
#include "gateway/alerts/webhook__.h"
#include "gateway/text/emit.h"

constexpr uint64_t RETRY_NS = NS_PER_S;
constexpr uint64_t ERROR_SHOWN_NS = 10 * NS_PER_S;
constexpr uint64_t CALL_POLL_NS = 5 * NS_PER_MS;
constexpr uint8_t DOUBLINGS_MAX = 4; /* of the pause after a failed call */

static uint64_t number_in(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

struct runner *runner__create(struct alert_store *store, const char *name, json_t *entry, const json_t *status)
{
    char error[ALERT_ERROR_BYTES];
    struct runner *self = calloc(1, sizeof(*self));
    if (self == nullptr || !alert_rule_read(&self->rule, name, json_object_get(entry, "rule"), error) ||
        (self->name = strdup(name)) == nullptr) {
        free(self);
        return nullptr;
    }
    self->store = store;
    self->entry = json_incref(entry);
    self->defined_ns = number_in(entry, "defined_ns");
    self->pages_ns = number_in(entry, "pages_ns");
    self->position = number_in(status, "defined_ns") == self->defined_ns ? number_in(status, "position") : 0;
    return self;
}

/* Returns when to try again. */
static uint64_t note_failure(struct runner *self)
{
    const uint64_t now = alert_store__now(self->store);
    if (strcmp(self->error, self->store->why) != 0)
        LOG_WARN("alerts", "the rule %s waits: %s", self->name, self->store->why);
    memcpy(self->error, self->store->why, sizeof(self->error));
    self->error_ns = now + ERROR_SHOWN_NS;
    return now + RETRY_NS;
}

/* --- Pages --- */

static void finish_call(struct runner *self)
{
    struct alert *alert = self->calling;
    char why[ALERTS_WHY_BYTES];
    webhook__finish(self->call, why);
    self->call = nullptr;
    self->calling = nullptr;
    if (why[0] != '\0' && strcmp(why, self->webhook_error) != 0)
        LOG_WARN("alerts", "the webhook of the rule %s fails, and is called again: %s", self->name, why);
    memcpy(self->webhook_error, why, sizeof(why));
    if (why[0] != '\0' && alert->state != ALERT_RETRACTED) {
        alert->page_ns = alert_store__now(self->store) + (RETRY_NS << alert->failures);
        alert->failures = (uint8_t)MIN(alert->failures + 1, DOUBLINGS_MAX);
    } else {
        alert->page = why[0] == '\0' ? PAGE_SENT : PAGE_NONE;
        record__changed(self, alert);
    }
}

static void start_call(struct runner *self, struct alert *alert)
{
    json_auto_t *value = record__value(self, alert);
    self->call = webhook__start(self->rule.webhook, self->rule.console, alert->id, value);
    if (self->call != nullptr)
        self->calling = alert;
    else
        alert->page_ns = alert_store__now(self->store) + RETRY_NS;
}

/* --- One step --- */

struct step {
    uint64_t now, due_ns;
    struct alert *to_page, *to_store, *to_keep;
    struct subject *to_scan;
};

/* Is the time there? If not, the step notes it. */
static bool is_due(struct step *self, uint64_t time)
{
    if (time > self->now)
        self->due_ns = MIN(self->due_ns, time);
    return time <= self->now;
}

static void store(struct runner *self, struct alert *alert)
{
    if (!record__store(self, alert))
        alert->store_ns = note_failure(self);
}

static bool follow_subjects(struct runner *self, struct step *step)
{
    for (struct subject *each = self->subjects; each != nullptr; each = each->hh.next) {
        const bool has_arrived = each->arrived.to != 0 || (each->due_ns != 0 && is_due(step, each->due_ns));
        const bool has_late = each->late.to != 0 && is_due(step, each->late.due_ns);
        if ((has_arrived && !scan__arrived(self, each)) || (has_late && !scan__changes(self, each, &each->late)))
            return false;
        step->due_ns = has_arrived || has_late ? 0 : step->due_ns;
        if (each->past.to != 0 && is_due(step, each->past.due_ns) &&
            (step->to_scan == nullptr || each->past.due_ns < step->to_scan->past.due_ns))
            step->to_scan = each;
    }
    return true;
}

/* An alert is stored before it pages, so its link works, and a crash loses no page. */
static void survey_tasks(struct runner *self, struct step *step)
{
    for (struct alert **link = &self->tasks, *each; (each = *link) != nullptr;) {
        if (each->is_changed && is_due(step, each->store_ns)) {
            if (each->page != PAGE_NONE || each->state == ALERT_OPEN)
                store(self, each);
            else
                step->to_store = each;
        }
        const bool pages = each->page == PAGE_DUE && self->rule.webhook != nullptr;
        if (pages && !each->is_changed && is_due(step, each->page_ns) &&
            (step->to_page == nullptr || each->page_ns <= step->to_page->page_ns))
            step->to_page = each;
        if (each->keep_passes > 0 && (each->is_stored || !each->is_changed) && is_due(step, each->keep_ns) &&
            (step->to_keep == nullptr || each->cause.time > step->to_keep->cause.time))
            step->to_keep = each;
        each->has_task = each->is_changed || pages || each->keep_passes > 0;
        if (each->has_task)
            link = &each->next_task;
        else
            *link = each->next_task;
    }
}

uint64_t runner__step(struct runner *self, bool may_page)
{
    struct step step = {.now = alert_store__now(self->store), .due_ns = UINT64_MAX};
    self->has_news = false;
    if (self->call != nullptr && webhook__has_ended(self->call))
        finish_call(self);
    if (is_due(&step, self->retry_ns) &&
        (((self->watch == nullptr || self->has_gap) && !subjects__start(self)) || !follow_subjects(self, &step)))
        self->retry_ns = step.due_ns = note_failure(self);
    survey_tasks(self, &step);
    if (step.to_page != nullptr && self->call == nullptr && may_page)
        start_call(self, step.to_page);
    if (step.to_keep != nullptr && !evidence__copy(self, step.to_keep))
        step.to_keep->keep_ns = note_failure(self);
    if (step.to_store != nullptr)
        store(self, step.to_store);
    else if (step.to_scan != nullptr && !scan__changes(self, step.to_scan, &step.to_scan->past))
        step.to_scan->past.due_ns = note_failure(self);
    if (step.to_keep != nullptr || step.to_store != nullptr || step.to_scan != nullptr)
        return 0;
    return self->call != nullptr ? MIN(step.due_ns, step.now + CALL_POLL_NS) : step.due_ns;
}

/* --- The status --- */

/* Returns whether any work waits. */
static bool advance_position(struct runner *self)
{
    uint64_t position = self->watch != nullptr && !self->has_gap ? self->closed_ns : 0;
    bool is_busy = position == 0;
    for (const struct alert *each = self->tasks; each != nullptr; each = each->next_task)
        if (each->is_changed)
            return true;
    for (const struct subject *each = self->subjects; each != nullptr; each = each->hh.next) {
        const struct changes *all[] = {&each->arrived, &each->late, &each->past};
        for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
            if (all[i]->to != 0)
                position = MIN(position, all[i]->since - MIN(all[i]->since, 1));
        is_busy |= each->past.to != 0;
    }
    self->position = MAX(self->position, position);
    return is_busy;
}

/* An error may end within a character of a key. */
static json_t *text_or_none(const char *text)
{
    struct emit quoted = {};
    emit_string(&quoted, text, strlen(text));
    json_t *value = text[0] != '\0'
                        ? json_loadb((const char *)quoted.out.data, quoted.out.size, JSON_DECODE_ANY, nullptr)
                        : nullptr;
    emit_free(&quoted);
    return value;
}

json_t *runner__status(struct runner *self)
{
    const bool is_busy = advance_position(self);
    json_int_t waiting = 0;
    for (const struct alert *each = self->tasks; each != nullptr; each = each->next_task)
        waiting += each->page == PAGE_DUE && each->failures > 0;
    const char *error = self->error_ns > alert_store__now(self->store) ? self->error
                        : self->has_unusable && !self->has_usable
                            ? "no reading has a value that the condition can test; check the rule's member"
                            : "";
    return json_pack("{s:I, s:I, s:{s:s, s:I, s:I, s:o*, s:o*}}", "defined_ns", (json_int_t)self->defined_ns,
                     "position", (json_int_t)self->position, "shown", "state", is_busy ? "catching_up" : "live", "keys",
                     (json_int_t)HASH_COUNT(self->subjects), "waiting_pages", waiting, "error", text_or_none(error),
                     "webhook_error", text_or_none(waiting > 0 ? self->webhook_error : ""));
}

void runner__destroy(struct runner *self)
{
    if (self->call != nullptr)
        finish_call(self);
    for (struct alert *each = self->tasks; each != nullptr; each = each->next_task)
        if (each->is_changed && each->page == PAGE_SENT && !record__store(self, each))
            break;
    subjects__free(self);
    json_decref(self->entry);
    free(self->name);
    free(self);
}
