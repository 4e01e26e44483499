/* An alert as an object. People label it, so each write starts from the stored version. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "client/bulk/relabel.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "gateway/alerts/runner__.h"
#include "protocol/bulk.h"
#include "protocol/event_time/corrections.h"

constexpr size_t MILLISECONDS_TEXT = sizeof("2026-01-01T00:00:00.000") - 1;
constexpr unsigned ATTEMPTS_MAX = 4;

static const char *const state_names[] = {"open", "closed", "retracted"};
static const char *const page_names[] = {"", "due", "sent"};

static bool has_label(const struct sluice_object *object, const char *name, const char *value)
{
    struct sluice_label label;
    return sluice_labels_find(object->labels, object->labels_size, name, &label) && label.value_size == strlen(value) &&
           memcmp(label.value, value, label.value_size) == 0;
}

static struct alert *find(const struct subject *subject, const char *id)
{
    struct alert *each = subject->alerts;
    while (each != nullptr && strcmp(each->id, id) != 0)
        each = each->next;
    return each;
}

static struct alert *add(struct subject *subject, const char *id, struct episode_reading cause)
{
    struct alert *self = malloc(sizeof(*self));
    char *copy = strdup(id);
    if (self == nullptr || copy == nullptr) {
        free(self);
        free(copy);
        return nullptr;
    }
    *self = (struct alert){.subject = subject, .next = subject->alerts, .id = copy, .cause = cause};
    return subject->alerts = self;
}

static void queue(struct runner *runner, struct alert *alert)
{
    if (!alert->has_task) {
        alert->has_task = true;
        alert->next_task = runner->tasks;
        runner->tasks = alert;
    }
}

void record__changed(struct runner *runner, struct alert *alert)
{
    alert->is_changed = true;
    queue(runner, alert);
}

struct alert *record__read(struct runner *runner, const struct sluice_object *object)
{
    json_auto_t *value = json_loadb(object->data, object->data_size, 0, nullptr);
    const char *key = "", *state = "", *start = "", *commit = "", *end = nullptr;
    json_int_t version = 0;
    double number = NAN;
    if (json_unpack(value, "{s:s, s:s, s:s, s?s, s:{s:I, s:s, s?F}}", "key", &key, "state", &state, "start_ns", &start,
                    "end_ns", &end, "cause", "version", &version, "time_ns", &commit, "value", &number) != 0)
        return nullptr;
    struct subject *subject = subjects__find(runner, key, strlen(key));
    const struct episode_reading cause = {strtoull(start, nullptr, 10), strtoull(commit, nullptr, 10),
                                          (uint64_t)version, number, true};
    /* A listing that has failed is repeated from its start, in the same order. */
    if (subject == nullptr || (subject->alerts != nullptr && strcmp(subject->alerts->id, object->key) >= 0))
        return nullptr;
    struct alert *self = add(subject, object->key, cause);
    if (self == nullptr)
        return nullptr;
    self->is_stored = true;
    self->end = end != nullptr ? strtoull(end, nullptr, 10) : 0;
    self->state = strcmp(state, state_names[ALERT_RETRACTED]) == 0 ? ALERT_RETRACTED
                  : self->end != 0                                 ? ALERT_CLOSED
                                                                   : ALERT_OPEN;
    self->page = has_label(object, ALERT_PAGE_LABEL, page_names[PAGE_SENT])  ? PAGE_SENT
                 : has_label(object, ALERT_PAGE_LABEL, page_names[PAGE_DUE]) ? PAGE_DUE
                                                                             : PAGE_NONE;
    if (has_label(object, ALERT_KEEP_LABEL, "due"))
        evidence__plan(runner, self);
    if (self->page == PAGE_DUE || self->keep_passes > 0)
        queue(runner, self);
    return self;
}

struct alert *record__create(struct runner *runner, struct subject *subject, struct episode_reading cause)
{
    char id[KEY_BYTES_MAX + 1], start[CLOCK_TEXT_BYTES];
    struct alert_match match = {};
    (void)alert_rule_matches(&runner->rule, (struct json_text){subject->key, strlen(subject->key)}, &match);
    clock_format_rfc3339(cause.time, start);
    for (unsigned number = 1;; number++) {
        const size_t size =
            (size_t)snprintf(id, sizeof(id), ALERT_PREFIX "%s/%.*s%s%.*sZ%s%.0u", runner->name, (int)match.name.size,
                             match.name.data, match.name.size > 0 ? "/" : "", (int)MILLISECONDS_TEXT, start,
                             number > 1 ? "-" : "", number > 1 ? number : 0);
        if (size >= sizeof(id)) {
            (void)alert_store__fail(runner->store, "the key of an alert would exceed 1,024 bytes");
            return nullptr;
        }
        if (find(subject, id) == nullptr)
            break;
    }
    struct alert *self = add(subject, id, cause);
    if (self != nullptr)
        record__changed(runner, self);
    else
        (void)alert_store__no_memory(runner->store);
    return self;
}

/* --- The value --- */

