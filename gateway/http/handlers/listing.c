/* Keys in order, and the versions of one key: as one JSON page, or streamed with their values. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/random.h"
#include "gateway/http/common/labels.h"
#include "gateway/http/common/stream.h"
#include "gateway/service/rules.h"
#include "gateway/service/sample.h"
#include "gateway/service/times.h"
#include "gateway/text/media.h"
#include "gateway/text/version_columns.h"

#define STREAM_PAGE 64u   /* versions asked for at once while streaming */
#define RANGE_PAGE  1000u /* the same over many keys, where each page asks all shards */

static void emit_cursor(struct emit *out, const char *name, const char *cursor)
{
    if (cursor == NULL)
        return;
    emit_text(out, ",\"");
    emit_text(out, name);
    emit_text(out, "\":");
    emit_string(out, cursor, strlen(cursor));
}

static void emit_gaps(struct emit *out, const struct sluice_answer *answer)
{
    for (size_t i = 0; i < answer->gap_count; i++) {
        emit_text(out, i == 0 ? ",\"gaps\":[" : ",");
        emit_gap(out, &answer->gaps[i]);
        emit_text(out, i + 1 == answer->gap_count ? "]" : "");
    }
}

/* --- List -----------------------------------------------------------------------------------------------------------
 */

static const char *list_prefix(const struct request *request)
{
    const char *prefix = service_text(&request->call, "prefix");
    return prefix != NULL ? prefix : "";
}

static bool valid(struct request *request, const char *error)
{
    if (error != NULL)
        reply__problem(request, SLUICE_INVALID, "%s", error);
    return error == NULL;
}

static void on_list(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    struct emit json = {0};
    reply__closed(request, answer);
    emit_text(&json, "{\"objects\":[");
    for (size_t i = 0; i < answer->object_count; i++) {
        emit_text(&json, i > 0 ? ",{" : "{");
        emit_object(&json, &answer->objects[i],
                    EMIT_OBJECT_TIME | (answer->objects[i].deleted ? EMIT_DELETED : EMIT_CONTENT_TYPE));
        emit_char(&json, '}');
    }
    emit_text(&json, "],\"prefixes\":[");
    for (size_t i = 0; i < answer->prefix_count; i++) {
        if (i > 0)
            emit_char(&json, ',');
        emit_string(&json, answer->prefixes[i], answer->prefix_sizes[i]);
    }
    emit_text(&json, "],");
    emit_times(&json, "at", answer->at_ns);
    reply__emit_closed(request, &json);
    emit_cursor(&json, "cursor", answer->cursor);
    emit_gaps(&json, answer);
    emit_cursor(&json, "watch_cursor", answer->watch_cursor);
    emit_char(&json, '}');
    reply__json_at(request, &json, answer->known_ns != 0 ? answer->known_ns : answer->at_ns);
}

void list__run(struct request *request)
{
    struct service_call *call = &request->call;
    struct sluice_list list = {.prefix = list_prefix(request),
                               .prefix_size = strlen(list_prefix(request)),
                               .limit = (uint32_t)service_number(call, "limit"),
                               .cursor = service_text(call, "cursor"),
                               .gaps = service_flag(call, "gaps"),
                               .deleted = service_flag(call, "deleted"),
                               .by_object_time = request->object_clock};
    const char *start_after = service_text(call, "start_after");
    if (start_after != NULL) {
        list.start_after = start_after + (start_after[0] == '/');
        list.start_after_size = strlen(list.start_after);
    }
    list.label_filter = labels__text(request, &list.label_filter_size);
    if (valid(request, rules_delimiter(service_text(call, "delimiter"), &list.delimiter)) &&
        request__passed(request, times_convert(call, "at", times_at(call), list.by_object_time, list.prefix,
                                               list.prefix_size, &list.at_ns)))
        service_list(call, &list, on_list, request);
}

/* --- History --------------------------------------------------------------------------------------------------------
 */

#define BOUNDARY_BYTES 48u
enum format { FORMAT_JSON, FORMAT_COLUMNS, FORMAT_NDJSON, FORMAT_MULTIPART };

