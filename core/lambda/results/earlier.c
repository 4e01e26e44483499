#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/results/earlier__.h"
#include "core/lambda/results/joined__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/stored_type.h"

/* The versions of one key in a span of event times. */
struct versions_page {
    struct bytes reply;
    struct bytes items; /* struct authored, which borrow from the reply */
};

static void page_free(struct versions_page *self)
{
    bytes_free(&self->reply);
    bytes_free(&self->items);
}

struct lambda_call earlier__call(const struct sluice_context *context)
{
    return (struct lambda_call){.lambda = context->call.lambda,
                                .deadline_ns = clock_monotonic_ns() + lambda__deadline_ns(context->lambda)};
}

/* Stops when it has at least `limit` versions. */
static enum sluice_status read_up_to(const struct earlier *self, const char *key, struct query_authors span,
                                     size_t limit, struct versions_page *out)
{
    struct lambda_host *host = self->context->host;
    const struct lambda_call call = earlier__call(self->context);
    enum sluice_status status = SLUICE_OK;
    struct authored each;
    if (!lambda__env_enter(host))
        return SLUICE_CLOSED;
    for (size_t at = 0, count = 0, asked = 0; status == SLUICE_OK && count == asked && count < limit;) {
        status = host->options.env.authors(host->options.env.arg, &call, key, span, &out->reply);
        asked += AUTHORS_PAGE;
        for (; status == SLUICE_OK && authors_next(out->reply.data, out->reply.size, &at, &each) == 1; count++) {
            span.from = each.view.record->object_time;
            span.behind = each.view.record->version;
        }
    }
    lambda__env_leave(host);
    for (size_t at = 0; status == SLUICE_OK && authors_next(out->reply.data, out->reply.size, &at, &each) == 1;)
        status = bytes_append(&out->items, &each, sizeof(each));
    return status == SLUICE_TRIGGER_POOL ? SLUICE_OK : status;
}

static enum sluice_status page_read(const struct earlier *self, const char *key, uint64_t from, uint64_t to,
                                    struct versions_page *out)
{
    return read_up_to(self, key, (struct query_authors){.from = from, .to = to}, SIZE_MAX, out);
}

static struct stored_type type_of(const struct authored *version)
{
    return stored_type_read(version->view.content_type, version->view.record->content_type_size);
}

/* --- The events --- */

static bool copies(const struct authored *copy, const struct authored *original)
{
    return (copy->author->flags & WIRE_AUTHOR_COPY) != 0 && copy->author->sequence == original->view.record->version;
}

static bool supersedes(const struct authored *later, const struct authored *earlier)
{
    const struct stored_type own = type_of(later), other = type_of(earlier);
    const uint64_t target = labels_target(own.labels, own.labels_size);
    return target != 0 ? labels_are_of_target(other.labels, other.labels_size, earlier->view.record->time, target)
                       : labels_have(own.labels, own.labels_size, REPLACES_LABEL);
}

static bool is_retraction(const struct authored *version)
{
    return type_retracts(version->view.content_type, version->view.record->content_type_size);
}

/* Looks for its successor up to `end`. */
static enum sluice_status add_event(struct earlier *self, const struct authored *version, const struct authored *end)
{
    const struct authored *later = version + 1;
    while (later < end && !supersedes(later, version))
        later++;
    const struct wire_record *record = version->view.record;
    const struct earlier_event event = {.shard = record->shard,
                                        .epoch = record->epoch,
                                        .number = run_event(record->revision, record->operation),
                                        .origin = version->author->origin,
                                        .version = record->version,
                                        .event_time = record->object_time,
                                        .is_restored = (record->flags & WIRE_RECORD_RESTORED) != 0,
                                        .is_hidden = (version->author->flags & WIRE_AUTHOR_HIDDEN) != 0,
                                        .is_retraction = is_retraction(version),
                                        .successor = later < end ? later->view.record->version : 0,
                                        .successor_origin = later < end ? later->author->origin.id : 0};
    return bytes_append(&self->events, &event, sizeof(event));
}

