/* Clients that want the same changes from now on share one subscription at the store, a hub, and each event is encoded
 * once for them. A client that comes with a cursor, or that fell behind its hub, has a subscription of its own, which
 * is paused while its queue is full. So a slow client costs its own queue and no other client's time. */
#include "gateway/service/data/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/pattern.h"
#include "core/base/text.h"
#include "gateway/service/auth/grants.h"
#include "gateway/service/data/interest.h"

#define READY_DEFAULT_MS 5000u
#define SINKS_MAX        2 /* one for each transport */
#define KIND_KEY         1
#define NO_MEMORY_TEXT   "no memory for an event: resume from the last cursor"

struct watch_hub {
    UT_hash_handle hh; /* service->hubs, by name */
    struct service *service;
    struct sluice_watch *watch; /* NULL: ended */
    struct watcher *watchers;
    bool values, ready;
    bool handling; /* an event is being delivered: watchers may leave, but the hub stays */
    uint64_t closed_ns;
    char cursor[WATCH_CURSOR_BYTES_MAX + 1]; /* after the last event that was delivered; empty: none yet */
    char name[];                             /* see interest.h */
};

/* --- The rules of a request --------------------------------------------------------------------------------------- */

static const char *form_error(const struct sluice_watch_options *options)
{
    if (options->cursor != NULL && (options->cursor[0] == '\0' || strlen(options->cursor) > WATCH_CURSOR_BYTES_MAX))
        return "from must be a time or the cursor of an event, 1 to 512 bytes long";
    const char *why = options->kind == KIND_KEY ? text_key_error(options->pattern, options->pattern_size) : NULL;
    return why != NULL ? why : sluice_filter_error(&options->filter);
}

bool watch_check(struct service_call *call, struct sluice_watch_options *options)
{
    const char *why = form_error(options);
    if (why != NULL)
        return service_refuse(call, SLUICE_INVALID, "%s", why);
    char error[WATCH_ERROR_BYTES] = "there is no memory for this pattern now";
    struct pattern *pattern;
    enum sluice_status status =
        pattern_compile(options->kind, options->pattern, options->pattern_size, &pattern, error, sizeof(error));
    if (status != SLUICE_OK)
        return service_refuse(call, status, "%s", error);
    /* What every match begins with has to lie where the token may read. */
    size_t size;
    const char *prefix = pattern_prefix(pattern, &size);
    bool allowed = service_authorize(call, options->kind == KIND_KEY ? PARAMETER_KEY : PARAMETER_PREFIX, prefix, size);
    options->admin = call->store.admin;
    pattern_destroy(pattern);
    return allowed;
}

/* --- One client --------------------------------------------------------------------------------------------------- */

static void hub_leave(struct watcher *watcher);

void watch_stop(struct watcher *self)
{
    service_timer_clear(self->service, &self->timer);
    hub_leave(self);
    if (self->own != NULL)
        sluice_watch_stop(self->own);
    free(self->resume);
    self->own = NULL;
    self->resume = NULL;
    self->paused = false;
}

/* `self` may be invalid afterwards. */
static void end(struct watcher *self, enum sluice_status status, const char *detail)
{
    watch_stop(self);
    if (status == SLUICE_OK)
        status = SLUICE_UNAVAILABLE;
    self->sink->end(self, status, detail != NULL && detail[0] != '\0' ? detail : sluice_status_text(status));
}

static void open_once(struct watcher *self, const char *cursor, uint64_t closed_ns)
{
    if (self->opened)
        return;
    self->opened = true;
    service_timer_clear(self->service, &self->timer);
    self->sink->open(self, cursor != NULL && cursor[0] != '\0' ? cursor : NULL, closed_ns);
}

/* False: the watch has ended. */
static bool send_own(struct watcher *self, const struct sluice_watch_event *event)
{
    void *encoded = self->sink->encode(event, self->options.values);
    bool sent = encoded != NULL && self->sink->send(self, encoded);
    if (encoded != NULL)
        self->sink->free_encoded(encoded);
    if (!sent)
        end(self, SLUICE_MEMORY, NO_MEMORY_TEXT);
    return sent;
}