struct history_state {
    struct stream stream;
    struct request *request; /* NULL: it is over, while a page is on its way */
    enum format format;
    bool opened;
    bool many;   /* of all keys under a prefix */
    bool asking; /* a page is on its way */
    bool values;
    bool last;     /* there is no further page */
    uint64_t left; /* versions that may still be sent; UINT64_MAX: all */
    char *cursor;
    struct sluice_history history; /* of one key, as it was requested */
    struct sample sample;
    struct range_filter where;     /* of many */
    char boundary[BOUNDARY_BYTES]; /* drawn by lot: no value can hold it on purpose */
};

static bool read_bound(struct request *request, const char *name, uint64_t *version, uint64_t *time_ns)
{
    size_t size;
    const char *text = request__parameter(request, name, &size);
    if (text == NULL)
        return true;
    /* A number below a second's worth of nanoseconds cannot be a commit time that matters: it is a version. */
    uint64_t number;
    if (!request->object_clock && parse_u64(text, size, &number) && number < NS_PER_S) {
        *version = number;
        return true;
    }
    struct timestamp time = {0};
    const char *why = timestamp_parse(text, size, &time);
    if (why != NULL) {
        reply__problem(request, SLUICE_INVALID, "%s must be a version (1, 2, 3 …) or a time: %s", name, why);
        return false;
    }
    return request__passed(request, times_convert(&request->call, name, time, request->object_clock, request->key,
                                                  request->key_size, time_ns));
}

static bool read_history(struct request *request, struct sluice_history *out)
{
    const struct service_call *call = &request->call;
    *out = (struct sluice_history){.key = request->key,
                                   .key_size = request->key_size,
                                   .limit = (uint32_t)service_number(call, "limit"),
                                   .cursor = service_text(call, "cursor"),
                                   .descending = service_chose(call, "order", "desc"),
                                   .by_object_time = request->object_clock,
                                   .truncate = service_flag(call, "truncate")};
    out->label_filter = labels__text(request, &out->label_filter_size);
    return read_bound(request, "from", &out->version_from, &out->time_from_ns) &&
           read_bound(request, "to", &out->version_to, &out->time_to_ns);
}

/* The same of all keys under a prefix. */
static struct sluice_range read_range(const struct request *request)
{
    const struct service_call *call = &request->call;
    struct sluice_range range = {.prefix = list_prefix(request),
                                 .prefix_size = strlen(list_prefix(request)),
                                 .time_from_ns = service_number(call, "from"),
                                 .time_to_ns = service_number(call, "to"),
                                 .limit = (uint32_t)service_number(call, "limit"),
                                 .cursor = service_text(call, "cursor"),
                                 .truncate = service_flag(call, "truncate"),
                                 .gaps = service_flag(call, "gaps")};
    range.label_filter = labels__text(request, &range.label_filter_size);
    return range;
}

static bool read_event_time(struct request *request, const char *name, uint64_t *out)
{
    struct service_call *call = &request->call;
    const char *text = service_text(call, name), *prefix = list_prefix(request);
    struct timestamp time;
    return text == NULL ||
           request__passed(request, times_read_text(call, name, text, strlen(text), &time) &&
                                        times_convert(call, name, time, true, prefix, strlen(prefix), out));
}

static bool read_range_filter(struct request *request, struct range_filter *out)
{
    *out = (struct range_filter){.flags = service_flag(&request->call, "exact") ? RANGE_FILTER_EXACT : 0};
    return read_event_time(request, "object_from", &out->object_from) &&
           read_event_time(request, "object_to", &out->object_to);
}

static enum format wanted_format(const struct request *request)
{
    if (parse_accepts(request->headers.accept, VERSION_COLUMNS_TYPE))
        return FORMAT_COLUMNS;
    if (parse_accepts(request->headers.accept, "multipart/mixed"))
        return FORMAT_MULTIPART;
    return parse_accepts(request->headers.accept, "application/x-ndjson") ? FORMAT_NDJSON : FORMAT_JSON;
}

