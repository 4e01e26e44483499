/* What the files of this folder share. */
#ifndef SHARD_HOST_INTERNAL_H
#define SHARD_HOST_INTERNAL_H

#include "api/filter.h"
#include "core/base/clock.h"
#include "core/base/drain.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/pattern_index.h"
#include "core/base/random.h"
#include "core/shard/host.h"
#include "core/shard/replication/peer.h"
#include "core/shard/retention/backlog.h"
#include "core/shard/retention/disk.h"
#include "core/shard/retention/orphans.h"
#include "core/shard/survey.h"

#include <uthash.h>

/* Who waits for an entry of ours to become stable. */
struct host__pending {
    void *link; /* NULL: nobody, or the client has gone */
    uint64_t request_id;
    uint16_t type;        /* WIRE_WRITE, WIRE_MAP_CHANGE; 0: free */
    uint32_t flags;       /* of its request: what its client reads, see stored_type_shown */
    uint64_t patch;       /* the number of a write that patch.c looks after; 0: none */
    uint64_t proposed_ns; /* monotonic */
};

/* A value on its way into the log: gathered during a round, proposed at its end. */
struct host__queued {
    struct buf *body;
    uint32_t body_crc;
    uint16_t kind;
    struct host__pending who;
};

/* A read that can't be answered yet: it waits for a lease or for closed time. */
struct host__waiting {
    struct host__waiting *next;
    void *link;
    uint64_t deadline_ns;
    uint32_t tries;                 /* repairs that it has waited for */
    uint64_t repair;                /* revision: it waits until that is whole again; 0 none */
    struct versions_fetch *fetch;   /* it waits for this value; NULL: none */
    struct versions_search *search; /* how far a read by object time has come; NULL: none */
    bool resumes;                   /* a read that has yielded, and goes on in the next round */
    bool leaves;                    /* it can't be read here: another one is to lead and answer it */
    bool asks;                      /* for a round, where there is no lease */
    uint64_t round;                 /* of asking a quorum, in this leadership; 0: none */
    uint64_t barrier;               /* it waits until this revision is stable: see delivered.h */
    struct wire_header header;
    size_t body_size;
    uint8_t body[] __attribute__((aligned(8)));
};

/* So long a page of a list or a history may take before it ends early, and whoever asked goes on with the next one.
 * What memory does not hold takes up to 0.1 ms a version, and the node does nothing else meanwhile. */
#define HOST__PAGE_NS (2 * NS_PER_MS)
/* Of the trash, in one round. */
#define HOST__TRASH_STEPS 4096

/* A reader of stable entries: a client's watch, or a feed within the process. */
struct host__reader {
    struct host__reader *next, **at;           /* all of its replica */
    struct host__reader *list_next, **list_at; /* see sleepers.c */
    struct pattern_item *items;                /* its patterns in the index */
    struct host__reader *found_next;           /* see sleepers__find */
    bool found;
    bool asleep;
    struct replica *replica;
    uint64_t next_revision;
    uint32_t next_operation;
    uint64_t after_time;          /* entries up to this time are not wanted */
    bool blocked;                 /* its sink is full */
    bool dead;                    /* to be freed at the end of the round */
    bool late;                    /* what it reads next comes later */
    uint64_t awaits;              /* the damaged revision that the next value builds on; 0: none */
    struct versions_fetch *fetch; /* the value that is being read for it; NULL: none */
    /* A client's watch. */
    UT_hash_handle hh; /* host->watches */
    void *link;
    uint64_t request_id;
    struct pattern *pattern;
    struct sluice_filter filter; /* its content type is the reader's own */
    bool values, admin, announced;
    uint32_t flags;       /* of its request */
    uint64_t progress_ns; /* monotonic: when the next progress is due */
    uint64_t progress_every_ns;
    uint64_t closed_sent;
    bool takes_gaps;
    uint64_t retention_checked; /* the versions_retained at which its gaps were last looked for */
    uint64_t purges_checked;    /* purges up to this revision have removed none of its events */
    /* A feed. */
    bool is_feed;
    uint64_t behind_upto; /* retention has passed it up to there, and it was said; 0: never */
    struct host_feed_options feed;
    uint64_t passed_sent;
    struct host__reader *feed_next;  /* replica->feeds */
    struct missed__tally *tally;     /* see missed.c; NULL: retention has not passed it */
    struct disk__hold events, reads; /* for its own events, and for what its backlog may read */
    struct unfinished *unfinished;   /* see unfinished.c; owned */
};

