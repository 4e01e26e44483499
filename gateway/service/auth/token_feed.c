#include "gateway/service/auth/token_feed.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "gateway/service/auth/auth__.h"

#define TICK_NS     (1 * NS_PER_S)
#define RETRY_NS    (200 * NS_PER_MS)
#define SWEEP_NS    (10 * NS_PER_S)
#define SWEEP_COUNT 256u

struct token_feed {
    struct service_timer timer; /* first, for on_tick */
    struct service *service;
    struct auth *auth;
    struct sluice_watch *watch;
    bool listing;
    bool warned;
    uint64_t started_ns; /* of the feed, then of the watch */
    uint64_t swept_ns;
};

static void read_clock(struct token_feed *self)
{
    atomic_store(&self->auth->clock_offset_ns, sluice_now_ns(self->service->client) - clock_monotonic_ns());
}

static void list_again(struct token_feed *self)
{
    if (self->watch != NULL)
        sluice_watch_stop(self->watch);
    self->watch = NULL;
    service_timer_set(self->service, &self->timer, clock_monotonic_ns() + RETRY_NS);
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    struct token_feed *self = arg;
    switch (event->type) {
    case SLUICE_WATCH_PUT:
    case SLUICE_WATCH_DELETE:
        if (!auth__stored_apply(self->auth, event->object, 0))
            list_again(self);
        break;
    case SLUICE_WATCH_PROGRESS:
        read_clock(self);
        auth__stored_advance(self->auth, event->closed_ns);
        break;
    case SLUICE_WATCH_READY:
        break;
    case SLUICE_WATCH_END:
        self->watch = NULL;
        list_again(self);
        break;
    }
}

static void list(struct token_feed *self, const char *cursor);

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct token_feed *self = arg;
    bool good = answer->status == SLUICE_OK && !self->service->closing;
    self->listing = false;
    for (size_t i = 0; good && i < answer->object_count; i++)
        good = auth__stored_apply(self->auth, &answer->objects[i], answer->at_ns);
    if (!good) {
        list_again(self);
        return;
    }
    if (answer->cursor != NULL) {
        list(self, answer->cursor);
        return;
    }
    read_clock(self);
    auth__stored_listing_end(self->auth, answer->at_ns);
    char error[256];
    const struct sluice_watch_options options = {.kind = 2,
                                                 .pattern = TOKEN_KEY_PREFIX,
                                                 .pattern_size = strlen(TOKEN_KEY_PREFIX),
                                                 .cursor = answer->watch_cursor,
                                                 .values = true,
                                                 .admin = true};
    self->started_ns = clock_monotonic_ns();
    if (sluice_watch_start(self->service->client, &options, on_event, self, &self->watch, error) != SLUICE_OK) {
        self->watch = NULL;
        list_again(self);
    }
}

static void list(struct token_feed *self, const char *cursor)
{
    const struct sluice_list request = {.call = {.admin = true},
                                        .prefix = TOKEN_KEY_PREFIX,
                                        .prefix_size = strlen(TOKEN_KEY_PREFIX),
                                        .cursor = cursor,
                                        .values = true};
    if (cursor == NULL)
        auth__stored_listing_begin(self->auth);
    self->listing = true;
    sluice_list(self->service->client, &request, on_page, self);
}

/* The next sweep repeats a deletion that failed, and other gateways may get there first. */
static void on_swept(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}

static void sweep(struct token_feed *self)
{
    char ids[SWEEP_COUNT][TOKEN_ID_LENGTH + 1], key[sizeof(TOKEN_KEY_PREFIX) + TOKEN_ID_LENGTH];
    size_t count = auth__stored_dead(self->auth, ids, SWEEP_COUNT);
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), TOKEN_KEY_PREFIX "%.*s", TOKEN_ID_LENGTH, ids[i]);
        const struct sluice_operation operation = {
            .kind = SLUICE_DELETE, .key = key, .key_size = strlen(key), .if_present = true};
        const struct sluice_write write = {.call = {.admin = true}, .operations = &operation, .operation_count = 1};
        sluice_write(self->service->client, &write, on_swept, NULL);
    }
    self->swept_ns = self->service->now_ns;
}

static void on_tick(struct service_timer *timer)
{
    struct token_feed *self = (struct token_feed *)timer;
    const char *why;
    uint64_t now = self->service->now_ns;
    service_timer_set(self->service, timer, now + TICK_NS);
    read_clock(self);
    bool current = auth__stored_current(self->auth, &why) == SLUICE_OK;
    bool stuck = !current && now > self->started_ns + TOKEN_STALE_NS;
    if (stuck && !self->warned)
        LOG_WARN("gateway", "cannot read the stored tokens; requests with them get 503, and file tokens still work");
    if (current && self->warned)
        LOG_INFO("gateway", "the stored tokens are accepted again");
    self->warned = stuck || (self->warned && !current);

    if (self->watch == NULL && !self->listing)
        list(self, NULL);
    else if (self->watch != NULL && stuck)
        list_again(self); /* the watch may wait for a position that the cluster has lost */
    else if (current && now >= self->swept_ns + SWEEP_NS)
        sweep(self);
}

struct token_feed *token_feed_create(struct service *service)
{
    struct token_feed *self = malloc(sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct token_feed){.timer = {.run = on_tick},
                                .service = service,
                                .auth = (struct auth *)(uintptr_t)service->auth,
                                .started_ns = service->now_ns,
                                .swept_ns = service->now_ns};
    if (!auth_is_open(self->auth))
        service_timer_set(service, &self->timer, service->now_ns);
    return self;
}

void token_feed_destroy(struct token_feed *self)
{
    if (self != NULL)
        service_timer_clear(self->service, &self->timer);
    free(self);
}
