/* libsluice: the client library. Routes by the cluster map, follows leaders, retries with idempotency, resumes watches.
 *
 * A client belongs to one thread and is driven by it: sluice_process does what is due and calls back; sluice_fd,
 * sluice_arm and sluice_timeout_ns fit it into any event loop. Calls return at once; the answer comes by callback from
 * sluice_process, exactly once per call (also on failure, also at sluice_close: UNAVAILABLE or OUTCOME_UNKNOWN).
 * Callbacks may start further calls. sluice_wait drives it for programs without a loop. Pointers in requests are
 * borrowed during the call (copied where needed); pointers in answers are valid during the callback. */
#ifndef SLUICE_H
#define SLUICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/filter.h"
#include "api/sluice_labels.h"
#include "api/sluice_status.h"
#include "api/trace.h"

#ifdef __cplusplus
extern "C" {
#endif

struct sluice_client;
struct sluice_watch;
struct sluice_large;

/* PEM files for TLS with the nodes over tcp: all three, or none where the cluster has no TLS. Read by sluice_open, and
 * again for a new connection once they have changed; files that cannot be used are logged and ignored. */
struct sluice_tls {
    const char *ca;          /* whose certificates are accepted; the cluster's own */
    const char *certificate; /* ours, with its chain; for clients is enough (extended key usage) */
    const char *key;         /* its key, without a password */
};

struct sluice_options {
    size_t size;              /* sizeof(struct sluice_options) of the caller */
    const char *const *nodes; /* fabric addresses of some core nodes: "shm:NAME", "tcp:HOST:PORT", "verbs:HOST:PORT" */
    size_t node_count;
    uint32_t timeout_ms;    /* default of calls; 0: 5,000 */
    uint32_t in_flight_max; /* calls beyond are answered BUSY at once; 0: 4,096 */
    bool prefer_tcp;        /* ignore shm addresses in the map */
    struct sluice_tls tls;
    char *error; /* where sluice_open says why it failed, of error_size bytes; NULL: nowhere */
    size_t error_size;
    bool trust_verbs_network; /* verbs carries everything in the clear, tls or not; without this word a verbs address in
                                 `nodes` is refused, and those in the map are passed over */
    /* The ToS byte of links over verbs (4 * DSCP + ECN bits), up to 255; 0: the device's default. It is 64 bits wide so
     * that it lies beyond the padding of callers that were compiled without it. */
    uint64_t verbs_traffic_class;
};

/* Never waits: connecting goes on in the background, calls wait for it until their deadline. */
enum sluice_status sluice_open(const struct sluice_options *options, struct sluice_client **out) SLUICE_MUST_CHECK;
void sluice_close(struct sluice_client *client);
/* By default, a version's labels include marks such as `sluice/backdated` only as far as the limits of sluice_labels.h
 * allow. After this call, they include all marks, and can have 7 labels and 64 bytes more. */
void sluice_show_all_marks(struct sluice_client *client);

int sluice_fd(const struct sluice_client *client);
/* Before sleeping on the descriptor: false when there is work already. */
bool sluice_arm(struct sluice_client *client);
uint64_t
sluice_timeout_ns(const struct sluice_client *client); /* how long one may sleep; UINT64_MAX: until the descriptor */
void sluice_process(struct sluice_client *client);
/* Processes until *done is true or `timeout_ms` has passed; false then. */
bool sluice_wait(struct sluice_client *client, const volatile bool *done, uint32_t timeout_ms);

/* Shared immutable bytes. Fill the data of a fresh one before it is handed to anybody. */
struct sluice_value;
struct sluice_value *sluice_value_create(uint32_t size); /* NULL: no memory */
uint8_t *sluice_value_data(struct sluice_value *value);
struct sluice_value *sluice_value_ref(struct sluice_value *value);
void sluice_value_unref(struct sluice_value *value);

/* One version of one object. */
struct sluice_object {
    const char *key;
    size_t key_size;
    const char *content_type;
    size_t content_type_size;
    const struct sluice_trace *trace; /* of the write that made it; NULL: it came without one */
    const void *data;                 /* NULL where values were not asked for */
    size_t data_size;                 /* bytes at `data`: less than size where a range was asked for */
    struct sluice_value
        *value;       /* owns `data` when not NULL: ref it to keep the bytes beyond the callback, without a copy */
    uint64_t size;    /* of the whole value */
    uint64_t version; /* 0: an event of a trigger pool, which is stored nowhere */
    uint64_t revision;
    /* Epoch and version together stand for one value of the key. The epoch changes whenever version numbers start
     * again: after a restore, a pool removal, or a volatile pool's loss of memory. Compare it for equality only. Above
     * 1 it is part of the ETag. */
    uint64_t epoch;
    uint64_t time_ns;
    uint64_t object_time_ns;
    uint32_t shard;
    uint32_t operation;
    bool deleted;
    bool created;   /* a write's answer: nothing, or a tombstone, was there before */
    bool restored;  /* it came from a backup */
    bool late;      /* of a write: its object time was final already; of a read: a release before 0.8.0 stored it so */
    bool patch;     /* the data leads from sluice_get.since to this version; the content type is that of a PATCH */
    bool lost;      /* values were asked for, but this one is corrupt on all replicas and comes without data */
    uint8_t ranged; /* private, for sluice_range_position */
    /* Not NULL: the value exceeds 64 MiB, and only ranges of it come as data. See sluice_large.h. */
    const struct sluice_large *large;
    const char *labels; /* see sluice_labels.h; NULL: none */
    size_t labels_size;
};

/* A part of one pool's history that a range or a watch cannot deliver in full. */
enum sluice_gap_cause { SLUICE_GAP_RETENTION, SLUICE_GAP_MEMORY, SLUICE_GAP_PURGE, SLUICE_GAP_REMOVAL };
struct sluice_gap {
    const char *pool;            /* its prefix; empty: the root pool */
    uint64_t until_ns;           /* versions up to this time may be missing */
    enum sluice_gap_cause cause; /* RETENTION also stands for history that a restored backup lacked */
    bool deletes;                /* keys may have vanished, and no delete says so */
    bool unheld;                 /* no hold keeps the end of the range in this pool */
};

struct sluice_answer {
    enum sluice_status status;
    const char *detail; /* never NULL: what was expected, what came, what to do */
    const struct sluice_object *objects;
    size_t object_count;
    const char *const *prefixes; /* list with a delimiter */
    const size_t *prefix_sizes;
    size_t prefix_count;
    uint64_t at_ns;                /* of the cut: list, snapshot, range; else the answering shard's HLC */
    uint64_t from_ns;              /* range: from here on nothing is missing */
    const char *cursor;            /* list, history, range: next page; NULL: the end */
    const char *watch_cursor;      /* list, snapshot: a watch from here has no hole */
    const char *json;              /* control calls: the answer as the REST contract spells it */
    uint32_t retry_after_ms;       /* BUSY, UNAVAILABLE */
    bool replayed;                 /* an Idempotency-Key's first answer again */
    bool durable;                  /* writes: on the disks of a quorum; never in a volatile or trigger pool */
    bool fixed;                    /* reads by_object_time: nothing that is still to come can change this answer */
    uint64_t known_ns;             /* lists and snapshots by_object_time: of what had come by this platform time */
    const struct sluice_gap *gaps; /* range, list: one for each pool that lacks versions from this page on */
    size_t gap_count;
};
typedef void (*sluice_done)(void *arg, const struct sluice_answer *answer);

/* What all calls share. */
struct sluice_call {
    uint32_t timeout_ms; /* 0: the client's default; at most 60,000 */
    uint64_t after_ns;   /* answer with nothing older; 0 none */
    bool admin;          /* keys below _sluice/ are allowed */
};

enum sluice_operation_kind { SLUICE_PUT = 1, SLUICE_DELETE = 2, SLUICE_PATCH = 3 };
/* What a patch is written in. A pool may take some of them only: UNSUPPORTED_MEDIA. */
enum sluice_codec {
    SLUICE_CODEC_APPEND = 1, /* data follows the value */
    SLUICE_CODEC_MERGE = 2,  /* data is a JSON merge patch (RFC 7396) */
    SLUICE_CODEC_ZSTD = 3,   /* data is a zstd frame whose prefix is the value: `zstd --patch-from` */
    SLUICE_CODEC_LAMBDA = 4, /* data is in the format of the lambda that the pool's deltas name */
};
struct sluice_operation {
    enum sluice_operation_kind kind;
    const char *key;
    size_t key_size;
    const char *content_type;
    size_t content_type_size;
    const void *data; /* either data and data_size (copied) … */
    size_t data_size;
    struct sluice_value *value; /* … or a value (referenced), of which the first data_size bytes count; for a write of
                                   one operation it is never copied */
    uint64_t if_version;        /* with if_match */
    uint64_t if_epoch;          /* the epoch that came with if_version; 0: that number in any history */
    bool if_match;
    bool if_absent;  /* If-None-Match: * */
    bool if_present; /* If-Match: * */
    bool has_object_time;
    bool mirrored; /* only for the gateway's mirrors; leave it false */
    uint64_t object_time_ns;
    /* SLUICE_PATCH: the object keeps its content type. UNPROCESSABLE: it does not fit what is there; nothing has
     * changed. */
    enum sluice_codec codec;
    /* `name=value` lines, see sluice_labels.h. A patch without labels keeps the object's, and one with labels replaces
     * them all. A delete has none. */
    const char *labels;
    size_t labels_size;
};
/* Into which pools a write may go. In a trigger pool a put is an event: it is handed to who watches the key at that
 * moment, at most once, and the answer's object has version 0. It is sent again only while it was certainly not
 * dispatched; else the answer is OUTCOME_UNKNOWN. */
enum sluice_write_into {
    SLUICE_INTO_ANY = 0,
    SLUICE_INTO_STORED,  /* TRIGGER_POOL in a trigger pool */
    SLUICE_INTO_TRIGGER, /* METHOD_NOT_ALLOWED in all others */
};
struct sluice_write {
    struct sluice_call call;
    const struct sluice_operation *operations; /* of one shard; else CONFLICT, whose json lists each key's shard */
    size_t operation_count;
    const char *idempotency_key; /* NULL: none. Scope: subject, method, key */
    size_t idempotency_key_size;
    const char *subject; /* whose token; NULL: none */
    bool
        ack_delivered; /* may respond before the write is `durable`: see docs/reference/api.md, Early acknowledgement */
    enum sluice_write_into into;
    /* Kept with what is written, and given to who watches or reads it. NULL: none. Left out, without an error, while a
     * node of the cluster is of a release that knows no traces, and behind content types of more than 229 bytes: the
     * answer's objects tell. */
    const struct sluice_trace *trace;
};
void sluice_write(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg);

struct sluice_get {
    struct sluice_call call;
    const char *key;
    size_t key_size;
    uint64_t version;        /* 0: not by version */
    uint64_t at_ns;          /* 0: not by time */
    bool by_object_time;     /* at_ns is of the object clock, see below; 0: now */
    bool stable;             /* any replica's stable prefix */
    bool head;               /* no value */
    uint64_t offset, length; /* range; length 0: everything from offset */
    /* Not 0: the version that the caller has. Where a patch of that is much shorter than the value it is the answer
     * (see sluice_object.patch), and where it is still the version asked for there are no data. With neither head nor
     * range.
     */
    uint64_t since;
    uint64_t since_epoch; /* of that one; 0: the shard's first */
};
/* The object clock shows each key as its sensor saw it: at a time, the version with the highest object time up to then,
 * of several the highest version; one without an object time has its platform time. A version may come late or out of
 * order, so an answer can change until the pool's lateness has passed since at_ns: `fixed` tells. Reads do not wait for
 * that; where it has passed already, they are fixed. Pools without a lateness never say so.
 *
 * One object. DELETED comes with an object whose version is the tombstone's. RANGE where offset is at or beyond the
 * size. TOO_LARGE, with the object, where more than 64 MiB were asked for. */
void sluice_get(struct sluice_client *client, const struct sluice_get *request, sluice_done done, void *arg);

struct sluice_list {
    struct sluice_call call;
    const char *prefix;
    size_t prefix_size;
    char delimiter; /* 0 none */
    uint32_t limit; /* objects and prefixes together; 0: 1,000; at most 10,000 */
    const char *cursor;
    uint64_t at_ns;      /* 0: now */
    bool values;         /* then the timeout is for each step, as in a range */
    bool deleted;        /* tombstones too */
    bool by_object_time; /* at_ns is of the object clock */
    bool truncate;       /* as in a history */
    uint32_t pool;       /* 0: all that can hold such keys; else that pool alone: see sluice_pool_after */
    /* Only versions whose labels match, see sluice_labels.h. A page that has searched for half of the timeout ends
     * early, even without objects: go on while there is a cursor. */
    const char *label_filter;
    size_t label_filter_size;
    /* Only keys and groups that sort after this text, bytewise; a group that contains it is left out. UTF-8 of at most
     * 1,024 bytes. A cursor takes precedence. */
    const char *start_after;
    size_t start_after_size;
    /* If a pool that lies below the prefix no longer has that time, leave out what it cannot list, and name it in the
     * answer's `gaps`. The prefix's own pool still fails the listing. */
    bool gaps;
};
void sluice_list(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg);

struct sluice_history {
    struct sluice_call call;
    const char *key;
    size_t key_size;
    uint64_t version_from, version_to; /* inclusive; 0: open */
    uint64_t time_from_ns, time_to_ns; /* inclusive; 0: open */
    uint32_t limit;                    /* 0: 1,000; at most 10,000 */
    const char *cursor;
    bool descending;
    bool values;
    bool by_object_time; /* times and order are the object clock's; version_from and version_to are INVALID */
    bool truncate;       /* with values: a version over 64 MiB comes without data. Otherwise its page is TOO_LARGE. */
    const char *label_filter; /* as in a list */
    size_t label_filter_size;
};
void sluice_history(struct sluice_client *client, const struct sluice_history *request, sluice_done done, void *arg);

/* Versions of all keys under a prefix, deletes too, in the order of their platform times over all shards: what happened
 * between two times. A page has at most 8 MiB of values, or one version. The timeout is for each step towards the next
 * page, not for all of them: a rare prefix may take long to find, and large values to come. */
struct sluice_range {
    struct sluice_call call;
    const char *prefix;
    size_t prefix_size;
    uint64_t time_from_ns; /* inclusive; 0: all that is retained. GONE: something is missing from there on */
    uint64_t time_to_ns;   /* inclusive; 0: up to now */
    uint32_t limit;        /* 0: 1,000; at most 10,000 */
    const char *cursor;
    bool values;
    bool truncate; /* as in a history */
    /* Instead of GONE, all retained versions and the answer's `gaps`. Like `truncate`, it also lets `lost` versions
     * through. */
    bool gaps;
    uint32_t pool;            /* as in a list */
    const char *label_filter; /* only versions whose labels match, see sluice_labels.h */
    size_t label_filter_size;
};
void sluice_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg);
/* The cursor of a range up to `to_ns` that has come as far as this object, as text. Call it in the callback that
 * delivers the object. Like all cursors, it is refused with GONE once the history that it covers has changed. */
