/* sluice.v1.Store.History and Range: page by page, never ahead of a client that reads slowly. */
#include <stdlib.h>
#include <string.h>

#include "gateway/grpc/convert.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/labels.h"
#include "gateway/service/sample.h"

/* Versions of one page: with values as many as make up about this many bytes, as far as the last page tells. */
#define PAGE_BYTES   ((uint64_t)512 << 10)
#define PAGE_RECORDS 1000u
#define PAGE_FIRST   8u
#define OBJECT_BATCH 22u /* the field */

struct history {
    struct sluice_history request;
    struct sluice_range range; /* instead, where `many` */
    struct range_filter where;
    struct sample sample;
    struct sluice_labels filter;
    bool many, values;
    char *cursor;
    uint64_t left; /* UINT64_MAX: all */
    uint32_t page;
    bool asking; /* the store's answer is due */
    bool gone;
};

static void history_release(void *state)
{
    struct history *self = state;
    free(self->cursor);
    free(self);
}

static void history_ask(struct rpc *rpc);

/* Adapts to what the versions weigh, so that neither a page nor the number of pages grows without need. */
static uint32_t page_next(uint32_t page, const struct sluice_answer *answer)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < answer->object_count; i++)
        bytes += answer->objects[i].data_size;
    if (answer->object_count == 0)
        return page;
    uint64_t fitting = PAGE_BYTES / (bytes / answer->object_count + 64);
    uint64_t most = (uint64_t)page * 4 < PAGE_RECORDS ? (uint64_t)page * 4 : PAGE_RECORDS;
    return fitting < 1 ? 1 : fitting > most ? (uint32_t)most : (uint32_t)fitting;
}

static void history_page(void *arg, const struct sluice_answer *answer)
{
    struct rpc *rpc = arg;
    struct history *self = rpc->state;
    self->asking = false;
    if (self->gone) {
        rpc_fail(rpc, SLUICE_UNAVAILABLE, "the call was cancelled");
        return;
    }
    if (answer->status != SLUICE_OK) {
        rpc_fail_answer(rpc, answer);
        return;
    }
    bool room = true;
    for (size_t i = 0; self->range.gaps && i < answer->gap_count; i++) {
        struct rpc_message message = {0};
        if (convert_gap(&answer->gaps[i], &message) != SLUICE_OK) {
            rpc_message_free(&message);
            rpc_fail(rpc, SLUICE_MEMORY, NULL);
            return;
        }
        room = rpc_send(rpc, &message);
    }
    for (size_t i = 0; !self->sample.seeking && i < answer->object_count && self->left > 0; i++) {
        struct rpc_message message = {0};
        char cursor[SLUICE_RANGE_POSITION_BYTES];
        if (self->many)
            sluice_range_position(rpc->shared->service->client, &answer->objects[i], answer->at_ns, cursor);
        enum sluice_status status = self->many ? convert_ranged(&answer->objects[i], cursor, &message)
                                               : convert_object(&answer->objects[i], answer->fixed, &message);
        if (status != SLUICE_OK) {
            rpc_message_free(&message);
            rpc_fail(rpc, status, NULL);
            return;
        }
        room = rpc_send(rpc, &message);
        self->left -= self->left != UINT64_MAX;
    }
    free(self->cursor);
    self->cursor = NULL;
    bool paged = answer->cursor != NULL && self->sample.step_ns == 0;
    if (self->left == 0 || (!paged && !sample_advance(&self->sample, answer))) {
        rpc_succeed(rpc, NULL);
        return;
    }
    self->cursor = paged ? strdup(answer->cursor) : NULL;
    if (paged && self->cursor == NULL) {
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
        return;
    }
    if (self->values)
        self->page = page_next(self->page, answer);
    if (room)
        history_ask(rpc);
}

static void history_ask(struct rpc *rpc)
{
    struct history *self = rpc->state;
    struct sluice_history request = self->request;
    struct sluice_range *range = &self->range;
    const uint32_t limit = self->left < self->page ? (uint32_t)self->left : self->page;
    self->asking = true;
    if (self->many) {
        range->cursor = self->cursor;
        range->limit = limit;
        service_range(rpc_call(rpc), range, &self->where, history_page, rpc);
        return;
    }
    request.cursor = self->cursor;
    request.limit = limit;
    sample_narrow(&self->sample, &request);
    service_history(rpc_call(rpc), &request, history_page, rpc);
}

/* May come late, when the next page is on its way already. */
static void history_ready(struct rpc *rpc)
{
    struct history *self = rpc->state;
    if (!self->asking)
        history_ask(rpc);
}

