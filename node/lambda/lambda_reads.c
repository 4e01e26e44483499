/* One page of a read, fetched on the client's thread while the caller waits. */
#include "node/lambda/lambda_reads.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/objects/series.h"
#include "core/base/panic.h"
#include "protocol/event_time/corrections.h"

#define PAGE_OBJECTS_MAX 1000u

struct fetching {
    const struct lambda_read *read;
    struct read_cut cut;
    const struct lambda_call *caller;
    struct sluice_call options;
    struct lambda_page *page;
    enum sluice_status status;
    struct inner_call *call;
};

struct read_cut lambda_reads__cut(const struct lambda_call *call)
{
    bool earlier = call->cut_origin != 0 && call->cut_time < call->at;
    return (struct read_cut){.time = earlier ? call->cut_time : call->at,
                             .until = call->at,
                             .origin = call->cut_origin,
                             .needs_tags = call->cut_needs_tags};
}

void lambda_reads__truncate(struct lambda_page *page, size_t count)
{
    ASSERT(count <= page->count && page->count <= page->capacity);
    while (page->count > count)
        lambda_env__release(NULL, page->objects[--page->count].owner);
}

void lambda_reads__free(struct lambda_page *page)
{
    lambda_reads__truncate(page, 0);
    free(page->objects);
    page->objects = NULL;
    page->capacity = 0;
}

/* A range with a start still fails if the prefix's own pool has removed versions after it. One without a start
 * asks for what that pool retains, as the range of a key does. */
static enum sluice_status note_gaps(const struct fetching *self, const struct sluice_answer *answer)
{
    bool omits = false;
    for (size_t i = 0; i < answer->gap_count; i++) {
        const struct sluice_gap *gap = &answer->gaps[i];
        bool own = strlen(gap->pool) <= self->read->key_size;
        if (self->caller->note_lost == NULL || (own && self->read->from != 0))
            return SLUICE_GONE;
        if (!self->caller->note_lost(self->caller->lost_arg, gap->pool[0] == '\0' ? "/" : gap->pool))
            return SLUICE_MEMORY;
        omits |= !own || self->read->kind == LAMBDA_READ_LIST;
    }
    return omits && !self->caller->partial ? SLUICE_GONE : SLUICE_OK;
}

static bool note_lost_value(const struct fetching *self, const struct sluice_object *object)
{
    char key[WIRE_KEY_BYTES_MAX + 1];
    (void)snprintf(key, sizeof(key), "%.*s", (int)object->key_size, object->key);
    return self->read->skips_lost && self->caller->note_lost != NULL &&
           self->caller->note_lost(self->caller->lost_arg, key);
}

static enum sluice_status take(struct fetching *self, const struct sluice_answer *answer)
{
    struct lambda_page *page = self->page;
    const char *cursor = answer->cursor == NULL ? "" : answer->cursor;
    size_t cursor_size = strlen(cursor) + 1, needed = page->count + answer->object_count;
    if (cursor_size > sizeof(page->cursor))
        return SLUICE_INTERNAL;
    memcpy(page->cursor, cursor, cursor_size);
    if (needed > page->capacity) {
        struct lambda_object *grown = reallocarray(page->objects, needed, sizeof(*grown));
        if (grown == NULL)
            return SLUICE_MEMORY;
        page->objects = grown;
        page->capacity = needed;
    }
    for (size_t i = 0; i < answer->object_count; i++) {
        if (answer->objects[i].size == 0 && self->read->version == 0 &&
            labels_have(answer->objects[i].labels, answer->objects[i].labels_size, WITHDRAWS_LABEL))
            continue;
        if (self->read->version == 0 &&
            labels_have(answer->objects[i].labels, answer->objects[i].labels_size, SUPERSEDED_LABEL))
            continue;
        if (self->read->on_time && answer->objects[i].late)
            continue;
        if (answer->objects[i].lost && note_lost_value(self, &answer->objects[i])) {
            if (!self->caller->partial)
                return SLUICE_GONE;
            continue;
        }
        if (answer->objects[i].lost)
            return SLUICE_CORRUPT;
        if (self->read->values && answer->objects[i].large != NULL)
            return SLUICE_TOO_LARGE;
        enum sluice_status status = lambda_env__keep(&answer->objects[i], &page->objects[page->count]);
        if (status != SLUICE_OK)
            return status;
        page->count++;
    }
    return note_gaps(self, answer);
}

static void fetched(void *arg, const struct sluice_answer *answer)
{
    struct fetching *self = arg;
    bool tombstone = answer->status == SLUICE_DELETED && answer->object_count == 1;
    self->status = answer->status == SLUICE_OK || tombstone ? take(self, answer) : answer->status;
    if (self->read->by_object_time && !answer->fixed && self->caller->provisional != NULL)
        *self->caller->provisional = 1;
    inner_done(self->call);
}

