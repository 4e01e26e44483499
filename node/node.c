#include "node/node.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "core/base/address.h"
#include "core/base/memory/arena.h"
#include "core/base/memory/prefault.h"
#include "core/base/options/precheck.h"
#include "core/base/system/files.h"
#include "core/versions/usage/footprint.h"
#include "node/check__.h"
#include "node/node__.h"
#include "node/preflight.h"
#include "protocol/map/generation.h"

#define SLOW_ROUND_NS NS_PER_MS
#define POLL_BUDGET   512u
#define TASKS_MAX     4096u
#define WAIT_LOOK_NS  100000
/* A clean stop waits so long for others to take the lead, and looks so often whether they have. */
#define HAND_OVER_LINGER_NS (30 * NS_PER_MS)

/* ---- Options ---- */

static char *copy_text(const char *text)
{
    return text == NULL ? NULL : strdup(text);
}

static enum sluice_status copy_list(const char *const *list, size_t count, const char *const **out)
{
    const char **copy = calloc(count + 1, sizeof(*copy));
    if (copy == NULL)
        return SLUICE_MEMORY;
    *out = copy;
    for (size_t i = 0; i < count; i++)
        if ((copy[i] = strdup(list[i])) == NULL)
            return SLUICE_MEMORY;
    return SLUICE_OK;
}

static void free_options(struct node_options *options)
{
    for (size_t i = 0; options->listen != NULL && i < options->listen_count; i++)
        free((char *)(uintptr_t)options->listen[i]);
    for (size_t i = 0; options->peers != NULL && i < options->peer_count; i++)
        free((char *)(uintptr_t)options->peers[i]);
    for (size_t i = 0; options->join != NULL && i < options->join_count; i++)
        free((char *)(uintptr_t)options->join[i]);
    free((void *)(uintptr_t)options->join);
    free((void *)(uintptr_t)options->listen);
    free((void *)(uintptr_t)options->peers);
    free((char *)(uintptr_t)options->data_path);
    free((char *)(uintptr_t)options->cluster_name);
    free((char *)(uintptr_t)options->health_address);
    free((char *)(uintptr_t)options->advertise);
    free((char *)(uintptr_t)options->bootstrap_marker);
    free((char *)(uintptr_t)options->tls_ca);
    free((char *)(uintptr_t)options->tls_certificate);
    free((char *)(uintptr_t)options->tls_key);
}

