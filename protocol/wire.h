/* Core RPC: what clients (gateways, libsluice) and core nodes say to each other over the fabric. Frozen layouts,
 * little-endian.
 *
 * A message is a `wire_header` and a body. Hot bodies have fixed layouts (below); control bodies are JSON documents
 * (UTF-8). A write's body is a `wire_command`, built by the client and kept as the log entry's body: nobody
 * re-serialises it. */
#ifndef SLUICE_WIRE_H
#define SLUICE_WIRE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "api/sluice_status.h"
#include "api/trace.h"

#define WIRE_MAGIC                  0x5753u /* "SW" */
#define WIRE_VERSION                1u
#define WIRE_VALUE_BYTES_MAX        (64u << 20)
#define WIRE_BODY_BYTES_MAX         (WIRE_VALUE_BYTES_MAX + (1u << 20))
#define WIRE_OPERATIONS_MAX         1024u
#define WIRE_KEY_BYTES_MAX          1024u /* of keys, prefixes and patterns */
#define WIRE_CONTENT_TYPE_BYTES_MAX 255u
#define WIRE_STORED_TYPE_BYTES_MAX  1457u      /* of a content type with labels: see stored_type.h */
#define WIRE_EVENT_BYTES_MAX        (1u << 20) /* of a value in a trigger pool: a watch carries no more */
#define WIRE_PAGE_BYTES                                                                                                \
    (256u << 10) /* list, history: a reply carries records up to this (at least one), then says MORE */

enum wire_type {
    /* client → node */
    WIRE_WRITE = 1, /* body: wire_command. Reply: one wire_record per operation, without values */
    WIRE_GET = 2,   /* body: a query (query/query.h). Reply: one wire_record with the value (or the range asked for) */
    WIRE_LIST = 3,  /* body: a query. Reply: wire_records */
    WIRE_HISTORY = 4, /* body: a query. Reply: wire_records */
    WIRE_TIME = 5, /* body: none. Reply: header.time is the shard leader's HLC, at or above all that it acknowledged; of
                      the map group: header.map_epoch is that of the newest map (older releases say STALE_MAP) */
    WIRE_WATCH = 6,  /* body: a query. Replies: WIRE_EVENT … until WIRE_CANCEL; a WIRE_REPLY ends it */
    WIRE_CANCEL = 7, /* ends the watch or stream with this request_id */
    WIRE_MAP = 8, /* body: none; header.map_epoch: what the client has. Replies with the cluster map (JSON) at once if
                     newer, and again with each change */
    WIRE_MAP_CHANGE = 9,     /* body: JSON {"change": …}; to the map group's leader. Reply: JSON */
    WIRE_STATUS = 10,        /* Reply: JSON, this node's status */
    WIRE_LAMBDA_CHECK = 11,  /* body: u32 config size, config JSON, wire_signed if the flag SIGNED is set, struct
                                lambda_limits if LIMITS is, shared object: tries it in a throw-away process. Reply: JSON
                                {"watches":[…],"isolation"?:"process","warning"?:…} or UNPROCESSABLE with the loader's
                                words; STALE_MAP while the node's map is older than header.map_epoch */
    WIRE_LAMBDA_STATUS = 12, /* body: name or empty. Reply: JSON: state and counters of lambdas on this node */
    WIRE_LAMBDA_LOG = 13,    /* body: name. WIRE_EVENTs with one text line each, until WIRE_CANCEL */
    WIRE_TRANSFER = 14, /* body: JSON {"shard"?, "from"?, "to"?}. Reply: JSON {"shards":[{"shard","from","to"}]}: those
                           that this node led and has begun to hand over */
    WIRE_LAMBDA_RUN = 15, /* node → node. body: wire_lambda_run. Runs the lambda on an event. Reply: OK and its effects;
                             UNPROCESSABLE and what it said: it has failed; anything else: it has not run to its end */
    WIRE_DIFFERENCE = 16, /* body: a query that names the version that the client has. Any node. Reply: OK and
                             a wire_record whose value is a patch of that version, with the flag PATCH, or without a
                             value where that is still the version; anything else: get it whole */
    WIRE_OUTBOX = 17,     /* body: u64 revision. Reply: the outbox that the entry left, or NOT_FOUND; see run.h */
    WIRE_PINS = 18,       /* body: none. Reply: the times that are pinned in the shard, each a u64; see retained.h */
    WIRE_RECOVER = 24,    /* body: JSON {"keep": [nodes], "generation"}; to one of those nodes, which starts a forced
                             recovery. Reply: JSON {"generation"} */
    WIRE_SCRUB = 25,      /* body: u64, not 0 to start a pass. Reply: JSON, this node's report */
    /* node → client */
    WIRE_REPLY = 64,
    WIRE_EVENT = 65, /* of a watch: wire_records; none: progress, header.time is the shard's closed time */
};

