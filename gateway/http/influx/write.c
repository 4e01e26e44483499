/* A write of line protocol is a bulk write. Its body passes through these steps while it arrives:
 *
 * 1. A gzip body is decompressed in blocks, and pauses whenever the store is behind.
 * 2. The text is split into points.
 * 3. Each point becomes a record of the bulk stream.
 *
 * A point that the gateway or the store refuses is counted and left out, and the response is 400 and names the first
 * one. The others are stored, as in InfluxDB: its clients discard a batch after 400, and would repeat it for ever after
 * 403 or 507. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "core/base/text.h"
#include "gateway/http/influx/influx.h"
#include "gateway/service/data/bulk.h"
#include "gateway/text/digest.h"
#include "gateway/text/gzip.h"
#include "gateway/text/influx/point.h"
#include "gateway/text/influx/split.h"
#include "gateway/text/media.h"
#include "protocol/text/bom.h"

#define BLOCK_BYTES       (16U << 10)
#define QUOTED_BYTES_MAX  80U /* of a bad line */
#define MEMORY_PER_BYTE   16U /* of a line: its copy, its names, its pairs, and JSON with every byte escaped */
#define JSON_TYPE         "application/json"
#define MEMORY_LIMIT_TEXT "requests in flight have reached the gateway's --memory limit"

struct points {
    struct request *request;
    struct bulk_stream *stream;
    char database[KEY_BYTES_MAX + 1];
    uint64_t precision_ns;
    enum timestamp_form time_form;

    struct gzip *gzip;       /* NULL: the body is plain */
    struct bytes compressed; /* has arrived, and waits for the store */
    bool inflating;          /* `compressed` or `gzip` has more text */
    bool body_ended, ended;

    struct influx_splitter splitter;
    struct bytes partial; /* the start of a point that spans pieces; at most one byte more than the limit */
    uint64_t line;        /* on which the current point begins */
    size_t longest;       /* point so far, for which the request is charged */
    struct influx_point point;

    struct slice text; /* of that point, while the stream takes it */

    uint64_t count, refused; /* of all points */
    uint64_t first_refused_line;
    char first_refusal[480];
    bool forbidden; /* the token may not write one of them */
};

static void release(struct request *request)
{
    struct points *self = request->state;
    if (self->stream != NULL)
        bulk_stream_destroy(self->stream);
    influx_point_deinit(&self->point);
    bytes_free(&self->partial);
    bytes_free(&self->compressed);
    gzip_destroy(self->gzip);
    free(self);
}

/* --- Points --- */

static void note_refusal(struct points *self, uint64_t count, uint64_t line, struct slice text, const char *why)
{
    const bool is_first = self->refused == 0 || line < self->first_refused_line;
    self->refused += count;
    if (!is_first)
        return;
    self->first_refused_line = line;
    char quoted[QUOTED_BYTES_MAX + 1];
    const uint8_t *bytes = text.data;
    size_t size = text.size < QUOTED_BYTES_MAX ? text.size : QUOTED_BYTES_MAX;
    while (size > 0 && size < text.size && (bytes[size] & 0xc0) == 0x80)
        size--;
    for (size_t i = 0; i < size; i++)
        quoted[i] = (char)(bytes[i] < ' ' ? ' ' : bytes[i]);
    (void)snprintf(self->first_refusal, sizeof(self->first_refusal), "line %" PRIu64 " ('%.*s%s'): %s", line, (int)size,
                   quoted, size < text.size ? "..." : "", why);
}

/* The store's refusals come when the text of their lines is gone. */
static void on_refused(void *arg, const struct bulk_refusal *refusal)
{
    struct points *self = arg;
    const bool has_text = self->text.size > 0 && refusal->line == self->line;
    self->forbidden |= refusal->forbidden;
    note_refusal(self, refusal->count, refusal->line, has_text ? self->text : refusal->key, refusal->why);
}