#define SLUICE_RANGE_POSITION_BYTES 80
void sluice_range_position(const struct sluice_client *client, const struct sluice_object *object, uint64_t to_ns,
                           char out[SLUICE_RANGE_POSITION_BYTES]);
/* The same, but this cursor does not notice a restore or a pool removal. */
#define SLUICE_RANGE_CURSOR_BYTES 64
void sluice_range_cursor(const struct sluice_object *object, uint64_t to_ns, char out[SLUICE_RANGE_CURSOR_BYTES]);

/* One version from a backup. Pointers are borrowed until `done`. */
struct sluice_version {
    const char *key;
    size_t key_size;
    const char *content_type;
    size_t content_type_size;
    const void *data;
    size_t data_size;
    uint64_t version;
    uint64_t time_ns, object_time_ns;
    uint64_t cut_ns; /* not 0: the key's newest version at that time; 0: one of a history without gaps, in its order */
    bool deleted;
    bool late;    /* as in sluice_object */
    bool ordered; /* it is not of a cut: it comes in its order, and versions up to cut_ns may be missing */
    bool delayed; /* with `late`: only because its pipeline lagged */
    const struct sluice_trace *trace; /* as in sluice_write */
    const char *labels;               /* as in sluice_operation */
    size_t labels_size;
};
/* Brings versions back with their numbers and times, those of a key in their order. Those that are there already are
 * passed over, so that a part may be repeated. CONFLICT: the key has other versions; the answer's object names it.
 * What came before it may be there then. Later calls of this client see them, at any replica; so do those of others
 * with the answer's at_ns as their call.after_ns. Needs call.admin. The call waits for a time or cut that is up to 3 s
 * ahead of the cluster's time, and refuses a later one with CONFLICT. */