/* A reinstatement is an event too, and stands for the version that it copies. */
static enum sluice_status trace_from(struct earlier *self, const struct authored *all, size_t count, size_t own)
{
    bool *belongs = calloc(count, sizeof(*belongs));
    enum sluice_status status = belongs != nullptr ? add_event(self, &all[own], all + count) : SLUICE_MEMORY;
    if (status == SLUICE_OK)
        belongs[own] = true;
    for (size_t later = own; status == SLUICE_OK && later > 0; later--)
        for (size_t i = 0; belongs[later] && i < later; i++)
            belongs[i] |= copies(&all[later], &all[i]) || supersedes(&all[later], &all[i]);
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        for (size_t original = 0; (all[i].author->flags & WIRE_AUTHOR_COPY) != 0 && original < i; original++)
            belongs[i] |= belongs[original] && copies(&all[i], &all[original]);
        if (belongs[i] && i != own)
            status = add_event(self, &all[i], all + count);
    }
    free(belongs);
    return status;
}

enum sluice_status earlier__trace(struct earlier *self, uint64_t version)
{
    struct versions_page page = {};
    enum sluice_status status = page_read(self, self->key, self->from, self->from, &page);
    const struct authored *all = (const void *)page.items.data;
    const size_t count = page.items.size / sizeof(*all);
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        if (all[i].view.record->version != version)
            continue;
        self->is_superseded = (all[i].author->flags & WIRE_AUTHOR_HIDDEN) != 0;
        status = trace_from(self, all, count, i);
    }
    page_free(&page);
    return status;
}

enum sluice_status earlier__is_superseded(struct sluice_context *context, const char *key, uint64_t event_time,
                                          uint64_t version, bool *out)
{
    struct earlier trace = {.context = context, .key = key, .from = event_time};
    const enum sluice_status status = earlier__trace(&trace, version);
    *out = status == SLUICE_OK && trace.is_superseded;
    bytes_free(&trace.events);
    return status;
}

enum sluice_status earlier__list(struct earlier *self, struct query_authors span, size_t limit)
{
    struct versions_page page = {};
    enum sluice_status status = read_up_to(self, self->key, span, limit, &page);
    const struct authored *all = (const void *)page.items.data;
    for (size_t i = 0; status == SLUICE_OK && i < page.items.size / sizeof(*all); i++)
        status = add_event(self, &all[i], &all[i]);
    page_free(&page);
    return status;
}

/* --- Their results --- */

static bool equals(const char *text, size_t size, const char *string)
{
    return size == strlen(string) && memcmp(text, string, size) == 0;
}

/* Its answer belongs to the origin, whichever input or timeout has called the handler. */
static bool is_fan_in(const struct earlier *self)
{
    return (self->context->lambda->timed & LAMBDA__FAN_IN) != 0;
}

static bool is_run_of(const struct earlier *self, const struct wire_author *author, const struct evidence_head *head)
{
    const struct earlier_event *events = (const void *)self->events.data;
    const uint64_t number = (head->flags & EVIDENCE_MEMBER) != 0 ? head->event : run_sequence_event(author->sequence);
    for (const struct earlier_event *each = events; each < events + self->events.size / sizeof(*each); each++)
        if (each->shard == head->shard && each->epoch == head->epoch && each->number == number)
            return true;
    return false;
}

/* `head` is NULL if only the run's origin is known. */
static bool is_of_event(const struct earlier *self, const struct wire_author *author, const struct evidence_head *head)
{
    const struct earlier_event *events = (const void *)self->events.data;
    if (head != nullptr && !is_fan_in(self) && (head->flags & (EVIDENCE_MEMBER | EVIDENCE_REPLAY)) != EVIDENCE_REPLAY)
        return is_run_of(self, author, head);
    for (const struct earlier_event *each = events; each < events + self->events.size / sizeof(*each); each++)
        if (each->origin.id == author->origin.id)
            return true;
    return false;
}