struct host__ticket {
    uint64_t ticket;
    uint64_t sequence;
};

/* The highest ballot known to open at or before the entry at `index`. Entries say so themselves, but a snapshot may
 * have left that one out. */
struct host__opened {
    uint64_t index, ballot;
};

/* What survey.c keeps of a replica. Outages are in the order of their severity. */
enum host__outage { HOST__OUTAGE_NONE, HOST__OUTAGE_NO_LEADER, HOST__OUTAGE_NO_QUORUM };
struct host__surveyed {
    uint16_t leader;          /* the last one that was known; 0: none yet */
    uint16_t taken_from;      /* who led before this replica; 0: nobody else is known */
    bool took_over;           /* since the last survey */
    enum host__outage logged; /* of the current outage */
    uint64_t outage_ns;       /* monotonic: when that was first seen; 0: there is none */
};

struct replica {
    struct host *host;
    struct replica *next;
    uint32_t group;
    uint64_t epoch;
    bool memory_only;
    bool triggers; /* of a trigger pool: trigger.c */
    bool dirty;    /* records handed out since the last submit */
    bool busy;     /* in the host's list of those that a round looks at */
    struct replica *busy_next;
    uint64_t due_ns;       /* monotonic: its next tick */
    uint64_t caught_up_ns; /* when the driver was told last that a volatile replica holds everything again */
    bool leading;
    uint64_t closed_time; /* the highest that was known to be closed, with everything up to it applied */
    struct paxos paxos;
    struct paxos_slot *slots;
    struct entry *log; /* window of unstable entries: index & (window - 1) */
    struct host__pending *pending;
    struct versions *versions;
    struct machine *machine; /* NULL for the map group */
    struct host__queued *queued;
    uint32_t queued_count, queued_capacity;
    struct host__patches *patches; /* patches, from their arrival to their answer; NULL: none yet */
    struct delivered *delivered;   /* see delivered.h; NULL: no write in flight asks for an early response */
    struct host__waiting *waiting, **waiting_tail;
    struct host__reader *readers;
    struct host__reader *feeds;      /* the readers that are live feeds */
    struct missed__tally *tallies;   /* see missed.c */
    struct host__sleepers *sleepers; /* NULL: there are no readers */
    struct host__ticket *tickets;    /* ring of window entries: submitted, not yet durable */
    uint32_t ticket_first, ticket_count, ticket_capacity;
    uint64_t placement_ticket;    /* of the commit that records the placement; 0: durable; UINT64_MAX: not submitted */
    uint64_t persist_sequence;    /* highest handed to the disk in this round */
    uint64_t stable_noted;        /* stable index that the segments know of */
    uint64_t load_bytes;          /* of requests that wait here, and of entries that are not stable yet */
    uint64_t read_bytes;          /* of that, reads that wait */
    struct drain drain;           /* of the rest */
    uint32_t waiting_count;       /* reads */
    struct host__repair *repairs; /* damaged entries that others are asked for */
    uint32_t repair_count;
    struct disk__replica disk;
    struct host__sending *sendings; /* snapshots on their way to others */
    struct host__late *late;        /* pages for followers that wait for the disk */
    struct host__gift *gifts;       /* long entries that peers have asked for, to repair them */
    struct host__retain *retain;    /* NULL: nobody has asked for any of it */
    /* A snapshot that is being taken in. */
    struct {
        bool begun;
        bool flushed;       /* or asked to be, before the end */
        uint64_t id;        /* of the transfer that the facts are of */
        uint64_t alone;     /* all that is held came under this ballot; 0: or others */
        uint64_t position;  /* all that is kept up to here is held */
        struct bytes facts; /* that have come */
        uint16_t asker;     /* whose BEGIN waits while the versions prepare; 0: nobody's */
        struct peer_snapshot asked;
        uint64_t asked_at; /* what was applied then */
        uint16_t owed;     /* whose entries are acknowledged once the store has caught up; 0: nobody's */
    } install;
    uint64_t compacted;                 /* entries up to here that made no version were dropped */
    uint64_t installing, installing_ns; /* where the snapshot ends that comes in, and when it was heard of last */
    uint64_t leave_ns;                  /* until then another one may come to lead, who can read what this leader can't;
                                           0: nothing has asked for that */
    uint64_t rounds_done;               /* of asking a quorum, in this leadership */
    bool stepped;                       /* in this round: perhaps the members can move on */
    struct paxos_members members;       /* as of what is applied; kept as a fact */
    uint64_t members_map;               /* the latest cluster map that they follow, by the log; kept as a fact */
    uint64_t wanted_map, moving;        /* see host_group_want */
    struct host__opened opened;         /* at the end of the latest snapshot; kept as a fact */
    bool lateness_told;                 /* by a cluster map, in this process */
    uint64_t lateness;                  /* of the pool, as that map says it */
    uint64_t budget_bytes;              /* its part of host.budget.own.bytes */
    uint64_t led_ns;                    /* monotonic: when it last began to lead */
    uint64_t dedup_asked_ns;            /* when it last queued a WIRE_COMMAND_DEDUP; 0: never */
    struct orphans orphans;
    uint64_t clock_said_ns;      /* leader: its log accounts for the timeline's gaps up to this time */
    bool ahead_seen, ahead_said; /* leader: a write has a future object time; its log tracks those per key */
    bool order_said;             /* leader, with ahead_said: its log tracks the order of object times */
    uint64_t lateness_said;      /* where this replica leads: what its log says at its end */
    struct host__surveyed surveyed;
};