void sluice_restore(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    size_t count, sluice_done done, void *arg);

struct sluice_snapshot {
    struct sluice_call call;
    const char *const *keys;
    const size_t *key_sizes;
    size_t key_count;
    const char *const *prefixes;
    const size_t *prefix_sizes;
    size_t prefix_count;
    uint64_t at_ns;      /* 0: now */
    bool by_object_time; /* at_ns is of the object clock: what all sensors saw at one instant, as far as it has come */
};
/* One consistent cut. Keys that have no version then are objects with version 0. At most 64 MiB of values: TOO_LARGE
 * beyond. */
void sluice_snapshot(struct sluice_client *client, const struct sluice_snapshot *request, sluice_done done, void *arg);

struct sluice_watch_options {
    int kind; /* 1 key, 2 prefix, 3 glob, 4 regex */
    const char *pattern;
    size_t pattern_size;
    const char
        *cursor; /* resume, or a time (RFC 3339, or nanoseconds since 1970): what came after it; NULL: from now */
    bool values;
    bool admin;                  /* see _sluice/ too */
    bool gaps;                   /* where a pool lacks versions, report that and continue */
    uint32_t progress_ms;        /* progress so often, from 10 to 60,000; 0: 1,000 */
    uint64_t buffer_bytes_max;   /* what may wait while paused before upstream is stopped (and resumed from the cursor
                                    later); 0: 1 MiB */
    struct sluice_filter filter; /* all zero: every change */
};
enum sluice_watch_event_type {
    SLUICE_WATCH_PUT,
    SLUICE_WATCH_DELETE,
    SLUICE_WATCH_PROGRESS, /* everything up to closed_ns was seen */
    SLUICE_WATCH_READY,    /* once: subscribed everywhere; events from now on are not missed */
    SLUICE_WATCH_END,      /* the last event: GONE, INVALID (bad pattern or cursor), EPOCH_LOST, or OK after
                              sluice_watch_stop */
};
struct sluice_watch_event {
    enum sluice_watch_event_type type;
    const struct sluice_object *object;
    const char *cursor; /* resume after this event; at most 512 bytes; NULL where there is none yet, and with events of
                           trigger pools, which can't be had again */
    uint64_t closed_ns;
    enum sluice_status status; /* END */
    const char *detail;
    const struct sluice_gap *gap; /* of a PROGRESS event, if the options ask for gaps; usually NULL */
};
typedef void (*sluice_watch_handler)(void *arg, const struct sluice_watch_event *event);
/* INVALID: bad pattern or cursor; `error` (256 bytes) says where. GONE, here or as the END event: the store was
 * restored, or a pool that the pattern covers was removed, since the cursor was made or while the watch ran. Shards are
 * in order each, and merged as they come. */
