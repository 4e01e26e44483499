/* Finds the results that a replacing backfill has not revised, and takes them back. For each key among the outputs:
 *
 * 1. List the readings that may be such results.
 * 2. Ask who has written each, and for which origin.
 * 3. Retract them. A retraction names its target, so that of a deposed leader takes back no new result.
 *
 * Invariant: a run that has failed has computed nothing in its earlier result's place, so that result is kept. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "node/lambda/backfill/replacer__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/parked_retry.h"

struct reading {
    uint64_t event_time, time, version;
    struct run_origin origin; /* all zero: unknown */
    bool is_copy, is_restored, is_delete;
    enum { KEPT, STALE, UNKNOWN } kind; /* UNKNOWN: it is stale if the key is the lambda's */
};

/* The runs of this backfill whose events are parked. */
struct failures {
    uint64_t since;
    struct bytes times; /* the event times of their origins, sorted */
    enum sluice_status status;
};

struct survey {
    struct replacer *replacer;
    const char *key;
    bool after_run;
    const struct failures *failures;
    struct bytes readings;
    struct bytes relabeled; /* the commit timestamps of the readings that count through a relabel */
    bool is_own;            /* the lambda has provably written the key */
    enum sluice_status status;
};

/* --- Failed runs --- */

static bool add_failure(void *arg, const struct sluice_object *object)
{
    struct failures *self = arg;
    json_auto_t *record = object->data != NULL ? json_loadb(object->data, object->data_size, 0, NULL) : NULL;
    const uint64_t time = parked_event_time(record);
    if (object->time_ns > self->since &&
        (json_integer_value(json_object_get(record, "marks")) & RUN_ORIGIN_RECOMPUTES) != 0)
        self->status = bytes_append(&self->times, &time, sizeof(time));
    return self->status == SLUICE_OK;
}