static json_t *describe(const struct runner *runner, const struct alert *alert)
{
    const struct alert_rule *rule = &runner->rule;
    const double number = alert->cause.number;
    const char *what = rule->member[0] != '\0' ? rule->member : "the value";
    if (json_is_string(rule->equals) || json_is_boolean(rule->equals))
        return json_sprintf("%s: %s of %s is %s", runner->name, what, alert->subject->key,
                            json_is_string(rule->equals) ? json_string_value(rule->equals)
                            : json_is_true(rule->equals) ? "true"
                                                         : "false");
    const bool is_above = rule->above != nullptr && number > json_number_value(rule->above);
    if (!is_above && (rule->below == nullptr || number >= json_number_value(rule->below)))
        return json_sprintf("%s: %s of %s is %g", runner->name, what, alert->subject->key, number);
    return json_sprintf("%s: %s of %s is %g, %s %g", runner->name, what, alert->subject->key, number,
                        is_above ? "above" : "below", json_number_value(is_above ? rule->above : rule->below));
}

static json_t *nanoseconds(uint64_t time)
{
    return time != 0 ? json_sprintf("%" PRIu64, time) : nullptr;
}

json_t *record__value(const struct runner *runner, const struct alert *alert)
{
    char start[CLOCK_TEXT_BYTES], end[CLOCK_TEXT_BYTES];
    const char *key = alert->subject->key, *member = runner->rule.member;
    clock_format_rfc3339(alert->cause.time, start);
    clock_format_rfc3339(alert->end, end);
    return json_pack("{s:s, s:s, s:s*, s:s, s:o, s:s, s:o, s:s*, s:o*, s:{s:s, s:I, s:o, s:o*}, s:o}", "rule",
                     runner->name, "key", key, "member", member[0] != '\0' ? member : nullptr, "state",
                     state_names[alert->state], "text", describe(runner, alert), "start", start, "start_ns",
                     nanoseconds(alert->cause.time), "end", alert->end != 0 ? end : nullptr, "end_ns",
                     nanoseconds(alert->end), "cause", "key", key, "version", (json_int_t)alert->cause.version,
                     "time_ns", nanoseconds(alert->cause.commit), "value", json_real(alert->cause.number), "evidence",
                     json_sprintf(ALERT_EVIDENCE_PREFIX "%s/", alert->id + strlen(ALERT_PREFIX)));
}

/* --- Writing --- */

static void set_label(struct relabel *changes, const char *name, const char *value)
{
    (void)sluice_labels_add(value[0] != '\0' ? &changes->set : &changes->removed,
                            &(struct sluice_label){name, strlen(name), value, strlen(value)});
}

/* The new version takes the place of the former one, so that the alert counts once. */
static bool replace(struct alert_store *store, struct sluice_object stored, const char *text, struct relabel *changes)
{
    STORE_ANSWER answer = nullptr;
    struct sluice_label label;
    if (stored.data_size == strlen(text) && memcmp(stored.data, text, stored.data_size) == 0) {
        sluice__relabel(store->client, changes, STORE_KEEP(answer));
        return alert_store__await(store, &answer);
    }
    for (size_t at = 0; sluice_labels_next(stored.labels, stored.labels_size, &at, &label);) {
        char name[SLUICE_LABEL_NAME_BYTES_MAX + 1] = {};
        memcpy(name, label.name, label.name_size);
        if (!labels_have(changes->removed.text, changes->removed.size, name))
            (void)sluice_labels_add(&changes->set, &label); /* it refuses a name that is there */
    }
    stored.data = text;
    stored.data_size = strlen(text);
    stored.labels = changes->set.text;
    stored.labels_size = changes->set.size;
    sluice__correct_current(store->client, &STORE_CALL, &stored, STORE_KEEP(answer));
    return alert_store__await(store, &answer);
}

static bool store_once(struct runner *runner, struct alert *alert, const json_t *value, const char *text)
{
    STORE_ANSWER stored = nullptr;
    struct relabel changes = {.key = alert->id};
    set_label(&changes, ALERT_RULE_LABEL, runner->name);
    set_label(&changes, ALERT_PAGE_LABEL, page_names[alert->page]);
    set_label(&changes, ALERT_KEEP_LABEL, alert->keep_passes > 0 ? "due" : "");
    if (alert_store__get(runner->store, alert->id, (struct sluice_get){}, &stored))
        return replace(runner->store, *stored->objects, text, &changes);
    const struct sluice_operation put = {.key = alert->id,
                                         .if_absent = true,
                                         .has_object_time = true,
                                         .object_time_ns = alert->cause.time,
                                         .labels = changes.set.text,
                                         .labels_size = changes.set.size};
    /* One that was never seen, or that someone has deleted, needs no end. */
    return alert_store__lacks(runner->store) &&
           (alert->state == ALERT_RETRACTED || (alert->is_stored && alert->page != PAGE_DUE) ||
            alert_store__put(runner->store, put, value));
}

bool record__store(struct runner *runner, struct alert *alert)
{
    json_auto_t *value = record__value(runner, alert);
    char *text = json_dumps(value, JSON_COMPACT | JSON_REAL_PRECISION(15));
    if (text == nullptr)
        return alert_store__no_memory(runner->store);
    bool good = false;
    for (unsigned attempt = 0; !good && attempt < ATTEMPTS_MAX; attempt++) {
        good = store_once(runner, alert, value, text);
        if (runner->store->status != BULK_NOT_CURRENT && runner->store->status != SLUICE_CONDITION_FAILED)
            break;
    }
    free(text);
    alert->is_stored |= good && alert->state != ALERT_RETRACTED;
    alert->is_changed = !good;
    return good || alert_store__fail(runner->store, "%.128s cannot be stored: %s", alert->id, runner->store->why);
}