enum sluice_status sluice_watch_start(struct sluice_client *client, const struct sluice_watch_options *options,
                                      sluice_watch_handler handler, void *arg, struct sluice_watch **out,
                                      char *error) SLUICE_MUST_CHECK;
/* Stops at once; END is not reported; the pointer is invalid afterwards. Allowed within its handler. */
void sluice_watch_stop(struct sluice_watch *watch);
void sluice_watch_pause(struct sluice_watch *watch);
void sluice_watch_resume(struct sluice_watch *watch);

/* Pools one by one, by numbers that stay what they are: the live one after `pool` (0: the first one). 0: there is none,
 * or no answer has come yet. */
uint32_t sluice_pool_after(const struct sluice_client *client, uint32_t pool);

/* Control calls: JSON in, JSON out, as in the REST contract. A put keeps the members that it omits. */
void sluice_pool_put(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                     const char *policy_json, sluice_done done, void *arg);
/* Changes only the members that the policy names; null resets one. */
void sluice_pool_patch(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                       const char *policy_json, sluice_done done, void *arg);
void sluice_pool_delete(struct sluice_client *client, const struct sluice_call *call, const char *prefix, bool force,
                        sluice_done done, void *arg);
void sluice_pool_get(struct sluice_client *client, const struct sluice_call *call, const char *prefix /* NULL: all */,
                     sluice_done done, void *arg);