bool history__check(struct request *request)
{
    if (!service_flag(&request->call, "data") || wanted_format(request) != FORMAT_JSON)
        return true;
    reply__problem(request, SLUICE_INVALID,
                   "data=true needs \"Accept: multipart/mixed\" or \"Accept: application/x-ndjson\", since values are "
                   "streamed");
    return false;
}

static void on_history(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    struct emit json = {0};
    reply__closed(request, answer);
    emit_text(&json, "{\"versions\":[");
    for (size_t i = 0; i < answer->object_count; i++) {
        emit_text(&json, i > 0 ? ",{" : "{");
        emit_object(&json, &answer->objects[i], EMIT_CONTENT_TYPE | EMIT_OBJECT_TIME | EMIT_DELETED);
        emit_char(&json, '}');
    }
    emit_char(&json, ']');
    emit_gaps(&json, answer);
    if (answer->from_ns != 0) {
        emit_char(&json, ',');
        emit_times(&json, "from", answer->from_ns);
    }
    reply__emit_closed(request, &json);
    emit_cursor(&json, "cursor", answer->cursor);
    emit_char(&json, '}');
    reply__json(request, 200, &json);
}

static void on_columns(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    struct emit body = {0};
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    const struct sluice_object *unfit = version_columns_emit(&body, answer);
    if (unfit != NULL) {
        emit_free(&body);
        reply__problem(
            request, SLUICE_UNPROCESSABLE,
            "version %llu of %.*s does not fit into columns, which take uncompressed JSON other than arrays, "
            "with at most 64 KiB and 256 distinct members; ask for application/x-ndjson instead",
            (unsigned long long)unfit->version, (int)unfit->key_size, unfit->key);
        return;
    }
    reply__closed(request, answer);
    reply__response(request, 200, reply__json_response(&body, VERSION_COLUMNS_TYPE));
}

/* --- History, streamed
 * ------------------------------------------------------------------------------------------------ */

static void emit_header_u64(struct emit *out, const char *name, uint64_t value)
{
    emit_text(out, name);
    emit_u64(out, value);
    emit_text(out, "\r\n");
}

/* `cursor`: of a stream of many keys, which also says whose version it is; else NULL. */
static void emit_part(struct emit *out, const struct sluice_object *object, const char *boundary, const char *cursor)
{
    char text[EMIT_ETAG_BYTES];
    emit_text(out, "--");
    emit_text(out, boundary);
    emit_text(out, "\r\nContent-Type: ");
    const struct media media = media_for_headers(object);
    emit_bytes(out, media.type, media.type_size);
    if (media.encoding_size > 0) {
        emit_text(out, "\r\nContent-Encoding: ");
        emit_bytes(out, media.encoding, media.encoding_size);
    }
    if (cursor != NULL) {
        emit_text(out, "\r\nContent-Location: /v1/objects/");
        emit_path(out, object->key, object->key_size);
        emit_text(out, "?version=");
        emit_u64(out, object->version);
        emit_text(out, "\r\nSluice-Cursor: ");
        emit_text(out, cursor);
    }
    emit_text(out, "\r\nETag: ");
    emit_etag(object, text);
    emit_text(out, text);
    emit_text(out, "\r\n");
    emit_header_u64(out, "Sluice-Version: ", object->version);
    emit_header_u64(out, "Sluice-Revision: ", object->revision);
    emit_text(out, "Sluice-Time: ");
    emit_time_text(object->time_ns, text);
    emit_text(out, text);
    emit_text(out, "\r\nSluice-Object-Time: ");
    emit_time_text(object->object_time_ns, text);
    emit_text(out, text);
    if (object->trace != NULL) {
        char trace[SLUICE_TRACE_TEXT_BYTES];
        sluice_trace_text(object->trace, trace);
        emit_text(out, "\r\ntraceparent: ");
        emit_text(out, trace);
    }
    if (object->labels_size > 0) {
        char labels[LABELS_HEADER_BYTES];
        labels_to_header(object->labels, object->labels_size, labels);
        emit_text(out, "\r\n" LABELS_HEADER ": ");
        emit_text(out, labels);
    }
    emit_text(out, object->deleted ? "\r\nSluice-Deleted: true\r\n" : "\r\n");
    if (object->lost)
        emit_text(out, "Sluice-Lost: true\r\n");
    if (object->large != NULL || object->lost)
        emit_header_u64(out, "Sluice-Truncated-Size: ", object->size);
    emit_header_u64(out, "Content-Length: ", object->data_size);
    emit_text(out, "\r\n");
    emit_bytes(out, object->data, object->data_size);
    emit_text(out, "\r\n");
}