struct wire_header {
    uint16_t magic;
    uint8_t version;
    uint8_t type; /* enum wire_type */
    uint32_t body_size;
    uint64_t request_id; /* the client's, echoed; unique per link while in flight */
    uint64_t time;       /* sender's HLC: both sides merge it */
    uint64_t map_epoch;  /* the sender's cluster map */
    uint32_t shard;
    uint32_t status; /* replies: enum sluice_status; then the body is a UTF-8 text when it is not OK (a wire_record may
                        come with DELETED and CONDITION_FAILED instead: flag RECORD) */
    uint32_t flags;  /* WIRE_FLAG_… */
    uint32_t node;   /* replies: the sender; with NOT_LEADER: who leads, 0 unknown */
    uint64_t after;  /* requests: answer with nothing older than this HLC; 0 none. Replies: see query_range */
    uint32_t timeout_ms; /* requests */
    uint32_t body_crc;   /* WIRE_WRITE: CRC32C of the body, becomes the entry's body_crc; else 0 */
};
_Static_assert(sizeof(struct wire_header) == 64, "frozen layout");

#define WIRE_FLAG_MORE                                                                                                 \
    1u /* reply: further WIRE_REPLYs of this request follow (list and history: ask again with `after`/`from`) */
#define WIRE_FLAG_REPLAYED  2u  /* reply: the write had been applied before; this is its first answer */
#define WIRE_FLAG_STABLE    4u  /* read: any replica's stable prefix will do */
#define WIRE_FLAG_ADMIN     8u  /* request: keys below _sluice/ are allowed */
#define WIRE_FLAG_DELIVERED 16u /* write: answer when delivered. Reply: not durable yet */
#define WIRE_FLAG_RECORD    32u /* reply: status is not OK, and the body is a wire_record all the same */
#define WIRE_FLAG_CLOSED                                                                                               \
    64u /* event: the watch is caught up to header.time (progress). Reply by the object clock:                         \
           nothing that is still to come changes it */

#define WIRE_FLAG_ISOLATED 128u   /* lambda check: it is to run in a process of its own */
#define WIRE_FLAG_SIGNED   256u   /* lambda check: with a signature */
#define WIRE_FLAG_TRACES   512u   /* request: records may carry trace contexts */
#define WIRE_FLAG_LIMITS   4096u  /* lambda check: with limits */
#define WIRE_FLAG_LABELS   65536u /* request: records may carry labels */
/* List, history and range with values: a lost value gives a WIRE_RECORD_LOST instead of CORRUPT. */
#define WIRE_FLAG_LOST (1u << 24)

/* Both are texts that end with a zero byte. */
struct wire_signed {
    char name[256]; /* as which lambda the file was signed */
    char signature[96];
};
_Static_assert(sizeof(struct wire_signed) == 352, "frozen layout");

/* An event of header.shard, which whoever is asked has too, but for those of trigger pools. Followed by the lambda's
 * name, the key, the content type and the value (no longer than said, without padding). */
struct wire_lambda_run {
    uint64_t lambda;   /* its version */
    uint64_t epoch;    /* the shard's */
    uint64_t revision; /* 0: an event of a trigger pool; the others have neither content type nor value here */
    uint64_t version;  /* of the object */
    uint64_t time;
    uint64_t object_time;
    uint32_t operation;
    uint32_t value_size;
    uint16_t name_size;
    uint16_t key_size;
    uint16_t content_type_size;
    uint16_t reserved;
};
_Static_assert(sizeof(struct wire_lambda_run) == 64, "frozen layout");
/* One effect of the reply, in order. Followed by key, content type and value, then padding to 8. */
struct wire_lambda_effect {
    uint32_t key_size, content_type_size;
    uint64_t value_size;
    uint32_t remove, trigger; /* 0 or 1; neither: a put */
};
_Static_assert(sizeof(struct wire_lambda_effect) == 24, "frozen layout");

