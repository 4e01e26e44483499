/* What all subfolders but machine/ share: the host and its replicas. */
#ifndef SHARD_HOST_INTERNAL_H
#define SHARD_HOST_INTERNAL_H

#include "api/filter.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/metrics/drain.h"
#include "core/base/panic.h"
#include "core/base/pattern_index.h"
#include "core/base/random.h"
#include "core/shard/host.h"
#include "core/shard/refill/refill__.h"
#include "core/shard/replication/peer.h"
#include "core/shard/retention/backlog.h"
#include "core/shard/retention/orphans.h"
#include "core/shard/scrub/shrink.h"
#include "core/shard/survey.h"
#include "core/shard/write/disk.h"
#include "core/versions/walk/walk.h"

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

/* So long a page of a list or a history may take before it ends early, and whoever asked goes on with the next one.
 * What memory does not hold takes up to 0.1 ms a version, and the node does nothing else meanwhile. */
#define HOST__PAGE_NS (2 * NS_PER_MS)
/* Of the trash, in one round. */
#define HOST__TRASH_STEPS 4096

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
    uint32_t queued_unhurried;        /* those of them that may wait; see replica__defer_last */
    struct versions_fetch *lookahead; /* what the next entries wait for; see lookahead.h */
    struct versions_fetch *searching; /* see host_revision_after */
    struct range_walk *range_walks;
    struct host__patches *patches; /* patches, from their arrival to their answer; NULL: none yet */
    struct delivered *delivered;   /* see delivered.h; NULL: no write in flight asks for an early response */
    struct bodies *bodies;         /* see bodies.h */
    uint64_t small_write_ns;       /* monotonic: when the last write below large_bytes arrived; 0: never */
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
    bool scrubbed; /* the latest pass has found it healthy */
    struct disk__replica disk;
    struct refill__replica refill;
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
    struct lateness *lateness;          /* see write/lateness.c; NULL: no cluster map has told it yet */
    uint64_t budget_bytes;              /* its part of host.budget.own.bytes */
    uint64_t led_ns;                    /* monotonic: when it last began to lead */
    uint64_t dedup_asked_ns;            /* when it last queued a WIRE_COMMAND_DEDUP; 0: never */
    struct orphans orphans;
    uint64_t clock_said_ns; /* leader: its log accounts for the timeline's gaps up to this time */
    bool event_time_seen;   /* leader: a queued write has an event time */
    uint8_t order_said;     /* leader: the enum machine_order that its log has, or is about to have */
    struct host__surveyed surveyed;
    uint64_t scrub_flushed; /* what it had applied when the scrub last flushed the store; 0: unknown */
    struct shrink shrink;
    uint32_t image_holds; /* backups that hold compaction and sweeps back; see image/serve.c */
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
    bool ignored;          /* the WAL still has entries of a shard that a restore has discarded */
    struct entry *entries; /* by index - first; index 0: a hole */
    uint64_t first;
    size_t count, capacity;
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