/* Holds: instants that retention keeps, in all pools. GONE: something of that time has gone already. `at_ns` 0: now; a
 * time to come is INVALID. */
void sluice_hold_put(struct sluice_client *client, const struct sluice_call *call, const char *name, uint64_t at_ns,
                     sluice_done done, void *arg);
void sluice_hold_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                        sluice_done done, void *arg);
void sluice_hold_get(struct sluice_client *client, const struct sluice_call *call, const char *name /* NULL: all */,
                     sluice_done done, void *arg);
/* Who may sign lambdas: see signature.h. `public_key` is PEM. CONFLICT: a lambda is there that it did not sign (with
 * the first key), or that it alone signed (when it goes and others stay). */
void sluice_lambda_key_put(struct sluice_client *client, const struct sluice_call *call, const char *name,
                           const char *public_key, sluice_done done, void *arg);
void sluice_lambda_key_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                              sluice_done done, void *arg);
void sluice_lambda_key_get(struct sluice_client *client, const struct sluice_call *call,
                           const char *name /* NULL: all */, sluice_done done, void *arg);
struct sluice_lambda_upload {
    struct sluice_call call;
    const char *name;
    const char *manifest_json; /* NULL: {} */
    struct sluice_value *file;
    size_t file_size;
};
void sluice_lambda_upload(struct sluice_client *client, const struct sluice_lambda_upload *request, sluice_done done,
                          void *arg);