/* What the segments held of a group that was not added yet. */
struct host__recovered {
    struct host__recovered *next;
    uint32_t group;
    uint64_t epoch;
    uint64_t promised;
    uint64_t stable;
    uint64_t lost;         /* replicas before this instance have no vote */
    uint64_t lost_since;   /* of which placement on this node that one was */
    bool left;             /* a replica of it was closed here, and is to be erased */
    struct entry *entries; /* by index - first; index 0: a hole */
    uint64_t first;
    size_t count, capacity;
};

/* A frame that was placed by a direct path, and that its group has not taken in yet. */
struct host__frame {
    struct host__frame *next;
    uint32_t group;
    size_t size;
    uint8_t data[] __attribute__((aligned(8)));
};

/* What was sent by a direct path, and is not known to be placed yet. */
struct host__placing {
    uint64_t number; /* of the frame in its session */
    uint32_t group;
    struct paxos_placing placing;
};

struct host__direct {
    bool open; /* in: the node may place */
    struct host__frame *first, *last;
    struct host__placing *placing; /* out: a ring */
    uint32_t placing_first, placing_count, placing_capacity;
    uint64_t sent;
};

#define REPAIRS_MAX     64u /* of one group at a time */
#define PEER_SPEECHLESS UINT8_MAX

/* The memory of volatile groups, on this node and as its peers have reported it: see budget.c. */
struct host__budget {
    struct peer_memory own;
    uint64_t load_bytes;          /* the volatile groups' part of host.load_bytes */
    uint64_t told_bytes, told_ns; /* the latest report to the peers */
    struct peer_memory peers[PAIRS_NODES_MAX];
    uint64_t heard_ns[PAIRS_NODES_MAX];
};

/* See clock.c. */
struct host__clock_peer {
    uint64_t incarnation; /* of the process that reported `state` */
    enum steady_state state;
    uint64_t timeline_due_ns;
};
struct host__clocks {
    struct steady steady;
    struct host__clock_peer peers[PAIRS_NODES_MAX];
    bool members_known;
    bool logged_skew, logged_lead;
    uint64_t look_ns, transfer_ns; /* monotonic: when each is due */
    uint64_t gap_end;              /* of the timeline, as the peers were told */
};

