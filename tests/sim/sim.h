/* A whole cluster in one process, one thread and one seed: the real shards, consensus and state machines over a
 * simulated network, disks and clocks. */
#ifndef TESTS_SIM_H
#define TESTS_SIM_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/random.h"
#include "core/cluster/participant.h"
#include "core/shard/host__.h"
#include "tests/sim/platform/disk.h"
#include "tests/sim/workloads/users.h"

#define SIM_NODES_MAX   63
#define SIM_CLIENTS_MAX 8
#define SIM_MAPS_MAX    4096
#define SIM_EPOCH_NS    (UINT64_C(1700000000) * NS_PER_S) /* the wall clock where the run begins */
#define SIM_CLUSTER                                                                                                    \
    {                                                                                                                  \
        0x51, 0x1c, 0xe0                                                                                               \
    }

/* Which faults a run has, and how much; drawn from the seed (a swarm). Rates are per million. */
struct sim_faults {
    uint32_t lose, twice, late; /* frames */
    uint32_t corrupt;           /* bits of a frame flip */
    uint32_t slow_reader;       /* a user takes no events for up to half a second */
    uint32_t full;              /* a disk is full for up to a second, per fault tick */
    uint32_t damage;            /* a copy of a log is damaged in one place and read, per start */
    uint32_t lie;               /* so is the log itself, where a quorum can mend it, per start */
    uint32_t unreadable;        /* an entry can't be read any more on one node, per fault tick */
    uint32_t members;           /* a node is added, removed or replaced, per fault tick */
    uint32_t transfer;          /* a leader hands over, per fault tick */
    uint32_t overtake;          /* a value comes by itself, and whatever was sent later may be there before it */
    uint32_t direct;            /* a direct path breaks, per frame and fault tick */
    uint32_t crash;             /* per fault tick (10 ms) and node */
    uint32_t partition;         /* per fault tick */
    uint32_t pause;             /* a process stands still for up to 2 s */
    uint32_t jump;              /* a wall clock is set, per fault tick */
    uint32_t write_error;       /* a write to the disk fails; the process must stop */
    uint32_t stall;             /* a group commit takes up to a second */
    uint64_t disk_ns_max;       /* how long a group commit may take otherwise */
    uint32_t drift_ppm;         /* of monotonic clocks, each way */
    uint64_t skew_ns;           /* of wall clocks, each way */
    uint64_t link_ns_max;
};

struct sim_event {
    uint64_t time, number;
    void (*run)(struct sim_event *event);
    void *arg;
    uint32_t a, b;
    uint64_t c;
    uint64_t stale; /* of a frame: the sender's incarnation, if it runs on a rolled-back disk */
    uint8_t *data;
    size_t size;
};

/* Where a process ends that is to end. */
enum sim_crash_point { SIM_CRASH_NOW, SIM_CRASH_IN_WRITE, SIM_CRASH_AFTER_WRITE };

/* An entry that one replica can't read any more. */
#define SIM_BAD_MAX 32
struct sim_bad {
    const struct versions *versions;
    uint32_t group;
    uint64_t revision;
};

/* What a node's store has of a group. */
struct sim_kept {
    struct versions *open, *closed; /* in use by the process; left by it */
    uint64_t durable;               /* so much at least: the log may have forgotten it */
    bool held;                      /* and not erased */
    bool was_open;                  /* as the process ended */
};

/* A user who wants to hear of each change of the map. */
#define SIM_SUBSCRIBERS_MAX 64
struct sim_subscriber {
    void *link;
    uint64_t request_id, epoch;
};

/* Between two nodes. */
struct sim_wire {
    bool up;
    uint64_t generation;
    uint64_t last[2]; /* when the last news reaches the node with the lower, the higher number */
};

/* A direct path from one node to another. */
struct sim_direct_frame {
    uint8_t *data;
    size_t size;
};
struct sim_direct {
    uint64_t session;
    uint64_t from_incarnation, to_incarnation;
    bool open;              /* frames can be placed */
    bool in_told, out_told; /* the two ends know of it */
    bool broken;            /* nothing more lands, or is told to have landed */
    struct sim_direct_frame *frames;
    size_t count, capacity, landing, placed, taken, told; /* frames: sent, landed (of those: in a living process),
                                                             handed over, told of */
    uint64_t blind_until;                                 /* its process does not look */
    uint64_t lands, completes;                            /* when the last one does */
};

