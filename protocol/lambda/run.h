/* What the runs of lambdas send to shards. Frozen layouts, little-endian.
 *
 * A command of version 2 has a `wire_run` between its header and its operations. docs/design/lambdas.md explains the
 * protocol. A *feed* is one lambda's subscription to one shard in one epoch. Its ID is also the client ID of its
 * effects, whose sequence numbers consist of the event's revision, the event's operation and the effect's index. */
#ifndef SLUICE_RUN_H
#define SLUICE_RUN_H

#include "protocol/alerts/records.h"
#include "protocol/bench.h"
#include "protocol/lambda/evidence.h"
#include "protocol/lambda/files/wheels.h"
#include "protocol/large.h"
#include "protocol/map/mirror.h"
#include "protocol/reference.h"
#include "protocol/reservation.h"
#include "protocol/wire.h"

#define RUN_LEVEL           4u
#define RUN_COMMAND_VERSION 2u
#define RUN_CHECKS_MAX      256u
#define RUN_TARGETS_MAX     8192u /* shards that one feed has ever committed in */
/* The pool that holds the state and the timers of all lambdas. One lambda's keys share a shard. */
#define RUN_STATE_POOL     "_sluice/state"
#define RUN_STATE_SHARDS   4u
#define RUN_STATE_AFFINITY "(_sluice/state/[^/]+)/.*"
/* That pool, WHEELS_POOL, RESERVATION_POOL and those of chunks and of benchmarks keep no history, so they stay out of
 * whatever covers "all pools" and does not name them. */
static inline bool run_is_internal_pool(const char *prefix)
{
    return strcmp(prefix, RUN_STATE_POOL) == 0 || strcmp(prefix, WHEELS_POOL) == 0 ||
           strcmp(prefix, RESERVATION_POOL) == 0 || strcmp(prefix, MIRROR_POOL) == 0 ||
           strcmp(prefix, ALERT_POOL) == 0 || large_pool_replicas(prefix) != 0 || bench_is_pool(prefix);
}

/* An event's number within its feed, and the parts of a sequence number. */
static inline uint64_t run_event(uint64_t revision, uint32_t operation)
{
    return revision << 10 | operation;
}
static inline uint64_t run_event_revision(uint64_t event)
{
    return event >> 10;
}
static inline uint64_t run_sequence(uint64_t event, uint32_t index)
{
    return event << 10 | index;
}
static inline uint64_t run_sequence_event(uint64_t sequence)
{
    return sequence >> 10;
}
/* The client ID of a feed's commits that are not an effect of the lambda. */
static inline uint64_t run_own_client(uint64_t feed)
{
    return feed == UINT64_MAX ? 1 : feed + 1;
}

/* The index of a commit in the sequence of that ID. The lower ones are those of records of parked events. */
#define RUN_OWN_COMMIT_INDEX 3u

/* Identifies a cluster map in 48 bits. A later map has a higher stamp. */
static inline uint64_t run_map_stamp(uint64_t recovery, uint64_t epoch)
{
    return recovery << 34 | epoch;
}
/* The generation of the last forced recovery. */
static inline uint64_t run_stamp_recovery(uint64_t stamp)
{
    return stamp >> 34;
}

/* The write from outside that started a pipeline. */
struct run_origin {
    uint64_t time;
    uint64_t object_time;
    uint64_t id;         /* distinguishes origins that have the same time; never 0 */
    uint32_t hops;       /* lambda runs between the origin and this write */
    uint32_t cycle_hops; /* those of them that were stages in a marked cycle of a graph */
};
_Static_assert(sizeof(struct run_origin) == 32, "frozen layout");
/* The *marks* are the high bits of cycle_hops, which later stages inherit. See precedence.h. */
/* The event may be older than that of a key's current result. At level 6, only a background backfill sets it. */
#define RUN_ORIGIN_BACKGROUND 0x80000000u
#define RUN_ORIGIN_AMENDS     0x40000000u /* it came after its event time was final */
#define RUN_ORIGIN_REPLACES   0x20000000u /* its results take the place of earlier ones */
#define RUN_ORIGIN_RECOMPUTES 0x10000000u /* they come from a backfill that replaces; see replace.h */
/* As RUN_ORIGIN_BACKGROUND, but the events of its key run in order. */
#define RUN_ORIGIN_DATED 0x08000000u
#define RUN_ORIGIN_MARKS 0xf8000000u
static inline bool run_origin_in_background(const struct run_origin *origin)
{
    return (origin->cycle_hops & RUN_ORIGIN_BACKGROUND) != 0;
}
static inline uint32_t run_origin_cycle_hops(const struct run_origin *origin)
{
    return origin->cycle_hops & ~RUN_ORIGIN_MARKS;
}
static inline uint32_t run_origin_marks(const struct run_origin *origin)
{
    return origin->cycle_hops & RUN_ORIGIN_MARKS;
}
/* Is it anything but the first run of a live event? */
static inline bool run_origin_is_old(const struct run_origin *origin)
{
    return (origin->cycle_hops & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_REPLACES | RUN_ORIGIN_DATED)) != 0;
}