static bool fail(struct points *self, enum sluice_status status, const char *why)
{
    return bulk_stream_refuse(self->stream, status, why != NULL ? why : sluice_status_text(status));
}

static bool charge_point(struct points *self, size_t size)
{
    if (size <= self->longest)
        return true;
    if (!request__charge(self->request, MEMORY_PER_BYTE * (size - self->longest)))
        return fail(self, SLUICE_BUSY, MEMORY_LIMIT_TEXT);
    self->longest = size;
    return true;
}

static bool store_point(struct points *self, struct slice text)
{
    const struct influx_point *point = &self->point;
    struct sluice_operation put = {.kind = SLUICE_PUT,
                                   .key = (const char *)point->key.out.data,
                                   .key_size = point->key.out.size,
                                   .content_type = JSON_TYPE,
                                   .content_type_size = strlen(JSON_TYPE),
                                   .data = point->value.out.data,
                                   .data_size = point->value.out.size,
                                   .has_object_time = point->time_ns != 0};
    self->text = text;
    const bool good =
        bulk_stream_add(self->stream, &put, (struct timestamp){.ns = point->time_ns, .form = self->time_form});
    self->text.size = 0;
    return good;
}

static bool take_point(struct points *self, struct slice text)
{
    const char *why = "the line is longer than the limit of 1048576 bytes, or a string has no closing quotation mark";
    enum sluice_status status = SLUICE_INVALID;
    if (text.size <= INFLUX_POINT_BYTES_MAX) {
        const size_t mark = self->line == 1 ? bom_size(text.data, text.size) : 0;
        text = (struct slice){(const char *)text.data + mark, text.size - mark};
        if (!charge_point(self, text.size))
            return false;
        status = influx_point_read(&self->point, text, self->database, self->precision_ns, &why);
    }
    if (status == SLUICE_MEMORY)
        return fail(self, status, NULL);
    self->count += status != SLUICE_NOT_FOUND;
    if (status == SLUICE_INVALID)
        note_refusal(self, 1, self->line, text, why);
    return status != SLUICE_OK || store_point(self, text);
}

static bool keep_partial(struct points *self, const char *data, size_t size)
{
    const size_t room = INFLUX_POINT_BYTES_MAX + 1 - self->partial.size, kept = size < room ? size : room;
    return charge_point(self, self->partial.size + kept) &&
           (bytes_append(&self->partial, data, kept) == SLUICE_OK || fail(self, SLUICE_MEMORY, NULL));
}

static bool take_partial(struct points *self)
{
    const struct slice text = {self->partial.data, self->partial.size};
    self->partial.size = 0;
    return text.size == 0 || take_point(self, text);
}

static void take_text(struct points *self, const char *data, size_t size)
{
    bool good = !bulk_stream_failed(self->stream), ended;
    while (good && size > 0) {
        const size_t taken = influx_split(&self->splitter, data, size, &ended);
        if (ended && self->partial.size == 0)
            good = take_point(self, (struct slice){data, taken - 1});
        else
            good = keep_partial(self, data, taken - ended) && (!ended || take_partial(self));
        if (ended) {
            self->line = self->splitter.line_breaks + 1;
            bulk_stream_set_line(self->stream, self->line);
        }
        data += taken;
        size -= taken;
    }
}

/* --- The body --- */

/* The next chunk is read while the store has one. */
static bool must_wait(const struct points *self)
{
    return bulk_stream_backlog(self->stream) > 1;
}

/* A few kilobytes can hold megabytes of points, so this stops where a plain body would pause. */
static void inflate_some(struct points *self)
{
    struct slice input = {self->compressed.data, self->compressed.size};
    while (self->inflating && !must_wait(self)) {
        char block[BLOCK_BYTES];
        size_t size = sizeof(block);
        const enum sluice_status status = gzip_read(self->gzip, &input, block, &size);
        if (status == SLUICE_OK)
            take_text(self, block, size);
        else if (status == SLUICE_CORRUPT)
            (void)fail(self, SLUICE_INVALID, "the body is not valid gzip, although its Content-Encoding says so");
        else
            (void)fail(self, status, NULL);
        self->inflating = size > 0 && !bulk_stream_failed(self->stream);
    }
    self->compressed.size = self->inflating ? input.size : 0;
    if (self->compressed.size > 0)
        memmove(self->compressed.data, input.data, input.size);
}

