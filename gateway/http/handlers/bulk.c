#include "gateway/http/handlers/bulk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/service/data/bulk.h"
#include "gateway/text/bulk_line.h"
#include "gateway/text/digest.h"
#include "protocol/text/bom.h"

struct lines {
    struct bulk_stream *stream;
    struct bytes line;    /* as far as it has come */
    struct bytes storage; /* for its decoded strings */
    size_t longest;       /* line so far, for which the request is charged */
    bool ended;
};

static void release(struct request *request)
{
    struct lines *self = request->state;
    bulk_stream_destroy(self->stream);
    bytes_free(&self->storage);
    bytes_free(&self->line);
    free(self);
}

/* The next chunk is read while the store has one. */
static bool must_wait(const struct lines *self)
{
    return bulk_stream_backlog(self->stream) > 1;
}

static void reply(struct request *request, struct sluice_answer answer)
{
    struct emit json = {0};
    if (answer.status != SLUICE_OK) {
        reply__answer_problem(request, &answer);
        return;
    }
    emit_text(&json, answer.json);
    if (answer.at_ns != 0)
        reply__json_at(request, &json, answer.at_ns);
    else
        reply__json(request, 200, &json);
}

static void on_progress(void *arg)
{
    struct request *request = arg;
    const struct lines *self = request->state;
    if (!must_wait(self))
        server__pause_body(request, false);
    if (self->ended && bulk_stream_backlog(self->stream) == 0)
        reply(request, bulk_stream_answer(self->stream));
}

static bool is_json_lines(const char *type)
{
    return type == NULL || parse_media_type_is(type, "application/x-ndjson") ||
           parse_media_type_is(type, "application/jsonl") || parse_media_type_is(type, "application/json");
}

bool lines__check(struct request *request)
{
    if (!is_json_lines(request->headers.content_type)) {
        reply__problem(request, SLUICE_UNSUPPORTED_MEDIA,
                       "the body must be JSON Lines: Content-Type: application/x-ndjson");
        return false;
    }
    if (request->headers.object_time != NULL || request->headers.if_match != NULL ||
        request->headers.if_none_match != NULL) {
        reply__problem(request, SLUICE_INVALID,
                       "a bulk write takes no conditions, and each record has its own object_time");
        return false;
    }
    const struct bulk_options options = {.backfill = service_flag(&request->call, "backfill"),
                                         .evict = service_flag(&request->call, "evict"),
                                         .replace = service_flag(&request->call, "replace"),
                                         .deferred = request->digest != NULL && digest_active(request->digest),
                                         .idempotency_key = request->headers.idempotency_key,
                                         .progressed = on_progress,
                                         .arg = request};
    struct lines *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return request__passed(request, service_no_memory(&request->call));
    self->stream = bulk_stream_create(&request->call, &options);
    if (self->stream == NULL) {
        free(self);
        return request__passed(request, false);
    }
    request->state = self;
    request->release = release;
    return true;
}

static bool extend_line(struct request *request, const char *data, size_t size)
{
    struct lines *self = request->state;
    const size_t length = self->line.size + size;
    const size_t limit = (size_t)request->call.service->options->value_bytes_max / 3 * 4 + HTTP_JSON_BYTES_MAX;
    if (length > limit) {
        char why[80];
        (void)snprintf(why, sizeof(why), "the line is longer than the limit of %zu bytes", limit);
        return bulk_stream_refuse(self->stream, SLUICE_TOO_LARGE, why);
    }
    if (length > self->longest) {
        if (!request__charge(request, 2 * (length - self->longest)))
            return bulk_stream_refuse(self->stream, SLUICE_BUSY,
                                      "requests in flight have reached the gateway's --memory limit");
        self->longest = length;
    }
    return bytes_append(&self->line, data, size) == SLUICE_OK ||
           bulk_stream_refuse(self->stream, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
}

static bool end_line(struct lines *self)
{
    if (self->line.size == 0)
        return true;
    const size_t mark = bom_size((const char *)self->line.data, self->line.size);
    struct json_text line = {(const char *)self->line.data + mark, self->line.size - mark}, rest = line;
    self->line.size = 0;
    if (json_scan_token(&rest).size == 0 && rest.size == 0)
        return true;
    if (bytes_reserve(&self->storage, line.size) != SLUICE_OK)
        return bulk_stream_refuse(self->stream, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
    struct bulk_line record;
    record.time = (struct timestamp){0};
    const char *why = bulk_line_read(line, (char *)self->storage.data, &record);
    return why == NULL ? bulk_stream_add(self->stream, &record.put, record.time)
                       : bulk_stream_refuse(self->stream, SLUICE_INVALID, why);
}

enum sluice_status lines__take(struct request *request, const char *data, size_t size, const char **why)
{
    struct lines *self = request->state;
    bool good = !request->lapsed || bulk_stream_refuse(self->stream, request->call.status, request->call.why);
    while (good && size > 0) {
        const char *newline = memchr(data, '\n', size);
        const size_t taken = newline != NULL ? (size_t)(newline - data) + 1 : size;
        good = extend_line(request, data, taken) && (newline == NULL || end_line(self));
        data += taken;
        size -= taken;
    }
    server__pause_body(request, must_wait(self));
    /* A short body is read to its end, so that the connection survives the error. */
    if (!bulk_stream_failed(self->stream) || request->body_bytes <= HTTP_DRAIN_BYTES_MAX)
        return SLUICE_OK;
    const struct sluice_answer answer = bulk_stream_answer(self->stream);
    *why = answer.detail;
    return answer.status;
}

void lines__run(struct request *request)
{
    struct lines *self = request->state;
    if (end_line(self))
        bulk_stream_end(self->stream);
    self->ended = true;
    on_progress(request);
}
