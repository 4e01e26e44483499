/* Watches and lambdas' logs as server-sent events (WHATWG HTML, section 9.2). */
#include "gateway/service/data/watch.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "api/sluice_large.h"
#include "gateway/http/common/labels.h"
#include "gateway/http/common/sse.h"
#include "gateway/http/common/stream.h"

#define WATCH_VALUE_MAX   (1u << 20) /* larger ones are left out */
#define SOCKET_SEND_BYTES (64 << 10)

struct event_stream {
    struct watcher watcher; /* first, so that the watcher is the object */
    struct stream stream;
    struct request *request;
};

/* --- Events as text ------------------------------------------------------------------------------------------------
 */

static void emit_change(struct emit *out, const struct sluice_watch_event *event, bool values)
{
    const struct sluice_object *object = event->object;
    emit_text(out, event->type == SLUICE_WATCH_DELETE ? "event: delete\n" : "event: put\n");
    sse__emit_id(out, event->cursor);
    emit_text(out, "data: {");
    bool put = event->type == SLUICE_WATCH_PUT, large = object->size > WATCH_VALUE_MAX;
    emit_object(out, object, EMIT_CONTENT_TYPE | EMIT_OBJECT_TIME | (put && values && !large ? EMIT_DATA : 0));
    if (put && values && large)
        emit_truncated(out, object);
    emit_text(out, "}\n\n");
}

static void emit_progress(struct emit *out, const char *cursor, uint64_t closed_ns)
{
    emit_text(out, "event: progress\n");
    sse__emit_id(out, cursor);
    emit_text(out, "data: {\"closed_ns\":\"");
    emit_u64(out, closed_ns);
    emit_text(out, "\"}\n\n");
}

static void emit_gap_event(struct emit *out, const struct sluice_watch_event *event)
{
    emit_text(out, "event: gap\n");
    sse__emit_id(out, event->cursor);
    emit_text(out, "data: ");
    emit_gap(out, event->gap);
    emit_text(out, "\n\n");
}

static void *encode_event(const struct sluice_watch_event *event, bool values)
{
    struct emit text = {0};
    if (event->gap != NULL)
        emit_gap_event(&text, event);
    else if (event->type == SLUICE_WATCH_PROGRESS)
        emit_progress(&text, event->cursor, event->closed_ns);
    else
        emit_change(&text, event, values);
    return chunk__create(&text);
}

static void *encode_line(const struct sluice_watch_event *event, bool values)
{
    (void)values;
    struct emit text = {0};
    emit_text(&text, "event: log\ndata: ");
    const char *data = event->object->data;
    for (size_t i = 0; i < event->object->data_size; i++)
        emit_char(&text, data[i] == '\n' || data[i] == '\r' ? ' ' : data[i]);
    emit_text(&text, "\n\n");
    return chunk__create(&text);
}

/* --- The sink ----------------------------------------------------------------------------------------------------- */

static void on_drained(struct stream *stream)
{
    struct event_stream *self = (struct event_stream *)((char *)stream - offsetof(struct event_stream, stream));
    watch_drained(&self->watcher);
}

static void sink_open(struct watcher *watcher, const char *cursor, uint64_t closed_ns)
{
    struct event_stream *self = (struct event_stream *)watcher;
    /* The kernel would keep megabytes for a client that does not read. */
    int send_bytes = SOCKET_SEND_BYTES;
    (void)setsockopt(self->request->peer->fd, SOL_SOCKET, SO_SNDBUF, &send_bytes, sizeof(send_bytes));
    self->stream.keep_alive = true;
    self->stream.drained = on_drained;
    struct emit text = {0};
    emit_text(&text, SSE_RETRY_TEXT "\n");
    if (cursor != NULL)
        emit_progress(&text, cursor, closed_ns);
    stream__push_text(&self->stream, &text);
    struct MHD_Response *response = stream__response(&self->stream);
    if (response != NULL)
        reply__header(response, "Content-Type", "text/event-stream");
    sse__reply(self->request, response);
}

static void sink_free_encoded(void *encoded)
{
    chunk__unref(encoded);
}

static bool sink_send(struct watcher *watcher, void *encoded)
{
    stream__push(&((struct event_stream *)watcher)->stream, encoded);
    metrics_add(&watcher->service->metrics.stream_events, 1);
    return true; /* without memory, the stream breaks off by itself */
}

static bool sink_has_room(struct watcher *watcher)
{
    return stream__has_room(&((struct event_stream *)watcher)->stream);
}

