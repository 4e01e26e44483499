#include "gateway/http/handlers/series.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/calendar.h"
#include "gateway/http/handlers/detections.h"
#include "gateway/http/handlers/series_csv.h"
#include "gateway/service/data/series.h"
#include "gateway/service/times.h"
#include "gateway/text/number.h"
#include "protocol/series/series.h"
#include "protocol/text/duration.h"

#define BINARY_TYPE "application/octet-stream"

static void emit_number(struct emit *out, const char *name, double number)
{
    char text[NUMBER_TEXT_BYTES];
    emit_text(out, name);
    if (isfinite(number))
        emit_bytes(out, text, number_format(number, text));
    else
        emit_text(out, "null");
}

static void emit_step(struct emit *out, const struct sluice_step *step)
{
    emit_times(out, "start", (uint64_t)MAX(step->start_ns, 0));
    emit_text(out, ",\"count\":");
    emit_u64(out, step->count);
    emit_text(out, ",\"skipped\":");
    emit_u64(out, step->skipped);
    emit_number(out, ",\"min\":", step->min);
    emit_number(out, ",\"max\":", step->max);
    emit_number(out, ",\"sum\":", step->sum);
    emit_number(out, ",\"mean\":", step->mean);
    emit_number(out, ",\"first\":", step->first);
    emit_number(out, ",\"last\":", step->last);
}

static void emit_tally(struct emit *out, struct counter_tally tally)
{
    emit_number(out, ",\"increase\":", tally.increase);
    if (tally.resets != 0) {
        emit_text(out, ",\"resets\":");
        emit_u64(out, tally.resets);
    }
    if (tally.glitches != 0) {
        emit_text(out, ",\"glitches\":");
        emit_u64(out, tally.glitches);
    }
    if (tally.unconfirmed != 0)
        emit_text(out, ",\"unconfirmed\":true");
}

static void emit_local_start(struct emit *out, const struct calendar *calendar, int64_t start_ns)
{
    char text[CALENDAR_TEXT_BYTES];
    calendar_format(calendar, start_ns, text);
    emit_text(out, ",\"local_start\":");
    emit_string(out, text, strlen(text));
}

/* Returns how many of them belong to the first one's step. */
static size_t emit_states(struct emit *out, const struct sluice_state_time *states, size_t count)
{
    size_t i = 0;
    emit_times(out, "start", (uint64_t)MAX(states->start_ns, 0));
    for (; i < count && states[i].start_ns == states->start_ns; i++) {
        emit_text(out, i > 0 ? "," : ",\"states\":{");
        emit_string(out, states[i].state, strlen(states[i].state));
        emit_number(out, ":", (double)states[i].duration_ns / NS_PER_S);
    }
    emit_char(out, '}');
    return i;
}

static void emit_series(struct emit *out, const struct service_call *call, const struct sluice_object *series)
{
    struct calendar calendar;
    const char *zone = service_text(call, "time_zone");
    const bool local = zone != NULL && calendar_init(&calendar, zone), increase = service_flag(call, "increase");
    const bool states = service_flag(call, "states");
    const size_t size = states ? sizeof(struct sluice_state_time) : series_step_size(increase);
    const size_t count = series->data_size / size;
    emit_text(out, "{\"key\":");
    emit_string(out, series->key, series->key_size);
    emit_text(out, series->lost ? ",\"incomplete\":true,\"steps\":[" : ",\"steps\":[");
    for (size_t i = 0; i < count; i++) {
        const void *step = (const char *)series->data + i * size;
        emit_text(out, i > 0 ? ",{" : "{");
        if (states)
            i += emit_states(out, step, count - i) - 1;
        else
            emit_step(out, step);
        if (increase)
            emit_tally(out, series_step_tally(step));
        if (local)
            emit_local_start(out, &calendar, *(const int64_t *)step); /* both structs begin with it */
        emit_char(out, '}');
    }
    emit_text(out, "]}");
}

static bool succeeded(struct request *request, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK)
        reply__answer_problem(request, answer);
    else if (request->key_size > 0)
        reply__closed(request, answer);
    return answer->status == SLUICE_OK;
}

static void finish_json(struct request *request, struct emit *json, const struct sluice_answer *answer)
{
    emit_times(json, "at", answer->at_ns);
    reply__emit_closed(request, json);
    if (answer->cursor != NULL) {
        emit_text(json, ",\"cursor\":");
        emit_string(json, answer->cursor, strlen(answer->cursor));
    }
    emit_char(json, '}');
    reply__json_at(request, json, answer->at_ns);
}

static void reply_json(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    struct emit json = {0};
    if (!succeeded(request, answer))
        return;
    emit_text(&json, "{\"series\":[");
    for (size_t i = 0; i < answer->object_count; i++) {
        emit_text(&json, i > 0 ? "," : "");
        emit_series(&json, &request->call, &answer->objects[i]);
    }
    emit_text(&json, "],");
    finish_json(request, &json, answer);
}

/* 0 if it is not valid. */
static uint64_t pause_of(const struct request *request)
{
    const char *text = service_text(&request->call, "pause");
    uint64_t pause_ns = 0;
    return duration_parse(text != NULL ? text : "30s", DURATION_NEEDS_UNIT, &pause_ns) ? MIN(pause_ns, INT64_MAX) : 0;
}

/* It is never closed, because a detector that lags can still add results. */
static void reply_detections(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    struct emit json = {0};
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    emit_char(&json, '{');
    detections__emit(&json, answer, pause_of(request), service_text(&request->call, "only"));
    finish_json(request, &json, answer);
}

