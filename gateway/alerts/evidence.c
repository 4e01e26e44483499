/* Copies the versions around an alert's start to keys of their own, where their pools' retention does not reach.
 *
 * The first pass runs at once, so that a page's link has something to show. Later ones add what has arrived since. A
 * bulk write skips what is stored already, so a pass can be repeated at any time. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_bulk.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "gateway/alerts/runner__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/text/duration.h"

constexpr uint64_t PROMPT_NS = 2 * NS_PER_S; /* how long sources take to deliver */
constexpr uint64_t SLOW_NS = 60 * NS_PER_S;
constexpr size_t KEYS_MAX = 64;
constexpr size_t BATCH_BYTES = 8 << 20;
constexpr size_t BATCH_RECORDS = 4096;
#define INDEX_LABEL "video-index"

struct copy {
    struct alert_store *store;
    char target[KEY_BYTES_MAX + 1];
    uint64_t to;
    bool is_video, has_key_frame, has_failed;
    struct bytes records; /* struct sluice_operation, each with one allocation at `content_type` */
    size_t bytes;
};

static uint64_t duration_of(const json_t *value)
{
    uint64_t duration = 0;
    return json_is_string(value) && duration_parse(json_string_value(value), DURATION_NEEDS_UNIT, &duration) ? duration
                                                                                                             : 0;
}

static uint64_t longest(const struct alert_rule *rule)
{
    const char *pattern;
    json_t *value;
    uint64_t most = 0;
    json_object_foreach(rule->keep, pattern, value) most = MAX(most, duration_of(value));
    return most;
}

void evidence__plan(struct runner *runner, struct alert *alert)
{
    const uint64_t end = alert->cause.time + runner->rule.for_ns + longest(&runner->rule);
    alert->keep_ns = 0;
    alert->keep_passes = json_object_size(runner->rule.keep) == 0                                    ? 0
                         : MAX(end, alert->cause.commit) + SLOW_NS < alert_store__now(runner->store) ? 1
                                                                                                     : 3;
}

/* --- One key --- */

static void flush(struct copy *self)
{
    STORE_ANSWER answer = nullptr;
    const struct sluice_operation *records = (const void *)self->records.data;
    const size_t count = self->records.size / sizeof(*records);
    struct sluice_bulk_result result;
    const struct sluice_put_many request = {
        .records = records, .record_count = count, .backfill = true, .result = &result};
    if (count > 0 && !self->has_failed) {
        sluice_put_many(self->store->client, &request, STORE_KEEP(answer));
        self->has_failed = !alert_store__await(self->store, &answer);
    }
    for (size_t i = 0; i < count; i++)
        free((void *)records[i].content_type);
    bytes_free(&self->records);
    self->bytes = 0;
}

static bool add_version(void *arg, const struct sluice_object *version)
{
    struct copy *self = arg;
    struct sluice_labels scratch;
    if (version->object_time_ns > self->to)
        return false;
    self->has_key_frame |= !self->is_video || labels_number(version->labels, version->labels_size, INDEX_LABEL) == 0;
    if (version->deleted || version->data == nullptr || !self->has_key_frame)
        return true;
    size_t labels_size = version->labels_size;
    const char *labels = labels_unmarked(version->labels ?: "", &labels_size, &scratch);
    char *memory = malloc(version->content_type_size + labels_size + version->data_size + 1);
    if (memory == nullptr) {
        self->has_failed = true;
        return alert_store__no_memory(self->store);
    }
    memcpy(mempcpy(mempcpy(memory, version->content_type, version->content_type_size), labels, labels_size),
           version->data, version->data_size);
    const struct sluice_operation record = {.kind = SLUICE_PUT,
                                            .key = self->target,
                                            .key_size = strlen(self->target),
                                            .content_type = memory,
                                            .content_type_size = version->content_type_size,
                                            .labels = memory + version->content_type_size,
                                            .labels_size = labels_size,
                                            .data = memory + version->content_type_size + labels_size,
                                            .data_size = version->data_size,
                                            .has_object_time = true,
                                            .object_time_ns = version->object_time_ns};
    if (bytes_append(&self->records, &record, sizeof(record)) != SLUICE_OK) {
        free(memory);
        self->has_failed = !alert_store__no_memory(self->store);
    }
    self->bytes += version->data_size;
    if (self->bytes >= BATCH_BYTES || self->records.size >= BATCH_RECORDS * sizeof(record))
        flush(self);
    return !self->has_failed;
}