struct host {
    struct host_env env;
    struct host_options options;
    struct pairs pairs;
    struct hlc clock;
    struct host__clocks clocks;
    struct random random;
    struct replica *replicas;
    uint32_t volatile_count; /* of them */
    struct versions_cache cache;
    struct versions_search search; /* of the read that is being served */
    struct trash trash;            /* the memory of removed groups, and what snapshots have replaced */
    struct {
        uint32_t group;
        uint64_t ticket; /* the group is erased once this commit is durable; 0: none waits */
    } erasing;
    struct host__recovered *recovered;
    uint64_t ceilings_max;
    uint64_t next_tick_ns;
    uint64_t turn_ns, turn_wall; /* clocks as the round began; 0: nobody says when rounds begin */
    uint64_t map_epoch;
    uint32_t level; /* see host_set_level */
    struct host__budget budget;
    struct disk__host disk;
    struct host__quotas *quotas;     /* see quota.h */
    struct host__mirrored *mirrored; /* see mirrored.h */
    size_t mirrored_count;
    struct backlogs backlogs;
    bool started;
    struct {
        uint64_t origin;        /* the earliest at the last look; 0: none */
        uint64_t due_ns;        /* monotonic: the next look; 0: none is needed */
    } unfinished;               /* see unfinished.c */
    uint64_t timeout_logged_ns; /* the peer timeout that the log last named */
    uint64_t heard;             /* which nodes were alive and granted leases at the last look, folded */
    uint64_t beats_due_ns;      /* when the next beats are */
    uint64_t all_due_ns;        /* when all groups are looked at next */
    uint64_t groups_due_ns;     /* no group's next tick is before this */
    struct replica *busy;   /* something is queued, waits, is read or is on its way to the disk; a thousand idle groups
                               cost a round nothing */
    struct replica **table; /* by number */
    uint32_t table_size;
    struct {
        struct host_mark latest[HOST_MARK_KINDS][PAIRS_NODES_MAX], durable[HOST_MARK_KINDS][PAIRS_NODES_MAX];
        uint64_t ticket; /* of the group commit after which all are durable; 0: they are */
    } marks;
    bool ceilings_dirty;
    bool noted; /* records of groups that are not here wait to be handed over */
    uint64_t ceiling_sequence;
    struct host__ticket ceiling_tickets[64];
    uint32_t ceiling_ticket_first, ceiling_ticket_count;
    struct host__reader *watches;                     /* clients', by link and request */
    uint64_t load_bytes;                              /* of all groups */
    uint64_t opened;                                  /* how many groups this process has opened */
    uint64_t client_ns;                               /* when a client asked for something last */
    struct paxos_pace pace;                           /* of what replicas are sent that lag, all groups together */
    uint64_t written_bytes, written_ns, written_rate; /* proposed since written_ns; bytes a second before that */
    bool peer_added[PAIRS_NODES_MAX];
    uint8_t peer_version[PAIRS_NODES_MAX]; /* agreed with it; 0: nothing heard yet; PEER_SPEECHLESS: none */
    bool peer_elsewhere[PAIRS_NODES_MAX];  /* on another host */
    struct bytes relay_own; /* a large ACCEPT but for its value: it goes with the one that its receiver passes on */
    const struct paxos_effect *relay_with; /* that one; NULL: none */
    struct host__direct directs[PAIRS_NODES_MAX];
    uint64_t sealed;  /* a mask: whose direct path has ended, and not all groups have heard of it */
    uint16_t sealing; /* whose direct path is being sealed; 0: none */
    struct host_figures figures;
    struct survey_counters counters;
    struct paxos_effects effects; /* of the step under way */
    struct pairs_effects pairs_effects;
    struct buf *arriving;         /* the body of the request that is being taken in, where it came by itself */
    struct paxos_message message; /* being received */
    struct entry received[PAXOS_MESSAGE_ENTRIES_MAX];
};

static inline struct replica *host__replica(const struct host *self, uint32_t group)
{
    return group < self->table_size ? self->table[group] : NULL;
}
/* A round, and what the disk has finished, concern this replica from now on. */
static inline void host__busy(struct replica *replica)
{
    if (replica->busy)
        return;
    replica->busy = true;
    replica->busy_next = replica->host->busy;
    replica->host->busy = replica;
}
/* A group's next tick is due then, or the host has something else to do. */
void host__due(struct host *self, uint64_t at_ns);
/* Beats may have gone out with an answer: the node need not wake up for them. */
void host__beats_sent(struct host *self);
/* Hands what was appended for the disk over, and notes who waits for it. Returns its ticket; 0: nothing. */
uint64_t host__submit(struct host *self);
/* Something was sent to a replica that lags: when the next may be, so that others' work goes first. */
void host__pace(struct host *self, uint64_t began_ns, uint64_t bytes, uint64_t entries);
uint64_t host__now(const struct host *self);
/* The same as of the round's beginning: good for everything but leases, which must not look fresher than they are, and
 * for durations within a round. And the cluster time (clock__read) in the same way. */
static inline uint64_t host__turn(const struct host *self)
{
    return self->turn_ns != 0 ? self->turn_ns : host__now(self);
}
uint64_t host__turn_wall(struct host *self);
/* Bytes that a group holds in memory on behalf of requests. Whoever holds more says so before; nothing new is taken
 * when the group or the host is over its bound, so that queues never grow without one. */