/* See image/. */
struct image__host {
    struct image__reader *readers;
    struct image__loaded *loaded;
    struct map_image restore;    /* by the map of `map_epoch`, which the groups have followed */
    struct timeline_span copied; /* from a restored copy of versions to the end of its restore; 0 and 0: none */
    uint64_t map_epoch;
    uint64_t wiped_since; /* the restore for which this process has erased its shards */
    /* How far the search for users' versions has come. */
    uint64_t checked_epoch, checked_ns;
    uint32_t checked_group, checked_size;
    char checked_key[KEY_BYTES_MAX];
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
    struct walk_budget walk_budget;
    struct versions_search search; /* of the read that is being served */
    struct trash trash;            /* the memory of removed groups, and what snapshots have replaced */
    struct {
        uint32_t group;
        uint64_t ticket; /* the group is erased once this commit is durable; 0: none waits */
    } erasing;
    struct host__recovered *recovered;
    struct bytes stored_groups; /* those in the store at the start, as rising uint32_t; listing them reads the disk */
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
    struct scrub *scrub; /* see scrub.h; NULL: not enabled */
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
    uint64_t unhurried_due_ns; /* see host__unhurried; 0: nothing waits */
    bool noted;                /* records of groups that are not here wait to be handed over */
    uint64_t ceiling_sequence;
    struct host__ticket ceiling_tickets[64];
    uint32_t ceiling_ticket_first, ceiling_ticket_count;
    struct host__reader *watches; /* clients', by link and request */
    uint64_t load_bytes;          /* of all groups */
    uint64_t opened;              /* how many groups this process has opened */
    uint64_t client_ns;           /* when a client asked for something last */
    struct paxos_pace pace;       /* of what replicas are sent that lag, all groups together */
    struct refill__host refill;
    struct image__host image;
    uint64_t restores; /* the count of restores that the shards belong to; see image/discard.c */
    bool peer_added[PAIRS_NODES_MAX];
    uint8_t peer_version[PAIRS_NODES_MAX]; /* agreed with it; 0: nothing heard yet; PEER_SPEECHLESS: none */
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

/* clock.c */
/* The cluster time, which takes the place of the wall clock everywhere in this folder. */
uint64_t clock__read(struct host *self);
void clock__begin(struct host *self);
/* The time of `age_ns` ago, not counting clock steps and downtime; 0 if there is none. */
uint64_t clock__before(struct host *self, uint64_t age_ns);
/* The timeline by which that is measured. */
void clock__timeline(const struct host *self, struct timeline *out);
/* Both for the age of history, to which the time before the restore of a copy of versions is downtime too. */
uint64_t clock__history_before(struct host *self, uint64_t age_ns);
void clock__history_timeline(const struct host *self, struct timeline *out);
bool clock__skewed(const struct host *self);
/* May a client's request move the hybrid logical clock to `time`? */
bool clock__may_reach(struct host *self, uint64_t time);
void clock__peer_added(struct host *self, uint16_t node);
/* Fills in what follows a heartbeat to `node`, and returns its size. */
size_t clock__write(struct host *self, uint16_t node, struct peer_clock *out);
/* After pairs_receive. */
void clock__hear(struct host *self, uint16_t from, const struct pairs_message *message, const struct peer_clock *clock);

/* clock_log.c */
/* Also when the cluster level rises. */
void clock__leads(struct replica *self);
/* Notes whether a write that the leader accepts has an object time in the future. */
void clock__note_write(struct replica *self, const struct wire_command *command);
/* Inserts a WIRE_COMMAND_CLOCK at position `first` of the queue where the log needs one before the next entry. */
void clock__before_proposing(struct replica *self, uint32_t first);

/* groups.c */
enum sluice_status group__list_stored(struct host *self) SLUICE_MUST_CHECK;
void group__recovered_clear(struct host__recovered *recovered);
void group__destroy(struct replica *self);
/* The records of host_erase_left_later are durable. */
void group__erase_noted(struct host *self);
enum sluice_status group__create_versions(struct host *self, const struct host_group *group,
                                          struct versions **out) SLUICE_MUST_CHECK;
/* What the next replica that this process opens is called; all before it, of earlier processes too, are less. */
uint64_t group__next_instance(const struct host *self);
/* The latest epoch that the WAL has of a group that is not open; 0: none. */
uint64_t group__latest_epoch(struct host *self, uint32_t group);
/* Durably: the store has a group that is not open yet, and in which the replica `instance` votes. It has promised
 * `ballot`, or a higher one that this node had promised. With `early`, only the next call without it makes that
 * durable. */
enum sluice_status group__note_founded(struct host *self, const struct host_group *group, uint64_t instance,
                                       uint64_t ballot, bool early) SLUICE_MUST_CHECK;
/* Lets the WAL recycle the entries that host_recover has ignored. Before any shard is opened. */
enum sluice_status group__forget_ignored(struct host *self) SLUICE_MUST_CHECK;
void group__tick_all(struct host *self);

/* replica.c: `node` leads the group now; 0: nobody is known to. */
void survey__leader(struct replica *self, uint16_t node);

/* lateness.c: this replica leads from now on. */
void lateness__leads(struct replica *self);

/* members.c */
/* Where this replica leads: the next step towards the wanted members, if it is time. */
void replica__propose_members(struct replica *self);

/* peers.c */
/* Sends and persists what a call of pairs left in host.pairs_effects. */
void peers__carry_out(struct host *self);

/* clock_check.c */
void clock__tick(struct host *self);

#endif