/* An origin can have several lists. Unless the list was its event, the run of an answer has first read only that. */
static bool has_read_list(const struct earlier *self, struct evidence_reader *reader)
{
    const struct lambda__list *list = &self->context->list;
    const struct earlier_event *events = (const void *)self->events.data;
    const struct earlier_event *end = events + self->events.size / sizeof(*events);
    struct evidence_item item;
    bool has_read = false;
    while (evidence_next(reader, &item) == 1) {
        if (item.kind == EVIDENCE_SUBJECT || item.kind == EVIDENCE_MODEL)
            continue;
        if (!pattern_match(list->all, item.key, item.key_size))
            break;
        const struct earlier_event *each = events;
        while (each < end && each->version != item.version)
            each++;
        has_read = each < end && equals(item.key, item.key_size, list->key);
        if (!has_read)
            break;
    }
    return has_read;
}

static bool is_own(const struct earlier *self, const struct authored *version)
{
    const struct lambda *lambda = self->context->lambda;
    struct evidence_reader reader;
    struct evidence_head head;
    struct evidence_item subject;
    if (version->evidence == nullptr || !evidence_open(&reader, version->evidence, &head) ||
        (!equals(head.name, head.name_size, lambda->slot->name) &&
         !equals(head.name, head.name_size, lambda->first_name)))
        return false;
    if (self->window == nullptr)
        return (head.flags & ((is_fan_in(self) ? 0 : EVIDENCE_TIMER) | EVIDENCE_TRIGGER | EVIDENCE_BATCH)) == 0 &&
               is_of_event(self, version->author, &head) &&
               (self->context->list.all == nullptr || is_run_of(self, version->author, &head) ||
                has_read_list(self, &reader));
    return (head.flags & EVIDENCE_TIMER) != 0 && head.window_start == self->from &&
           equals(head.timer, head.timer_size, self->window) && evidence_next(&reader, &subject) == 1 &&
           subject.kind == EVIDENCE_SUBJECT && equals(subject.key, subject.key_size, self->key);
}

static bool counts(const struct authored *version)
{
    return (version->author->flags & (WIRE_AUTHOR_HIDDEN | WIRE_AUTHOR_PATCH)) == 0;
}

static bool is_delete(const struct authored *version)
{
    return (version->view.record->flags & WIRE_RECORD_TOMBSTONE) != 0;
}

/* A copy of versions names no writers, and releases before 0.6.0 stored no evidence. */
static bool may_be_own(const struct earlier *self, const struct authored *version)
{
    if ((version->view.record->flags & WIRE_RECORD_RESTORED) != 0)
        return self->takes_restored;
    return (version->author->flags & WIRE_AUTHOR_RUN) != 0 &&
           (self->takes_any || (version->evidence == nullptr && is_of_event(self, version->author, nullptr)));
}

static enum sluice_status add_result(struct earlier *self, const char *key, const struct authored *version)
{
    struct lambda__arena *arena = &self->context->arena;
    const struct wire_record *record = version->view.record;
    struct earlier_result **link = &self->results;
    for (; *link != nullptr; link = &(*link)->next)
        if ((*link)->version == record->version && strcmp((*link)->key, key) == 0)
            return SLUICE_OK;
    struct earlier_result *result = lambda__arena_take(arena, sizeof(*result));
    const char *evidence = lambda__arena_text(arena, (const char *)version->evidence, evidence_size(version->evidence));
    if (result == nullptr || evidence == nullptr)
        return SLUICE_MEMORY;
    *result = (struct earlier_result){
        .key = lambda__arena_text(arena, key, strlen(key)),
        .evidence = version->evidence != nullptr ? (const uint8_t *)evidence : nullptr,
        .type = lambda__arena_text(arena, version->view.content_type, record->content_type_size),
        .type_size = record->content_type_size,
        .version = record->version,
        .time = record->time,
        .event_time = record->object_time,
        .size = record->value_size,
        .is_delete = is_delete(version),
        .siblings = version->author->results};
    if (result->key == nullptr || result->type == nullptr)
        return SLUICE_MEMORY;
    *link = result;
    self->result_count++;
    return SLUICE_OK;
}