static inline void host__load_add(struct replica *self, uint64_t bytes)
{
    if (self->load_bytes == self->read_bytes)
        drain_begin(&self->drain, host__turn(self->host));
    self->load_bytes += bytes;
    self->host->load_bytes += bytes;
    self->host->budget.load_bytes += self->memory_only ? bytes : 0;
}
static inline void host__load_drop(struct replica *self, uint64_t bytes)
{
    ASSERT(bytes <= self->load_bytes && self->load_bytes <= self->host->load_bytes);
    self->load_bytes -= bytes;
    self->host->load_bytes -= bytes;
    self->host->budget.load_bytes -= self->memory_only ? bytes : 0;
}
/* Of what was loaded, so much has become stable. */
void host__drained(struct replica *self, uint64_t bytes);
bool host__load_room(const struct replica *self, uint64_t bytes);
bool host__write_room(struct replica *self, uint64_t bytes);

/* clock.c */
/* The cluster time, which takes the place of the wall clock everywhere in this folder. */
uint64_t clock__read(struct host *self);
void clock__begin(struct host *self);
void clock__tick(struct host *self);
/* The time of `age_ns` ago, not counting clock steps and downtime; 0 if there is none. */
uint64_t clock__before(struct host *self, uint64_t age_ns);
bool clock__skewed(const struct host *self);
/* May the cluster time be later than this node knows? */
bool clock__in_doubt(const struct host *self);
/* May a client's request move the hybrid logical clock to `time`? */
bool clock__may_reach(struct host *self, uint64_t time);
void clock__peer_added(struct host *self, uint16_t node);
/* Fills in what follows a heartbeat to `node`, and returns its size: 0 for an older release. */
size_t clock__write(struct host *self, uint16_t node, struct peer_clock *out);
/* After pairs_receive. `clock`: NULL from an older release. */
void clock__hear(struct host *self, uint16_t from, const struct pairs_message *message, const struct peer_clock *clock);

/* clock_log.c */
void clock__leads(struct replica *self);
/* Notes whether a write that the leader accepts has an object time in the future. */
void clock__note_write(struct replica *self, const struct wire_command *command);
/* Inserts a WIRE_COMMAND_CLOCK at position `first` of the queue where the log needs one before the next entry. */
void clock__before_proposing(struct replica *self, uint32_t first);

/* groups.c */
void group__recovered_clear(struct host__recovered *recovered);
void group__destroy(struct replica *self);
/* Durably: this replica has no vote until the members take it in anew, as this process or a later one. */
enum sluice_status group__note_lost(struct replica *self) SLUICE_MUST_CHECK;
/* The records of host_erase_left_later are durable. */
void group__erase_noted(struct host *self);
void group__tick_all(struct host *self);

/* peers.c */
/* Sends and persists what a call of pairs left in host.pairs_effects. */
void peers__carry_out(struct host *self);
/* parts[1] is what the header's checksum covers; parts[0] is filled in. */
void peers__seal(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts);
/* The same, and sends it. */
void peers__send(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts, unsigned count);
/* The same under a stream: see host_env.send_peer_stream. There is room for one more part. */
void peers__send_stream(struct host *self, uint16_t node, uint64_t stream, struct peer_header *header,
                        struct slice *parts, unsigned count, struct buf *payload);
#define PEER_STREAM_ACCEPTS(group)  (((uint64_t)(group) << 1) + 1)
#define PEER_STREAM_SNAPSHOT(group) (((uint64_t)(group) << 1) + 2)
bool peers__send_direct(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts,
                        unsigned count);
void peers__direct_message(struct host *self, uint16_t from, const void *data, size_t size);

/* relay.c */
/* Sends an ACCEPT straight or by way of another, as the effect says. There is room for one more part. */
void relay__send(struct replica *self, const struct paxos_effect *effect, struct peer_header *header,
                 struct slice *parts, unsigned count, struct buf *payload);
void relay__message(struct host *self, uint16_t from, uint32_t group, const uint8_t *data, size_t size,
                    struct buf *payload);

/* direct.c */
/* The group must leave `node`: nothing more of it is placed, and what was is taken in. */
void direct__fence(struct replica *self, uint16_t node);
/* The same, then the event that wanted it comes once more; it is a message. */
void direct__fence_before(struct replica *self, uint16_t node, struct paxos_event *event, struct entry *entries);
/* What was sealed is told to all. */
void direct__finish(struct host *self);
/* Entries up to `last` under `ballot`. False: there is no direct path any more. */
bool direct__send(struct replica *self, uint16_t node, uint64_t ballot, uint64_t last, struct peer_header *header,
                  struct slice *parts, unsigned count);
void direct__destroy(struct host *self);

/* replica.c */
void replica__step(struct replica *self, struct paxos_event *event, struct entry *entries,
                   const struct host__pending *who);