/* A node's disk as it was at an earlier start. */
struct sim_copy {
    bool taken, unread; /* unread: `marks` come from the log, once the node has opened it */
    struct sim_disk disk;
    struct versions *store[SIM_GROUPS_MAX + 1];
    struct host_mark marks[SIM_NODES_MAX + 1];
    uint64_t life, joined, founders, restores;
    bool empty;
};

struct sim_lambda;
struct sim_node {
    uint32_t id; /* 1 … */
    bool up;
    enum sim_crash_point crash_point;
    uint64_t paused_until, full_until;
    uint64_t incarnation;
    int64_t drift_ppm;
    int64_t skew_ns;
    uint64_t read_ns; /* what its monotonic clock said last */
    struct host *host;
    struct participant *participant;
    struct sim_lambda *lambda;
    struct sim_kept store[SIM_GROUPS_MAX + 1];
    uint64_t restores;                 /* see store_restores */
    bool voteless[SIM_GROUPS_MAX + 1]; /* of a volatile group, in the round before */
    bool unsound[SIM_GROUPS_MAX + 1];  /* as it ended, it had forgotten something, or members were changing */
    bool compute;                      /* the role and labels of its next process; see labels.c */
    const char *labels;
    bool empty;        /* it is not of those that began the cluster: it was made empty later */
    uint64_t joined;   /* epoch of the map that took it in then; 0: none yet */
    uint64_t founders; /* whom it knows to have begun the cluster */
    uint64_t life;     /* as in participant_options */
    bool rebuild;      /* its next start opens the log as one that has lost records */
    bool rolled_back;  /* and it has not been rebuilt since */
    struct sim_copy copy;
    uint64_t map_seen;   /* epoch of the newest map that it has shown */
    uint32_t level_kept; /* as the format of node.json records it */
    struct sim_subscriber subscribers[SIM_SUBSCRIBERS_MAX];
    size_t subscriber_count;
    struct sim_disk disk;
    bool wake_set;
    uint64_t wake_at;
    uint64_t checked[SIM_GROUPS_MAX + 1]; /* applied entries compared so far */
    uint64_t closed[SIM_GROUPS_MAX + 1];  /* time that this process has called closed */
    struct {
        struct sim_event *items[4096];
        size_t count;
    } held; /* what arrived while it stood still */
};

/* Where a group's replicas are: masks of nodes. */
struct sim_placement {
    uint64_t changed_at; /* sim.now at the last change of members */
    uint64_t founders;
    uint64_t members; /* as the log chose them last */
};

/* The one log that all replicas of a group must hold. */
struct sim_log {
    struct sim_chosen {
        uint64_t time;
        uint32_t crc;
        uint16_t kind;
        struct entry entry; /* in a run of --images; else zero */
    } * entries;
    size_t count, capacity;
    uint64_t closed_time, closed_index;
};

enum sim_kind { SIM_PUT, SIM_PUT_IF, SIM_PUT_ABSENT, SIM_DELETE, SIM_GET, SIM_GET_AT };
struct sim_operation {
    enum sim_kind kind;
    uint32_t client, key, group;
    uint64_t started, ended; /* 0: no answer, its outcome is unknown */
    uint64_t value;          /* written, or read (0: none) */
    uint64_t condition;
    uint64_t at;          /* SIM_GET_AT */
    uint64_t object_time; /* of a write; 0: none */
    uint64_t version;     /* made or seen */
    uint64_t time;        /* platform time of that version */
    bool failed;          /* certainly not applied; a condition failed at `version`, where that is known */
    bool seen;            /* version says what was there */
    bool deleted;
    bool provisional; /* acknowledged before it was on disk: see delivered.c */
    bool on_time;     /* its first response did not say that it was late */
    bool repeated;    /* under the same idempotency key */
};

struct sim_client {
    uint32_t id;
    uint64_t sequence;
    uint64_t attempt;          /* names the latest request on the wire */
    uint64_t first;            /* the earliest whose answer counts: those with flipped bits have none of the store's */
    struct sim_operation *now; /* under way */
    uint64_t deadline;
    uint32_t node; /* asked last */
    uint64_t hlc;
};

