#include "gateway/grpc/grpc_series.h"

#include <stdlib.h>
#include <string.h>

#include "api/proto/sluice.pb-c.h"
#include "core/base/calendar.h"
#include "gateway/grpc/protowire.h"
#include "gateway/service/data/series.h"
#include "gateway/service/times.h"
#include "protocol/series/series.h"

#define FIELD_SERIES 1U /* of the response */
#define FIELD_KEY    1U /* of a series */
#define FIELD_STEPS  2U
#define FIELD_START  1U /* of a step */
#define FIELD_STATES 14U

static enum sluice_status pack_step(const struct sluice_step *step, bool increase, struct bytes *out)
{
    Sluice__V1__AggregateResponse__Step message = SLUICE__V1__AGGREGATE_RESPONSE__STEP__INIT;
    message.start_ns = step->start_ns;
    message.count = step->count;
    message.skipped = step->skipped;
    message.min = step->min;
    message.max = step->max;
    message.sum = step->sum;
    message.mean = step->mean;
    message.first = step->first;
    message.last = step->last;
    const struct counter_tally tally = increase ? series_step_tally(step) : (struct counter_tally){0};
    message.increase = tally.increase;
    message.resets = tally.resets;
    message.glitches = tally.glitches;
    message.unconfirmed = tally.unconfirmed != 0;
    const enum sluice_status status =
        protowire_append_head(out, FIELD_STEPS, protobuf_c_message_get_packed_size(&message.base));
    return status == SLUICE_OK ? protowire_append(out, &message.base) : status;
}

static enum sluice_status pack_states(const struct sluice_state_time *states, size_t count, struct bytes *out)
{
    struct bytes step = {0};
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        Sluice__V1__AggregateResponse__State message = SLUICE__V1__AGGREGATE_RESPONSE__STATE__INIT;
        message.name = (char *)states[i].state;
        message.duration_ns = states[i].duration_ns;
        status = protowire_append_head(&step, FIELD_STATES, protobuf_c_message_get_packed_size(&message.base));
        if (status == SLUICE_OK)
            status = protowire_append(&step, &message.base);
        if (status != SLUICE_OK || (i + 1 < count && states[i + 1].start_ns == states[i].start_ns))
            continue;
        status = protowire_append_varint(&step, FIELD_START, (uint64_t)states[i].start_ns);
        if (status == SLUICE_OK)
            status = protowire_append_field(out, FIELD_STEPS, step.data, step.size);
        step.size = 0;
    }
    bytes_free(&step);
    return status;
}

static enum sluice_status pack_series(const struct sluice_object *series, const Sluice__V1__AggregateRequest *request,
                                      struct bytes *out)
{
    Sluice__V1__AggregateResponse__Series message = SLUICE__V1__AGGREGATE_RESPONSE__SERIES__INIT;
    const size_t size = series_step_size(request->increase);
    struct bytes packed = {0};
    message.incomplete = series->lost;
    enum sluice_status status = protowire_append_field(&packed, FIELD_KEY, series->key, series->key_size);
    if (status == SLUICE_OK && request->states)
        status = pack_states(series->data, series->data_size / sizeof(struct sluice_state_time), &packed);
    for (size_t i = 0; status == SLUICE_OK && !request->states && i < series->data_size / size; i++)
        status = pack_step((const void *)((const char *)series->data + i * size), request->increase, &packed);
    if (status == SLUICE_OK)
        status = protowire_append(&packed, &message.base);
    if (status == SLUICE_OK)
        status = protowire_append_field(out, FIELD_SERIES, packed.data, packed.size);
    bytes_free(&packed);
    return status;
}

static void done(void *arg, const struct sluice_answer *answer)
{
    Sluice__V1__AggregateResponse response = SLUICE__V1__AGGREGATE_RESPONSE__INIT;
    struct rpc *self = arg;
    const Sluice__V1__AggregateRequest *request = (const Sluice__V1__AggregateRequest *)self->request;
    struct rpc_message message = {0};
    if (answer->status != SLUICE_OK) {
        rpc_fail_answer(arg, answer);
        return;
    }
    response.at_ns = (int64_t)answer->at_ns;
    response.cursor = (char *)answer->cursor;
    response.closed = answer->fixed;
    enum sluice_status status = protowire_append(&message.head, &response.base);
    for (size_t i = 0; status == SLUICE_OK && i < answer->object_count; i++)
        status = pack_series(&answer->objects[i], request, &message.head);
    if (status == SLUICE_OK) {
        rpc_succeed(arg, &message);
    } else {
        rpc_message_free(&message);
        rpc_fail(arg, status, NULL);
    }
}