static void start_versions(struct sluice_client *client, struct fetching *self, const char *cursor, uint32_t limit)
{
    const struct lambda_read *read = self->read;
    if (read->kind == LAMBDA_READ_HISTORY) {
        const struct sluice_history history = {.call = self->options,
                                               .key = read->key,
                                               .key_size = read->key_size,
                                               .time_from_ns = read->from,
                                               .time_to_ns = read->to,
                                               .limit = limit,
                                               .cursor = cursor,
                                               .descending = read->descending,
                                               .values = read->values,
                                               .by_object_time = read->by_object_time};
        if (read->at != 0) {
            self->cut.time = MIN(self->cut.time, read->at);
            self->cut.until = MIN(self->cut.until, read->at);
        }
        sluice__history_in(client, &history, &self->cut, fetched, self);
        return;
    }
    const struct sluice_range range = {.call = self->options,
                                       .prefix = read->key,
                                       .prefix_size = read->key_size,
                                       .time_from_ns = read->from,
                                       .time_to_ns =
                                           read->to == 0 || read->to > self->cut.until ? self->cut.until : read->to,
                                       .limit = limit,
                                       .cursor = cursor,
                                       .gaps = self->caller->note_lost != NULL,
                                       .values = read->values};
    sluice__range_in(client, &range, &self->cut, fetched, self);
}

static void start_series(struct sluice_client *client, struct fetching *self, const char *cursor)
{
    const struct lambda_read *read = self->read;
    const struct sluice_series series = {.call = self->options,
                                         .key = read->key,
                                         .key_size = read->key_size,
                                         .member = read->series->member,
                                         .time_from_ns = read->from,
                                         .time_to_ns = read->to,
                                         .at_ns = read->at,
                                         .step_ns = read->series->step_ns,
                                         .origin_ns = read->series->origin_ns,
                                         .cursor = cursor,
                                         .by_object_time = read->by_object_time,
                                         .times_only = !read->values};
    sluice__series_in(client, &series, &self->cut, fetched, self);
}

static void start(struct sluice_client *client, struct inner_call *call)
{
    struct fetching *self = call->arg;
    const struct lambda_read *read = self->read;
    const char *cursor = read->cursor != NULL && read->cursor[0] != '\0' ? read->cursor : NULL;
    uint32_t limit = read->limit == 0 || read->limit > PAGE_OBJECTS_MAX ? PAGE_OBJECTS_MAX : (uint32_t)read->limit;
    self->call = call;
    if (read->kind == LAMBDA_READ_GET) {
        const struct sluice_get get = {.call = self->options,
                                       .key = read->key,
                                       .key_size = read->key_size,
                                       .version = read->version,
                                       .at_ns = read->version == 0 ? read->to : 0,
                                       .by_object_time = read->by_object_time,
                                       .head = !read->values};
        sluice__get_known(client, &get, read->by_object_time ? self->cut.time : UINT64_MAX, self->caller->joins,
                          fetched, self);
    } else if (read->kind == LAMBDA_READ_LIST) {
        const struct sluice_list list = {.call = self->options,
                                         .prefix = read->key,
                                         .prefix_size = read->key_size,
                                         .limit = limit,
                                         .cursor = cursor,
                                         .at_ns = read->to,
                                         .values = read->values,
                                         .deleted = read->tombstones,
                                         .gaps = self->caller->note_lost != NULL,
                                         .by_object_time = read->by_object_time};
        sluice__list_known(client, &list, self->cut.time, self->caller->joins, fetched, self);
    } else if (read->kind == LAMBDA_READ_SNAPSHOT) {
        const struct sluice_snapshot snapshot = {.call = self->options,
                                                 .keys = read->keys,
                                                 .key_sizes = read->key_sizes,
                                                 .key_count = read->key_count,
                                                 .at_ns = read->to};
        sluice_snapshot(client, &snapshot, fetched, self);
    } else if (read->kind == LAMBDA_READ_SERIES) {
        start_series(client, self, cursor);
    } else {
        start_versions(client, self, cursor, limit);
    }
}

enum sluice_status lambda_reads__fetch(struct node__lambdas *self, const struct lambda_call *call,
                                       const struct lambda_read *read, struct lambda_page *page)
{
    struct fetching fetching = {.read = read,
                                .cut = lambda_reads__cut(call),
                                .options = {.timeout_ms = lambda_env__timeout(call)},
                                .caller = call,
                                .page = page};
    if (clock_monotonic_ns() >= call->deadline_ns)
        return SLUICE_DEADLINE;
    return inner_run(self->inner, start, &fetching) ? fetching.status : SLUICE_CLOSED;
}
