/* What it takes to commit: one shard of a volatile pool on three replicas, each a process with the real host and
 * fabric, and the load within the leader's. Tells the time from handing a put to the leader until its answer is there,
 * beside the time that a message takes one way between two of these processes in the same run.
 *
 * Usage: commit_bench [shm|tcp] [puts] [bytes] [ring|direct]; the leader stands on core 0, the others on core 1, and
 * the third replica sleeps between messages. */
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/memory/buf.h"
#include "core/base/panic.h"
#include "core/rdma/fabric.h"
#include "core/shard/host.h"
#include "tests/bench/lib/percentile.h"

#define NODES      3u
#define PING       0xee /* a message of the benchmark's own begins with this; it comes back */
#define WARM_PUTS  2000u
#define KEYS       1000u
#define PING_EVERY 8u

struct replica_process {
    uint16_t id;
    struct fabric *fabric;
    struct fabric_link *links[NODES + 1], *lanes_out[NODES + 1], *lanes_in[NODES + 1];
    struct host *host;
    uint64_t submitted, persisted;
    uint64_t replied_ns;
    uint64_t replies, pings, placed[NODES + 1];
    uint32_t lanes;
    bool leading, direct, refused;
};

static char addresses[NODES + 1][64];

static uint64_t env_monotonic(void *arg)
{
    (void)arg;
    return clock_monotonic_ns();
}

static uint64_t env_realtime(void *arg)
{
    (void)arg;
    return clock_realtime_ns();
}

static void env_send_peer(void *arg, uint16_t node, const struct slice *parts, unsigned count)
{
    struct replica_process *self = arg;
    if (self->links[node] && fabric_send(self->links[node], parts, count, NULL, 0, 0) != SLUICE_OK)
        PANIC("node %u takes no message", node);
}

static bool env_send_direct(void *arg, uint16_t node, const struct slice *parts, unsigned count)
{
    struct replica_process *self = arg;
    return self->lanes_out[node] && fabric_send(self->lanes_out[node], parts, count, NULL, 0, 0) == SLUICE_OK;
}

static void env_seal_direct(void *arg, uint16_t node)
{
    (void)arg;
    PANIC("the path of node %u was sealed: the leader changed in mid-measurement", node);
}

static void env_send_client(void *arg, void *link, const struct slice *parts, unsigned count, struct buf *payload,
                            uint32_t offset, uint32_t size)
{
    struct replica_process *self = arg;
    struct wire_header header;
    (void)link, (void)count, (void)payload, (void)offset, (void)size;
    memcpy(&header, parts[0].data, sizeof(header));
    if (header.status != SLUICE_OK)
        PANIC("a put was answered with status %u", header.status);
    self->replies++;
    self->replied_ns = clock_monotonic_ns();
}

static uint64_t env_client_pending(void *arg, void *link)
{
    (void)arg, (void)link;
    return 0;
}

static enum sluice_status env_persist(void *arg, const struct wal_record *record)
{
    (void)arg, (void)record; /* promises alone, and the processes end together */
    return SLUICE_OK;
}

static uint64_t env_persist_submit(void *arg)
{
    return ++((struct replica_process *)arg)->submitted;
}

static bool env_owns(void *arg, uint32_t shard, const char *key, size_t size)
{
    (void)arg, (void)key, (void)size;
    return shard == 1;
}

static enum sluice_status env_map_apply(void *arg, const struct entry *entry, struct versions *versions,
                                        struct machine_outcome *outcome, char **reply)
{
    (void)arg, (void)entry, (void)versions, (void)outcome, (void)reply;
    return SLUICE_INTERNAL;
}

static void env_control(void *arg, void *link, const struct wire_header *header, const void *body)
{
    (void)arg, (void)link, (void)header, (void)body;
}

static void env_role(void *arg, uint32_t group, uint64_t epoch, bool leading)
{
    (void)group, (void)epoch;
    ((struct replica_process *)arg)->leading = leading;
}

static void env_caught_up(void *arg, uint32_t group, uint64_t epoch)
{
    (void)arg, (void)group, (void)epoch;
}