void sluice_lambda_get(struct sluice_client *client, const struct sluice_call *call, const char *name /* NULL: all */,
                       sluice_done done, void *arg);
/* CONFLICT while a graph runs it, unless `force`: then its stages there go too, and the graph says which vertices have
 * lost their lambda. */
void sluice_lambda_delete(struct sluice_client *client, const struct sluice_call *call, const char *name, bool force,
                          sluice_done done, void *arg);
/* An upload with "canary" in its manifest is on trial: it has that share of the keys, and the version in service the
 * others. `share` is between 0 and 1; keys that the canary has it keeps when that is raised. Promoted, it has all keys;
 * dropped, none. NOT_FOUND: there is no canary. */
void sluice_lambda_canary(struct sluice_client *client, const struct sluice_call *call, const char *name, double share,
                          sluice_done done, void *arg);
void sluice_lambda_promote(struct sluice_client *client, const struct sluice_call *call, const char *name,
                           sluice_done done, void *arg);
void sluice_lambda_canary_drop(struct sluice_client *client, const struct sluice_call *call, const char *name,
                               sluice_done done, void *arg);
/* Another configuration for the file that is there: it is tried first, and becomes the next version. */
void sluice_lambda_configure(struct sluice_client *client, const struct sluice_call *call, const char *name,
                             const char *config_json, sluice_done done, void *arg);
/* Graphs: pipelines of lambdas, see graph.h for the document. All of it takes effect at once, or nothing. */
void sluice_graph_put(struct sluice_client *client, const struct sluice_call *call, const char *name,
                      const char *document_json, sluice_done done, void *arg);
void sluice_graph_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                         sluice_done done, void *arg);
void sluice_graph_get(struct sluice_client *client, const struct sluice_call *call, const char *name /* NULL: all */,
                      sluice_done done, void *arg);