static void take_compressed(struct points *self, const char *data, size_t size)
{
    if (bulk_stream_failed(self->stream))
        return;
    if (bytes_append(&self->compressed, data, size) != SLUICE_OK) {
        (void)fail(self, SLUICE_MEMORY, NULL);
        return;
    }
    self->inflating = true;
    inflate_some(self);
}

static void end_text(struct points *self)
{
    self->ended = true;
    if (self->gzip != NULL && !gzip_is_complete(self->gzip))
        (void)fail(self, SLUICE_INVALID, "the gzip body is cut off");
    const bool is_one_comment = self->line == 1 && self->splitter.section == INFLUX_COMMENT;
    if (is_one_comment)
        (void)fail(self, SLUICE_INVALID,
                   "the whole body is one comment, because it has no line break; `curl -d @FILE` removes them, so use "
                   "--data-binary");
    if (!bulk_stream_failed(self->stream) && take_partial(self))
        bulk_stream_end(self->stream);
}

/* Telegraf recognizes the words "partial write". */
static void reply(struct points *self)
{
    const struct sluice_answer answer = bulk_stream_answer(self->stream);
    const uint64_t left_out = bulk_stream_left_out(self->stream);
    if (answer.status != SLUICE_OK)
        reply__answer_problem(self->request, &answer);
    else if (self->refused + left_out == 0)
        influx__reply_no_content(self->request, answer.at_ns);
    else
        reply__problem_as(self->request, self->forbidden ? SLUICE_FORBIDDEN : SLUICE_INVALID, 400,
                          "partial write: %s. Points refused: %" PRIu64 "; stored: %" PRIu64,
                          self->refused > 0
                              ? self->first_refusal
                              : "points are older than the readings that fill their key's history, by the "
                                "pool's retention",
                          self->refused + left_out, self->count - self->refused - left_out);
}

static void on_progress(void *arg)
{
    struct points *self = arg;
    if (self->inflating)
        inflate_some(self);
    if (self->body_ended && !self->inflating && !self->ended)
        end_text(self);
    if (!must_wait(self))
        server__pause_body(self->request, false);
    if (self->ended && bulk_stream_backlog(self->stream) == 0)
        reply(self);
}

enum sluice_status influx__take(struct request *request, const char *data, size_t size, const char **why)
{
    struct points *self = request->state;
    if (request->lapsed)
        (void)fail(self, request->call.status, request->call.why);
    else if (self->gzip != NULL)
        take_compressed(self, data, size);
    else
        take_text(self, data, size);
    server__pause_body(request, must_wait(self));
    /* A short body is read to its end, so that the connection survives the error. */
    if (!bulk_stream_failed(self->stream) || request->body_bytes <= HTTP_DRAIN_BYTES_MAX)
        return SLUICE_OK;
    const struct sluice_answer answer = bulk_stream_answer(self->stream);
    *why = answer.detail;
    return answer.status;
}

void influx__run(struct request *request)
{
    struct points *self = request->state;
    self->body_ended = true;
    on_progress(self);
}

/* --- The head of the request --- */

/* Clients send parameters that the user has not set as empty ones. NULL: not set. */
static const char *setting(const struct service_call *call, const char *name)
{
    const char *text = service_text(call, name);
    return text != NULL && text[0] != '\0' ? text : NULL;
}

/* The length of a bucket's name without the default retention policy. */
static size_t bucket_size(const char *name)
{
    const char *slash = strrchr(name, '/');
    const bool is_default = slash != NULL && (slash[1] == '\0' || strcmp(slash + 1, "autogen") == 0);
    return is_default ? (size_t)(slash - name) : strlen(name);
}