static int by_time(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

static enum sluice_status find_failures(struct replacer *replacer, struct failures *out)
{
    char prefix[sizeof(PARKED_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + 1];
    const int size = snprintf(prefix, sizeof(prefix), PARKED_PREFIX "%s/", map_lambda_first_name(replacer->lambda));
    const struct sluice_list request = {.prefix = prefix, .prefix_size = (size_t)size, .values = true};
    out->since = replacer->lambda->background.to_ns;
    const enum sluice_status status = replacer__list(replacer, request, add_failure, out);
    if (out->times.size > 0)
        qsort(out->times.data, out->times.size / sizeof(uint64_t), sizeof(uint64_t), by_time);
    return status != SLUICE_OK ? status : out->status;
}

/* A result without a known origin, for which `origin_time` is 0, may be that of any failed run. */
static bool has_failed(const struct failures *self, uint64_t origin_time)
{
    return self->times.size > 0 &&
           (origin_time == 0 || bsearch(&origin_time, self->times.data, self->times.size / sizeof(uint64_t),
                                        sizeof(uint64_t), by_time) != NULL);
}

/* --- The readings --- */

static bool has_label(const struct sluice_object *object, const char *name)
{
    return labels_have(object->labels, object->labels_size, name);
}

static bool is_relabeled(const struct survey *self, const struct sluice_object *object)
{
    const uint64_t *all = (const void *)self->relabeled.data;
    for (size_t i = 0; i < self->relabeled.size / sizeof(*all); i++)
        if (all[i] == object->time_ns)
            return true;
    return false;
}

/* From the newest down. No result is committed long before its event's time. */
static bool add_reading(void *arg, const struct sluice_object *object)
{
    struct survey *self = arg;
    const struct reading reading = {.event_time = object->object_time_ns,
                                    .time = object->time_ns,
                                    .version = object->version,
                                    .is_copy = has_label(object, RESTATED_LABEL) || has_label(object, REINSTATED_LABEL),
                                    .is_restored = object->restored,
                                    .is_delete = object->deleted};
    if (object->time_ns + BACKDATED_LIVE_NS < self->replacer->ranges.results.from)
        return false;
    const bool is_superseded = has_label(object, SUPERSEDED_LABEL);
    if (labels_relabeled(object->labels, object->labels_size) != 0) {
        const uint64_t first = labels_target(object->labels, object->labels_size);
        self->status = is_superseded ? SLUICE_OK : bytes_append(&self->relabeled, &first, sizeof(first));
    } else if ((!is_superseded || is_relabeled(self, object)) && object->object_time_ns != WITHDRAWAL_TIME)
        self->status = bytes_append(&self->readings, &reading, sizeof(reading));
    return self->status == SLUICE_OK;
}

static bool is_named(const struct map_lambda *lambda, const char *name)
{
    return strcmp(name, lambda->name) == 0 || strcmp(name, map_lambda_first_name(lambda)) == 0;
}

/* A result without an event time of its own may have been committed long after its event. */
static enum sluice_status classify(struct survey *self, struct reading *reading, bool is_newest)
{
    struct replacer *replacer = self->replacer;
    const struct replace_ranges *ranges = &replacer->ranges;
    const bool is_old = !self->after_run || reading->time <= replacer->lambda->background.to_ns;
    const bool is_within = is_old && withdrawn_range_has(ranges->results, reading->event_time);
    const bool may_be = is_within ||
                        (is_old && reading->event_time == reading->time && reading->time >= ranges->origins.from) ||
                        (is_old && reading->event_time == ranges->results.to + 1);
    struct version_writer writer;
    if (!may_be && !is_newest)
        return SLUICE_OK;
    const enum sluice_status status = reading->is_restored || reading->is_copy
                                          ? SLUICE_GONE
                                          : replacer__writer(replacer, self->key, reading->version, &writer);
    if (status != SLUICE_OK) {
        reading->kind = is_within && !has_failed(self->failures, 0) ? UNKNOWN : KEPT;
        return status == SLUICE_CLOSED ? status : SLUICE_OK;
    }
    const bool is_own = is_named(replacer->lambda, writer.lambda);
    self->is_own |= is_own;
    if (!may_be || (writer.author.flags & (WIRE_AUTHOR_RUN | WIRE_AUTHOR_EARLY_RUN)) == 0 ||
        (writer.lambda[0] != '\0' && !is_own) || (writer.evidence_flags & EVIDENCE_TRIGGER) != 0)
        return SLUICE_OK;
    const bool by_origin =
        (writer.evidence_flags & EVIDENCE_BATCH) == 0 && (writer.author.flags & WIRE_AUTHOR_RUN) != 0;
    const uint64_t origin_time = by_origin ? writer.author.origin.object_time : 0;
    if ((by_origin ? withdrawn_range_has(ranges->origins, origin_time) : is_within) &&
        !has_failed(self->failures, origin_time))
        reading->kind = is_own ? STALE : UNKNOWN;
    if (reading->kind != KEPT && (writer.author.flags & WIRE_AUTHOR_PATCH) != 0)
        return replacer__refuse(replacer, "it builds %.200s with patches, so each result depends on all earlier ones",
                                self->key);
    /* A new run finds its own result only by the event time. Any other would fail its condition, and then be swept. */
    const uint32_t unfound = WIRE_AUTHOR_IF_ABSENT | WIRE_AUTHOR_UNTIMED;
    if (reading->kind != KEPT && !reading->is_delete && !self->after_run &&
        ((writer.author.flags & WIRE_AUTHOR_IF_VERSION) != 0 || (writer.author.flags & unfound) == unfound))
        return replacer__refuse(replacer, "it writes %.200s with a condition, so its results depend on each other",
                                self->key);
    if (by_origin)
        reading->origin = writer.author.origin;
    return SLUICE_OK;
}

/* --- Whose key it is --- */

/* The size of the lambda's output that begins the key, plus 1; 0: none does. */
static size_t claim_of(const struct map_lambda *lambda, const char *key)
{
    for (size_t i = 0; i < json_array_size(lambda->outputs); i++) {
        const json_t *entry = json_array_get(lambda->outputs, i);
        if (strncmp(key, json_string_value(entry), json_string_length(entry)) == 0)
            return json_string_length(entry) + 1;
    }
    return 0;
}

/* For versions that do not name their writer. NOT_FOUND: they are another lambda's. */
static enum sluice_status check_owner(const struct survey *self)
{
    const struct map *map = self->replacer->map;
    const size_t own = claim_of(self->replacer->lambda, self->key), whole = strlen(self->key) + 1;
    size_t others = 0;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        if (each != self->replacer->lambda)
            others = MAX(others, claim_of(each, self->key));
    if (others != whole && (self->is_own || own == whole))
        return SLUICE_OK;
    if (!self->is_own && others > own)
        return SLUICE_NOT_FOUND;
    return replacer__refuse(self->replacer,
                            "%.200s has versions from a backup or an earlier release, which may be another writer's; "
                            "withdraw them yourself if they are results",
                            self->key);
}

/* --- Taking them back --- */

static int by_event_time(const void *left, const void *right)
{
    const struct reading *a = left, *b = right;
    return (a->event_time > b->event_time) - (a->event_time < b->event_time);
}

/* The readings are sorted. A copy goes with its original, and stands for that only if it is alone. */
static enum sluice_status retract_stale(const struct survey *self, const struct reading *all, size_t count)
{
    struct bytes stale = {0};
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; i < count && status == SLUICE_OK; i++) {
        const bool is_alone = (i == 0 || all[i - 1].event_time != all[i].event_time) &&
                              (i + 1 == count || all[i + 1].event_time != all[i].event_time);
        if (all[i].kind != KEPT && (!all[i].is_copy || is_alone))
            status = bytes_append(&stale, &(struct stale){all[i].event_time, all[i].time, all[i].origin},
                                  sizeof(struct stale));
    }
    if (status == SLUICE_OK)
        status =
            replacer__retract(self->replacer, self->key, (const void *)stale.data, stale.size / sizeof(struct stale));
    bytes_free(&stale);
    return status;
}

static enum sluice_status survey_key(struct survey *self)
{
    const struct sluice_history request = {.key = self->key, .key_size = strlen(self->key), .descending = true};
    enum sluice_status status = replacer__history(self->replacer, request, add_reading, self);
    struct reading *all = (struct reading *)(void *)self->readings.data;
    const size_t count = self->readings.size / sizeof(*all);
    uint64_t stale = 0, unknown = 0;
    status = status == SLUICE_OK ? self->status : status;
    for (size_t i = 0; i < count && status == SLUICE_OK; i++) {
        status = classify(self, &all[i], i == 0);
        stale += all[i].kind != KEPT;
        unknown += all[i].kind == UNKNOWN;
    }
    if (status == SLUICE_OK && unknown > 0)
        status = check_owner(self);
    if (status != SLUICE_OK || stale == 0 || !self->after_run)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    qsort(all, count, sizeof(*all), by_event_time);
    status = retract_stale(self, all, count);
    return status == SLUICE_OK || status == SLUICE_CLOSED || status == SLUICE_MEMORY
               ? status
               : replacer__refuse(self->replacer, "%.120s keeps earlier results: %.200s", self->key,
                                  self->replacer->detail);
}

/* After the run, a refusal does not spare the other keys. */
static enum sluice_status survey_outputs(struct replacer *self, bool after_run)
{
    const json_t *outputs = self->lambda->outputs;
    struct bytes keys = {0};
    struct failures failures = {0};
    bool is_refused = false;
    enum sluice_status status = after_run ? find_failures(self, &failures) : SLUICE_OK;
    for (size_t i = 0; i < json_array_size(outputs) && status == SLUICE_OK; i++) {
        const json_t *entry = json_array_get(outputs, i);
        status = replacer__keys(self, (struct slice){json_string_value(entry), json_string_length(entry)}, &keys);
        status = status == SLUICE_TRIGGER_POOL ? SLUICE_OK : status;
    }
    for (size_t at = 0; at < keys.size && status == SLUICE_OK; at += strlen((const char *)keys.data + at) + 1) {
        struct survey survey = {
            .replacer = self, .key = (const char *)keys.data + at, .after_run = after_run, .failures = &failures};
        status = survey_key(&survey);
        is_refused |= status == SLUICE_UNPROCESSABLE;
        status = after_run && status == SLUICE_UNPROCESSABLE ? SLUICE_OK : status;
        bytes_free(&survey.readings);
        bytes_free(&survey.relabeled);
    }
    bytes_free(&keys);
    bytes_free(&failures.times);
    return status == SLUICE_OK && is_refused ? SLUICE_UNPROCESSABLE : status;
}

enum sluice_status replacer__check_results(struct replacer *self)
{
    return survey_outputs(self, false);
}

enum sluice_status replacer__sweep(struct replacer *self)
{
    return survey_outputs(self, true);
}