static void env_fatal(void *arg, enum sluice_status status, const char *what)
{
    (void)arg;
    PANIC("%s: %s", what, sluice_status_text(status));
}

static void open_host(struct replica_process *self)
{
    const struct host_env env = {
        .arg = self,
        .monotonic_ns = env_monotonic,
        .realtime_ns = env_realtime,
        .send_peer = env_send_peer,
        .send_direct = env_send_direct,
        .seal_direct = env_seal_direct,
        .send_client = env_send_client,
        .client_pending = env_client_pending,
        .persist = env_persist,
        .persist_submit = env_persist_submit,
        .owns = env_owns,
        .map_apply = env_map_apply,
        .control = env_control,
        .role = env_role,
        .caught_up = env_caught_up,
        .fatal = env_fatal,
    };
    const struct host_options options = {.seed = self->id,
                                         .election_ns = NS_PER_S,
                                         .volatile_bytes_max = UINT64_C(4) << 30,
                                         .pairs = {.node = self->id,
                                                   .incarnation = 1,
                                                   .lease_ns = 600 * NS_PER_MS,
                                                   .beat_ns = 50 * NS_PER_MS,
                                                   .idle_lease_ns = 600 * NS_PER_MS,
                                                   .idle_beat_ns = 100 * NS_PER_MS,
                                                   .idle_after_ns = 10 * NS_PER_S,
                                                   .drift_ppm = 1000,
                                                   .ceiling_ahead_ns = 250 * NS_PER_MS}};
    struct host_group group = {.group = 1, .epoch = 1, .memory_only = true};
    if (host_create(&options, &env, &self->host) != SLUICE_OK)
        PANIC("no host");
    host_start(self->host);
    for (uint16_t id = 1; id <= NODES; id++) {
        host_peer_add(self->host, id);
        group.replicas[group.replica_count++] = id;
    }
    if (host_group_add(self->host, &group) != SLUICE_OK)
        PANIC("no group");
}

static void on_up(struct replica_process *self, struct fabric_link *link)
{
    uint16_t from = (uint16_t)fabric_link_peer(link)->node;
    if (fabric_link_lane(link) == 0) {
        self->links[from] = link;
        host_peer_up(self->host, from, false);
    } else if (fabric_link_context(link)) {
        self->lanes_out[from] = link;
        host_direct_out(self->host, from, fabric_link_lane(link));
    } else {
        self->lanes_in[from] = link;
        host_direct_in(self->host, from, 1, fabric_link_lane(link));
    }
}

static void on_event(void *arg, const struct fabric_event *event)
{
    struct replica_process *self = arg;
    uint16_t from = (uint16_t)fabric_link_peer(event->link)->node;
    const struct slice part = {event->data, event->size};
    if (event->type == FABRIC_LINK_UP) {
        on_up(self, event->link);
    } else if (event->type == FABRIC_LINK_DOWN && event->reason == FABRIC_DOWN_REFUSED) {
        self->refused = true; /* it does not listen yet */
    } else if (event->type == FABRIC_LINK_DOWN) {
        PANIC("node %u: the link with node %u ended: %s", self->id, from, event->text);
    } else if (event->type != FABRIC_MESSAGE) {
        return;
    } else if (event->size > 0 && event->data[0] == PING) {
        self->pings++;
        if (self->id != 1 && fabric_send(event->link, &part, 1, NULL, 0, 0) != SLUICE_OK)
            PANIC("a ping could not be answered");
    } else if (event->link == self->lanes_in[from]) {
        host_direct_message(self->host, from, event->data, event->size);
    } else {
        host_peer_message(self->host, from, event->data, event->size);
    }
}

static void placed(struct replica_process *self)
{
    bool news = false;
    for (uint16_t id = 1; id <= NODES; id++) {
        if (!self->lanes_out[id] || fabric_placed(self->lanes_out[id]) == self->placed[id])
            continue;
        self->placed[id] = fabric_placed(self->lanes_out[id]);
        host_direct_placed(self->host, id, self->placed[id]);
        news = true;
    }
    if (news)
        host_flush(self->host);
}