/* A refused WIRE_COMMAND_CLOSE_PREFIX may stop counting at this many versions. */
#define WIRE_PREFIX_COUNT_MAX 1000u

enum wire_command_kind {
    WIRE_COMMAND_WRITE = 1, /* puts and deletes, all or none */
    WIRE_COMMAND_CLOSE_PREFIX =
        2, /* operation[0].key is a pool prefix whose keys are refused from here on (STALE_MAP). The reply's
              record.version counts the versions under it: not 0 → refused with CONFLICT, nothing closed */
    WIRE_COMMAND_OPEN_PREFIX = 3, /* undoes it */
    WIRE_COMMAND_CURSOR = 4,  /* operation[0]: key is "lambda name", if_version the revision up to which this shard's
                                 events were handled (moves forward only) */
    WIRE_COMMAND_RETAIN = 5,  /* operation[0]: any key; the value is a wire_retain. A hold of a time of which something
                                 has gone already is refused with GONE */
    WIRE_COMMAND_RESTORE = 6, /* versions come back from a backup: operations are puts whose if_version is the version's
                                 number and whose value begins with a wire_restored. Each is made, or there already */
    WIRE_COMMAND_LATENESS = 7, /* the leader's own: operation[0].if_version is the pool's lateness in nanoseconds, by
                                  which object times are judged from here on; 0 none */
    WIRE_COMMAND_DEDUP = 8,    /* the leader's own, from cluster level 4: new idempotency keys go to the deduplication
                                  table from here on. A repetition only lets time pass */
    WIRE_COMMAND_CLOCK = 9, /* the leader's own, from cluster level 4: operation[0].if_version nanoseconds of the recent
                               past were clock steps or downtime, and do not age idempotency records. The first one
                               also makes the shard track future object times per key */
    WIRE_COMMAND_COMMIT = 10, /* from cluster level 4: a run's commit that writes nothing. operation[0]: any key */
    WIRE_COMMAND_FENCE = 11,  /* from cluster level 4: the shard refuses commits and cursors of the feed's earlier
                                 generations from here on. operation[0]: the key is the cursor's name; if_version is a
                                 shard to add to the feed's targets, or 0 */
    WIRE_COMMAND_FORGET = 12, /* the leader's own, from cluster level 5: a feed no longer exists. operation[0]: the key
                                 is one of its client IDs (8 bytes); if_version is the stamp of a map that lacks it */
};

/* What a shard keeps of its history from here on. Followed by the rules, then the times of holds (rising). */
struct wire_retain {
    uint8_t version; /* 1 */
    uint8_t kind;    /* enum wire_retain_kind */
    uint16_t flags;  /* WIRE_RETAIN_TOMBSTONES */
    uint16_t rule_count;
    uint16_t hold_count;
    uint64_t map_epoch; /* of the cluster map that names these holds */
};
_Static_assert(sizeof(struct wire_retain) == 16, "frozen layout");
/* From cluster level 4: there are new tombstones to drop, even if none has a higher number than those before. */
#define WIRE_RETAIN_TOMBSTONES 1u
enum wire_retain_kind {
    WIRE_RETAIN_RULES = 1, /* further rules; the holds are all that the map names: others that it could know go */
    WIRE_RETAIN_HOLD = 2   /* one more hold, no rules */
};
struct wire_retain_rule {
    uint64_t time; /* of each object's versions up to this time the newest `keep` stay, and all later ones */
    uint64_t keep;
};
_Static_assert(sizeof(struct wire_retain_rule) == 16, "frozen layout");
#define WIRE_RETAIN_RULES_MAX 8u
#define WIRE_RETAIN_HOLDS_MAX 64u

/* A write, then `operation_count` operations, 8-byte aligned. Origin: HLC of the first put of its pipeline, or 0. */
struct wire_command {
    uint8_t version;          /* 1, or 2 with a run header: see run.h */
    uint8_t kind;             /* enum wire_command_kind */
    uint16_t operation_count; /* 1 … WIRE_OPERATIONS_MAX */
    uint32_t size;            /* of the whole command, this struct included */
    uint64_t deadline;  /* HLC: refused with DEADLINE (certainly not applied) when the entry's time is beyond; 0 none */
    uint64_t client;    /* who sends, for exactly-once retries; 0 none */
    uint64_t sequence;  /* the client's, 1, 2, 3 … over all shards */
    uint64_t watermark; /* every sequence of the client below this was answered to it: forget them */
    uint8_t idempotency[16]; /* digest of (subject, method, key, Idempotency-Key); all zero: none */
    uint64_t
        request_digest; /* of body, conditions and query: another one is IDEMPOTENCY_MISMATCH. No key: the origin */
};
_Static_assert(sizeof(struct wire_command) == 64, "frozen layout");