struct first {
    uint64_t time, version, index;
    bool is_video;
};

static bool note_first(void *arg, const struct sluice_object *version)
{
    *(struct first *)arg = (struct first){version->object_time_ns, version->version,
                                          labels_number(version->labels, version->labels_size, INDEX_LABEL),
                                          type_is_video_frame(version->content_type, version->content_type_size)};
    return false;
}

/* It begins with the version that lasts at `from`, and a video with the key frame before that one. */
static bool copy_key(struct runner *runner, const struct alert *alert, const char *key, uint64_t margin)
{
    const uint64_t from = alert->cause.time - MIN(alert->cause.time - 1, margin);
    struct copy copy = {.store = runner->store, .to = alert->cause.time + runner->rule.for_ns + margin};
    struct first first = {};
    if ((size_t)snprintf(copy.target, sizeof(copy.target), ALERT_EVIDENCE_PREFIX "%s/%s",
                         alert->id + strlen(ALERT_PREFIX), key) >= sizeof(copy.target))
        return alert_store__fail(runner->store, "its key would exceed 1,024 bytes");
    const struct sluice_history before = {.time_to_ns = from, .descending = true, .by_object_time = true};
    struct sluice_history span = {.time_from_ns = from, .time_to_ns = copy.to, .by_object_time = true};
    if (!alert_store__walk(runner->store, key, before, note_first, &first) ||
        (first.version == 0 && !alert_store__walk(runner->store, key, span, note_first, &first)))
        return false;
    if (first.version == 0)
        return true;
    span.time_from_ns = first.time;
    if ((copy.is_video = first.is_video))
        span = (struct sluice_history){.version_from = first.version - MIN(first.version - 1, first.index)};
    span.values = true;
    const bool good = alert_store__walk(runner->store, key, span, add_version, &copy);
    copy.has_failed |= !good;
    flush(&copy);
    return !copy.has_failed;
}

/* --- One alert --- */

struct keys {
    const char *prefix;
    json_t *found;
};

static bool add_key(void *arg, const struct sluice_object *object)
{
    struct keys *self = arg;
    const size_t size = strlen(self->prefix);
    if (self->prefix[size - 1] == '/' || object->key_size == size || object->key[size] == '/')
        (void)json_array_append_new(self->found, json_string(object->key));
    return json_array_size(self->found) <= KEYS_MAX;
}

static bool copy_prefix(struct runner *runner, const struct alert *alert, const char *pattern, uint64_t margin)
{
    const char *key = alert->subject->key;
    const size_t fixed = strcspn(pattern, "*");
    struct alert_match match = {};
    char prefix[2 * KEY_BYTES_MAX];
    if (!alert_rule_matches(&runner->rule, (struct json_text){key, strlen(key)}, &match))
        return true;
    const bool has_asterisk = pattern[fixed] == '*';
    (void)snprintf(prefix, sizeof(prefix), "%.*s%.*s%s", (int)fixed, pattern,
                   has_asterisk ? (int)match.machine.size : 0, match.machine.data, pattern + fixed + has_asterisk);
    json_auto_t *found = json_array();
    if (found == nullptr)
        return alert_store__no_memory(runner->store);
    if (!alert_store__list(runner->store, prefix, (struct sluice_list){.deleted = true}, add_key,
                           &(struct keys){prefix, found}))
        return false;
    for (size_t i = 0; i < MIN(json_array_size(found), KEYS_MAX); i++)
        if (!copy_key(runner, alert, json_string_value(json_array_get(found, i)), margin))
            return false;
    if (json_array_size(found) > KEYS_MAX) {
        (void)snprintf(runner->error, sizeof(runner->error),
                       "keep copies only the first 64 keys of %.200s; narrow it, for example with *", pattern);
        runner->error_ns = UINT64_MAX;
    }
    return true;
}

bool evidence__copy(struct runner *runner, struct alert *alert)
{
    const char *pattern;
    json_t *value;
    json_object_foreach(runner->rule.keep, pattern, value)
    {
        if (!copy_prefix(runner, alert, pattern, duration_of(value)))
            return alert_store__fail(runner->store, "the evidence of %.128s cannot be kept: %s", alert->id,
                                     runner->store->why);
    }
    alert->keep_passes--;
    alert->keep_ns =
        alert_store__now(runner->store) + (alert->keep_passes == 2 ? longest(&runner->rule) + PROMPT_NS : SLOW_NS);
    if (alert->keep_passes == 0)
        record__changed(runner, alert);
    return true;
}
