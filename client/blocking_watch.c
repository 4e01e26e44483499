/* Watches for the blocking API: events wait in a queue, and the watch is paused while the queue is long. */
#include <stdlib.h>

#include "client/blocking__.h"
#include "client/client__.h"

#define QUEUE_EVENTS_MAX 256u
#define QUEUE_BYTES_MAX  (1u << 20)

struct queued {
    struct queued *next;
    struct sluice_answer *answer;
};

struct sluice_stream {
    struct sluice_client *client;
    struct sluice_watch *watch; /* NULL once it has ended; the client may be gone then */
    struct queued *first, **last;
    size_t count, bytes;       /* queued since the queue was last empty */
    struct sluice_answer *end; /* why it has ended */
    bool paused;
    bool established; /* or ended */
    bool pending;     /* an event or the end waits for the reader */
};

static void stream_end(struct sluice_stream *self, enum sluice_status status, const char *detail)
{
    self->watch = NULL;
    self->end = blocking__status(status, detail);
    self->established = self->pending = true;
}

static void enqueue(struct sluice_stream *self, const struct sluice_watch_event *event)
{
    struct sluice_answer *answer = blocking__copy(&(struct sluice_answer){.detail = sluice_status_text(SLUICE_OK),
                                                                          .objects = event->object,
                                                                          .object_count = event->object != NULL,
                                                                          .gaps = event->gap,
                                                                          .gap_count = event->gap != NULL,
                                                                          .watch_cursor = event->cursor});
    struct queued *queued = blocking__failed(answer) ? NULL : calloc(1, sizeof(*queued));
    if (queued == NULL) {
        sluice_answer_free(answer);
        sluice_watch_stop(self->watch);
        stream_end(self, SLUICE_MEMORY, "no memory for an event; resume from the last cursor");
        return;
    }
    queued->answer = answer;
    *self->last = queued;
    self->last = &queued->next;
    self->pending = true;
    self->count++;
    self->bytes += event->object != NULL ? event->object->data_size : 0;
    /* A resumed watch may deliver events before it is established, and must go on until then. */
    if (self->established && (self->count >= QUEUE_EVENTS_MAX || self->bytes >= QUEUE_BYTES_MAX)) {
        sluice_watch_pause(self->watch);
        self->paused = true;
    }
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    struct sluice_stream *self = arg;
    if (event->type == SLUICE_WATCH_PUT || event->type == SLUICE_WATCH_DELETE || event->gap != NULL)
        enqueue(self, event);
    else if (event->type == SLUICE_WATCH_READY)
        self->established = true;
    else if (event->type == SLUICE_WATCH_END)
        stream_end(self, event->status != SLUICE_OK ? event->status : SLUICE_CLOSED, event->detail);
}

struct sluice_answer *sluice_stream_open(struct sluice_client *client, const struct sluice_watch_options *options,
                                         struct sluice_stream **out)
{
    char error[256] = "";
    *out = NULL;
    if (client == NULL || client->processing || client->closing)
        return blocking__status(SLUICE_INVALID, client == NULL ? "the client is NULL" : BLOCKING__IN_CALLBACK);
    struct sluice_stream *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return blocking__status(SLUICE_MEMORY, NULL);
    self->client = client;
    self->last = &self->first;
    enum sluice_status status = sluice_watch_start(client, options, on_event, self, &self->watch, error);
    struct sluice_answer *answer;
    if (status != SLUICE_OK) {
        self->watch = NULL;
        answer = blocking__status(status, error[0] != '\0' ? error : NULL);
    } else if (!sluice_wait(client, &self->established, client->timeout_ms)) {
        answer = blocking__status(SLUICE_UNAVAILABLE, "the watch was not established before the client's timeout");
    } else {
        answer = self->end != NULL ? blocking__copy(self->end) : blocking__status(SLUICE_OK, NULL);
    }
    if (answer->status == SLUICE_OK)
        *out = self;
    else
        sluice_stream_close(self);
    return answer;
}

static struct sluice_answer *dequeue(struct sluice_stream *self)
{
    struct queued *queued = self->first;
    struct sluice_answer *answer = queued->answer;
    self->first = queued->next;
    free(queued);
    if (self->first != NULL)
        return answer;
    self->last = &self->first;
    self->count = self->bytes = 0;
    self->pending = self->watch == NULL;
    if (self->paused && self->watch != NULL)
        sluice_watch_resume(self->watch);
    self->paused = false;
    return answer;
}

struct sluice_answer *sluice_stream_next(struct sluice_stream *stream, uint32_t timeout_ms)
{
    if (stream == NULL)
        return blocking__status(SLUICE_INVALID, "the stream is NULL");
    if (!stream->pending && (stream->client->processing || stream->client->closing))
        return blocking__status(SLUICE_INVALID, BLOCKING__IN_CALLBACK);
    if (!stream->pending && !sluice_wait(stream->client, &stream->pending, timeout_ms))
        return blocking__status(SLUICE_AGAIN, "no change came before the timeout");
    return stream->first != NULL ? dequeue(stream) : blocking__copy(stream->end);
}

void sluice_stream_close(struct sluice_stream *stream)
{
    if (stream == NULL)
        return;
    sluice_watch_stop(stream->watch);
    stream->watch = NULL;
    while (stream->first != NULL)
        sluice_answer_free(dequeue(stream));
    sluice_answer_free(stream->end);
    free(stream);
}