static void on_own_event(void *arg, const struct sluice_watch_event *event)
{
    struct watcher *self = arg;
    if (event->type == SLUICE_WATCH_END) {
        self->own = NULL;
        end(self, event->status, event->detail);
    } else if (event->type == SLUICE_WATCH_READY) {
        open_once(self, event->cursor, event->closed_ns);
    } else {
        open_once(self, NULL, 0); /* past events may come before all shards are reached */
        if (send_own(self, event) && !self->paused && !self->sink->has_room(self)) {
            self->paused = true;
            sluice_watch_pause(self->own);
        }
    }
}

static enum sluice_status start_own(struct watcher *self, const char *cursor, char error[WATCH_ERROR_BYTES])
{
    struct sluice_watch_options options = self->options;
    options.cursor = cursor;
    return sluice_watch_start(self->service->client, &options, on_own_event, self, &self->own, error);
}

void watch_drained(struct watcher *self)
{
    if (self->paused) {
        self->paused = false;
        sluice_watch_resume(self->own);
    }
    if (self->resume == NULL)
        return;
    char error[WATCH_ERROR_BYTES] = "";
    enum sluice_status status = self->service->closing ? SLUICE_UNAVAILABLE : start_own(self, self->resume, error);
    free(self->resume);
    self->resume = NULL;
    if (status != SLUICE_OK)
        end(self, status, error);
}

/* --- Many clients ------------------------------------------------------------------------------------------------- */

static void hub_destroy(struct watch_hub *self)
{
    ASSERT(self->watchers == NULL);
    if (self->watch != NULL)
        sluice_watch_stop(self->watch);
    HASH_DELETE(hh, self->service->hubs, self);
    self->service->metrics.hubs--;
    free(self);
}

static void hub_leave(struct watcher *watcher)
{
    struct watch_hub *self = watcher->hub;
    if (self == NULL)
        return;
    DL_DELETE2(self->watchers, watcher, previous, next);
    watcher->hub = NULL;
    if (self->watchers == NULL && !self->handling)
        hub_destroy(self);
}

/* The client's queue is full. It can do without progress, which the next event tells as well, and it cannot come back
 * for an event of a trigger pool. For any other event it leaves, and resumes from where its queue ends. */
static void hub_skip(struct watch_hub *self, struct watcher *watcher, const struct sluice_watch_event *event)
{
    if (event->type == SLUICE_WATCH_PROGRESS)
        return;
    if (event->type == SLUICE_WATCH_PUT && event->object->version == 0) {
        watcher->sink->missed(watcher);
        return;
    }
    hub_leave(watcher);
    watcher->resume = self->cursor[0] != '\0' ? strdup(self->cursor) : NULL;
    if (watcher->resume == NULL)
        end(watcher, SLUICE_UNAVAILABLE, "the client reads too slowly: resume from the last cursor");
}

static void hub_deliver(struct watch_hub *self, const struct sluice_watch_event *event)
{
    const struct watch_sink *sinks[SINKS_MAX] = {0};
    void *encoded[SINKS_MAX] = {0};
    for (struct watcher *watcher = self->watchers, *next; watcher != NULL; watcher = next) {
        next = watcher->next;
        open_once(watcher, NULL, 0);
        if (!watcher->sink->has_room(watcher)) {
            hub_skip(self, watcher, event);
            continue;
        }
        size_t i = 0;
        while (i < SINKS_MAX && sinks[i] != NULL && sinks[i] != watcher->sink)
            i++;
        ASSERT(i < SINKS_MAX);
        if (sinks[i] == NULL) {
            sinks[i] = watcher->sink;
            encoded[i] = sinks[i]->encode(event, self->values);
        }
        if (encoded[i] == NULL || !sinks[i]->send(watcher, encoded[i]))
            end(watcher, SLUICE_MEMORY, NO_MEMORY_TEXT);
    }
    for (size_t i = 0; i < SINKS_MAX; i++)
        if (encoded[i] != NULL)
            sinks[i]->free_encoded(encoded[i]);
}

static void hub_advance(struct watch_hub *self, const struct sluice_watch_event *event)
{
    if (event->cursor != NULL && event->cursor[0] != '\0')
        (void)snprintf(self->cursor, sizeof(self->cursor), "%s", event->cursor);
    if (event->closed_ns > self->closed_ns)
        self->closed_ns = event->closed_ns;
}