/* As node does it. */
static void round_once(struct replica_process *self)
{
    host_begin(self->host);
    (void)fabric_poll(self->fabric, 256, on_event, self);
    if (self->persisted != self->submitted) {
        self->persisted = self->submitted;
        host_persisted(self->host, self->persisted);
    }
    host_tick(self->host);
    host_flush(self->host);
    fabric_flush(self->fabric);
    placed(self);
    fabric_flush(self->fabric);
}

static void pin(size_t core)
{
    cpu_set_t cores;
    CPU_ZERO(&cores);
    CPU_SET(core, &cores);
    if (sched_setaffinity(0, sizeof(cores), &cores) != 0)
        perror("sched_setaffinity");
}

/* Node 2 never sleeps; node 3 does. */
static _Noreturn void follow(struct replica_process *self)
{
    for (;;) {
        if (self->leading)
            host_group_transfer(self->host, 1, 1);
        round_once(self);
        uint64_t now = clock_monotonic_ns(), next = host_next_ns(self->host);
        if (self->id == 3 && next > now)
            fabric_wait(self->fabric, next - now);
    }
}

static void begin(struct replica_process *self)
{
    struct fabric_options options = {
        .size = sizeof(options),
        .identity = {.role = FABRIC_ROLE_NODE, .node = self->id, .incarnation = 1, .cluster = {1}},
        .spin_ns = 0};
    char error[256];
    pin(self->id == 1 ? 0 : 1);
    log_set_level(LOG_LEVEL_ERROR);
    if (fabric_create(&options, &self->fabric) != SLUICE_OK)
        PANIC("no fabric");
    if (fabric_listen(self->fabric, addresses[self->id], error, sizeof(error)) != SLUICE_OK)
        PANIC("%s", error);
    open_host(self);
}

static void connect_to(struct replica_process *self, uint16_t id, uint32_t lane)
{
    struct fabric_link *link, **up = lane ? &self->lanes_out[id] : &self->links[id];
    uint64_t until = clock_monotonic_ns() + 5 * NS_PER_S;
    self->refused = true;
    while (!*up) {
        if (self->refused) {
            (void)usleep(1000);
            enum sluice_status status = lane ? fabric_connect_lane(self->fabric, addresses[id], lane, self, &link)
                                             : fabric_connect(self->fabric, addresses[id], self, &link);
            if (status != SLUICE_OK)
                PANIC("no link to %s", addresses[id]);
            self->refused = false;
        }
        round_once(self);
        ASSERT(clock_monotonic_ns() < until);
    }
}

/* ---- The load ---- */

struct put {
    size_t size;
    uint8_t *data;
};

static struct put make_put(uint32_t number, uint32_t value_size)
{
    char key[32];
    size_t key_size = (size_t)snprintf(key, sizeof(key), "key%05u", number % KEYS);
    size_t operation_size = wire_operation_bytes(key_size, 0, value_size);
    size_t body_size = sizeof(struct wire_command) + operation_size;
    struct put put = {.size = sizeof(struct wire_header) + body_size,
                      .data = calloc(1, sizeof(struct wire_header) + body_size)};
    struct wire_header header = {.magic = WIRE_MAGIC,
                                 .version = WIRE_VERSION,
                                 .type = WIRE_WRITE,
                                 .body_size = (uint32_t)body_size,
                                 .request_id = number + 1,
                                 .shard = 1};
    const struct wire_command command = {
        .version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = 1, .size = (uint32_t)body_size};
    const struct wire_operation operation = {
        .kind = WIRE_PUT, .key_size = (uint16_t)key_size, .value_size = value_size, .size = (uint32_t)operation_size};
    ASSERT(put.data);
    uint8_t *body = put.data + sizeof(header);
    memcpy(body, &command, sizeof(command));
    memcpy(body + sizeof(command), &operation, sizeof(operation));
    memcpy(body + sizeof(command) + sizeof(operation), key, key_size);
    header.body_crc = crc32c(body, body_size);
    memcpy(put.data, &header, sizeof(header));
    return put;
}

static uint64_t do_put(struct replica_process *self, const struct put *put)
{
    uint64_t replies = self->replies, start = clock_monotonic_ns();
    host_client_message(self->host, self, put->data, put->size);
    while (self->replies == replies)
        round_once(self);
    return self->replied_ns - start;
}