/* The shard records that the event has been handled, whether it applies the operations or refuses them. It keeps the
 * outbox. It answers EPOCH_LOST if the feed is fenced and CONFLICT if a check fails, and then changes nothing. */
#define WIRE_RUN_COMMITS 1u
#define WIRE_RUN_LISTS   2u /* of WIRE_COMMAND_FENCE: the reply is a wire_fenced */
/* With WIRE_RUN_COMMITS, for a batch: every earlier event of the feed belongs to this run or is finished. */
#define WIRE_RUN_COVERS 4u
/* The shard keeps the command's identity and outbox without a time limit, until the event is
 * finished or the feed no longer exists. A uint64_t precedes the checks: the stamp of a map that is no older than the
 * feed. */
#define WIRE_RUN_LEDGER 8u
/* With WIRE_RUN_LEDGER: the oldest unfinished event of a feed needs this command, so the shard takes it however much it
 * holds. In a commit it also says that all earlier events are finished. */
#define WIRE_RUN_OLDEST 16u
/* With WIRE_RUN_LEDGER: a run_link follows the map stamp. */
#define WIRE_RUN_CHAINED 128u
/* The run's evidence precedes the checks, and follows all parts of a fixed size. */
#define WIRE_RUN_EVIDENCE 256u
/* From RUN_REVISIONS_LEVEL on, these flags hold the number of the event's results in this run; 0: it is unknown. */
#define WIRE_RUN_RESULTS_SHIFT 16u
#define WIRE_RUN_RESULTS       (0x7ffu << WIRE_RUN_RESULTS_SHIFT)

/* Lets a feed send a command while its predecessor in the same shard is still on its way. Unless the shard has recorded
 * the predecessor, it answers CONFLICT and changes nothing. All runs of an event share one identity, so the link also
 * names the run: a command must not follow the repetition of a run whose state it has read. */
struct run_link {
    uint64_t client, sequence; /* of the predecessor; client 0: there is none */
    uint32_t run;              /* of the predecessor; 0: any */
    uint32_t own_run;          /* 0: the command has no link */
};
_Static_assert(sizeof(struct run_link) == 24, "frozen layout");

/* Followed by the checks, then the outbox (protocol/lambda/outbox.h), then padding to 8. */
struct wire_run {
    uint32_t size; /* of this struct and what follows it */
    uint32_t outbox_size;
    uint32_t flags; /* WIRE_RUN_... */
    uint32_t check_count;
    uint64_t feed;
    uint64_t generation; /* of the process that runs the feed; a later one has a higher number */
    uint64_t settled;    /* the events up to this revision are finished: their outboxes can be dropped */
    struct run_origin origin;
};
_Static_assert(sizeof(struct wire_run) == 72, "frozen layout");

/* The key's current version, which may be a tombstone, must have this number; 0: it has none. Followed by the key, then
 * padding to 8. */
struct wire_check {
    uint64_t version;
    uint32_t key_size;
    uint32_t reserved;
};
_Static_assert(sizeof(struct wire_check) == 16, "frozen layout");

/* What a shard knows of a feed. Followed by the commits, then the targets (uint32_t). */
struct wire_fenced {
    uint64_t cursor;
    uint64_t covered; /* the highest event that was committed here with WIRE_RUN_COVERS; 0: none */
    uint32_t commit_count;
    uint32_t target_count;
};
struct wire_commit {
    uint64_t event;
    uint64_t outbox; /* the revision that WIRE_OUTBOX asks for; 0: no effect is left to send */
};
_Static_assert(sizeof(struct wire_fenced) == 24 && sizeof(struct wire_commit) == 16, "frozen layout");

/* Follows a wire_lambda_effect whose key_size has WIRE_EFFECT_MORE set. */
#define WIRE_EFFECT_MORE 0x80000000u
struct wire_effect_more {
    uint64_t if_version, object_time, read_version;
    uint8_t codec, flags;
    uint8_t was_read;
    uint8_t state; /* 1: no effect, but a name of state that the run has used */
    uint8_t was_live, changed;
    uint16_t member; /* see protocol/lambda/batches.h */
};
_Static_assert(sizeof(struct wire_effect_more) == 32, "frozen layout");
/* The whole key_size of a reply's first wire_lambda_effect: no effect follows, but evidence. */
#define WIRE_EFFECT_EVIDENCE 0x20000000u
/* Likewise, from RUN_REVISIONS_LEVEL on: `value_size` bytes follow, with a text for outbox_add_unlisted and NULs. */
#define WIRE_EFFECT_UNLISTED 0x10000000u
/* In wire_lambda_run.reserved: a run_origin follows the value. */
#define WIRE_LAMBDA_RUN_ORIGIN 1u