/* What a run did, to be said in one line. */
#define SIM_TOTALS(x)                                                                                                  \
    x(readings, "changes of readings") x(results, "results compared") x(operations, "operations") x(                   \
        images, "images") x(images_resumed, "images resumed") x(images_restored, "chains restored")                    \
        x(restores_begun, "restores begun") x(reads_compared, "reads compared") x(twin_calls, "calls compared") x(     \
            delivered, "early responses") x(delivered_lost, "of them lost") x(expired, "objects expired")              \
            x(purged, "purges") x(acknowledged, "acknowledged writes") x(reads, "reads") x(                            \
                unknown, "unknown outcomes") x(batches, "batches") x(cuts, "cuts") x(cuts_again,                       \
                                                                                     "keys of cuts read again")        \
                x(ranged, "versions of ranges") x(restores, "backups brought back") x(sights, "reads by object time")  \
                    x(fixed, "fixed ones") x(late, "late versions") x(events, "events watched") x(                     \
                        resumed, "watches resumed") x(repeated, "writes repeated by key")                              \
                        x(coded, "patches applied by users' code") x(effects, "requests of lambdas") x(                \
                            effects_again, "that failed") x(cursors, "cursors moved")                                  \
                            x(outboxes, "outboxes taken over") x(conflicts, "conflicts over state") x(                 \
                                elections, "elections")                                                                \
                                x(transfers, "transfers") x(placements, "placements") x(maps, "maps") x(               \
                                    wiped, "nodes made empty") x(relabelled,                                           \
                                                                 "nodes relabelled") x(computing, "compute nodes")     \
                                    x(staged, "staged writes") x(references, "references")                             \
                                        x(references_missed, "references missed") x(replaced, "replaced disks") x(     \
                                            rolled_back,                                                               \
                                            "rolled-back disks") x(member_changes,                                     \
                                                                   "changes of members") x(snapshots, "snapshots")     \
                                            x(crashes, "crashes") x(pauses, "pauses") x(partitions, "partitions") x(   \
                                                links_broken,                                                          \
                                                "broken links")                                                        \
                                                x(payloads, "payloads apart") x(relayed, "passed on") x(               \
                                                    corrupted, "damaged frames") x(jumps, "clock jumps")               \
                                                    x(torn, "torn writes") x(write_errors, "failed writes") x(         \
                                                        damaged,                                                       \
                                                        "damaged copies of logs") x(flipped, "logs with flipped bits") \
                                                        x(lost_writes, "with lost writes") x(                          \
                                                            misdirected, "with misdirected writes")                    \
                                                            x(bad_sectors, "with unreadable sectors") x(               \
                                                                lost_segments, "with missing segments")                \
                                                                x(lost_replicas, "replicas that began with a loss") x( \
                                                                    read_errors, "entries that could not be read")     \
                                                                    x(repairs, "repaired from peers")                  \
                                                                        x(slow_reads, "reads that took a while")       \
                                                                            x(full_disks, "full disks")                \
                                                                                x(recycled, "recycled segments") x(    \
                                                                                    placed, "frames placed directly")  \
                                                                                    x(sealed, "direct paths sealed")   \
                                                                                        x(fenced,                      \
                                                                                          "with frames not seen yet")
struct sim_totals {
#define SIM_TOTAL(name, text) uint64_t name;
    SIM_TOTALS(SIM_TOTAL)
#undef SIM_TOTAL
};

