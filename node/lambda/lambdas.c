/* Starts and stops the node's lambda host, and gives it its part of each round. */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/large/collect.h"
#include "core/base/address.h"
#include "core/base/memory/shared.h"
#include "core/lambda/patience.h"
#include "core/shard/sync_times.h"
#include "node/lambda/backfill/replacers.h"
#include "node/lambda/joins/followers.h"
#include "node/lambda/lambda_env.h"
#include "node/lambda/parked_retries.h"

#define LOADING_MAX_NS (600 * NS_PER_S)

enum sluice_status lambdas__create(struct node *self, char *error, size_t error_size)
{
    struct node__lambdas *lambdas = calloc(1, sizeof(*lambdas));
    if (lambdas == NULL)
        return SLUICE_MEMORY;
    lambdas->node = self;
    lambdas->closed = true;
    pthread_mutex_init(&lambdas->host_lock, NULL);
    origin_index_init(&lambdas->origins);
    self->lambdas = lambdas;
    (void)error;
    (void)error_size;
    return codecs__create(lambdas);
}

/* What lambdas read and write passes between threads of this process: by shared memory, also where the node serves
 * sockets alone. Nobody else is told of an address that is made here. */
static const char *listen_within(struct node *self)
{
    char made[64], error[256] = "";
    unsigned count = 0;
    const char *address;
    while ((address = fabric_listen_address(self->fabric, count)) != NULL && !address_is_shm(address))
        count++;
    if (address != NULL)
        return address;
    snprintf(made, sizeof(made), "shm:sluice-%016llx-%u", (unsigned long long)random_os(), self->options.id);
    if (fabric_listen(self->fabric, made, error, sizeof(error)) == SLUICE_OK)
        return fabric_listen_address(self->fabric, count);
    LOG_WARN("node", "the lambdas' traffic goes through a socket, because shared memory is unavailable: %s", error);
    return fabric_listen_address(self->fabric, 0);
}

enum sluice_status lambdas__start(struct node *self)
{
    struct node__lambdas *lambdas = self->lambdas;
    char error[256] = "";
    const char *address = listen_within(self);
    const struct sluice_options client = {
        .size = sizeof(client),
        .nodes = &address,
        .node_count = 1,
        .tls = {self->options.tls_ca, self->options.tls_certificate, self->options.tls_key},
        .trust_verbs_network = self->options.trust_verbs_network,
        .verbs_traffic_class = self->options.verbs_traffic_class,
    };
    recent_gets_init(&lambdas->gets);
    enum sluice_status status = inner_create(&client, lambda_writes__round, lambdas, &lambdas->inner);
    if (status == SLUICE_OK)
        status = lambda_large__collect(lambdas);
    if (status == SLUICE_OK)
        status = replacers_create(lambdas->inner, &lambdas->replacers);
    if (status == SLUICE_OK)
        status = followers_create(lambdas->inner, &lambdas->followers);
    if (status != SLUICE_OK)
        return status;
    char *directory = data__path(self, "lambdas"), *downtime_path = data__path(self, "downtime");
    struct lambda_host_options options = {
        .env = lambda_env__make(lambdas),
        .directory = directory,
        .downtime_path = downtime_path,
        .allow_inprocess = self->options.allow_inprocess,
        .compiler = self->options.allow_compiler ? "/usr/bin/cc" : NULL,
        .workers = self->options.lambda_workers,
        .deadline_ns = self->options.lambda_deadline_ms * NS_PER_MS,
        .caps = self->options.lambda_caps,
        .resource_bytes = self->options.resource_bytes,
        .devices = self->options.devices,
        .environment = self->options.lambda_environment,
        .scratch_directory = self->options.lambda_scratch_path,
        .python_environments = self->options.python_environments,
        .wheel_keep_ns = self->options.wheel_keep_ms * NS_PER_MS,
        .free_percent = self->options.free_percent_min,
        .node = self->options.id,
        .gathers = true,
        .compute = self->options.compute,
    };
    memcpy(options.labels, self->options.labels, sizeof(options.labels));
    status = directory == NULL || downtime_path == NULL
                 ? SLUICE_MEMORY
                 : lambda_host_create(&options, &lambdas->host, error, sizeof(error));
    free(downtime_path);
    free(directory);
    if (status != SLUICE_OK) {
        LOG_ERROR("node", "lambdas cannot be hosted: %s", error);
        return status;
    }
    lambdas->host_open = true; /* nobody can have asked yet */
    lambdas->closed = false;
    /* A map that was recovered from disk has not been shown to the lambda host yet. */
    if (node__map(self) != NULL)
        lambdas__map_changed(self);
    return SLUICE_OK;
}

bool lambdas__loading(struct node *node, uint64_t now)
{
    struct node__lambdas *self = node->lambdas;
    if (self == NULL || self->closed || self->loaded || node__map(node) == NULL)
        return false;
    self->loaded = now > node->started_ns + LOADING_MAX_NS || !lambda_host_loading(self->host);
    return !self->loaded;
}