/* Of a command that wire_command_read has accepted; NULL if it is of version 1. */
static inline const struct wire_run *wire_run_of(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION ? (const struct wire_run *)(const void *)(command + 1) : NULL;
}
static inline size_t wire_command_head_size(const struct wire_command *command)
{
    return sizeof(*command) + (command->version == RUN_COMMAND_VERSION ? wire_run_of(command)->size : 0);
}
static inline bool wire_command_in_ledger(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION && (wire_run_of(command)->flags & WIRE_RUN_LEDGER) != 0;
}
/* Without the evidence, the checks and the outbox. */
static inline size_t wire_run_fixed_size(const struct wire_run *run)
{
    return sizeof(*run) + ((run->flags & WIRE_RUN_LEDGER) != 0 ? sizeof(uint64_t) : 0) +
           ((run->flags & WIRE_RUN_CHAINED) != 0 ? sizeof(struct run_link) : 0);
}
/* NULL without WIRE_RUN_EVIDENCE. */
static inline const uint8_t *wire_run_evidence(const struct wire_run *run)
{
    return (run->flags & WIRE_RUN_EVIDENCE) != 0 ? (const uint8_t *)run + wire_run_fixed_size(run) : NULL;
}
/* Without the checks and the outbox. */
static inline size_t wire_run_head_size(const struct wire_run *run)
{
    return wire_run_fixed_size(run) + evidence_size(wire_run_evidence(run));
}
/* NULL without WIRE_RUN_CHAINED. */
static inline const struct run_link *wire_run_link(const struct wire_run *run)
{
    const uint8_t *at = (const uint8_t *)(run + 1) + sizeof(uint64_t);
    return (run->flags & WIRE_RUN_CHAINED) != 0 ? (const struct run_link *)(const void *)at : NULL;
}
/* 0 without WIRE_RUN_LEDGER. */
static inline uint64_t wire_run_map_stamp(const struct wire_run *run)
{
    return (run->flags & WIRE_RUN_LEDGER) != 0 ? *(const uint64_t *)(const void *)(run + 1) : 0;
}
static inline const struct wire_check *wire_run_checks(const struct wire_run *run)
{
    return (const struct wire_check *)(const void *)((const uint8_t *)run + wire_run_head_size(run));
}
static inline const char *wire_check_key(const struct wire_check *check)
{
    return (const char *)(check + 1);
}
static inline const struct wire_check *wire_check_next(const struct wire_check *check)
{
    return (const struct wire_check *)(const void *)(wire_check_key(check) + wire_pad(check->key_size));
}
static inline const uint8_t *wire_run_outbox(const struct wire_run *run)
{
    return (const uint8_t *)run + run->size - wire_pad(run->outbox_size);
}

/* For wire_command_read: what is wrong with the run header of a command whose size is checked; NULL: nothing. */
const char *wire_run_error(const struct wire_command *command);

/* The origin of the version that an operation of this command made. `place` identifies the version in the cluster. */
struct run_place {
    uint32_t shard, operation;
    uint64_t time, object_time;
};
struct run_origin run_origin_of(const struct wire_command *command, const struct run_place *place);

/* A put without a condition can have one of these in `if_version`. Only a node gives it one, once it has looked for the
 * earlier results of the put's event. A commit timestamp makes it a revision (protocol/event_time/corrections.h). */
#define RUN_REVISES_NOTHING UINT64_C(1)
#define RUN_RETRACTS        (UINT64_C(1) << 63) /* beside the timestamp */
#define RUN_REVIVES         (UINT64_C(1) << 62) /* likewise: the target is a retraction, which has no place to take */
#define RUN_REVISIONS_LEVEL 8U