/* A content type may be followed by the trace context of the change, and its size counts that too: whoever keeps types
 * keeps traces, and nothing is longer where there is none. The first byte of a trace is a zero, which no type has. */
_Static_assert(sizeof(struct sluice_trace) == 26 && offsetof(struct sluice_trace, version) == 0, "frozen layout");
/* NULL: there is none. */
static inline const struct sluice_trace *wire_trace(const char *type, size_t size)
{
    if (size < sizeof(struct sluice_trace) || type[size - sizeof(struct sluice_trace)] != '\0')
        return NULL;
    return (const struct sluice_trace *)(const void *)(type + size - sizeof(struct sluice_trace));
}
/* Of the type alone. */
static inline size_t wire_type_size(const char *type, size_t size)
{
    return wire_trace(type, size) == NULL ? size : size - sizeof(struct sluice_trace);
}

/* Of a type with this trace behind it (NULL: none), which is left out where there is no room. */
static inline size_t wire_traced_size(size_t type_size, const struct sluice_trace *trace)
{
    return trace != NULL && type_size + sizeof(*trace) <= WIRE_CONTENT_TYPE_BYTES_MAX ? type_size + sizeof(*trace)
                                                                                      : type_size;
}
/* Writes both to `at`, which has room for so many bytes. */
void wire_traced_put(uint8_t *at, const char *type, size_t type_size, const struct sluice_trace *trace);

/* Is the key one of the store's own? */
#define WIRE_INTERNAL_PREFIX "_sluice/"
static inline bool wire_key_internal(const char *key, size_t size)
{
    return size >= 8 && memcmp(key, WIRE_INTERNAL_PREFIX, 8) == 0;
}

enum wire_operation_kind {
    WIRE_PUT = 1,
    WIRE_DELETE = 2,
    WIRE_PATCH = 3 /* value: struct wire_delta, then the patch */
};
#define WIRE_IF_VERSION  1u /* the latest version is if_version (a tombstone or nothing does not match) */
#define WIRE_IF_ABSENT   2u /* nothing is there, or a tombstone */
#define WIRE_IF_PRESENT  4u /* something is there (If-Match: *) */
#define WIRE_OBJECT_TIME 8u /* object_time was given */
/* Flags of deletes, from cluster level 4. EXPIRED is the leader's own: where the condition fails, this operation alone
 * is skipped. PURGE also removes all earlier versions of the key, even a deleted one's; it is alone in its command. */
#define WIRE_EXPIRED 16u
#define WIRE_PURGE   32u
/* A flag of a command's only put or patch, from cluster level 4. If the command is refused, its idempotency key stays
 * unused, so that a copy or an append can try again with another command. */
#define WIRE_TENTATIVE 64u
/* A mirror's put or delete, from cluster level 4, with SLUICE_SOURCE_TIME_LABEL. CONDITION_FAILED: the key's latest
 * version has that source time or a later one. UNPROCESSABLE: it has an earlier one than if_version. */
#define WIRE_MIRRORED 128u

struct wire_operation {
    uint8_t kind;  /* enum wire_operation_kind */
    uint8_t flags; /* WIRE_IF_…, WIRE_OBJECT_TIME */
    uint16_t key_size;
    uint16_t content_type_size;
    uint16_t reserved;
    uint32_t value_size;
    uint32_t size; /* of the whole operation: this struct, key, content type, value, padding to 8 */
    uint64_t if_version;
    uint64_t object_time;
    /* key, content type, then (8-byte aligned) the value */
};
_Static_assert(sizeof(struct wire_operation) == 32, "frozen layout");