static const char *request_error(const Sluice__V1__AggregateRequest *request, bool prefix, struct step_length *step)
{
    if ((prefix ? request->key : request->prefix)[0] != '\0')
        return "Aggregate takes a key, and AggregatePrefix a prefix";
    *step = (struct step_length){.ns = request->step_ns};
    if (request->step[0] == '\0' && request->step_ns == 0)
        return "step_ns is missing";
    if (request->step[0] != '\0' && request->step_ns != 0)
        return "give either step or step_ns";
    if (request->step_ns == 0 && !calendar_parse_step(request->step, step))
        return "step must be " STEP_EXPECTED;
    if (request->clock != SLUICE__V1__CLOCK__PLATFORM && request->clock != SLUICE__V1__CLOCK__OBJECT)
        return "clock must be platform or object";
    if (request->time_from_ns < 0 || request->time_to_ns < 0 || request->origin_ns < 0 || request->at_ns < 0)
        return "a time must not be negative";
    return request->limit > SLUICE_STEPS_MAX ? "limit must be a number from 1 to 10000" : NULL;
}

static void aggregate(struct rpc *self, struct sluice_series *series, struct step_length step)
{
    const Sluice__V1__AggregateRequest *request = (const Sluice__V1__AggregateRequest *)self->request;
    struct step_options options = {.increase = request->increase, .states = request->states};
    const char *zone = request->time_zone[0] != '\0' ? request->time_zone : NULL;
    const char *error = calendar_choose(step, zone, series->origin_ns, &options);
    if (error == NULL)
        error = step_options_set_resets(&options, request->resets[0] != '\0' ? request->resets : NULL);
    if (error != NULL)
        rpc_fail(self, SLUICE_INVALID, error);
    else
        service_series(rpc_call(self), series, &options, done, self);
}

static void start(struct rpc *self)
{
    const Sluice__V1__AggregateRequest *request = (const Sluice__V1__AggregateRequest *)self->request;
    const bool prefix = self->call.operation->parameters[0].type == PARAMETER_PREFIX;
    const bool by_event = request->clock == SLUICE__V1__CLOCK__OBJECT;
    struct step_length step = {0};
    const char *key = prefix ? request->prefix : request->key, *error = request_error(request, prefix, &step);
    key += key[0] == '/';
    struct sluice_series series = {.key = key,
                                   .key_size = strlen(key),
                                   .prefix = prefix,
                                   .member = request->member,
                                   .time_from_ns = (uint64_t)request->time_from_ns,
                                   .time_to_ns = (uint64_t)request->time_to_ns,
                                   .at_ns = (uint64_t)request->at_ns,
                                   .step_ns = step.ns,
                                   .origin_ns = (uint64_t)request->origin_ns,
                                   .cursor = request->cursor[0] != '\0' ? request->cursor : NULL,
                                   .limit = request->limit,
                                   .by_object_time = by_event,
                                   .gaps = request->gaps};
    if (error != NULL)
        rpc_fail(self, SLUICE_INVALID, error);
    else if (rpc_time(self, "time_from_ns", by_event, key, series.key_size, &series.time_from_ns) &&
             rpc_time(self, "time_to_ns", by_event, key, series.key_size, &series.time_to_ns) &&
             rpc_time(self, "origin_ns", by_event, key, series.key_size, &series.origin_ns) &&
             rpc_time(self, "at_ns", false, NULL, 0, &series.at_ns))
        aggregate(self, &series, step);
}

const struct rpc_method rpc_series_methods[RPC_SERIES_METHODS] = {
    {.path = "/sluice.v1.Store/Aggregate",
     .request = &sluice__v1__aggregate_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = start},
    {.path = "/sluice.v1.Store/AggregatePrefix",
     .request = &sluice__v1__aggregate_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = start},
};