static void on_hub_event(void *arg, const struct sluice_watch_event *event)
{
    struct watch_hub *self = arg;
    self->handling = true;
    if (event->type == SLUICE_WATCH_END) {
        self->watch = NULL;
        while (self->watchers != NULL)
            end(self->watchers, event->status, event->detail);
    } else if (event->type == SLUICE_WATCH_READY) {
        self->ready = true;
        hub_advance(self, event);
        for (struct watcher *watcher = self->watchers; watcher != NULL; watcher = watcher->next)
            open_once(watcher, self->cursor, self->closed_ns);
    } else {
        hub_deliver(self, event);
        hub_advance(self, event);
    }
    self->handling = false;
    if (self->watchers == NULL)
        hub_destroy(self);
}

static enum sluice_status hub_create(const struct watcher *watcher, const struct interest *interest,
                                     struct watch_hub **out, char error[WATCH_ERROR_BYTES])
{
    struct service *service = watcher->service;
    struct sluice_watch_options options = watcher->options;
    struct watch_hub *self = calloc(1, sizeof(*self) + interest->size);
    if (self == NULL)
        return SLUICE_MEMORY;
    self->service = service;
    self->values = options.values;
    memcpy(self->name, interest->name, interest->size);
    interest_settle(&options, self->name);
    enum sluice_status status = sluice_watch_start(service->client, &options, on_hub_event, self, &self->watch, error);
    if (status != SLUICE_OK) {
        free(self);
        return status;
    }
    HASH_ADD(hh, service->hubs, name, interest->size, self);
    service->metrics.hubs++;
    *out = self;
    return SLUICE_OK;
}

static enum sluice_status hub_join(struct watcher *watcher, char error[WATCH_ERROR_BYTES])
{
    struct interest interest;
    struct watch_hub *hub;
    interest_of(&watcher->options, &interest);
    HASH_FIND(hh, watcher->service->hubs, interest.name, interest.size, hub);
    if (hub == NULL) {
        enum sluice_status status = hub_create(watcher, &interest, &hub, error);
        if (status != SLUICE_OK)
            return status;
    }
    watcher->hub = hub;
    DL_PREPEND2(hub->watchers, watcher, previous, next);
    if (hub->ready)
        open_once(watcher, hub->cursor, hub->closed_ns);
    return SLUICE_OK;
}

/* --- Starting ----------------------------------------------------------------------------------------------------- */

static void on_not_ready(struct service_timer *timer)
{
    struct watcher *self = (struct watcher *)(void *)((char *)timer - offsetof(struct watcher, timer));
    end(self, SLUICE_UNAVAILABLE, "the watch did not reach all shards in time; try again");
}

static void await_ready(struct watcher *self, uint32_t timeout_ms)
{
    self->timer.run = on_not_ready;
    service_timer_set(self->service, &self->timer,
                      self->service->now_ns + (timeout_ms > 0 ? timeout_ms : READY_DEFAULT_MS) * NS_PER_MS);
}

void watch_start(struct watcher *self, uint32_t timeout_ms)
{
    char error[WATCH_ERROR_BYTES] = "";
    const char *cursor = self->options.cursor;
    await_ready(self, timeout_ms);
    enum sluice_status status =
        cursor != NULL || self->options.gaps ? start_own(self, cursor, error) : hub_join(self, error);
    if (status != SLUICE_OK)
        end(self, status, error);
}

static void on_line(void *arg, const struct sluice_watch_event *event)
{
    struct watcher *self = arg;
    if (event->type == SLUICE_WATCH_END) {
        self->own = NULL;
        end(self, event->status, event->detail);
        return;
    }
    open_once(self, NULL, 0);
    if (event->type != SLUICE_WATCH_PUT || event->object == NULL)
        return;
    /* A log has no cursor to resume from. */
    if (self->sink->has_room(self))
        (void)send_own(self, event);
    else
        end(self, SLUICE_BUSY, "lines came faster than they were read; some are lost, connect again");
}

void watch_start_log(struct watcher *self, struct service_call *call, const char *lambda, uint32_t timeout_ms)
{
    await_ready(self, timeout_ms);
    audit_target(call, lambda, strlen(lambda), true);
    struct sluice_client *client = self->service->client;
    enum sluice_status status =
        grants_enter(call) ? sluice_lambda_log(client, lambda, on_line, self, &self->own) : call->status;
    grants_leave(client);
    if (status != SLUICE_OK)
        end(self, status, status == SLUICE_NOT_FOUND ? "there is no such lambda" : NULL);
}