void replica__propose(struct replica *self);
/* Is there room for one more value? */
bool replica__takes_writes(const struct replica *self);
/* Where this replica leads: the next step towards the wanted members, if it is time. */
void replica__propose_members(struct replica *self);
/* Applies one stable entry, whatever its kind. `reply`: see host_env.map_apply. */
enum sluice_status replica__apply(struct replica *self, const struct entry *entry, struct machine_outcome *outcome,
                                  char **reply);
/* Applies a members entry over what was before; the result is kept with the versions. */
enum sluice_status replica__members_apply(struct versions *versions, struct paxos_members *members, uint64_t *map_epoch,
                                          const struct entry *entry) SLUICE_MUST_CHECK;
/* The facts that keep them, and what a snapshot that ends here says of the ballot. Values are borrowed. */
struct versions_fact replica__members_fact(const struct replica *self);
struct versions_fact replica__opened_fact(const struct host__opened *opened);
bool replica__is_members_fact(struct slice name);
/* One of these two: the rest are the state machine's. */
bool replica__is_own_fact(struct slice name);
/* Lets go of old entries that made no version, some steps at a time. */
void replica__compact(struct replica *self);
/* What was kept of these with the versions. */
enum sluice_status replica__load_facts(struct replica *self);
void replica__tick(struct replica *self);
/* What was held up to `index` to be applied was applied otherwise. */
void replica__forget_until(struct replica *self, uint64_t index);
void replica__persisted(struct replica *self, uint64_t ticket);
void replica__submitted(struct replica *self, uint64_t ticket);
/* Entry at `index`, in memory or stable, with a reference. */
enum sluice_status replica__entry(struct replica *self, uint64_t index, struct entry *out);
enum sluice_status replica__queue(struct replica *self, struct buf *body, uint32_t crc, uint16_t kind,
                                  const struct host__pending *who);
/* The same for what the leader itself has to say: a copy, and nobody waits for it. False: no memory. */
bool replica__queue_own(struct replica *self, const void *body, size_t size, uint16_t kind);
/* Time up to now is to be closable for a while. `time`: of the host's clock. */
void replica__want_ceiling(struct replica *self, uint64_t time, uint64_t wall);
/* Is the history up to `time` complete here? Moves closed time on where this replica leads. */
bool replica__closed(struct replica *self, uint64_t time);
/* Everything up to this is closed and stable here, as far as is known without asking anybody. */
uint64_t replica__closed_time(struct replica *self);
/* Does this replica follow a leader whose heartbeats arrive? */
bool replica__follows(const struct replica *self, uint64_t now);

/* survey.c: `node` leads the group now; 0: nobody is known to. */
void survey__leader(struct replica *self, uint16_t node);

/* serve.c */
void serve__message(struct host *self, void *link, const struct wire_header *header, const uint8_t *body);
void serve__written(struct replica *self, const struct host__pending *who, const struct entry *entry,
                    const struct machine_outcome *outcome, char *reply);
void serve__lost(struct replica *self, const struct host__pending *who);
void serve__not_leader(struct replica *self, void *link, uint64_t request_id);
void serve__send(struct host *self, void *link, const struct wire_header *header, const struct slice *parts,
                 unsigned count, struct buf *payload, uint32_t offset, uint32_t size);
struct wire_header serve__header(struct host *self, uint64_t request_id, uint32_t shard, enum sluice_status status,
                                 uint32_t flags, size_t body_size);
void serve__text(struct host *self, void *link, const struct wire_header *request, enum sluice_status status,
                 const char *text);
/* What a client is told that must look elsewhere: who leads, or that nobody can. */
void serve__elsewhere(struct replica *self, void *link, uint64_t request_id);
/* A record as it goes to clients: fills `record`; the strings are the version's, and the type is what
 * stored_type_shown leaves of it for the request's flags. */
void serve__record(const struct replica *self, const struct version *version, size_t type_size, uint32_t carried,
                   struct wire_record *record);
enum sluice_status serve__append(struct bytes *out, const struct replica *self, const struct version *version,
                                 uint32_t flags, bool with_value);

/* trigger.c: where a write is an event, and there is nothing to read. */
void trigger__serve(struct replica *self, void *link, const struct wire_header *header,
                    const struct wire_command *command);
bool trigger__refuses_read(const struct replica *self, const struct wire_header *header,
                           const struct wire_query *query);