/* By itself, so that a profiler can be told to look at nothing else. */
static __attribute__((noinline)) uint64_t measure_put(struct replica_process *self, const struct put *put)
{
    return do_put(self, put);
}

static uint64_t measure_ping(struct replica_process *self)
{
    uint8_t ping[64] = {PING};
    const struct slice part = {ping, sizeof(ping)};
    uint64_t pings = self->pings, start = clock_monotonic_ns();
    if (fabric_send(self->links[2], &part, 1, NULL, 0, 0) != SLUICE_OK)
        PANIC("no ping");
    fabric_flush(self->fabric);
    while (self->pings == pings)
        (void)fabric_poll(self->fabric, 256, on_event, self);
    return (clock_monotonic_ns() - start) / 2;
}

static void lead(struct replica_process *self, uint32_t puts, uint32_t bytes)
{
    double *commits = calloc(puts, sizeof(*commits)), *ways = calloc(puts, sizeof(*ways));
    ASSERT(commits && ways);
    for (uint16_t id = 2; id <= NODES; id++)
        connect_to(self, id, 0);
    while (!self->leading)
        round_once(self);
    for (uint16_t id = 2; self->direct && id <= NODES; id++)
        connect_to(self, id, ++self->lanes);
    uint32_t way_count = 0;
    for (uint32_t i = 0; i < WARM_PUTS + puts; i++) {
        struct put put = make_put(i, bytes);
        uint64_t took = i < WARM_PUTS ? do_put(self, &put) : measure_put(self, &put);
        free(put.data);
        if (i < WARM_PUTS)
            continue;
        commits[i - WARM_PUTS] = (double)took;
        if (i % PING_EVERY == 0)
            ways[way_count++] = (double)measure_ping(self);
    }
    double commit = median(commits, puts), way = median(ways, way_count);
    printf("{\"puts\": %u, \"bytes\": %u, \"commit_p50_ns\": %.0f, \"commit_p99_ns\": %.0f, \"one_way_p50_ns\": %.0f, "
           "\"ratio\": %.2f, \"placed\": %llu}\n",
           puts, bytes, commit, percentile(commits, puts, 0.99), way, commit / way,
           (unsigned long long)(self->placed[2] + self->placed[3]));
    free(commits);
    free(ways);
}

int main(int argc, char **argv)
{
    const char *provider = argc > 1 ? argv[1] : "shm";
    uint32_t puts = argc > 2 ? (uint32_t)atoi(argv[2]) : 20000, bytes = argc > 3 ? (uint32_t)atoi(argv[3]) : 1024;
    bool tcp = strcmp(provider, "tcp") == 0;
    bool direct = !tcp && !(argc > 4 && strcmp(argv[4], "ring") == 0);
    pid_t children[NODES + 1];
    if (puts < PING_EVERY || bytes > 1u << 20 || (!tcp && strcmp(provider, "shm") != 0)) {
        fprintf(stderr, "usage: commit_bench [shm|tcp] [puts] [bytes] [ring|direct]\n");
        return 2;
    }
    for (uint16_t id = 1; id <= NODES; id++)
        (void)snprintf(addresses[id], sizeof(addresses[id]), tcp ? "tcp:127.0.0.1:%u" : "shm:commit-bench-%u",
                       (tcp ? 20000u + (unsigned)getpid() % 20000u : (unsigned)getpid() * 4u) + id);
    for (uint16_t id = 2; id <= NODES; id++) {
        children[id] = fork();
        if (children[id] == 0) {
            static struct replica_process self;
            self.id = id;
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
            begin(&self);
            if (id == 3)
                connect_to(&self, 2, 0);
            follow(&self);
        }
    }
    static struct replica_process self;
    self.id = 1;
    self.direct = direct;
    begin(&self);
    lead(&self, puts, bytes);
    for (uint16_t id = NODES; id >= 2; id--)
        (void)kill(children[id], SIGKILL);
    for (uint16_t id = 2; id <= NODES; id++)
        (void)waitpid(children[id], NULL, 0);
    return 0;
}