/* InfluxDB's own name for the bucket of a database and a retention policy is DATABASE/POLICY. */
static bool read_database(struct points *self, struct service_call *call)
{
    const char *parameter = call->operation->parameters[0].name;
    const char *name = setting(call, parameter), *policy = setting(call, "rp");
    if (name == NULL)
        return service_refuse(call, SLUICE_INVALID, "%s is missing: the prefix of the points' keys", parameter);
    const bool nested = policy != NULL && strcmp(policy, "autogen") != 0;
    const size_t name_size = strcmp(parameter, "bucket") == 0 ? bucket_size(name) : strlen(name);
    const size_t size = (size_t)snprintf(self->database, sizeof(self->database), "%.*s%s%s", (int)name_size, name,
                                         nested ? "/" : "", nested ? policy : "");
    const char *why = name[0] == '/' ? "it must not begin with a slash" : text_key_error(self->database, size);
    return why == NULL ||
           service_refuse(call, SLUICE_INVALID, "%s%s must be valid as a key: %s", parameter, nested ? "/rp" : "", why);
}

/* Without a precision, a timestamp is a bare number, whose unit is the pool's, or that of the present. */
static bool read_precision(struct points *self, struct service_call *call)
{
    const char *name = setting(call, "precision");
    self->time_form = name != NULL ? TIMESTAMP_UNIT : TIMESTAMP_BARE;
    self->precision_ns = name != NULL ? influx_precision_ns(name) : 1;
    return self->precision_ns != 0 ||
           service_refuse(call, SLUICE_INVALID, "precision must be ns, us, ms, s, m or h, not \"%.40s\"", name);
}

static bool read_headers(struct points *self, struct request *request)
{
    const struct headers *headers = &request->headers;
    if (headers->object_time != NULL || headers->if_match != NULL || headers->if_none_match != NULL)
        return service_refuse(&request->call, SLUICE_INVALID,
                              "a write of points takes no conditions, and each point has its own timestamp");
    if (media_is_identity(headers->content_encoding))
        return true;
    if (strcasecmp(headers->content_encoding, "gzip") != 0)
        return service_refuse(&request->call, SLUICE_UNSUPPORTED_MEDIA, "Content-Encoding must be gzip or identity");
    if (!request__charge(request, GZIP_MEMORY_BYTES))
        return service_refuse(&request->call, SLUICE_BUSY, MEMORY_LIMIT_TEXT);
    self->gzip = gzip_create();
    return self->gzip != NULL || service_no_memory(&request->call);
}

bool influx__check(struct request *request)
{
    struct service_call *call = &request->call;
    struct points *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return request__passed(request, service_no_memory(call));
    self->request = request;
    self->line = 1;
    request->state = self;
    request->release = release;
    if (!read_database(self, call) || !read_precision(self, call) || !read_headers(self, request))
        return request__passed(request, false);
    const bool backfill = service_flag(call, "backfill");
    /* With a token for another database, a collector should keep its points until the user has corrected that. */
    const bool token_fits =
        auth_reaches_into(call->subject, backfill ? AUTH_ADMIN : AUTH_WRITE, self->database, strlen(self->database));
    const struct bulk_options options = {.backfill = backfill,
                                         .evict = service_flag(call, "evict"),
                                         .replace = service_flag(call, "replace"),
                                         .deferred = request->digest != NULL && digest_active(request->digest),
                                         .idempotency_key = request->headers.idempotency_key,
                                         .progressed = on_progress,
                                         .refused = on_refused,
                                         .skips_forbidden = token_fits,
                                         .arg = self};
    self->stream = bulk_stream_create(call, &options);
    if (self->stream != NULL)
        bulk_stream_set_line(self->stream, self->line);
    return request__passed(request, self->stream != NULL);
}
