/* sluice.v1.Store.Watch and sluice.v1.Lambdas.FollowLog. */
#include <stdlib.h>

#include "gateway/grpc/convert.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/labels.h"
#include "gateway/grpc/protowire.h"
#include "gateway/service/data/watch.h"

struct watch {
    struct watcher watcher; /* first, so that the watcher is the object */
    struct rpc *rpc;
    struct sluice_labels filter[]; /* one, if the request has a label filter */
};

static struct rpc *rpc_of(struct watcher *watcher)
{
    return ((struct watch *)watcher)->rpc;
}

static void sink_free_encoded(void *encoded)
{
    rpc_message_free(encoded);
    free(encoded);
}

static void *sink_encode(const struct sluice_watch_event *event, bool values)
{
    struct rpc_message *message = calloc(1, sizeof(*message));
    if (message == NULL || convert_watch_event(event, values, message) == SLUICE_OK)
        return message;
    sink_free_encoded(message);
    return NULL;
}

static void sink_open(struct watcher *watcher, const char *cursor, uint64_t closed_ns)
{
    struct rpc_message message = {0};
    struct sluice_watch_event event = {.type = SLUICE_WATCH_PROGRESS, .cursor = cursor, .closed_ns = closed_ns};
    rpc_open(rpc_of(watcher));
    if (cursor == NULL)
        return;
    if (convert_watch_event(&event, false, &message) == SLUICE_OK)
        rpc_send(rpc_of(watcher), &message);
    else
        rpc_message_free(&message); /* the next progress tells it as well */
}

static bool sink_send(struct watcher *watcher, void *encoded)
{
    const struct rpc_message *from = encoded;
    struct rpc_message copy = {.data = from->data, .data_size = from->data_size};
    if (bytes_append(&copy.head, from->head.data, from->head.size) != SLUICE_OK)
        return false;
    if (from->value != NULL)
        copy.value = sluice_value_ref(from->value);
    rpc_send(rpc_of(watcher), &copy);
    return true;
}

static bool sink_has_room(struct watcher *watcher)
{
    return rpc_has_room(rpc_of(watcher));
}

static void sink_missed(struct watcher *watcher)
{
    rpc_of(watcher)->shared->totals->triggers_missed++;
}

static void sink_end(struct watcher *watcher, enum sluice_status status, const char *detail)
{
    rpc_fail(rpc_of(watcher), status, detail);
}

static const struct watch_sink sink = {.open = sink_open,
                                       .encode = sink_encode,
                                       .free_encoded = sink_free_encoded,
                                       .send = sink_send,
                                       .has_room = sink_has_room,
                                       .missed = sink_missed,
                                       .end = sink_end};

static void log_open(struct watcher *watcher, const char *cursor, uint64_t closed_ns)
{
    (void)cursor;
    sink_open(watcher, NULL, closed_ns);
}

static void *log_encode(const struct sluice_watch_event *event, bool values)
{
    enum { LOG_LINE = 1 };
    (void)values;
    struct rpc_message *message = calloc(1, sizeof(*message));
    if (message == NULL ||
        protowire_append_field(&message->head, LOG_LINE, event->object->data, event->object->data_size) == SLUICE_OK)
        return message;
    sink_free_encoded(message);
    return NULL;
}

static const struct watch_sink log_sink = {.open = log_open,
                                           .encode = log_encode,
                                           .free_encoded = sink_free_encoded,
                                           .send = sink_send,
                                           .has_room = sink_has_room,
                                           .missed = sink_missed,
                                           .end = sink_end};

/* --- The call ----------------------------------------------------------------------------------------------------*/

static void watch_ready(struct rpc *rpc)
{
    watch_drained(rpc->state);
}

static void watch_gone(struct rpc *rpc)
{
    watch_stop(rpc->state);
    rpc_fail(rpc, SLUICE_UNAVAILABLE,
             "this gateway is closing its streams: resume from the last cursor, at any gateway");
}

/* NULL: the call is finished. */
static struct watcher *watcher_create(struct rpc *rpc, const struct watch_sink *to, bool filtered)
{
    struct watch *self = malloc(sizeof(*self) + (filtered ? sizeof(*self->filter) : 0));
    if (self == NULL) {
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
        return NULL;
    }
    *self = (struct watch){.watcher = {.service = rpc->call.service, .sink = to}, .rpc = rpc};
    rpc->state = self;
    return &self->watcher;
}

static void watch_begin(struct rpc *rpc)
{
    const Sluice__V1__WatchRequest *request = (const Sluice__V1__WatchRequest *)rpc->request;
    struct watcher *watcher = watcher_create(rpc, &sink, request->n_label > 0);
    if (watcher == NULL)
        return;
    enum { EVENT_BATCH = 6 };
    rpc->batch_field = request->batches ? EVENT_BATCH : 0;
    const char *wrong = convert_watch(request, &watcher->options);
    struct sluice_filter *filter = &watcher->options.filter;
    if (wrong == NULL && request->n_label > 0)
        wrong = rpc_label_filter_read(request->label, request->n_label, ((struct watch *)watcher)->filter,
                                      &filter->labels, &filter->labels_size);
    if (wrong != NULL)
        rpc_fail(rpc, SLUICE_INVALID, wrong);
    else if (rpc_passed(rpc, watch_check(&rpc->call, &watcher->options)))
        watch_start(watcher, 0);
}

static void log_begin(struct rpc *rpc)
{
    struct watcher *watcher = watcher_create(rpc, &log_sink, false);
    if (watcher != NULL && rpc_passed(rpc, rpc__arguments(rpc) && service_check(&rpc->call)))
        watch_start_log(watcher, &rpc->call, service_text(&rpc->call, "name"), 0);
}

const struct rpc_method rpc_watch_methods[] = {
    {.path = "/sluice.v1.Store/Watch",
     .request = &sluice__v1__watch_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .endless = true,
     .start = watch_begin,
     .ready = watch_ready,
     .gone = watch_gone,
     .release = free},
    {.path = "/sluice.v1.Lambdas/FollowLog",
     .request = &sluice__v1__name_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .endless = true,
     .start = log_begin,
     .ready = watch_ready,
     .gone = watch_gone,
     .release = free},
};
const size_t rpc_watch_method_count = sizeof(rpc_watch_methods) / sizeof(rpc_watch_methods[0]);
