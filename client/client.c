/* Opening, closing, and the turn of the wheel. */
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/call/call__.h"
#include "client/lambda/lambda__.h"
#include "client/watch/watch__.h"
#include "core/base/address.h"
#include "core/base/panic.h"
#include "protocol/stored_labels.h"

#define POLL_BUDGET 1024u

static uint64_t traffic_class(const struct sluice_options *options)
{
    bool given = options->size >= offsetof(struct sluice_options, verbs_traffic_class) + sizeof(uint64_t);
    return given ? options->verbs_traffic_class : 0;
}

/* What the user names must be good; what the map names is tried. */
static enum sluice_status check_nodes(const struct sluice_options *options, char *error, size_t error_size)
{
    for (size_t i = 0; i < options->node_count; i++) {
        const char *address = options->nodes[i];
        if (!address_known(address)) {
            (void)snprintf(error, error_size, "expected addresses like " ADDRESS_FORMS "; got: %s", address);
            return SLUICE_INVALID;
        }
        if (address_is_verbs(address) && !options->trust_verbs_network) {
            (void)snprintf(
                error, error_size,
                "%s: verbs links are not encrypted, even with TLS: set --trust-verbs-network "
                "(sluice_options.trust_verbs_network) if you trust everyone on that network, or use a tcp: address",
                address);
            return SLUICE_INVALID;
        }
    }
    return SLUICE_OK;
}

static enum sluice_status open_fabric(struct sluice_client *self, const struct sluice_options *given, char *error,
                                      size_t error_size)
{
    const struct sluice_tls *files = &given->tls;
    struct fabric_options options = {
        .size = sizeof(options),
        .identity = {.role = FABRIC_ROLE_CLIENT, .incarnation = self->id},
        .spin_ns = UINT32_MAX,
        .trust_verbs_network = self->trust_verbs_network,
        .verbs_traffic_class = (uint8_t)traffic_class(given),
        .nodes_expected = (uint32_t)given->node_count,
        .detaches = true,
    };
    enum sluice_status status =
        fabric_tls_create(files->ca, files->certificate, files->key, &options.tls, error, error_size);
    if (status != SLUICE_OK)
        return status;
    status = fabric_create(&options, &self->fabric);
    fabric_tls_destroy(options.tls);
    return status;
}

enum sluice_status sluice_open(const struct sluice_options *options, struct sluice_client **out)
{
    if (options->size < offsetof(struct sluice_options, verbs_traffic_class) || options->node_count == 0)
        return SLUICE_INVALID;
    char nowhere[256], *error = options->error ? options->error : nowhere;
    size_t error_size = options->error ? options->error_size : sizeof(nowhere);
    if (traffic_class(options) > UINT8_MAX) {
        (void)snprintf(error, error_size, "verbs_traffic_class must be from 0 to 255, but is %llu",
                       (unsigned long long)traffic_class(options));
        return SLUICE_INVALID;
    }
    enum sluice_status status = check_nodes(options, error, error_size);
    if (status != SLUICE_OK)
        return status;
    (void)snprintf(error, error_size, "no memory or descriptors");
    status = SLUICE_MEMORY;
    struct sluice_client *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return status;
    list__init(&self->peers);
    list__init(&self->map_waiters);
    list__init(&self->waiting);
    list__init(&self->jobs);
    list__init(&self->watches);
    list__init(&self->sequences);
    self->map_again.fire = route__map_again;
    self->map_changed = watch__map_changed;
    random_seed(&self->random, random_os());
    while (self->id == 0)
        self->id = random_os();
    self->timeout_ms = options->timeout_ms == 0                      ? CLIENT_TIMEOUT_MS_DEFAULT
                       : options->timeout_ms > CLIENT_TIMEOUT_MS_MAX ? CLIENT_TIMEOUT_MS_MAX
                                                                     : options->timeout_ms;
    self->in_flight_max = options->in_flight_max == 0 ? CLIENT_IN_FLIGHT_MAX : options->in_flight_max;
    self->record_flags = WIRE_FLAG_TRACES | WIRE_FLAG_LABELS;
    self->prefer_tcp = options->prefer_tcp;
    self->trust_verbs_network = options->trust_verbs_network;
    status = open_fabric(self, options, error, error_size);
    if (status != SLUICE_OK)
        goto fail;
    status = link__open_seeds(self, options);
    if (status != SLUICE_OK)
        goto fail_after_fabric;
    *out = self;
    return SLUICE_OK;

fail_after_fabric:
    link__close_all(self);
    fabric_destroy(self->fabric);
fail:
    free(self);
    return status;
}