/* What stands before the object's bytes in the value of an operation of WIRE_COMMAND_RESTORE. */
struct wire_restored {
    uint64_t time; /* platform time that the version had; operation.object_time is the other one */
    uint64_t
        cut;        /* not 0: of its key this is the newest version at that time, and what was before it is not known.
                       0: nothing that happened since the last one is missing, and they come in the order of their times */
    uint32_t flags; /* WIRE_RESTORED_… */
    uint32_t reserved;
};
_Static_assert(sizeof(struct wire_restored) == 24, "frozen layout");
#define WIRE_RESTORED_TOMBSTONE 1u
#define WIRE_RESTORED_LATE      2u /* it has VERSION_LATE */

/* What a patch is written in. */
enum wire_codec {
    WIRE_CODEC_APPEND = 1, /* bytes that follow the value's */
    WIRE_CODEC_MERGE = 2,  /* JSON merge patch, RFC 7396 */
    WIRE_CODEC_ZSTD = 3,   /* a zstd frame whose prefix is the value, as `zstd --patch-from` writes it */
};
#define WIRE_CODEC_MAX WIRE_CODEC_ZSTD
/* The pool's own: a lambda's. Clients ask for it; what the log keeps is written in one of those above, or whole. */
#define WIRE_CODEC_LAMBDA 4
/* As pools name them: "append", "merge", "zstd"; NULL beyond. 0: no codec has that name. */
const char *wire_codec_name(unsigned codec);
unsigned wire_codec_named(const char *name);

/* A client asks for a patch; the shard's leader settles what comes of it on a named version, and says so in the entry:
 * whoever applies that need not have the value, and comes to the same end. */
enum wire_delta_state {
    WIRE_DELTA_ASKED = 0,   /* by a client; in an entry: there was nothing to patch */
    WIRE_DELTA_SETTLED = 1, /* the patch makes the value described of version `base` */
    WIRE_DELTA_WHOLE = 2,   /* not the patch but the whole value follows: the chain was long enough */
    WIRE_DELTA_REFUSED = 3, /* the patch does not fit version `base`; nothing follows */
};
#define WIRE_CHAIN_MAX 1024u

struct wire_delta {
    uint8_t codec;  /* enum wire_codec */
    uint8_t state;  /* enum wire_delta_state */
    uint16_t chain; /* asked: deltas that may build on one another, 0: the node's own bound. Settled: how many do, this
                       one included; version − chain holds the whole value */
    uint32_t bytes; /* what follows */
    uint32_t size;  /* settled: of the whole value; refused: enum sluice_status */
    uint32_t crc;   /* settled: CRC32C of the whole value */
    uint64_t base;  /* all but asked: the version that it builds on */
    uint64_t gathered; /* settled: bytes of the chain's deltas */
};
_Static_assert(sizeof(struct wire_delta) == 32, "frozen layout");

enum wire_pattern_kind { WIRE_PATTERN_KEY = 1, WIRE_PATTERN_PREFIX = 2, WIRE_PATTERN_GLOB = 3, WIRE_PATTERN_REGEX = 4 };

/* Of a watch: bounds of the time between two progress events. Whoever reads wants a sign of life each second. */
#define WIRE_PROGRESS_MS_MIN 10u
#define WIRE_PROGRESS_MS_MAX 1000u

#define WIRE_RECORD_TOMBSTONE 1u
#define WIRE_RECORD_VALUE     2u  /* carried_size bytes of value follow */
#define WIRE_RECORD_CREATED   4u  /* a write's: nothing, or a tombstone, was there before */
#define WIRE_RECORD_PATCH     16u /* the value is one, its content type says of which kind; see WIRE_DIFFERENCE */
#define WIRE_RECORD_LATE      8u  /* its object time was final already */
#define WIRE_RECORD_RESTORED  32u /* a restore brought it: its time is not that of its entry in the log */
#define WIRE_RECORD_HIDDEN    64u /* the cut or the label filter hides it; the client continues behind it */
/* The value is corrupt, and no replica could repair it. The record carries only the metadata. */
#define WIRE_RECORD_LOST 0x8000u

/* One version of one object, on its way to a client. Followed by key, content type, value, each record padded to 8
 * bytes. */
struct wire_record {
    uint16_t flags;
    uint16_t key_size;
    uint16_t content_type_size;
    uint16_t reserved;
    uint32_t value_size;   /* the object's */
    uint32_t carried_size; /* bytes of value here */
    uint32_t shard;
    uint32_t operation;
    uint64_t version; /* 0: an event of a trigger pool, which has no revision either */
    uint64_t revision;
    uint64_t epoch; /* of the shard */
    uint64_t time;
    uint64_t object_time;
};
_Static_assert(sizeof(struct wire_record) == 64, "frozen layout");