/* `own` is the event's last version there, and `end` follows the last of all. A retraction without evidence is that of
 * a replacing backfill, which acts for the lambda. Another run's keeps no result away from an event that counts. */
static void find_fate(const struct earlier *self, const struct authored *own, const struct authored *end,
                      struct earlier_fate *out)
{
    const struct authored *later = own;
    if (!is_retraction(own) && (own->author->flags & WIRE_AUTHOR_HIDDEN) == 0)
        return;
    while (!is_retraction(own) && ++later < end && !supersedes(later, own))
        continue;
    if (later == own || (later < end && is_retraction(later) && (later->evidence == nullptr || !self->is_superseded)))
        out->retracted = later->view.record->time;
    else
        *(later < end ? &out->is_replaced : &out->is_withdrawn) = true;
}

/* `fate` is NULL unless the new run writes the key at that one event time. */
static enum sluice_status search(struct earlier *self, const char *key, uint64_t from, uint64_t to,
                                 struct earlier_fate *fate)
{
    struct versions_page page = {};
    enum sluice_status status = page_read(self, key, from, to, &page);
    const struct authored *all = (const void *)page.items.data, *last = nullptr, *last_own = nullptr;
    const size_t count = page.items.size / sizeof(*all);
    size_t readings = 0;
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        last_own = is_own(self, &all[i]) ? &all[i] : last_own;
        if (!counts(&all[i]))
            continue;
        if (&all[i] == last_own)
            status = add_result(self, key, last_own);
        last = is_delete(&all[i]) ? last : &all[i];
        readings += !is_delete(&all[i]);
    }
    if (fate != nullptr && last_own != nullptr)
        find_fate(self, last_own, all + count, fate);
    if (status == SLUICE_OK && fate != nullptr && readings == 1 && may_be_own(self, last))
        status = add_result(self, key, last);
    page_free(&page);
    return status;
}

enum sluice_status earlier__search(struct earlier *self, const char *key, uint64_t time, struct earlier_fate *out)
{
    *out = (struct earlier_fate){};
    return search(self, key, time, time, out);
}

enum sluice_status earlier__head(const struct sluice_context *context, struct lambda_call call, const char *key,
                                 uint64_t version, struct lambda_object *out)
{
    struct lambda_host *host = context->host;
    const struct lambda_env *env = &host->options.env;
    call.without_value = true;
    *out = (struct lambda_object){};
    if (!lambda__env_enter(host))
        return SLUICE_CLOSED;
    const enum sluice_status status = env->get(env->arg, &call, key, strlen(key), version, out);
    if (out->owner != nullptr)
        env->release(env->arg, out->owner);
    lambda__env_leave(host);
    return status;
}

enum sluice_status earlier__is_retained(const struct earlier *self, const char *key, uint64_t time, bool *out)
{
    struct lambda_call call = earlier__call(self->context);
    call.at = time;
    const enum sluice_status status = earlier__head(self->context, call, key, 0, &(struct lambda_object){});
    *out = status != SLUICE_GONE && status != SLUICE_EPOCH_LOST;
    return !*out || status == SLUICE_NOT_FOUND || status == SLUICE_TRIGGER_POOL ? SLUICE_OK : status;
}

/* --- The outputs --- */

/* A search reads all results within so many nanoseconds, about 39 hours. */
constexpr uint64_t OFFSET_MAX_NS = UINT64_C(1) << 47;

struct candidates {
    uint64_t from;
    struct bytes keys; /* each with its NUL */
    enum sluice_status status;
};

static bool add_candidate(void *arg, const struct lambda_object *object)
{
    struct candidates *self = arg;
    if (object->object_time >= self->from)
        self->status = bytes_append(&self->keys, object->key, object->key_size + 1);
    return self->status == SLUICE_OK;
}