static void emit_version(struct emit *out, const struct sluice_object *object, const struct history_state *self,
                         uint64_t to_ns)
{
    char cursor[SLUICE_RANGE_POSITION_BYTES];
    if (self->many)
        sluice_range_position(self->request->call.service->client, object, to_ns, cursor);
    if (self->format == FORMAT_MULTIPART) {
        emit_part(out, object, self->boundary, self->many ? cursor : NULL);
        return;
    }
    emit_char(out, '{');
    emit_object(out, object, EMIT_CONTENT_TYPE | EMIT_OBJECT_TIME | EMIT_DELETED | (self->values ? EMIT_DATA : 0));
    emit_cursor(out, "cursor", self->many ? cursor : NULL);
    emit_text(out, "}\n");
}

static void ask_page(struct history_state *self);

static void free_history(struct history_state *self)
{
    free(self->cursor);
    free(self);
}

static void on_history_drained(struct stream *stream)
{
    struct history_state *self = (struct history_state *)((char *)stream - offsetof(struct history_state, stream));
    if (!self->last && !self->asking)
        ask_page(self);
}

static void open_history(struct history_state *self)
{
    self->opened = true;
    stream__open(&self->stream, self->request);
    self->stream.drained = on_history_drained;
    struct MHD_Response *response = stream__response(&self->stream);
    char type[BOUNDARY_BYTES + 32] = "application/x-ndjson";
    if (self->format == FORMAT_MULTIPART)
        snprintf(type, sizeof(type), "multipart/mixed; boundary=%s", self->boundary);
    if (response != NULL) {
        reply__header(response, "Content-Type", type);
        reply__sandbox(response);
    }
    reply__response(self->request, 200, response);
}

/* A page that fails after the first one breaks the body off, so that nobody takes the part for the whole. */
static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct history_state *self = arg;
    self->asking = false;
    if (self->request == NULL) {
        free_history(self); /* the client has gone meanwhile */
        return;
    }
    if (answer->status != SLUICE_OK) {
        if (!self->opened)
            reply__answer_problem(self->request, answer);
        else
            stream__push(&self->stream, NULL);
        return;
    }
    reply__closed(self->request, answer);
    size_t count = self->sample.seeking ? 0 : answer->object_count;
    /* A sample's response begins with its first version, so that an error before that has its own status. */
    if (!self->opened && (count > 0 || !sample_active(&self->sample)))
        open_history(self);
    for (size_t i = 0; i < answer->gap_count && service_flag(&self->request->call, "gaps"); i++) {
        struct emit text = {0};
        emit_text(&text, "{\"gap\":");
        emit_gap(&text, &answer->gaps[i]);
        emit_text(&text, "}\n");
        stream__push_text(&self->stream, &text);
    }
    for (size_t i = 0; i < count && self->left > 0; i++) {
        struct emit text = {0};
        emit_version(&text, &answer->objects[i], self, answer->at_ns);
        stream__push_text(&self->stream, &text);
        self->left -= self->left != UINT64_MAX;
    }
    free(self->cursor);
    bool paged = answer->cursor != NULL && self->sample.step_ns == 0;
    self->cursor = paged ? strdup(answer->cursor) : NULL;
    if (paged && self->cursor == NULL) {
        stream__push(&self->stream, NULL);
        return;
    }
    if (self->left > 0 && (paged || sample_advance(&self->sample, answer))) {
        if (count == 0 || (sample_active(&self->sample) && stream__has_room(&self->stream)))
            ask_page(self);
        return;
    }
    self->last = true;
    if (!self->opened)
        open_history(self);
    if (self->format == FORMAT_MULTIPART) {
        struct emit text = {0};
        emit_text(&text, "--");
        emit_text(&text, self->boundary);
        emit_text(&text, "--\r\n");
        stream__push_text(&self->stream, &text);
    }
    stream__end(&self->stream);
}