static inline size_t wire_pad(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

/* Checks of bytes that came from outside. On success the pointers borrow from `data`, which is 8-byte aligned.
 * On failure INVALID (or TOO_LARGE, VERSION) and `*why` is a static sentence. */
enum sluice_status wire_header_read(const void *data, size_t size, const struct wire_header **out,
                                    const char **why) SLUICE_MUST_CHECK;
/* Checks the whole command with all operations, keys included (text_key_error is the caller's: api knows no core/base).
 */
enum sluice_status wire_command_read(const void *data, size_t size, const struct wire_command **out,
                                     const char **why) SLUICE_MUST_CHECK;

struct wire_operation_view {
    const struct wire_operation *operation;
    const char *key;
    const char *content_type;
    const void *value;
};
size_t wire_operations_offset(const struct wire_command *command); /* where the first one begins */

/* A command of that kind, on the heap; free it. NULL: no memory. */
struct wire_command *wire_retain_command(const struct wire_retain *retain, const struct wire_retain_rule *rules,
                                         const uint64_t *holds);
/* Takes the value of its operation apart. */
enum sluice_status wire_retain_read(const void *data, size_t size, struct wire_retain *out,
                                    struct wire_retain_rule rules[WIRE_RETAIN_RULES_MAX],
                                    uint64_t holds[WIRE_RETAIN_HOLDS_MAX], const char **why) SLUICE_MUST_CHECK;

/* Checks what WIRE_COMMAND_RESTORE asks of the operations of a checked command. */
enum sluice_status wire_restore_read(const struct wire_command *command, const char **why) SLUICE_MUST_CHECK;
/* The head of a restored version's value; the operation is one of a command that wire_restore_read has checked. */
static inline const struct wire_restored *wire_restored(const struct wire_operation_view *view)
{
    return (const struct wire_restored *)view->value;
}

struct wire_record_view {
    const struct wire_record *record;
    const char *key;
    const char *content_type;
    const void *value;
};
/* Walks records in a reply: 1 a record, 0 the end, -1 malformed. */
int wire_record_next(const void *data, size_t size, size_t *offset, struct wire_record_view *out);

/* Sizes for building. The value of an operation starts at sizeof(wire_operation) + wire_pad(key + content type). */
static inline size_t wire_operation_value_offset(size_t key_size, size_t type_size)
{
    return sizeof(struct wire_operation) + wire_pad(key_size + type_size);
}
static inline size_t wire_operation_bytes(size_t key_size, size_t type_size, size_t value_size)
{
    return wire_operation_value_offset(key_size, type_size) + wire_pad(value_size);
}
static inline size_t wire_record_bytes(size_t key_size, size_t type_size, size_t value_size)
{
    return wire_pad(sizeof(struct wire_record) + key_size + type_size + value_size);
}

static inline size_t wire_operations_begin(const struct wire_command *command)
{
    return command->version == 1 ? sizeof(*command) : wire_operations_offset(command);
}

static inline struct wire_operation_view wire_operation_at(const struct wire_command *command, size_t offset)
{
    const uint8_t *at = (const uint8_t *)command + offset;
    const struct wire_operation *operation = (const struct wire_operation *)(const void *)at;
    const char *key = (const char *)(operation + 1);
    return (struct wire_operation_view){
        .operation = operation,
        .key = key,
        .content_type = key + operation->key_size,
        .value = at + wire_operation_value_offset(operation->key_size, operation->content_type_size),
    };
}

/* A checked command has at least one. */
static inline struct wire_operation_view wire_operation_first(const struct wire_command *command)
{
    return wire_operation_at(command, wire_operations_begin(command));
}

/* Walks the operations of a checked command: start with *offset = 0; false at the end. */
static inline int wire_operation_next(const struct wire_command *command, size_t *offset,
                                      struct wire_operation_view *out)
{
    if (*offset == 0)
        *offset = wire_operations_begin(command);
    if (*offset >= command->size)
        return 0;
    *out = wire_operation_at(command, *offset);
    *offset += out->operation->size;
    return 1;
}

#endif