/* One effect. */
struct lambda_write {
    uint64_t client;     /* wire_command.client: the same on every node that handles this lambda, shard and epoch */
    uint64_t sequence;   /* of the effect: the same when the run is repeated */
    uint64_t watermark;  /* wire_command.watermark */
    uint64_t map_stamp;  /* as in struct run_feed */
    uint64_t generation; /* likewise; 0 when one feed finishes the run of another */
    struct run_origin origin;
    /* A value without an event time is not newer if it was committed up to this timestamp. For a live event's delete,
     * the end of the backfill that runs beside it. 0: none. */
    uint64_t since;
    const struct sluice_trace *trace; /* of the run; NULL: none */
    const uint8_t *evidence;          /* likewise */
    uint32_t timeout_ms; /* wire_command.deadline is the present HLC and this: a write that is held up for longer than
                            the watermark stays behind could otherwise apply again what its shard has forgotten */
    uint32_t results;    /* see WIRE_RUN_RESULTS */
    bool oldest;         /* see WIRE_RUN_OLDEST */
    bool remove;
    bool trigger;  /* dispatch only, at most once: never sent again */
    bool internal; /* the key is below _sluice/ */
    uint8_t codec; /* enum wire_codec if the value is a patch; else 0 */
    uint8_t flags; /* WIRE_IF_..., WIRE_OBJECT_TIME */
    uint64_t if_version, object_time;
    const char *key;
    size_t key_size;
    const char *content_type;
    size_t content_type_size;
    const void *value;
    uint64_t value_size;
    struct sluice_value *owner; /* NULL, or a buffer that starts with the value, so that the value is not copied */
    /* If not 0, the value equals that of this version of `source`, and an outbox names it instead of holding it. If
     * `value` is NULL, whoever sends the write reads it from there, and answers GONE if it is lost. */
    uint64_t source_version;
    const char *source;
    size_t source_size;
    struct run_link link;
    struct wire_reference reference; /* to an equal value in a log; all zero: none is known */
    uint64_t *made; /* if not NULL, receives the number of the version that has replaced a live one, where known */
};

/* 0: the write is not such a put. */
static inline uint64_t run_write_revises(const struct lambda_write *write)
{
    return (write->flags & WIRE_IF_VERSION) == 0 ? write->if_version : 0;
}

/* A feed, as one process runs it. */
struct run_feed {
    const char *name; /* of its cursor */
    uint32_t shard;
    uint64_t id;
    uint64_t generation; /* 0: nobody can repeat its events */
    uint64_t settled;
    uint64_t map_stamp; /* see WIRE_RUN_LEDGER; 0: its commands do not have that flag */
    /* For a move of its cursor, or NULL; see checkpoint.h. */
    const struct run_progress *progress;
};

/* A key of RUN_STATE_POOL that a run has read, and perhaps changed. */
struct run_state {
    const char *key;
    size_t key_size;
    uint64_t version; /* as in wire_check. After a commit: the key's version now, or RUN_VERSION_UNKNOWN */
    bool changed, removed;
    const char *content_type;
    const void *value;
    size_t value_size;
};
#define RUN_VERSION_UNKNOWN UINT64_MAX

/* The runs that must apply their writes before this one, and have committed in the same shard. */
struct run_earlier_writes {
    uint64_t event; /* the last of them, whose outbox names the one before */
    uint32_t count; /* at most so many; 0: there are none */
};

/* The result of one run, on its way to become the only one that counts for its event. */
struct run_commit {
    struct run_feed feed;
    uint64_t event;
    uint64_t watermark;
    bool oldest;       /* see WIRE_RUN_OLDEST */
    bool covers;       /* see WIRE_RUN_COVERS */
    bool inherited;    /* commits nothing, but looks for the commit of an earlier generation */
    bool alone;        /* the commit is a command of its own, even if the first write could carry it */
    bool checks_first; /* the first write carries it, and `states` are unchanged keys of that write's shard */
    struct run_link link;
    struct run_earlier_writes earlier;
    uint64_t adopted; /* if `inherited`: the event whose outbox the caller finishes first */
    struct run_origin origin;
    const char *unlisted; /* for outbox_add_unlisted, or NULL */
    struct run_state *states;
    size_t state_count;
    const struct lambda_write *writes;
    size_t write_count;

    /* Results. The caller sends the writes that are left, in order. */
    bool first_sent;                 /* writes[0] was part of the commit ... */
    enum sluice_status first_status; /* ... with this result */
    bool preceded;                   /* another run had committed: this one's writes and state are void ... */
    void *outbox;                    /* ... and these are left of the other's. Heap, the caller's; NULL: none */
    size_t outbox_size;
    uint32_t outbox_shard; /* to which all of its writes go; 0: none does */
    uint64_t covered;      /* if the other run was a batch: its last event */
    uint64_t fresh;        /* if `inherited`: no earlier generation has committed this event or a later one */
};

/* Would the same write be refused for ever? Any other failure is a matter of time. */
bool run_write_refused(enum sluice_status status);
/* May the write have been refused only because its predecessor was missing? A leader resolves a patch before the log
 * checks the link. */
static inline bool run_write_out_of_turn(const struct lambda_write *write, enum sluice_status status)
{
    return write->link.client != 0 && (status == SLUICE_CONFLICT || (write->codec != 0 && run_write_refused(status)));
}

#endif