/* patch.c */
/* Is this a write that must be settled here before it is proposed, or wait for one that is? */
bool patch__concerns(const struct replica *self, const struct wire_command *command);
/* Takes such a write, and the reference on its body. BUSY, MEMORY: it was not taken. */
enum sluice_status patch__take(struct replica *self, struct buf *body,
                               const struct host__pending *who) SLUICE_MUST_CHECK;
/* Settles and queues what waits, at the end of a round. */
void patch__pump(struct replica *self);
/* Its entry is applied. True: it was settled on a version that was not the latest one any more, and goes again. */
bool patch__applied(struct replica *self, const struct host__pending *who, struct machine_outcome *outcome);
/* It was not proposed after all, or others answered it. */
void patch__gone(struct replica *self, uint64_t number);
bool patch__waiting(const struct replica *self);
void patch__link_down(struct replica *self, void *link);
/* This replica leads no more, or ends: whoever waits is told so. */
void patch__drop_all(struct replica *self);

/* send.c */
/* Carries out the PAXOS_EFFECT_SEND at `at`, and perhaps some that follow it. Returns how many. */
uint32_t send__effects(struct replica *self, const struct paxos_effects *effects, uint32_t at);
/* Messages whose first value had to be read from the disk. */
void send__late(struct replica *self);
void send__drop_late(struct replica *self);

/* coding.c: patches that users' code applies. */
/* For a patch of this version, which is applied, and further ones behind it. NULL: no memory. */
struct host_coding *coding__create(const struct replica *self, uint64_t patch, const struct version *base);
/* False: it has enough. `body` holds the patch. */
bool coding__add(struct host_coding *self, struct buf *body, struct slice patch);
/* Of a list, with what came back: what the patch makes of `base`, or (`follows`) of what the one before it made in this
 * round. NULL: that was not asked, or of another version. */
struct host_coded *coding__take(struct host_coding *list, struct slice patch, const struct version *base, bool follows);
/* Keeps what is to tell of the patch in `body` next (NULL: nothing): is there any? The rest is of no use any more. */
bool coding__keep(struct host_coding **list, const struct buf *body);

/* read_object_time.c: queries by the object clock. */
/* Must a platform time be closed before this one is answered? False: it is answered like one without a time. */
bool object_time__waits(struct replica *self, const struct wire_header *header, const struct wire_query *query,
                        uint64_t *closed);
/* WIRE_FLAG_CLOSED where the answer is fixed; 0 for any other query. */
uint32_t object_time__reply_flags(struct replica *self, const struct wire_header *header,
                                  const struct wire_query *query);
enum sluice_status object_time__history(struct replica *self, const struct wire_query *query, bool values,
                                        versions_visit visit, void *arg) SLUICE_MUST_CHECK;

/* lateness.c: this replica leads from now on. */
void lateness__leads(struct replica *self);

/* read.c */
void read__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body);
void read__waiting(struct replica *self, uint64_t now);
void read__drop_waiting(struct replica *self, void *link);
/* Rounds of a leadership that has ended say nothing in the next one. */
void read__forget_rounds(struct replica *self);

/* range.c */
/* Answers a page of a WIRE_QUERY_RANGE. Not 0: it did not, for the entry of that revision is damaged. */
uint64_t range__serve(struct replica *self, void *link, const struct wire_header *header,
                      const struct wire_query *query);

/* snapshot.c */
void snapshot__begin(struct replica *self, uint16_t node);
void snapshot__pump(struct replica *self, uint64_t now);
uint64_t snapshot__next_ns(const struct replica *self);
void snapshot__acknowledged(struct replica *self, uint16_t from, const struct peer_snapshot_ack *ack);
void snapshot__drop_all(struct replica *self);
uint64_t snapshot__receivers(const struct replica *self);

/* install.c */
void install__message(struct replica *self, uint16_t from, const void *data, size_t size);
/* Sends the answers that were put off, or goes on with what they wait for. */
void install__pump(struct replica *self);
/* Forgets about what was being taken in; what the versions have of it is found again. */
void install__drop(struct replica *self);

/* repair.c */
/* Asks another replica for a damaged entry. False: there is nobody to ask. */
bool repair__want(struct replica *self, uint64_t revision);
bool repair__pending(const struct replica *self, uint64_t revision);
void repair__pump(struct replica *self, uint64_t now);
/* What peers have asked for, and has been read by now. */
void repair__give(struct replica *self);
uint64_t repair__next_ns(const struct replica *self);
void repair__message(struct replica *self, uint16_t from, uint8_t kind, const void *data, size_t size,
                     struct buf *payload);
void repair__drop_all(struct replica *self);