/* "enable", "disable", "cancel-backfill"; "rollback": the version before, with its configuration, as the next version.
 */
void sluice_lambda_action(struct sluice_client *client, const struct sluice_call *call, const char *name,
                          const char *action, sluice_done done, void *arg);
/* Events that a lambda has parked, see its status. To replay one is to have it handled again, by the lambda as it is
 * now; to skip one takes it off the list. Answers {"name", "events"}: how many there were. NOT_FOUND: that one is not
 * parked. CONFLICT: it is being replayed, or it came from a trigger pool and can't be. */
struct sluice_lambda_parked {
    struct sluice_call call;
    const char *name;
    const char *key; /* NULL: all */
    size_t key_size;
    uint64_t version; /* 0: all of that key */
    bool skip;
};
void sluice_lambda_parked(struct sluice_client *client, const struct sluice_lambda_parked *request, sluice_done done,
                          void *arg);
/* A replay whose runs get other versions of resources than those at their cuts. `pins_json` maps each key to a version
 * or to "latest". UNPROCESSABLE: there is no such version. */
void sluice_lambda_replay_pinned(struct sluice_client *client, const struct sluice_lambda_parked *request,
                                 const char *pins_json, sluice_done done, void *arg);
/* The lambda's output: PUT events whose object's data is one line; stop with sluice_watch_stop. */
enum sluice_status sluice_lambda_log(struct sluice_client *client, const char *name, sluice_watch_handler handler,
                                     void *arg, struct sluice_watch **out) SLUICE_MUST_CHECK;
/* Nodes, shards, leaders, frontiers, lag. */
void sluice_cluster(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg);
/* Nodes come, go and are replaced: `change` is "node_add" {"node"?, "addresses"?}, "node_remove" {"node", "force"?} or
 * "node_replace" {"old", "new"?, "addresses"?}; NULL is {}. Answers {"node", "state", "shards_moving"} once the map
 * says so; the data follow. */
void sluice_node_change(struct sluice_client *client, const struct sluice_call *call, const char *change,
                        const char *json, sluice_done done, void *arg);
/* Forced recovery after a permanent loss of quorum: {"keep": [nodes], "generation"}, with the generation that
 * sluice_cluster shows. Writes that only other nodes stored are lost. Answers the new {"generation"} once it has begun.
 */
void sluice_recover(struct sluice_client *client, const struct sluice_call *call, const char *json, sluice_done done,
                    void *arg);
/* Moves the lead: {"shard"?, "from"?, "to"?}: of that shard or of all, where `from` leads, to `to` or any member.
 * Answers {"shards": [{"shard", "from", "to"}]} of those whose leaders have begun to hand over: none where everything
 * is so already, or `to` is no member. */
void sluice_transfer(struct sluice_client *client, const struct sluice_call *call, const char *json, sluice_done done,
                     void *arg);

/* Starts to send each node a heartbeat every second, until the client is closed. MEMORY is the only error. */
enum sluice_status sluice_monitor(struct sluice_client *client) SLUICE_MUST_CHECK;
/* Is the map known, and a majority of the nodes connected? After sluice_monitor, that majority must also have
 * responded, and the cluster must have shown a quorum, within the last 3 s. */
bool sluice_ready(const struct sluice_client *client);
/* Is at least one node connected and, after sluice_monitor, responding? */
bool sluice_reachable(const struct sluice_client *client);
/* The client's HLC: at or above everything that it has seen. */
uint64_t sluice_time_ns(const struct sluice_client *client);
/* An estimate of the cluster time, from the latest response and the monotonic time since. It does not depend on this
 * machine's wall clock, except before the first response. */
uint64_t sluice_now_ns(const struct sluice_client *client);
struct sluice_figures {
    uint64_t calls, retries, reconnects, in_flight;
    uint64_t triggers_missed; /* events of trigger pools for which a paused watch had no room */
};
void sluice_figures(const struct sluice_client *client, struct sluice_figures *out);

#ifdef __cplusplus
}
#endif
#endif