/* With `time` 0, by their current values. */
static enum sluice_status list_candidates(const struct earlier *self, const char *prefix, uint64_t time,
                                          struct candidates *out)
{
    struct lambda_host *host = self->context->host;
    const struct lambda_query query = {.kind = LAMBDA_QUERY_AT,
                                       .key = prefix,
                                       .prefix = true,
                                       .time = time,
                                       .by_object_time = time != 0,
                                       .tombstones = true};
    struct lambda_position position = {};
    enum sluice_status status;
    if (!lambda__env_enter(host))
        return SLUICE_CLOSED;
    do {
        const struct lambda_call call = earlier__call(self->context);
        status = host->options.env.query(host->options.env.arg, &call, &query, &position, add_candidate, out);
    } while (status == SLUICE_OK && position.cursor[0] != '\0');
    lambda__env_leave(host);
    return status == SLUICE_TRIGGER_POOL ? SLUICE_OK : status != SLUICE_OK ? status : out->status;
}

/* The map may not have this node's yet. */
static enum sluice_status outputs_of(const struct sluice_context *context, json_t **out)
{
    const struct lambda__outputs *known = &context->lambda->slot->outputs;
    pthread_mutex_lock(&context->host->lock);
    *out = json_deep_copy(known->listed);
    const bool good = (*out != nullptr || known->listed == nullptr) && outputs_add_all(out, known->written);
    pthread_mutex_unlock(&context->host->lock);
    return good ? SLUICE_OK : SLUICE_MEMORY;
}

enum sluice_status earlier__search_outputs(struct earlier *self)
{
    json_auto_t *outputs = nullptr;
    const struct joins offsets = joined__offsets(self->context);
    const uint64_t from =
        self->from - MIN(self->from - MIN(self->from, WITHDRAWAL_TIME + 1), MIN(offsets.early_ns, OFFSET_MAX_NS));
    const uint64_t to = self->to + MIN(MIN(offsets.late_ns, OFFSET_MAX_NS), UINT64_MAX - self->to);
    struct candidates found = {.from = from};
    if (MAX(offsets.early_ns, offsets.late_ns) > OFFSET_MAX_NS)
        lambda__outdated(self->context->lambda->slot, LAMBDA__OUTDATED_RUNS);
    enum sluice_status status = outputs_of(self->context, &outputs);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(outputs); i++) {
        const char *prefix = json_string_value(json_array_get(outputs, i));
        status = list_candidates(self, prefix, to, &found);
        if (status == SLUICE_GONE || status == SLUICE_EPOCH_LOST) /* for one of its keys, which may be another */
            status = list_candidates(self, prefix, 0, &found);
    }
    const char *keys = (const char *)found.keys.data;
    for (size_t at = 0; status == SLUICE_OK && at < found.keys.size; at += strlen(keys + at) + 1)
        status = search(self, keys + at, from, to, nullptr);
    bytes_free(&found.keys);
    return status;
}

/* What a sandbox's request reads is freed after it, so this keeps no results. */
enum sluice_status earlier__model(const struct earlier *self, const char *key, struct lambda_pin *out)
{
    struct earlier own = *self;
    struct evidence_reader reader;
    struct evidence_head head;
    struct evidence_item item;
    struct lambda_object model;
    enum sluice_status status = earlier__search_outputs(&own);
    if (status != SLUICE_OK || own.results == nullptr || own.results->evidence == nullptr ||
        !evidence_open(&reader, own.results->evidence, &head))
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    do
        if (evidence_next(&reader, &item) != 1)
            return SLUICE_NOT_FOUND;
    while (item.kind != EVIDENCE_MODEL || !equals(item.key, item.key_size, key));
    status = earlier__head(self->context, earlier__call(self->context), key, item.version, &model);
    *out = (struct lambda_pin){.version = model.version, .time = model.time, .size = model.value_size};
    const bool is_gone = status == SLUICE_GONE || (status == SLUICE_OK && evidence_check(model.time) != item.check);
    return is_gone ? SLUICE_NOT_FOUND : status;
}

bool earlier__passed(struct sluice_context *context, enum sluice_status status)
{
    if (status != SLUICE_OK)
        (void)snprintf(context->error, sizeof(context->error), "its earlier results cannot be read: %s",
                       sluice_status_text(status));
    return status == SLUICE_OK;
}