static enum sluice_status copy_options(struct node *self, const struct node_options *options)
{
    struct node_options given = {0};
    memcpy(&given, options, options->size < sizeof(given) ? options->size : sizeof(given));
    self->options = given;
    self->options.listen = self->options.peers = self->options.join = NULL;
    self->options.data_path = copy_text(given.data_path);
    self->options.cluster_name = copy_text(given.cluster_name);
    self->options.health_address = copy_text(given.health_address);
    self->options.advertise = copy_text(given.advertise);
    self->options.bootstrap_marker = copy_text(given.bootstrap_marker);
    self->options.tls_ca = copy_text(given.tls_ca);
    self->options.tls_certificate = copy_text(given.tls_certificate);
    self->options.tls_key = copy_text(given.tls_key);
    if (self->options.data_path == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = copy_list(given.listen, given.listen_count, &self->options.listen);
    if (status == SLUICE_OK)
        status = copy_list(given.peers, given.peer_count, &self->options.peers);
    if (status == SLUICE_OK)
        status = copy_list(given.join, given.join_count, &self->options.join);
    preflight_fill_defaults(&self->options);
    return status;
}

static int member_order(const void *a, const void *b)
{
    const struct node__member *left = a, *right = b;
    return left->id - right->id;
}

/* Verbs addresses that are given need the word that makes them good. Those of other nodes that the map tells are tried
 * and refused one by one, by the fabric. */
static bool trusted(const struct node *self, const char *address, char *error, size_t error_size)
{
    if (self->options.trust_verbs_network || !address_is_verbs(address))
        return true;
    snprintf(error, error_size,
             "%s: verbs links are not encrypted, even with TLS: set --trust-verbs-network yes if you trust everyone on "
             "that network, or use a tcp: address",
             address);
    return false;
}

/* Only gateways check tokens, so a client that reaches a node without TLS may do everything. */
static bool may_listen(const struct node *self, const char *address, char *error, size_t error_size)
{
    if (self->options.insecure || self->options.tls_ca != NULL || !address_is_exposed_tcp(address))
        return trusted(self, address, error, error_size);
    snprintf(error, error_size,
             "%s can be reached from other machines, which would need no token: give --tls-ca, --tls-cert and "
             "--tls-key, or listen on 127.0.0.1, or take the risk with --insecure",
             address);
    return false;
}

/* "2=shm:NAME". NULL: it is not. */
static const char *split_peer(const char *text, unsigned long *id)
{
    char *end = NULL;
    *id = strtoul(text, &end, 10);
    return end != text && *end == '=' && *id >= 1 && *id < PAIRS_NODES_MAX && address_known(end + 1) ? end + 1 : NULL;
}

/* Who is given peers and is none of them did not begin the cluster with them: it joins them. So all nodes that there
 * will ever be can be started with the same list. */
static enum sluice_status join_peers(struct node *self)
{
    const char *addresses[NODE_FOUNDERS_MAX * NODE_ADDRESSES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < self->options.peer_count; i++) {
        unsigned long id;
        const char *address = split_peer(self->options.peers[i], &id);
        if (id == self->options.id)
            return SLUICE_OK;
        if (address != NULL && count < sizeof(addresses) / sizeof(addresses[0]))
            addresses[count++] = address;
    }
    if (self->options.join_count > 0 || count == 0)
        return SLUICE_OK;
    free((void *)(uintptr_t)self->options.join);
    self->options.join = NULL;
    self->options.join_count = count;
    return copy_list(addresses, count, &self->options.join);
}

/* The members in the order of their numbers, so that every node has the same list. */
static enum sluice_status parse_peers(struct node *self, char *error, size_t error_size)
{
    enum sluice_status joins = join_peers(self);
    if (joins != SLUICE_OK)
        return joins;
    for (size_t i = 0; i < self->options.peer_count; i++) {
        const char *text = self->options.peers[i];
        unsigned long id;
        const char *address = split_peer(text, &id);
        if (address == NULL) {
            snprintf(error, error_size,
                     "a peer must be ID=ADDRESS with an ID from 1 to %d and an ADDRESS like " ADDRESS_FORMS "; got: %s",
                     PAIRS_NODES_MAX - 1, text);
            return SLUICE_INVALID;
        }
        if (!trusted(self, address, error, error_size))
            return SLUICE_INVALID;
        if (self->options.join_count > 0 && id != self->options.id)
            continue; /* the members of the cluster say who they are */
        struct node__member *member = members__make(self, (uint16_t)id);
        if (member == NULL)
            return SLUICE_MEMORY;
        if (member->address_count == NODE_ADDRESSES_MAX) {
            snprintf(error, error_size, "node %lu has more than %d addresses", id, NODE_ADDRESSES_MAX);
            return SLUICE_INVALID;
        }
        enum sluice_status status = members__add_address(member, address);
        if (status != SLUICE_OK)
            return status;
    }
    struct node__member *own = members__make(self, self->options.id);
    if (own == NULL)
        return SLUICE_MEMORY;
    if (own->address_count == 0 && self->options.advertise != NULL) {
        enum sluice_status status = members__add_address(own, self->options.advertise);
        if (status != SLUICE_OK)
            return status;
    }
    qsort(self->members, self->member_count, sizeof(self->members[0]), member_order);
    return SLUICE_OK;
}

static enum sluice_status check_options(struct node *self, char *error, size_t error_size)
{
    if (self->options.id < 1 || self->options.id >= PAIRS_NODES_MAX) {
        snprintf(error, error_size, "a node ID must be from 1 to %d; got: %u (set --id)", PAIRS_NODES_MAX - 1,
                 self->options.id);
        return SLUICE_INVALID;
    }
    if (self->options.listen_count == 0) {
        snprintf(error, error_size, "a node needs an address to listen on, like " ADDRESS_FORMS " (set --listen)");
        return SLUICE_INVALID;
    }
    if (self->options.advertise != NULL && !address_known(self->options.advertise)) {
        snprintf(error, error_size, "--advertise needs an address like " ADDRESS_FORMS "; got: %s",
                 self->options.advertise);
        return SLUICE_INVALID;
    }
    for (size_t i = 0; i < self->options.listen_count; i++) {
        if (!may_listen(self, self->options.listen[i], error, error_size))
            return SLUICE_INVALID;
    }
    if (self->options.advertise != NULL && !trusted(self, self->options.advertise, error, error_size))
        return SLUICE_INVALID;
    if (self->options.free_percent_min > 90) {
        snprintf(error, error_size, "--free-percent must be at most 90; got: %u", self->options.free_percent_min);
        return SLUICE_INVALID;
    }
    return parse_peers(self, error, error_size);
}

bool node_check(const struct node_options *options, char *error, size_t error_size)
{
    struct node *self = calloc(1, sizeof(*self));
    snprintf(error, error_size, "out of memory");
    if (self == NULL)
        return false;
    self->failed_fd = self->identity.lock_fd = -1;
    const bool partial = options->id == 0 || options->listen_count == 0;
    if (partial)
        precheck_warn(options->id == 0 ? "--id is missing" : "--listen is missing");
    bool good = copy_options(self, options) == SLUICE_OK &&
                (partial || check_options(self, error, error_size) == SLUICE_OK) &&
                check__host(self, error, error_size) && (partial || data__check(self, error, error_size) == SLUICE_OK);
    node_destroy(self);
    return good;
}

/* ---- What the host asks for ---- */

static uint64_t env_monotonic(void *arg)
{
    (void)arg;
    return clock_monotonic_ns();
}

static uint64_t env_realtime(void *arg)
{
    const struct node *self = arg;
    return clock_realtime_ns() + (uint64_t)self->options.clock_lead_ns;
}

static enum sluice_status env_persist(void *arg, const struct wal_record *record)
{
    struct node *self = arg;
    return wal_append(self->wal, record);
}

static void *env_write_ahead(void *arg, struct buf *body)
{
    return wal_stage(((struct node *)arg)->wal, body);
}

static bool env_written_ahead(void *arg, void *ticket)
{
    (void)arg;
    return wal_staged(ticket);
}

static void env_release_ahead(void *arg, void *ticket)
{
    (void)arg;
    wal_unstage(ticket);
}

static uint64_t env_persist_submit(void *arg)
{
    struct node *self = arg;
    return self->submitted = wal_submit(self->wal);
}

static enum sluice_status env_persist_wait(void *arg)
{
    struct node *self = arg;
    enum sluice_status error = SLUICE_OK;
    uint64_t ticket = wal_submit(self->wal);
    while (wal_completed(self->wal, &error) < ticket && error == SLUICE_OK && !wal_full(self->wal))
        nanosleep(&(struct timespec){.tv_nsec = WAIT_LOOK_NS}, NULL);
    return error != SLUICE_OK || ticket <= wal_completed(self->wal, &error) ? error : SLUICE_STORAGE_FULL;
}

/* ---- Opening ---- */

struct recovery {
    struct node *node;
    enum sluice_status status;
    bool damaged;
};

static const struct map *env_map(void *arg)
{
    return node__map(arg);
}

static const char *env_logged_map(void *arg)
{
    const struct node *self = arg;
    return participant_logged_map(self->participant);
}

static void replay(void *arg, const struct wal_record *record)
{
    struct recovery *recovery = arg;
    if (recovery->status == SLUICE_OK)
        recovery->status = host_recover(recovery->node->host, record);
}

static uint64_t stored(void *arg, uint32_t group, uint64_t epoch)
{
    const struct recovery *recovery = arg;
    return store_applied(recovery->node->store, group, epoch);
}

static void damaged(void *arg, const struct wal_damage *damage)
{
    struct recovery *recovery = arg;
    recovery->damaged = true;
    LOG_ERROR("node",
              "the WAL is corrupt (segment %llu, offset %llu: %s): this node's replicas do not vote until they are "
              "repaired from their peers",
              (unsigned long long)damage->segment, (unsigned long long)damage->offset, damage->what);
}

static enum sluice_status open_host(struct node *self)
{
    const struct host_options options = {
        .pairs = {.node = self->options.id,
                  .incarnation = self->identity.incarnation,
                  .lease_ns = 60 * NS_PER_MS,
                  .beat_ns = 20 * NS_PER_MS,
                  .idle_lease_ns = 300 * NS_PER_MS,
                  .idle_beat_ns = 100 * NS_PER_MS,
                  .idle_after_ns = NS_PER_S,
                  .drift_ppm = 1000,
                  .ceiling_ahead_ns = 250 * NS_PER_MS,
                  .timeout_ns = self->options.peer_timeout_ms * NS_PER_MS,
                  .timeout_max_ns = self->options.peer_timeout_max_ms * NS_PER_MS},
        .seed = random_os(),
        .store = self->store,
        .forgiven_below = self->identity.survivors == UINT64_C(1) << self->options.id
                              ? generation_floor(generation_of(self->identity.incarnation))
                              : 0,
        .cache_bytes = self->options.cache_bytes,
        .volatile_bytes_max = self->options.volatile_bytes,
        .catch_up_rate = self->options.catch_up_rate,
        .relays_off = self->options.relays_off,
        .retain_kept_ns = self->options.history_ms_min * NS_PER_MS,
    };
    const struct host_env env = {
        .arg = self,
        .monotonic_ns = env_monotonic,
        .realtime_ns = env_realtime,
        .send_peer = links__send_peer,
        .send_peer_stream = links__send_peer_stream,
        .send_direct = lanes__send,
        .seal_direct = lanes__seal,
        .send_client = links__send_client,
        .client_pending = links__client_pending,
        .persist = env_persist,
        .persist_submit = env_persist_submit,
        .persist_wait = env_persist_wait,
        .write_ahead = env_write_ahead,
        .written_ahead = env_written_ahead,
        .release_ahead = env_release_ahead,
        .owns = groups__owns,
        .map = env_map,
        .logged_map = env_logged_map,
        .map_apply = groups__map_apply,
        .code = codecs__patch,
        .control = control__request,
        .role = lambdas__role,
        .left = lambdas__left,
        .caught_up = groups__caught_up,
        .members = groups__members_changed,
        .installed = groups__installed,
        .fatal = node__fail,
        .late = late_readings_note,
    };
    enum sluice_status status = host_create(&options, &env, &self->host);
    if (status == SLUICE_OK)
        host_set_level(self->host, release_level_of_node_format(self->identity.format));
    return status;
}

static enum sluice_status open_disk(struct node *self, char *error, size_t error_size)
{
    char *store_path = data__path(self, "store"), *log_path = data__path(self, "log");
    struct recovery recovery = {.node = self};
    enum sluice_status status = SLUICE_MEMORY;
    if (store_path == NULL || log_path == NULL)
        goto out;
    /* Who is alone has nobody to be repaired by: there damage is an error that says so. */
    bool alone = members__alone(self), set_aside = false;
    status = mend__decide(self, store_path, error, error_size);
    if (status != SLUICE_OK)
        goto out;
    const struct store_options store = {.path = store_path,
                                        .cache_bytes = self->options.cache_bytes / 2,
                                        .set_aside = alone ? NULL : &set_aside,
                                        .logged = true};
    status = store_open(&store, &self->store, error, error_size);
    /* A crash can lose the store's note of its format, and the replay needs it to adopt the WAL's values. */
    if (status == SLUICE_OK)
        status = store_use_format(self->store,
                                  release_formats_at(release_level_of_node_format(self->identity.format))->store);
    if (status != SLUICE_OK)
        goto out;
    struct wal_options log = {.thread = true,
                              .interval_ns = self->options.commit_interval_ms * NS_PER_MS,
                              .damaged = alone ? NULL : damaged,
                              .known = !store_empty(self->store),
                              .values = store_value_files(self->store),
                              .stored = stored,
                              .lost = set_aside || self->identity.rebuild};
    status = wal_device_open_directory(log_path, self->options.segment_bytes, &log.device, error, error_size);
    if (status != SLUICE_OK)
        goto out;
    /* Either directory may be new, or a rebuild may have replaced the store's. */
    if (files_sync_directory(self->options.data_path)) {
        status = open_host(self);
    } else {
        snprintf(error, error_size, "cannot sync the directory %s: %s", self->options.data_path, strerror(errno));
        status = SLUICE_IO;
    }
    if (status != SLUICE_OK) {
        log.device.close(log.device.context);
        goto out;
    }
    status = wal_open(&log, replay, &recovery, &self->wal, error, error_size);
    if (status == SLUICE_OK && recovery.status != SLUICE_OK) {
        snprintf(error, error_size, "the WAL in %s cannot be replayed: %s", log_path,
                 sluice_status_text(recovery.status));
        status = recovery.status;
    }
    if (status == SLUICE_OK && recovery.damaged) {
        status = data__restart_marks(self, error, error_size);
        host_set_incarnation(self->host, self->identity.incarnation);
    }
    if (status == SLUICE_OK)
        status = store_settle(self->store);
    if (status == SLUICE_OK)
        status = data__rebuild_begun(self, error, error_size);
out:
    free(log_path);
    free(store_path);
    return status;
}

static enum sluice_status open_scrub(struct node *self)
{
    const struct scrub_options options = {.store = self->store,
                                          .interval_ns = self->options.scrub_interval_ms * NS_PER_MS,
                                          .start_ns = 2 * NS_PER_S,
                                          .bytes_per_second = self->options.scrub_rate};
    return scrub_file_open(&self->scrub_file, self->options.data_path, self->host, &options);
}

static enum sluice_status open_fabric(struct node *self, char *error, size_t error_size)
{
    struct fabric_identity identity = {.role = FABRIC_ROLE_NODE,
                                       .node = self->options.id,
                                       .incarnation = self->identity.incarnation,
                                       .features = NODE_FEATURE_LANES | NODE_FEATURE_DIRECTORY};
    memcpy(identity.cluster, self->identity.cluster, sizeof(identity.cluster));
    enum sluice_status status = links__open_fabric(self, &identity, &self->fabric, error, error_size);
    if (status != SLUICE_OK)
        return status;
    const int watched[] = {wal_fd(self->wal), store_fd(self->store), queue_fd(self->tasks)};
    for (size_t i = 0; i < sizeof(watched) / sizeof(watched[0]) && status == SLUICE_OK; i++)
        status = fabric_watch(self->fabric, watched[i]);
    if (status != SLUICE_OK)
        snprintf(error, error_size, "the fabric cannot watch a descriptor: %s", sluice_status_text(status));
    return status;
}

enum sluice_status node_create(const struct node_options *options, struct node **out, char *error, size_t error_size)
{
    struct node *self = calloc(1, sizeof(*self));
    snprintf(error, error_size, "out of memory");
    if (self == NULL)
        return SLUICE_MEMORY;
    self->failed_fd = -1;
    self->identity.lock_fd = -1;
    self->unready = "the node is opening its data directory, or waiting for its peers' cluster";
    self->started_ns = clock_monotonic_ns();
    self->metrics = (struct node_metrics){.created_ns = self->started_ns,
                                          .late.mutex = PTHREAD_MUTEX_INITIALIZER,
                                          .behind.mutex = PTHREAD_MUTEX_INITIALIZER,
                                          .mutex = PTHREAD_MUTEX_INITIALIZER};
    enum sluice_status status = copy_options(self, options);
    if (status == SLUICE_OK)
        status = check_options(self, error, error_size);
    if (status == SLUICE_OK)
        status = health__start(self, error, error_size);
    if (status == SLUICE_OK)
        status = data__open(self, error, error_size);
    if (status == SLUICE_OK)
        status = queue_create(TASKS_MAX, &self->tasks);
    if (status == SLUICE_OK && (self->failed_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
        status = SLUICE_IO;
    if (status == SLUICE_OK)
        status = open_disk(self, error, error_size);
    if (status == SLUICE_OK)
        status = clock_file_open(&self->clock_file, self->options.data_path, self->host);
    if (status == SLUICE_OK)
        status = open_scrub(self);
    if (status == SLUICE_OK)
        status = open_fabric(self, error, error_size);
    if (status == SLUICE_OK)
        status = lambdas__create(self, error, error_size);
    if (status == SLUICE_OK) {
        self->started_ns = clock_monotonic_ns(); /* waiting for peers and replaying the log may have taken long */
        node__measure_disk(self, self->started_ns);
        host_start(self->host);
        for (size_t i = 0; i < self->member_count; i++)
            host_peer_add(self->host, self->members[i].id);
        status = groups__open(self, error, error_size);
    }
    if (status != SLUICE_OK) {
        if (mend__unusable(self, status) || (status == SLUICE_STORAGE_FULL && self->identity.incarnation > 1))
            status = SLUICE_AGAIN;
        node_destroy(self);
        return status;
    }
    *out = self;
    return SLUICE_OK;
}

/* ---- The reactor ---- */

static void store_news_of(void *arg, uint32_t group, uint64_t indexed, uint64_t durable)
{
    struct node *self = arg;
    host_indexed(self->host, group, indexed);
    if (durable != 0)
        wal_release(self->wal, group, durable);
}

static void look_at_disk(struct node *self)
{
    enum sluice_status error = SLUICE_OK;
    struct wal_progress progress;
    self->ticket = wal_completed(self->wal, &error);
    if (error != SLUICE_OK) {
        node__fail(self, error, "a write to the WAL failed");
        return;
    }
    error = store_poll(self->store, store_news_of, self);
    if (error != SLUICE_OK) {
        node__fail(self, error, "the storage engine failed");
        return;
    }
    /* While the index thread is behind, the node acts as if its disk were slow. Commits then wait, and the reactor,
     * which would otherwise come to wait in versions_apply, goes on serving. */
    if (!store_behind(self->store) && wal_progress(self->wal, &progress))
        host_progressed(self->host, &progress);
    bool wanted = wal_wants_flush(self->wal);
    if (wanted && !self->wal_flush_asked)
        store_flush(self->store);
    self->wal_flush_asked = wanted;
}

/* Other threads can post faster than this one runs, so a round takes at most one queue's worth. */
static void run_tasks(struct node *self)
{
    struct node__task *task;
    for (unsigned i = 0; i < TASKS_MAX && (task = queue_pop(self->tasks)) != NULL; i++) {
        task->run(self, task->arg);
        free(task);
    }
}

void node__round(struct node *self)
{
    uint64_t now = self->round_ns = clock_monotonic_ns();
    host_begin(self->host);
    fabric_poll(self->fabric, POLL_BUDGET, links__event, self);
    look_at_disk(self);
    run_tasks(self);
    links__dial(self, now);
    lanes__dial(self, now);
    node__measure_disk(self, now);
    host_tick(self->host);
    clock_file_tick(&self->clock_file, self->host, now);
    scrub_file_tick(&self->scrub_file, self->host, now);
    bool damaged = store_damaged(self->store);
    self->damaged = damaged || host_unsound(self->host);
    if (damaged && !self->mending_tried)
        mend__begin(self);
    participant_tick(self->participant, !atomic_load(&self->handing_over),
                     self->damaged        ? PARTICIPANT_DAMAGED
                     : self->storage_full ? PARTICIPANT_FULL
                                          : PARTICIPANT_SOUND);
    host_flush(self->host);
    /* What this round has placed elsewhere by a lane is accepted there, over shm at once. */
    fabric_flush(self->fabric);
    if (lanes__placed(self))
        host_flush(self->host);
    participant_follow(self->participant);
    if (!barrier__holds(self))
        lambdas__round(self);
    links__close_marked(self);
    fabric_flush(self->fabric);
}

/* A clean stop: others take the lead first, so that nobody waits for an election. */
static void hand_over(struct node *self)
{
    if (!atomic_load(&self->handing_over))
        return;
    uint64_t now = clock_monotonic_ns();
    if (self->hand_over_until_ns == 0) {
        self->hand_over_until_ns = now + HAND_OVER_NS;
        host_transfer_all(self->host);
    }
    /* The last words have to go out, and clients are told who leads now instead of losing their link. */
    if (!self->handed_over && participant_led_nothing(self->participant)) {
        self->handed_over = true;
        self->hand_over_until_ns = now + (links__alone(self) ? 0 : HAND_OVER_LINGER_NS);
    }
    if (now >= self->hand_over_until_ns)
        atomic_store(&self->stopping, true);
}

static uint64_t sleep_ns(const struct node *self)
{
    uint64_t now = clock_monotonic_ns();
    uint64_t next = host_next_ns(self->host);
    uint64_t dial = links__next_ns(self);
    next = dial < next ? dial : next;
    next = self->space_at_ns < next ? self->space_at_ns : next;
    next = self->ready_at_ns < next ? self->ready_at_ns : next;
    uint64_t part = participant_next_ns(self->participant);
    next = part < next ? part : next;
    uint64_t tend = arena_tend(now);
    next = tend < next ? tend : next;
    if (self->hand_over_until_ns != 0 && now + HAND_OVER_LOOK_NS < next)
        next = now + HAND_OVER_LOOK_NS;
    return next <= now ? 0 : next - now;
}

/* While the disk writes, what comes next is most likely its answer, which takes longer than spinning is worth. */
static void doze(struct node *self, uint64_t timeout_ns)
{
    if (lambdas__rest(self, &timeout_ns) || self->submitted > self->ticket)
        fabric_sleep(self->fabric, timeout_ns);
    else
        fabric_wait(self->fabric, timeout_ns);
    lambdas__rise(self);
}

struct thread_usage {
    uint64_t wall_ns, cpu_ns;
    long waits;
};

static struct thread_usage thread_usage(void)
{
    struct timespec cpu = {0};
    struct rusage usage = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    (void)getrusage(RUSAGE_THREAD, &usage);
    return (struct thread_usage){clock_monotonic_ns(), (uint64_t)cpu.tv_sec * NS_PER_S + (uint64_t)cpu.tv_nsec,
                                 usage.ru_nvcsw};
}

/* Logs a slow round. CPU time and waits tell the node's own stalls from those of a busy machine. */
static void measured_round(struct node *self)
{
    const struct thread_usage before = thread_usage();
    node__round(self);
    const struct thread_usage after = thread_usage();
    if (after.wall_ns - before.wall_ns >= SLOW_ROUND_NS)
        LOG_DEBUG("node", "slow round: wall_us=%llu cpu_us=%llu waits=%ld",
                  (unsigned long long)((after.wall_ns - before.wall_ns) / NS_PER_US),
                  (unsigned long long)((after.cpu_ns - before.cpu_ns) / NS_PER_US), after.waits - before.waits);
}

static void *reactor(void *arg)
{
    struct node *self = arg;
    pthread_setname_np(pthread_self(), "reactor");
    if (arena_attach()) /* a second node in this process uses malloc */
        arena_look_ahead(prefault);
    while (!atomic_load(&self->stopping)) {
        if (log_enabled(LOG_LEVEL_DEBUG))
            measured_round(self);
        else
            node__round(self);
        hand_over(self);
        ready__look(self);
        uint64_t timeout = sleep_ns(self);
        if (timeout > 0 && queue_prepare_sleep(self->tasks))
            doze(self, timeout);
        else
            lambdas__call(self);
        queue_awake(self->tasks);
    }
    arena_detach();
    atomic_store(&self->gone, true);
    if (self->failed || atomic_load(&self->anew)) {
        uint64_t one = 1;
        ssize_t written = write(self->failed_fd, &one, sizeof(one));
        (void)written;
    }
    return NULL;
}

enum sluice_status node_start(struct node *self)
{
    enum sluice_status status = lambdas__start(self);
    if (status != SLUICE_OK)
        return status;
    if (pthread_create(&self->thread, NULL, reactor, self) != 0)
        return SLUICE_MEMORY;
    self->thread_started = true;
    return SLUICE_OK;
}

void node_stop(struct node *self)
{
    /* Lambdas first: their last effects and cursors still need the reactor. */
    lambdas__stop(self);
    atomic_store(&self->handing_over, true);
    if (!self->thread_started)
        atomic_store(&self->stopping, true);
    if (self->thread_started) {
        node__wake(self);
        pthread_join(self->thread, NULL);
        self->thread_started = false;
    }
}

void node_destroy(struct node *self)
{
    if (self == NULL)
        return;
    if (self->thread_started)
        node_stop(self);
    mend__end(self);
    health__stop(self);
    disk_probe_deinit(&self->metrics.probe);
    lambdas__destroy(self);
    if (self->fabric != NULL)
        fabric_destroy(self->fabric);
    if (self->wal != NULL)
        wal_close(self->wal);
    clock_file_close(&self->clock_file, self->host);
    scrub_file_close(&self->scrub_file, self->host);
    host_destroy(self->host);
    participant_destroy(self->participant);
    footprint_destroy(self->footprint);
    if (self->store != NULL)
        store_close(self->store);
    while (self->subscribers != NULL) {
        struct node__subscriber *next = self->subscribers->next;
        free(self->subscribers);
        self->subscribers = next;
    }
    if (self->tasks != NULL) {
        struct node__task *task;
        while ((task = queue_pop(self->tasks)) != NULL)
            free(task);
        queue_destroy(self->tasks);
    }
    if (self->failed_fd >= 0)
        close(self->failed_fd);
    data__close(self);
    members__free(self);
    activities_deinit(&self->metrics.activities);
    late_readings_deinit(&self->metrics.late);
    late_readings_deinit(&self->metrics.behind);
    free_options(&self->options);
    free(self);
}

int node_failed_fd(const struct node *self)
{
    return self->failed_fd;
}

bool node_begins_anew(const struct node *self)
{
    return atomic_load(&self->anew);
}

const char *node_error(const struct node *self)
{
    return self->error;
}