static void sink_missed(struct watcher *watcher)
{
    watcher->service->metrics.triggers_missed++;
}

static void sink_end(struct watcher *watcher, enum sluice_status status, const char *detail)
{
    struct event_stream *self = (struct event_stream *)watcher;
    if (!watcher->opened) {
        reply__problem(self->request, status, "%s", detail);
        return;
    }
    struct emit text = {0};
    sse__emit_error(&text, status, detail);
    stream__push_text(&self->stream, &text);
    stream__end(&self->stream);
}

#define SINK(encoder)                                                                                                  \
    {                                                                                                                  \
        .open = sink_open, .encode = (encoder), .free_encoded = sink_free_encoded, .send = sink_send,                  \
        .has_room = sink_has_room, .missed = sink_missed, .end = sink_end                                              \
    }
static const struct watch_sink event_sink = SINK(encode_event), line_sink = SINK(encode_line);

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void release_stream(struct request *request)
{
    struct event_stream *self = request->state;
    watch_stop(&self->watcher);
    if (self->stream.request != NULL)
        stream__close(&self->stream);
    free(self);
}

bool watch__is_running(const struct request *request)
{
    const struct event_stream *self = request->state;
    return request->release == release_stream && self->stream.request != NULL &&
           (self->watcher.opened || !request->replied);
}

void watch__lapse(struct request *request)
{
    struct event_stream *self = request->state;
    watch_stop(&self->watcher);
    sink_end(&self->watcher, request->call.status, request->call.why);
}

/* The request owns it. NULL: it has replied. */
static struct event_stream *event_stream_create(struct request *request, const struct watch_sink *sink)
{
    struct event_stream *self = malloc(sizeof(*self));
    if (self == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for a stream now; try again");
        return NULL;
    }
    *self = (struct event_stream){.watcher = {.service = request->call.service, .sink = sink}, .request = request};
    request->state = self;
    request->release = release_stream;
    return self;
}

/* Exactly one of key, prefix, glob and regex. */
static bool read_pattern(struct request *request, struct sluice_watch_options *out)
{
    static const char *const kinds[] = {"key", "prefix", "glob", "regex"};
    int found = 0;
    for (int i = 0; i < 4; i++) {
        size_t size;
        const char *pattern = request__parameter(request, kinds[i], &size);
        if (pattern == NULL)
            continue;
        found++;
        out->kind = i + 1;
        out->pattern = pattern;
        out->pattern_size = size;
    }
    if (found != 1) {
        reply__problem(request, SLUICE_INVALID, "say what to watch with one of key, prefix, glob and regex");
        return false;
    }
    if (out->kind <= 3 && out->pattern_size > 0 && out->pattern[0] == '/') {
        out->pattern++;
        out->pattern_size--;
    }
    return true;
}

/* What a watch leaves out. */
static void read_filter(const struct request *request, struct sluice_filter *out)
{
    const struct service_call *call = &request->call;
    out->no_deletes = service_chose(call, "events", "put");
    out->no_puts = service_chose(call, "events", "delete");
    out->content_type = request__parameter(request, "content_type", &out->content_type_size);
    out->labels = labels__text(request, &out->labels_size);
    out->size_min = service_number(call, "min_size");
    out->size_end = request__parameter(request, "max_size", NULL) != NULL ? service_number(call, "max_size") + 1 : 0;
}

bool watch__check(struct request *request)
{
    struct event_stream *self = event_stream_create(request, &event_sink);
    if (self == NULL)
        return false;
    struct sluice_watch_options *options = &self->watcher.options;
    /* The header is what a browser sends when it connects again, so it is the later one. */
    const char *last = request->headers.last_event_id;
    options->cursor = last != NULL && last[0] != '\0' ? last : request__parameter(request, "from", NULL);
    options->values = service_flag(&request->call, "data");
    options->gaps = service_flag(&request->call, "gaps");
    read_filter(request, &options->filter);
    if (!read_pattern(request, options))
        return false;
    if (!watch_check(&request->call, options))
        sink_end(&self->watcher, request->call.status, request->call.why);
    return !request->replied;
}

void watch__run(struct request *request)
{
    struct event_stream *self = request->state;
    stream__open(&self->stream, request);
    watch_start(&self->watcher, request->call.store.timeout_ms);
}

void lambda__log(struct request *request)
{
    struct event_stream *self = event_stream_create(request, &line_sink);
    if (self == NULL)
        return;
    stream__open(&self->stream, request);
    watch_start_log(&self->watcher, &request->call, request->key, request->call.store.timeout_ms);
}