struct sim {
    uint64_t seed, steps, now, events_run, numbers;
    struct random random;
    struct sim_faults faults;
    uint32_t node_count, group_count, client_count;
    uint32_t user_count, replica_count;
    bool memory_only, healing, ending;
    bool retains; /* history goes, by these limits of the pool (0: none) */
    uint32_t retain_count;
    uint64_t retain_age_ns, retain_bytes;
    uint64_t hold_time;   /* what was there then stays; 0: no hold */
    bool keep_versions;   /* the store has everything that was applied when a process ends; else what it took in time */
    bool leases_off;      /* monotonic clocks may drift at will */
    uint32_t large_bytes; /* host_options; 0: none is */
    bool relays;          /* large values go to followers by way of others */
    bool direct;          /* nodes have direct paths to each other */
    uint64_t direct_ns_max; /* a frame takes so long; 0: it is there at once, in the memory of a dead process too */
    uint64_t direct_lag_ns; /* and is seen so much later */
    uint64_t catch_up_rate; /* bytes a second; 0: as always */
    uint32_t behind_max;    /* entries; who lacks more gets a snapshot. 0: nobody */
    bool lambdas;           /* feeds, cursors and effects */
    bool real_log;          /* core/versions' own segments over a simulated device, instead of a list of records */
    struct sim_node nodes[SIM_NODES_MAX + 1];
    bool cut[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1]; /* from, to; 0: users */
    struct sim_user users[SIM_USERS_MAX], *user;    /* user: whose turn it is */
    struct fabric_link *links;
    struct sim_wire wires[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    struct sim_direct directs[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1][2]; /* from, to */
    struct map *map; /* the newest that any node has shown; at first: the one that all propose */
    char *map_first;
    uint32_t map_crcs[SIM_MAPS_MAX]; /* by epoch; 0: not seen */
    uint64_t quiet_until;            /* nobody asks for anything new */
    uint32_t frozen;                 /* the leader that freeze() paused last; 0: none */
    uint64_t asked_until;            /* an operator's wish may be under way */
    struct sim_bad bad[SIM_BAD_MAX];
    size_t bad_count;
    bool looking;          /* it is the simulator that reads */
    bool slow_reads;       /* values may have to be waited for */
    struct random reads;   /* how long, and nothing else */
    struct random sensors; /* what sensors do, and nothing else */
    bool has_sensors;
    uint64_t lateness_min; /* of the pool, ever */
    struct sim_sight *sights;
    size_t sight_count;
    struct sim_cut cuts[SIM_CUTS_MAX];
    size_t cut_count;
    struct sim_model models[SIM_KEYS];
    struct sim_past *past; /* NULL: nothing is brought back */
    struct sim_log logs[SIM_GROUPS_MAX + 1];
    struct sim_placement placement[SIM_GROUPS_MAX + 1];
    struct sim_client clients[SIM_CLIENTS_MAX];
    struct sim_operation *history;
    size_t history_count, history_capacity;
    uint64_t values;
    struct sim_event **queue;
    size_t queue_count, queue_capacity;
    struct sim_totals totals; /* of this run */
    uint64_t trace;           /* a digest of everything that happened, to prove that a seed replays */
    bool verbose;
    bool slow_disks_run;  /* see slow_disks.c */
    bool healing_run;     /* see healing.c */
    bool images_run;      /* see images/images.c */
    bool results_run;     /* see results/results.c */
    bool is_target;       /* the cluster has taken the original's place, for a restore */
    bool restoring;       /* and is not open to clients yet */
    uint64_t discarded;   /* epoch of the latest map in which that restore has discarded the shards; 0: none */
    uint32_t laggard;     /* the node whose replica of the map hears nothing during that restore; 0: none */
    uint32_t zoned_nodes; /* of a run of zones.c; else 0 */
};

extern struct sim sim;

/* Says what is wrong, with the seed that shows it again, and ends. */
_Noreturn void sim_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* With --verbose: what happens. */
void sim_say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* world.c: time and events. */
struct sim_event *sim_after(uint64_t delay, void (*run)(struct sim_event *event), void *arg);
bool sim_run_one(void);
uint64_t sim_monotonic(const struct sim_node *node);
uint64_t sim_realtime(const struct sim_node *node);
/* True when the run goes on with that chance; no faults while healing. */
bool sim_fault(uint32_t per_million);
void sim_log_free(struct sim_log *log);
void sim_world_free(void);
void sim_free_event(struct sim_event *event);

/* run.c */
void sim_run_seed(uint64_t seed, uint64_t steps);
/* Its steps. `begin` draws the run and starts everything, `heal` stops the faults, `end` brings all to rest. */
void sim_swarm_begin(uint64_t seed, uint64_t steps);
void sim_swarm_faults(uint64_t events);
void sim_swarm_heal(void);
void sim_swarm_end(void);
void sim_run_for(uint64_t span_ns);
/* Starts the nodes of a new cluster, and their faults. */
void sim_swarm_nodes(void);
/* Frees the nodes, the clients, the logs and all events. sim_clear also frees the models, and resets `sim`. */
void sim_cluster_free(void);
void sim_clear(void);
/* Starts it, or asks first that it is taken in. */
void sim_start(struct sim_node *node);
/* Ends the process and starts it again later. False: the run can't afford it now. */
bool sim_crash(struct sim_node *node);
bool sim_may_crash(void);
/* Whoever leads the group is to end, if the run can afford it, within so long. */
void sim_strike(uint32_t group, uint64_t within_ns);
/* Would so many deaths leave a volatile group its quorum? */
bool sim_survives(uint32_t group, uint32_t deaths);

/* network.c */
struct sim_event *sim_frame(uint64_t delay, void (*run)(struct sim_event *event), const struct slice *parts,
                            unsigned count);
/* Flips some bits. True when that happened. */
bool sim_corrupt(uint8_t *data, size_t size);
uint64_t sim_link_delay(void);
void sim_send_peer(void *arg, uint16_t to, const struct slice *parts, unsigned count);
void sim_send_peer_stream(void *arg, uint16_t to, uint64_t stream, const struct slice *parts, unsigned count,
                          struct buf *payload);
/* What nodes tell each other of the cluster, over links that break. */
void sim_wire_send(void *arg, uint16_t to, const struct slice *parts, unsigned count);
void sim_wires_of_node(const struct sim_node *node);
void sim_wires_tick(void);
void sim_send_client(void *arg, void *link, const struct slice *parts, unsigned count, struct buf *payload,
                     uint32_t offset, uint32_t size);

/* direct.c */
bool sim_direct_send(void *arg, uint16_t to, const struct slice *parts, unsigned count);
void sim_direct_seal(void *arg, uint16_t from);
void sim_direct_of_node(const struct sim_node *node);
void sim_direct_tick(void);
void sim_direct_free(void);

/* nodes.c */
void sim_node_start(struct sim_node *node);
void sim_node_crash(struct sim_node *node);
void sim_node_round(struct sim_node *node);
/* Runs `event` at the node now, or when it is awake again; false: it is down, the event is dropped. */
bool sim_node_hold(struct sim_node *node, struct sim_event *event);
void sim_node_free(struct sim_node *node);

/* clients.c */
struct sim_operation *sim_operation_draw(uint32_t client);
void sim_note(const struct sim_operation *operation);

/* users.c */
size_t sim_key_name(uint32_t key, char out[16]);
/* The text that a put of this value has; returns its size. `out` has SIM_TEXT_BYTES. */
size_t sim_text(uint64_t value, char *out);
/* How a conditional put of this value goes: whole (0), or as a patch that ends in the same. `out` has SIM_TEXT_BYTES.
 */
unsigned sim_patch(uint64_t value, char *out, size_t *size);
#define SIM_TEXT_BYTES 192u
/* What an object's text means: its last number. Those before it are of the versions that it was appended to. */
uint64_t sim_meaning(const void *text, size_t size);
/* SIM_KEYS: none of ours. */
uint32_t sim_key_number(const char *key, size_t size);

/* codecs.c */
void sim_code(void *arg, struct host_coding *coding); /* as in host_env */
void sim_codes_free(void);

/* lambdas.c */
void sim_lambda_start(struct sim_node *node);
void sim_lambda_stop(struct sim_node *node);
void sim_lambda_role(struct sim_node *node, uint32_t group, bool leading);
void sim_lambda_round(struct sim_node *node);
/* Each event had its effect once, in order, as far as effects have come. False: some are still to come; with `complete`
 * that is a failure. */
bool sim_check_lambdas(bool complete);

/* placement.c */
/* A node is added, removed or replaced. */
void sim_operate(void);
/* A node that is down and has left the cluster may come back as an empty one, under its number. */
void sim_perhaps_wipe(struct sim_node *node);
/* labels.c */
#define SIM_SELECTOR "disk!=hdd"
/* Has the pool of this run a selector? */
bool sim_labelled(void);
/* Once it was removed and made empty. No operator names such a node as a replacement. */
bool sim_returns_as_compute(uint32_t node);
/* Restarts the node with other labels, if it may be stopped now. */
void sim_relabel(struct sim_node *node);
void sim_check_designation(const struct map *before, const struct map *after);
/* Any node that can be asked is to take this one in. */
void sim_ask_in(const struct sim_node *node);
void sim_transfer(void);
/* It has forgotten nothing, and knows of no change of members that may or may not come. */
bool sim_whole(const struct paxos *paxos);
void sim_members_chosen(uint32_t group, uint64_t members);
/* Could the groups do without what this node holds? */
bool sim_may_lie(const struct sim_node *node);

/* store.c */
bool sim_persistent(uint32_t group);
/* What the store has of the group, for a process that opens it. */
struct versions *sim_store_open(struct sim_node *node, uint32_t group, uint64_t epoch);
/* The process has ended: the store may be behind. */
void sim_store_crash(struct sim_node *node);
void sim_store_durable(struct sim_node *node, uint32_t group, uint64_t revision);
void sim_store_wipe(struct sim_node *node);
/* Of a node that is down; NULL where it holds nothing of the group. */
struct versions *sim_store_copy(struct sim_node *node, uint32_t group);

/* unreadable.c */
void sim_store_damage(struct sim_node *node);
bool sim_store_readable(const struct sim_node *node, uint32_t group);
void sim_store_forget(const struct versions *versions);
/* The node that has these versions open gets a round after the delay. False: there is none. */
bool sim_store_rings(const struct versions *versions, uint64_t delay_ns);
/* All copies are read and found good: fewer of them are to hold what there is. */
void sim_store_scrub(uint32_t group);

/* map.c */
void sim_map_make(void);
/* The first map of a cluster that has only a root pool without options. */
void sim_map_make_empty(void);
/* The same with a lateness, and with the pool of the lambdas' state in the last shard. */
void sim_map_make_with_state(uint64_t lateness_ns);
void sim_map_free(void);
/* The first change of a fresh cluster; heap. */
char *sim_map_bootstrap(void);
const char *sim_address(uint32_t node);
/* Of the newest map. */
const struct map_shard *sim_shard(uint32_t group);
uint64_t sim_wanted(uint32_t group);
bool sim_moving(uint32_t group);
/* The map that the node shows is what others show, and newer than what it showed before. */
void sim_map_check(struct sim_node *node);
void sim_map_answer(struct sim_node *node, void *link, const struct wire_header *request);
void sim_map_tell(struct sim_node *node);
void sim_map_link_down(struct sim_node *node, const void *link);
uint32_t sim_group_of(const char *key, size_t size);
uint32_t sim_group_of_key(uint32_t key);

/* fabric.c */
/* `head`: 0, or what comes apart from the rest, which may be overtaken. */
void sim_link_send(struct fabric_link *link, const struct slice *parts, unsigned count, size_t head);
uint64_t sim_link_pending(struct fabric_link *link);
void sim_link_break(struct fabric_link *link);
void sim_links_of_node(const struct sim_node *node);
/* Its process has ended. */
void sim_links_of_user(const struct sim_user *user);
void sim_links_free(void);
void sim_clients_start(void);
void sim_client_reply(uint32_t client, const uint8_t *data, size_t size);

/* cuts.c */
/* The entry was chosen, and applied where these versions are. */
void sim_model_take(struct versions *versions, const struct entry *entry);
void sim_model_free(void);
void sim_cut_take(const struct sluice_answer *answer, bool by_prefix);
/* What cuts showed is what this node shows, as far as it has closed their times. */
void sim_check_cuts(struct sim_node *node);
/* And what everybody shows at the end, and what the log says. */
void sim_check_cuts_end(void);

/* past.c: a backup that is brought back, and ranges. */
void sim_past_start(void);
void sim_check_past(void);
void sim_past_free(void);

/* check.c */
/* NULL: the node has none, or one of a shard that a restore has discarded. */
struct replica *sim_replica(const struct sim_node *node, uint32_t group);
void sim_check_node(struct sim_node *node);
void sim_check_leases(void);
void sim_check_history(void);
/* All replicas have applied what there is: a cursor may have moved a moment ago. */
bool sim_at_rest(void);
/* Everything has healed: all replicas hold the same, and all that was acknowledged. */
void sim_check_end(void);

/* disks_replaced.c */
/* Before a node starts: its disk may be replaced, rolled back, or copied for later. And once it has read its log. */
void sim_perhaps_replace_disk(struct sim_node *node);
void sim_disk_opened(struct sim_node *node);
/* Does a node run on an earlier copy that it has not given up yet? */
bool sim_rollback_unnoticed(void);
/* As participant_env.restart. */
void sim_restart_stale(void *arg, const struct participant_restart *how);
void sim_copy_free(struct sim_node *node);

#endif