void lambdas__ready(struct node *node)
{
    if (node->lambdas != NULL && !node->lambdas->closed && node->lambdas->loaded)
        lambda_host_ready(node->lambdas->host);
}

void lambdas__round(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed)
        return;
    /* Workers that find this stale ask whether the node still leads before they send anything. */
    lambda_host_alive(self->host);
    patience_set(self->host, sync_times_longest(node->host));
    if (atomic_exchange(&self->changed, false))
        lambda_feeds__sync(self);
    const bool room = atomic_exchange(&self->room, false);
    if (room || self->refilling)
        lambda_deferred__refill(self, room);
    if (call_journal_has_intake(&self->calls))
        call_journal_drain(&self->calls, host_time(node->host));
    recent_gets_follow(&self->gets, node, 0);
    spread__round(self);
    next_backfills__round(&self->next_backfills, self->inner);
    replacers_round(self->replacers, self->next_backfills.leads_map ? node__map(node) : NULL);
    followers_round(self->followers, self->next_backfills.leads_map ? node__map(node) : NULL);
    codecs__round(self->codecs);
    if (self->sweeps != NULL)
        parked_retries_round(self);
}

void lambdas__call(struct node *node)
{
    if (!node->lambdas->closed)
        lambda_host_call(node->lambdas->host);
}

bool lambdas__rest(struct node *node, uint64_t *timeout_ns)
{
    return !node->lambdas->closed && lambda_host_rest(node->lambdas->host, timeout_ns);
}

void lambdas__rise(struct node *node)
{
    if (!node->lambdas->closed)
        lambda_host_rise(node->lambdas->host);
}

void lambdas__map_changed(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed || barrier__holds(node))
        return;
    replicas__follow(self);
    next_backfills__follow(&self->next_backfills, node__map(node));
    shared_enable(node__map(node)->lambda_count > 0);
    /* No lambda runs from the moment when a restore discards the store until it has ended. */
    struct map map = *node__map(node);
    if (map.image.phase > MAP_IMAGE_CLOSED)
        map.lambda_count = 0;
    enum sluice_status status = lambda_host_apply_map(self->host, &map);
    if (status != SLUICE_OK)
        LOG_WARN("node", "the lambdas of the new map cannot be loaded: %s", sluice_status_text(status));
    atomic_store(&self->changed, true);
}

static void close_all(struct node *node, void *arg)
{
    struct node__lambdas *self = node->lambdas;
    self->closed = true;
    self->led_count = 0;
    lambda_feeds__sync(self);
    if (self->host != NULL)
        lambda_host_call(self->host);
    lambda_requests__drop_tails(self, NULL, 0);
    if (arg != NULL)
        sem_post(arg);
}

void lambdas__stop(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self == NULL || self->inner == NULL)
        return;
    sem_t done;
    sem_init(&done, 0, 0);
    /* Feeds are the reactor's; where it is gone already they are ours. */
    bool posted = node->thread_started && node__post_waiting(node, close_all, &done);
    while (posted && !atomic_load(&node->gone)) {
        struct timespec limit;
        clock_gettime(CLOCK_REALTIME, &limit);
        limit.tv_nsec += 50 * 1000 * 1000;
        limit.tv_sec += limit.tv_nsec / 1000000000;
        limit.tv_nsec %= 1000000000;
        if (sem_timedwait(&done, &limit) == 0)
            break;
    }
    if (!self->closed && (!node->thread_started || atomic_load(&node->gone)))
        close_all(node, NULL);
    pthread_mutex_lock(&self->host_lock);
    self->host_open = false;
    pthread_mutex_unlock(&self->host_lock);
    replacers_destroy(self->replacers);
    self->replacers = NULL;
    followers_destroy(self->followers);
    self->followers = NULL;
    codecs__stop(self->codecs);
    resource_watches__stop(self);
    if (self->host != NULL)
        lambda_host_destroy(self->host);
    self->host = NULL;
    recent_gets_deinit(&self->gets);
    lambda_wheels__free(self);
    inner_destroy(self->inner);
    self->inner = NULL;
    parked_retries_free(self);
    large_collector_destroy(self->collector);
    self->collector = NULL;
    sem_destroy(&done);
}

void lambdas__destroy(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self == NULL)
        return;
    while (self->checks != NULL) {
        struct node__check *next = self->checks->next;
        free(self->checks->text);
        free(self->checks);
        self->checks = next;
    }
    free(self->led);
    replicas__free(self);
    spread__free(self);
    call_journal_deinit(&self->calls);
    origin_index_deinit(&self->origins);
    codecs__destroy(self->codecs);
    pthread_mutex_destroy(&self->host_lock);
    free(self);
    node->lambdas = NULL;
}