/* budget.c: the memory of volatile replicas. For others the first two do nothing. */
/* Counts what the replica holds now. */
void budget__account(struct replica *self);
/* OK: the write fits. BUSY: it may fit soon. STORAGE_FULL: the budget is used up. */
enum sluice_status budget__admit(struct replica *self, const struct wire_command *command) SLUICE_MUST_CHECK;
/* Tells all nodes the earliest time at which this node's lambdas may still read; 0: they have no unfinished event. */
void budget__set_needed(struct host *self, uint64_t time);
/* The earliest such time of all nodes; UINT64_MAX: there is none. */
uint64_t budget__needed(const struct host *self);
void budget__release(struct replica *self);
void budget__heard(struct host *self, uint16_t from, const void *data, size_t size);
/* Twice what the replica may hold before its history is trimmed: what others leave, and an equal share at least. */
uint64_t budget__share(const struct replica *self);
/* Are three quarters of the budget used, on any voter? */
bool budget__tight(const struct replica *self);

/* retention.c: what the leader says of it, and its carrying out. */
void retain__turn(struct replica *self, uint64_t now);
uint64_t retain__next_ns(const struct replica *self);
void retain__applied(struct replica *self, const struct entry *entry);
uint64_t retain__compact_upto(const struct replica *self);
/* Before a purge is queued: queues the removal of holds that this cluster map no longer has. False: the leader has yet
 * to learn that map. */
bool retain__holds_follow(struct replica *self, uint64_t map_epoch);
/* Memory is short: retention looks at once. Returns the bytes of history that it could still drop. */
uint64_t retain__pressed(struct replica *self);
/* The state machine is another one, which has counted nothing yet. */
void retain__count_anew(struct replica *self);
/* Just before the first entry from `revision` on; UINT64_MAX: there is none. */
uint64_t retain__time_before(const struct replica *self, uint64_t revision);
void retain__deinit(struct replica *self);

/* watch.c */
void watch__start(struct replica *self, void *link, const struct wire_header *header, const struct wire_query *query);
/* Does the key match one of the reader's patterns, and may the reader see it? */
bool watch__wants(const struct host__reader *reader, const char *key, size_t size);
void watch__cancel(struct host *self, void *link, uint64_t request_id);
void watch__link_down(struct host *self, void *link);
void watch__writable(struct host *self, void *link);
/* Moves all readers of the replica on, as far as their sinks take it. */
void watch__pump(struct replica *self, uint64_t now);
void watch__end_all(struct replica *self, enum sluice_status status, const char *why);
void watch__drop_all(struct replica *self);
/* Hands an event of a trigger pool to all who want it and have room. */
void watch__dispatch(struct replica *self, const struct wire_command *command, const struct version *event);
uint64_t watch__next_ns(const struct replica *self);
/* What an entry writes; NULL: nothing. */
const struct wire_command *watch__command(const struct entry *entry);
/* The store's own keys are for administrators, and for feeds that ask for them. */
bool watch__may_see(const struct host__reader *reader, const char *key, size_t size);
/* A feed has been offered all that it wants up to `revision`. */
void watch__passed(struct host__reader *feed, uint64_t revision);

/* sleepers.c */
enum sluice_status sleepers__add(struct replica *replica, struct host__reader *reader) SLUICE_MUST_CHECK;
void sleepers__remove(struct host__reader *reader);
/* Its patterns are not looked at any more; and from now on those that it has by now. */
void sleepers__forget_patterns(struct host__reader *reader);
enum sluice_status sleepers__learn_patterns(struct host__reader *reader) SLUICE_MUST_CHECK;
void sleepers__wake(struct host__reader *reader);
/* Who wants the key, awake or asleep: a list by `found_next`. The caller clears the `found` of each. */
struct host__reader *sleepers__find(struct replica *replica, const char *key, size_t size);
/* Wakes whoever may want what has become stable, or is to tell progress. Returns the list of all who are awake. */
struct host__reader *sleepers__look(struct replica *replica, uint64_t now);
/* It has read on as far as it could: it sleeps if there is nothing left for it. */
void sleepers__rest(struct host__reader *reader);
uint64_t sleepers__next_ns(const struct replica *replica);
/* All readers were removed. */
void sleepers__destroy(struct replica *replica);

/* marks.c */
#define HOST_MARKS_UNSUBMITTED UINT64_MAX
/* False: the record is no mark. */
bool marks__recover(struct host *self, const struct wal_record *record);
void marks__persisted(struct host *self);

#endif