/* What the requests point to lives as long as the call. */
static void begin(struct rpc *rpc, const struct history *from, uint64_t limit)
{
    struct history *self = malloc(sizeof(*self));
    if (self == NULL) {
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
        return;
    }
    *self = *from;
    self->request.label_filter = self->range.label_filter = self->filter.text;
    self->left = limit > 0 ? limit : UINT64_MAX;
    self->page = self->values ? PAGE_FIRST : PAGE_RECORDS;
    rpc->state = self;
    history_ask(rpc);
}

static void history_start(struct rpc *rpc)
{
    const Sluice__V1__HistoryRequest *message = (const Sluice__V1__HistoryRequest *)rpc->request;
    struct history from = {.values = message->data};
    rpc->batch_field = message->batches ? OBJECT_BATCH : 0;
    const char *error = convert_history(message, &from.request);
    struct sluice_history *request = &from.request;
    if (error == NULL &&
        !(rpc_time(rpc, "time_from_ns", request->by_object_time, request->key, request->key_size,
                   &request->time_from_ns) &&
          rpc_time(rpc, "time_to_ns", request->by_object_time, request->key, request->key_size, &request->time_to_ns)))
        return;
    if (error == NULL)
        error = rpc_label_filter_read(message->label, message->n_label, &from.filter, &from.request.label_filter,
                                      &from.request.label_filter_size);
    struct service_call *call = rpc_call(rpc);
    if (error == NULL && message->known_ns != 0 &&
        !rpc_passed(rpc, service_argument(call, operation_parameter(call->operation, "known"),
                                          json_integer(message->known_ns))))
        return;
    if (error == NULL && message->step_ns > INT64_MAX)
        error = "step_ns must be a number from 1 to 9223372036854775807";
    /* A step that starts in 1970 cannot be told from one without a start. */
    if (error == NULL)
        error = sample_init(&from.sample, &from.request,
                            message->step_ns != 0 || message->time_from_ns != 0 || message->version_from != 0,
                            message->step_ns, message->versions[0] != '\0' ? message->versions : NULL);
    if (error != NULL)
        rpc_fail(rpc, SLUICE_INVALID, error);
    else
        begin(rpc, &from, message->limit);
}

static void range_start(struct rpc *rpc)
{
    const Sluice__V1__RangeRequest *message = (const Sluice__V1__RangeRequest *)rpc->request;
    struct history from = {.many = true, .values = message->data};
    rpc->batch_field = message->batches ? OBJECT_BATCH : 0;
    const char *error = convert_range(message, &from.range);
    from.where = (struct range_filter){.object_from = (uint64_t)message->object_from_ns,
                                       .object_to = (uint64_t)message->object_to_ns,
                                       .flags = message->exact ? RANGE_FILTER_EXACT : 0};
    if (message->object_from_ns < 0 || message->object_to_ns < 0)
        error = "object_from_ns and object_to_ns must not be negative";
    if (error == NULL)
        error = rpc_label_filter_read(message->label, message->n_label, &from.filter, &from.range.label_filter,
                                      &from.range.label_filter_size);
    if (error == NULL &&
        !(rpc_time(rpc, "time_from_ns", false, NULL, 0, &from.range.time_from_ns) &&
          rpc_time(rpc, "time_to_ns", false, NULL, 0, &from.range.time_to_ns) &&
          rpc_time(rpc, "object_from_ns", true, from.range.prefix, from.range.prefix_size, &from.where.object_from) &&
          rpc_time(rpc, "object_to_ns", true, from.range.prefix, from.range.prefix_size, &from.where.object_to)))
        return;
    if (error != NULL)
        rpc_fail(rpc, SLUICE_INVALID, error);
    else if (from.range.cursor != NULL && (from.cursor = strdup(from.range.cursor)) == NULL)
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
    else
        begin(rpc, &from, message->limit);
}

static void history_gone(struct rpc *rpc)
{
    struct history *self = rpc->state;
    self->gone = true;
    if (!self->asking)
        rpc_fail(rpc, SLUICE_UNAVAILABLE, "the call was cancelled");
}

const struct rpc_method rpc_history_methods[] = {
    {.path = "/sluice.v1.Store/History",
     .request = &sluice__v1__history_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = history_start,
     .ready = history_ready,
     .gone = history_gone,
     .release = history_release},
    {.path = "/sluice.v1.Store/Range",
     .request = &sluice__v1__range_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = range_start,
     .ready = history_ready,
     .gone = history_gone,
     .release = history_release},
};
const size_t rpc_history_method_count = sizeof(rpc_history_methods) / sizeof(rpc_history_methods[0]);