/* The cursor is in the body, because a proxy that dropped a header would end the result early. */
static void reply_binary(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    struct emit body = {0};
    if (!succeeded(request, answer))
        return;
    const char *cursor = answer->cursor != NULL ? answer->cursor : "";
    const char *data = answer->object_count > 0 ? answer->objects[0].data : "";
    const size_t size = answer->object_count > 0 ? answer->objects[0].data_size : 0;
    const bool is_short = service_flag(&request->call, "increase") && service_text(&request->call, "resets") == NULL;
    const size_t stride = is_short ? series_step_size(true) : size, kept = is_short ? SERIES_SHORT_STEP_BYTES : size;
    const uint32_t sizes[] = {(uint32_t)strlen(cursor), (uint32_t)(is_short ? size / stride * kept : size)};
    emit_bytes(&body, sizes, sizeof(sizes));
    for (size_t at = 0; at < size; at += stride)
        emit_bytes(&body, data + at, kept);
    emit_text(&body, cursor);
    struct MHD_Response *response = reply__json_response(&body, BINARY_TYPE);
    if (response != NULL)
        reply__time(response, answer->at_ns);
    reply__response(request, 200, response);
}

static bool wants_csv(const struct request *request)
{
    const char *accept = request->headers.accept;
    return service_text(&request->call, "step") != NULL && parse_prefers(accept, "text/csv", "application/json") &&
           !parse_accepts(accept, BINARY_TYPE);
}

static bool read_time(struct request *request, const char *name, const struct sluice_series *series, uint64_t *out)
{
    struct service_call *call = &request->call;
    struct timestamp time = {0};
    const char *text = service_text(call, name);
    if (text == NULL)
        return true;
    const char *why = timestamp_parse(text, strlen(text), &time);
    if (why == NULL && time.ns == 0 && out == &series->time_to_ns)
        why = "it must be later than 1970-01-01T00:00:00Z";
    if (why != NULL)
        return service_refuse(call, SLUICE_INVALID, "%s: %s", name, why);
    return times_convert(call, name, time, series->by_object_time, series->key, series->key_size, out);
}

/* It travels as the origin, for which detections have no other use. */
static bool read_late_since(struct request *request, struct sluice_series *series)
{
    struct service_call *call = &request->call;
    if (service_text(call, "late_since") == NULL)
        return true;
    if (!series->by_object_time)
        return service_refuse(call, SLUICE_INVALID, "late_since needs clock=object");
    const bool valid = read_time(request, "late_since", &(struct sluice_series){.key = ""}, &series->origin_ns);
    series->origin_ns = MAX(series->origin_ns, 1);
    return valid;
}

static void run(struct request *request, struct step_length step, sluice_done reply)
{
    struct service_call *call = &request->call;
    const char *prefix = service_text(call, "prefix");
    struct sluice_series series = {.key = request->key,
                                   .key_size = request->key_size,
                                   .prefix = request->key_size == 0,
                                   .member = service_text(call, "member"),
                                   .step_ns = step.ns,
                                   .cursor = service_text(call, "cursor"),
                                   .limit = (uint32_t)service_number(call, "limit"),
                                   .by_object_time = request->object_clock,
                                   .gaps = service_flag(call, "gaps"),
                                   .times_only = service_flag(call, "times_only")};
    /* A label travels as the member, if it is valid as one. It only saves the node work; the gateway filters. */
    const char *label = service_text(call, "only");
    if (label != NULL && label[0] != '/' && strlen(label) <= SLUICE_MEMBER_BYTES_MAX)
        series.member = label;
    if (series.prefix) {
        series.key = prefix != NULL ? prefix : "";
        series.key_size = strlen(series.key);
    }
    if (!request__passed(request, read_time(request, "from", &series, &series.time_from_ns) &&
                                      read_time(request, "to", &series, &series.time_to_ns) &&
                                      read_time(request, "origin", &series, &series.origin_ns) &&
                                      times_commit(call, "at", times_at(call), &series.at_ns)))
        return;
    struct step_options options = {.increase = service_flag(call, "increase"),
                                   .states = service_flag(call, "states"),
                                   .detections = reply == reply_detections};
    const char *error = calendar_choose(step, service_text(call, "time_zone"), series.origin_ns, &options);
    if (error == NULL)
        error = step_options_set_resets(&options, service_text(call, "resets"));
    if (error != NULL)
        reply__problem(request, SLUICE_INVALID, "%s", error);
    else if (wants_csv(request))
        series_csv__run(request, &series, &options);
    else if (request__passed(request, read_late_since(request, &series)))
        service_series(call, &series, &options, reply, request);
}

void series__aggregate(struct request *request)
{
    const char *step = service_text(&request->call, "step");
    const bool binary = request->key_size > 0 && parse_accepts(request->headers.accept, BINARY_TYPE) &&
                        !service_flag(&request->call, "gaps");
    struct step_length length;
    /* Binary steps are pieces of a tensor, and so have the default of its columns. */
    request->object_clock |= !binary && service_text(&request->call, "clock") == NULL;
    if (step == NULL || !calendar_parse_step(step, &length))
        reply__problem(request, SLUICE_INVALID, "step must be " STEP_EXPECTED);
    else
        run(request, length, binary ? reply_binary : reply_json);
}

void series__detections(struct request *request)
{
    const struct step_length pause = {.ns = pause_of(request)};
    if (pause.ns == 0)
        reply__problem(request, SLUICE_INVALID, "pause must be " DURATION_EXPECTED ", with a unit and above 0");
    else
        run(request, pause, reply_detections);
}

void series__columns(struct request *request)
{
    run(request, (struct step_length){0}, reply_binary);
}