void sluice_show_all_marks(struct sluice_client *client)
{
    client->record_flags |= WIRE_FLAG_ALL_MARKS;
}

void sluice_close(struct sluice_client *client)
{
    if (client == NULL)
        return;
    ASSERT(!client->processing);
    /* Callbacks may start further calls; those are refused, and answered here too. */
    client->closing = true;
    liveness__stop(client);
    calls__close(client->calls);
    watch__close_all(client);
    while (!list__empty(&client->jobs)) {
        struct job *job = LIST__OF(client->jobs.next, struct job, link);
        enum sluice_status status = job->closed == NULL ? SLUICE_UNAVAILABLE : job->closed(job);
        job__fail(job, status,
                  status == SLUICE_OUTCOME_UNKNOWN ? "the client was closed while the write was under way; it may have "
                                                     "been applied: retry with the same idempotency key"
                                                   : "the client was closed; nothing was applied");
    }
    calls__destroy(client->calls);
    /* Routes first: they may be asking a peer who leads. */
    route__drop_map(client);
    run_feeds__drop(client);
    link__close_all(client);
    fabric_destroy(client->fabric);
    json_decref(client->grants);
    free(client->slots);
    free(client);
}

int sluice_fd(const struct sluice_client *client)
{
    return fabric_fd(client->fabric);
}

uint64_t sluice_timeout_ns(const struct sluice_client *client)
{
    const struct timer *first = timer__first(&client->timers);
    if (first == NULL)
        return UINT64_MAX;
    uint64_t now = clock_monotonic_ns();
    return first->at_ns > now ? first->at_ns - now : 0;
}

bool sluice_arm(struct sluice_client *client)
{
    fabric_flush(client->fabric);
    return sluice_timeout_ns(client) > 0 && fabric_arm(client->fabric);
}

static void run_timers(struct sluice_client *self)
{
    /* A timer that is set again for now waits for the next turn, so that this ends. */
    uint64_t now = clock_monotonic_ns();
    for (struct timer *timer = timer__first(&self->timers); timer != NULL && timer->at_ns <= now;
         timer = timer__first(&self->timers)) {
        timer__stop(&self->timers, timer);
        timer->fire(timer);
    }
}

void sluice_process(struct sluice_client *client)
{
    ASSERT(!client->processing);
    client->processing = true;
    run_timers(client);
    (void)fabric_poll(client->fabric, POLL_BUDGET, link__event, client);
    run_timers(client);
    fabric_flush(client->fabric);
    client->processing = false;
}

bool sluice_wait(struct sluice_client *client, const volatile bool *done, uint32_t timeout_ms)
{
    uint64_t end = clock_monotonic_ns() + timeout_ms * NS_PER_MS;
    for (;;) {
        sluice_process(client);
        if (*done)
            return true;
        uint64_t now = clock_monotonic_ns();
        if (now >= end)
            return false;
        uint64_t pause = sluice_timeout_ns(client);
        fabric_wait(client->fabric, pause < end - now ? pause : end - now);
    }
}

void sluice_figures(const struct sluice_client *client, struct sluice_figures *out)
{
    *out = client->figures;
    out->in_flight = client->in_flight;
}
