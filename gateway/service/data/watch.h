/* Watches, for every transport: the rules of a request, and the delivery of its events. A transport decodes the request
 * and encodes the events. The service's thread alone. */
#ifndef GATEWAY_SERVICE_WATCH_H
#define GATEWAY_SERVICE_WATCH_H

#include "gateway/service/call.h"

#define WATCH_CURSOR_BYTES_MAX 512u
#define WATCH_ERROR_BYTES      256u

struct watcher;

/* What a transport does for its clients. Only `end` may free the watcher. */
struct watch_sink {
    /* Once, before any `send`: the response begins. `cursor` (NULL: none yet) is where a client resumes that breaks off
     * before the first event. */
    void (*open)(struct watcher *self, const char *cursor, uint64_t closed_ns);
    /* A change or progress, encoded once for all clients of this sink. NULL: no memory. */
    void *(*encode)(const struct sluice_watch_event *event, bool values);
    void (*free_encoded)(void *encoded);
    /* Queues an event. False: no memory. */
    bool (*send)(struct watcher *self, void *encoded);
    /* After false, the transport calls watch_drained when there is room again. */
    bool (*has_room)(struct watcher *self);
    /* An event of a trigger pool was dropped, because there was no room. */
    void (*missed)(struct watcher *self);
    /* The watch has stopped, before or after `open`. The status is never OK. */
    void (*end)(struct watcher *self, enum sluice_status status, const char *detail);
};

/* One client; the transport's storage. It sets the first three fields and zeroes the others. */
struct watcher {
    struct service *service;
    const struct watch_sink *sink;
    struct sluice_watch_options options; /* borrows from the request */

    bool opened;
    bool paused;                     /* its own subscription */
    struct watch_hub *hub;           /* NULL: it shares no subscription */
    struct watcher *previous, *next; /* of the hub's */
    struct sluice_watch *own;        /* NULL: it has no subscription of its own */
    char *resume;                    /* the cursor at which it left its hub; NULL once it has its own subscription */
    struct service_timer timer;      /* until it is opened */
};

/* Validates and authorizes a request, and sets `admin`. False: the call is refused. */
bool watch_check(struct service_call *call, struct sluice_watch_options *options);
/* After watch_check. It ends with UNAVAILABLE unless it reaches all shards within `timeout_ms` (0: 5 s). The sink may
 * be called before this returns. */
void watch_start(struct watcher *self, uint32_t timeout_ms);
/* The same for the lines that a lambda prints, which are PUT events. It ignores `options`. The caller must own the
 * lambda. */
void watch_start_log(struct watcher *self, struct service_call *call, const char *lambda, uint32_t timeout_ms);
/* The client's queue has room again. */
void watch_drained(struct watcher *self);
/* Stops it without calling the sink. Allowed at any time, also twice. */
void watch_stop(struct watcher *self);

#endif