static void ask_range(struct history_state *self)
{
    struct sluice_range range = read_range(self->request);
    range.values = self->values;
    if (self->cursor != NULL)
        range.cursor = self->cursor;
    range.limit = (uint32_t)(self->left < RANGE_PAGE ? self->left : RANGE_PAGE);
    self->asking = true;
    service_range(&self->request->call, &range, &self->where, on_page, self);
}

static void ask_page(struct history_state *self)
{
    struct sluice_history history = self->history;
    if (self->many) {
        ask_range(self);
        return;
    }
    history.values = self->values;
    if (self->cursor != NULL)
        history.cursor = self->cursor;
    history.limit = (uint32_t)(self->left < STREAM_PAGE ? self->left : STREAM_PAGE);
    sample_narrow(&self->sample, &history);
    self->asking = true;
    service_history(&self->request->call, &history, on_page, self);
}

static void release_history(struct request *request)
{
    struct history_state *self = request->state;
    if (self->opened)
        stream__close(&self->stream);
    self->request = NULL;
    if (!self->asking)
        free_history(self);
}

/* `history` and `sample` are NULL for the history of a prefix, and `where` is NULL for that of a key. */
static void stream_history(struct request *request, enum format format, const struct sluice_history *history,
                           const struct sample *sample, const struct range_filter *where, uint32_t limit)
{
    struct history_state *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for a stream now; try again");
        return;
    }
    self->request = request;
    self->format = format;
    self->many = sample == NULL;
    if (sample != NULL) {
        self->history = *history;
        self->sample = *sample;
    } else {
        self->where = *where;
    }
    snprintf(self->boundary, sizeof(self->boundary), "sluice-%016llx%016llx", (unsigned long long)random_os(),
             (unsigned long long)random_os());
    self->values = service_flag(&request->call, "data") || format == FORMAT_MULTIPART;
    self->left = limit > 0 ? limit : UINT64_MAX;
    request->state = self;
    request->release = release_history;
    ask_page(self);
}

void history__run(struct request *request)
{
    struct service_call *call = &request->call;
    struct sluice_history history;
    struct sample sample;
    if (!read_history(request, &history) ||
        !valid(request, sample_init(&sample, &history, service_text(call, "from") != NULL, service_number(call, "step"),
                                    service_text(call, "versions"))))
        return;
    const bool columns = wanted_format(request) == FORMAT_COLUMNS;
    history.values = columns;
    if (wanted_format(request) != FORMAT_JSON && !columns)
        stream_history(request, wanted_format(request), &history, &sample, NULL, history.limit);
    else if (sample_active(&sample))
        reply__problem(request, SLUICE_INVALID,
                       "step and versions need \"Accept: multipart/mixed\" or \"Accept: application/x-ndjson\"");
    else
        service_history(call, &history, columns ? on_columns : on_history, request);
}

void range__run(struct request *request)
{
    struct sluice_range range = read_range(request);
    struct range_filter where;
    if (!read_range_filter(request, &where))
        return;
    const enum format format = wanted_format(request);
    range.values = format == FORMAT_COLUMNS;
    if (range.gaps && (format == FORMAT_MULTIPART || format == FORMAT_COLUMNS))
        reply__problem(request, SLUICE_INVALID, "gaps=true needs JSON or \"Accept: application/x-ndjson\"");
    else if (format == FORMAT_JSON || format == FORMAT_COLUMNS)
        service_range(&request->call, &range, &where, format == FORMAT_JSON ? on_history : on_columns, request);
    else
        stream_history(request, format, NULL, NULL, &where, range.limit);
}
