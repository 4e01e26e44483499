/* The lambda ABI, version 1: C, found by name, grows at its end.
 *
 * A lambda is a shared object that exports sluice_lambda_initialize and may export sluice_lambda_shutdown. The store
 * loads it while it runs, calls initialize, which registers watches, and from then on calls the callbacks for each
 * stable change that they match: per key in revision order, on worker threads (different keys at the same time, so a
 * closure shared between keys needs its own care). Its upload may ask for another order.
 *
 * A run is a transaction: put and remove are held back until the callback returns 0; a failed run leaves nothing. Reads
 * are pinned to the event's time. */
#ifndef SLUICE_LAMBDA_H
#define SLUICE_LAMBDA_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_LAMBDA_ABI 1u

/* What a lambda must export is exported even where it hides its symbols by default; printf's arguments are checked. */
#ifdef __GNUC__
#define SLUICE_LAMBDA_EXPORT __attribute__((visibility("default")))
#define SLUICE_LAMBDA_PRINTF __attribute__((format(printf, 2, 3)))
#else
#define SLUICE_LAMBDA_EXPORT
#define SLUICE_LAMBDA_PRINTF
#endif

/* Kinds of patterns. */
#define SLUICE_KEY    1
#define SLUICE_PREFIX 2
#define SLUICE_GLOB   3
#define SLUICE_REGEX  4
/* For host->watch, with the key of a resource that SLUICE_RESOURCE does not define. The callback gets no events and
 * cannot write: it calls host->resource to load that key ahead. It must not use an exclusive instance, which a run may
 * have. An older store refuses it, which a lambda can ignore. */
#define SLUICE_WARM_UP 64

/* Results of context calls: 0 or one of these (negative). */
#define SLUICE_LAMBDA_NOT_FOUND   (-1)
#define SLUICE_LAMBDA_INVALID     (-2)
#define SLUICE_LAMBDA_UNAVAILABLE (-3)
#define SLUICE_LAMBDA_DEADLINE    (-4)
#define SLUICE_LAMBDA_MEMORY      (-5)
#define SLUICE_LAMBDA_GONE        (-6)
#define SLUICE_LAMBDA_FORBIDDEN   (-7) /* outside its permissions; or put and remove with the placement "all" */

/* One version of one object. Memory belongs to the store and is valid until the callback returns. */
struct sluice_lambda_object {
    const char *key;          /* NUL-terminated */
    const char *content_type; /* NUL-terminated */
    const void *value;
    uint64_t size;
    uint64_t version;
    uint64_t revision;
    uint64_t time_ns; /* platform time */
    uint64_t object_time_ns;
    uint32_t shard;
    uint32_t deleted; /* 1: a tombstone */
};

/* What woke the callback; `object.value` is borrowed in place. A field beyond `size` does not exist in that store. */
struct sluice_event {
    uint32_t size;    /* sizeof of the store's own struct sluice_event */
    uint32_t attempt; /* 1, and more when an earlier run failed */
    struct sluice_lambda_object object;
    uint64_t timeout_ns; /* a run that takes longer has failed */
    /* W3C trace contexts, as the header `traceparent` has them: of the change, and of this run, which what it writes
     * carries on, and calls to the outside can. NULL: the change came without one. */
    const char *traceparent;
    const char *run_traceparent;
    /* The two times of the write from outside that started this event's pipeline, and how many lambda runs lie between
     * the two. With no hops, the event is its own origin. */
    uint64_t origin_time_ns, origin_object_time_ns;
    uint64_t hops;
    /* NULL for a change. Otherwise the registration whose timer is due, such as "timer silent". `object` then has the
     * timer's key, the time at which the run reads, and neither a value nor a version. */
    const char *timer;
    uint64_t window_start_ns, window_end_ns; /* of a window, whose end is exclusive; otherwise 0 */
    /* For the callback of on_all, one for each prefix. For that of on_results, the list and then one for each of its
     * names. An input that did not come in time has version 0, and its prefix or its key as `key`. */
    const struct sluice_lambda_object *inputs;
    uint64_t input_count;
    /* The labels of `object`: a `name=value` line for each, sorted by name, and a NUL. "" if it has none. */
    const char *labels;
    /* 1 if this process may have missed the previous run of the key, so that what its variables hold about the key is
     * absent or outdated. Also 1 for a replay, and 0 for a timer. */
    uint64_t arrived;
};

#define SLUICE_EVENT_ID_BYTES 33u

/* Writes the event's ID as 32 hexadecimal digits and a NUL. It is the same in every retry and replay, on every node and
 * in every release, so the receiver of a call to the outside can drop duplicates. */
static inline void sluice_event_id(const struct sluice_event *event, char out[SLUICE_EVENT_ID_BYTES])
{
    const int timed = event->timer != NULL;
    const char *texts[2] = {event->object.key, timed ? event->timer : ""};
    /* Another leader closes the same window at another timestamp. */
    const uint64_t when = timed && event->window_end_ns != 0 ? event->window_end_ns : event->object.time_ns;
    const uint64_t prime = 0x100000001b3u;
    uint64_t hash = 0xcbf29ce484222325u; /* FNV-1a */
    unsigned i;
    for (i = 0; i < 2; i++) {
        do
            hash = (hash ^ (unsigned char)*texts[i]) * prime;
        while (*texts[i]++ != '\0');
    }
    hash = (hash ^ event->object.version) * prime;
    for (i = 0; i < 32; i++)
        out[i] = "0123456789abcdef"[((i < 16 ? when : hash) >> (60 - i % 16 * 4)) & 15];
    out[32] = '\0';
}

struct sluice_context; /* one run; valid until the callback returns, on its thread alone */

/* Returning other than 0, or running past the deadline, is a failure: retried with back-off, then parked with its error
 * visible. */
typedef int (*sluice_callback)(struct sluice_context *context, const struct sluice_event *event, void *closure);
/* The same for `count` events, at least one. */
typedef int (*sluice_batch_callback)(struct sluice_context *context, const struct sluice_event *const *events,
                                     size_t count, void *closure);

/* For list, history and snapshot; return other than 0 to stop early. `object->value` is NULL in list and history
 * without values. */
typedef int (*sluice_visit)(void *arg, const struct sluice_lambda_object *object);

/* Kinds of time queries. The first two need SLUICE_QUERY_EVENT_TIME, and never show a deletion. */
#define SLUICE_QUERY_AT      1u /* the version with the highest event time up to time_ns */
#define SLUICE_QUERY_NEAREST 2u /* the version nearest to time_ns within tolerance_ns; of two, the earlier */
#define SLUICE_QUERY_RANGE   3u /* the versions from from_ns to to_ns, the oldest first, deletions too */
/* The pools whose lost past this run's listings and ranges have met: one object for each that begins with `key`, with
 * the pool's prefix as its key. No limit, and no flag but SLUICE_QUERY_KEEP. */
#define SLUICE_QUERY_LOST_POOLS 4u
#define SLUICE_QUERY_SERIES     5u /* see struct sluice_series_query */
/* One object without a value, whose `size` is the event_time_unit of the key's pool in nanoseconds, or 0. No flags. */
#define SLUICE_QUERY_TIME_UNIT 6u
/* No object and no flags. From now on, this run's listings and ranges leave out a pool whose past is lost, and corrupt
 * values, instead of failing with SLUICE_LAMBDA_GONE. */
#define SLUICE_QUERY_ALLOW_PARTIAL 7u
/* Their flags. */
#define SLUICE_QUERY_EVENT_TIME 1u  /* by event time; otherwise by commit timestamp */
#define SLUICE_QUERY_PREFIX     2u  /* `key` is a prefix: for AT, and for an ascending RANGE by commit timestamp */
#define SLUICE_QUERY_DESCENDING 4u  /* RANGE: the newest first */
#define SLUICE_QUERY_VALUES     8u  /* otherwise `value` is NULL */
#define SLUICE_QUERY_KEEP       16u /* objects stay valid until the callback returns; at most 64 MiB in one run */
#define SLUICE_QUERY_LABELS     32u /* `content_type` continues with a newline and the labels, as an event has them */
#define SLUICE_QUERY_KNOWN      64u /* RANGE by event time: ignores writes and corrections committed after time_ns */
#define SLUICE_LAMBDA_MORE      1   /* a result of host->query with a position */

/* How far a query has come. All zero at first. */
struct sluice_query_position {
    uint64_t opaque[320];
};
struct sluice_query {
    uint32_t size; /* sizeof(struct sluice_query) */
    uint32_t kind;
    uint32_t flags;
    uint32_t reserved;
    const char *key;
    uint64_t time_ns, tolerance_ns;
    uint64_t from_ns, to_ns; /* inclusive; 0: no bound */
    uint64_t limit;          /* 0: all */
    /* For iterators. If it is not NULL, a call visits one page, which may be empty, and returns SLUICE_LAMBDA_MORE if
     * the same call should be made again. */
    struct sluice_query_position *position;
};

/* Statistics of a key's numbers for each step of time. The value of each visited object is an array of
 * struct sluice_lambda_step, without the empty steps. */
struct sluice_series_query {
    /* `size` is that of the whole struct. It takes from_ns, to_ns, SLUICE_QUERY_EVENT_TIME and no limit. If time_ns is
     * not 0, later commits are ignored. */
    struct sluice_query query;
    uint64_t step_ns;   /* 0: the blocks of REST's /v1/columns instead, which need SLUICE_QUERY_VALUES for values */
    uint64_t origin_ns; /* a time at which a step starts */
    char member[256];   /* a name or a JSON pointer; empty: the value itself */
};
struct sluice_lambda_step {
    int64_t start_ns;
    uint64_t count, skipped;                 /* numbers, and other values */
    double min, max, sum, mean, first, last; /* without a number, `sum` is 0 and the others are NaN */
};

/* What a delta codec is asked. Memory belongs to the store and is valid until the function returns. */
struct sluice_delta {
    uint32_t size; /* sizeof of the store's own struct sluice_delta */
    uint32_t reserved;
    const char *key, *content_type; /* of the object; NUL-terminated */
    const void *value;              /* the object's value, or of a diff: the one that the reader has */
    uint64_t value_size;
    const void *other; /* the patch, or of a diff: the object's later value */
    uint64_t other_size;
};

/* Hands what it makes to host->give and returns 0. Anything else: the patch does not fit the value (host->fail says
 * why, which the client is told), or there is no patch that leads from one value to the other. A function of what it is
 * given alone: there are no reads of the store, no put and no remove. Any thread. */
typedef int (*sluice_delta_function)(struct sluice_context *context, const struct sluice_delta *delta, void *closure);

/* Flags of a write. */
#define SLUICE_LAMBDA_IF_ABSENT  1u
#define SLUICE_LAMBDA_IF_PRESENT 2u
#define SLUICE_LAMBDA_REMOVE     4u
#define SLUICE_LAMBDA_TRIGGER    8u /* an event of a trigger pool, without conditions */
/* Patch formats. */
#define SLUICE_LAMBDA_APPEND 1u
#define SLUICE_LAMBDA_MERGE  2u /* JSON merge patch */
#define SLUICE_LAMBDA_ZSTD   3u
#define SLUICE_LAMBDA_CUSTOM 4u /* that of the pool's delta codec */

/* A put, patch or remove with options. Fields that are zero have no effect. */
struct sluice_lambda_write {
    const char *key;
    const void *value;
    uint64_t size;
    const char *content_type; /* a patch leaves the object's as it is */
    uint64_t object_time_ns;  /* the event time */
    uint64_t if_version;      /* the object's latest version must be this one */
    uint32_t flags;
    uint32_t patch; /* the value is a patch in this format */
    /* `name=value` lines, such as an event's labels. A patch without labels keeps the object's, and one with labels
     * replaces them all. */
    const char *labels;
};

/* What a resource's loader is given, and what it returns. A field beyond `size` does not exist in that store. */
struct sluice_load {
    uint32_t size;
    uint32_t device_index; /* the number in the device's name */
    const char *device;    /* to load on: "cpu", or a name such as "cuda:0" */
    uint64_t timeout_ns;   /* a load that takes longer has failed */
    /* The value is read-only, and valid until the unload. The rest is valid until the loader returns. */
    struct sluice_lambda_object object;
    /* Keeps the value. A loader that is done with the bytes sooner sets it to NULL, and calls host->unpin itself. */
    void *pin;
    void *loaded;     /* result: what runs get */
    uint64_t bytes;   /* result: its memory on the device, for the budget; the object's size at first */
    char error[1024]; /* result: why the loader fails */
    /* If the object is a folder, where its files are; else NULL. They are read-only, and stay until the unload. The
     * text is kept by `pin`. A folder's value is empty, and `bytes` left at 0 means the size of its archive. */
    const char *path;
    uint32_t threads; /* that the model should compute with: this sandbox's share of the cores, or 1 in-process */
};

#define SLUICE_RESOURCE_EXCLUSIVE 1u /* runs do not share an instance at the same time; the store loads several */

/* An object that is loaded once and used by many runs, such as a model. The store knows a resource by the address of
 * this struct, so make it static, or keep it in the lambda's state. */
struct sluice_resource {
    uint32_t size; /* sizeof(struct sluice_resource) */
    uint32_t flags;
    const char *key;    /* NULL: each run names one */
    const char *device; /* kinds or names, the preferred one first: "cuda,cpu". NULL: "cpu" */
    /* Runs on the thread of the run that asks, and must not use that run's context. Returns 0, or else cleans up. */
    int (*load)(struct sluice_load *load, void *closure);
    /* Optional. Any thread, once no run uses `loaded`, and before shutdown. A process that is killed skips it. */
    void (*unload)(void *loaded, void *closure);
    void *closure;
};

/* Defines a static resource whose key is loaded before a process gets events, and when it changes. For C, at file
 * scope:
 *
 *     SLUICE_RESOURCE(model, .key = "models/gate", .load = load, .unload = unload);
 *
 * Initialize may still set its fields. An older store loads it in the first run that asks. */
#define SLUICE_RESOURCE(name, ...)                                                                                     \
    static struct sluice_resource name = {.size = sizeof(struct sluice_resource), __VA_ARGS__};                        \
    __attribute__((constructor)) static void sluice_declare_##name(void)                                               \
    {                                                                                                                  \
        static struct sluice_declared sluice_link = {&(name), NULL};                                                   \
        sluice_link.next = sluice_lambda_resources;                                                                    \
        sluice_lambda_resources = &sluice_link;                                                                        \
    }                                                                                                                  \
    __attribute__((weak, visibility("default"))) struct sluice_declared *sluice_lambda_resources
struct sluice_declared {
    const struct sluice_resource *resource;
    struct sluice_declared *next;
};
extern struct sluice_declared *sluice_lambda_resources;

/* The result of host->resource. It is valid until the callback returns, and `error` until the run's next call. */
struct sluice_loaded {
    void *loaded;
    uint64_t version;  /* of the object */
    const char *error; /* why the call failed; NULL if it did not */
    uint64_t load_ns;  /* the time that this call spent loading, by which the run's deadline has moved */
};

/* What the store offers. Every store from 0.7.0 on has the fields up to `for_event`. A later field exists only if it
 * ends within `size`. */
struct sluice_host {
    uint32_t abi; /* SLUICE_LAMBDA_ABI of the store */
    uint32_t size;
    void *self;

    /* Within initialize only: calls `callback` with `closure` for each stable change of a key that matches. 0, or
     * SLUICE_LAMBDA_INVALID for a bad pattern (see host->error). */
    int (*watch)(const struct sluice_host *host, int kind, const char *pattern, sluice_callback callback,
                 void *closure);
    /* Within initialize: says in words why it fails; shown to whoever uploads. */
    void (*error)(const struct sluice_host *host, const char *format, ...) SLUICE_LAMBDA_PRINTF;

    /* Within a callback. All reads answer as of the event's time, unless told otherwise: a version that came later is
     * not found, a time that lies later is invalid, so that a run that is repeated reads the same. Only `get` of a
     * key that the lambda gets and then puts returns the latest value, so that no update is lost. A deleted object is
     * not found; `out` then holds its tombstone
     * (`deleted`, `version`), else zeros. These three also read values over 64 MiB, within the load timeout instead of
     * the deadline: with the event's, 2,047 MiB per run, and in a sandbox memory_mib; SLUICE_LAMBDA_MEMORY beyond. */
    int (*get)(struct sluice_context *context, const char *key, struct sluice_lambda_object *out);
    int (*get_version)(struct sluice_context *context, const char *key, uint64_t version,
                       struct sluice_lambda_object *out);
    int (*get_at)(struct sluice_context *context, const char *key, uint64_t time_ns, struct sluice_lambda_object *out);
    /* The keys that begin with `prefix`, in their order, without values. What list, history and snapshot find is
     * gathered before it is visited: at most 64 MiB in one run, SLUICE_LAMBDA_MEMORY beyond. A visitor may read on. */
    int (*list)(struct sluice_context *context, const char *prefix, sluice_visit visit, void *arg);
    /* Versions of `key` up to the event's time, newest first, at most `limit`. */
    int (*history)(struct sluice_context *context, const char *key, uint32_t limit, int with_values, sluice_visit visit,
                   void *arg);
    /* Several keys at the event's time: `visit` once per key in the order given; a missing one has version 0. */
    int (*snapshot)(struct sluice_context *context, const char *const *keys, size_t count, sluice_visit visit,
                    void *arg);
    /* Effects; happen after the callback has returned 0. The bytes are copied, unless they are a whole output buffer
     * or a whole large value that the run was given. */
    int (*put)(struct sluice_context *context, const char *key, const void *value, uint64_t size,
               const char *content_type);
    int (*remove)(struct sluice_context *context, const char *key);
    int (*trigger)(struct sluice_context *context, const char *key, const void *value, uint64_t size,
                   const char *content_type);
    /* A line into the lambda's log (GET /v1/lambdas/NAME/log), at most 1,024 bytes. */
    void (*log)(struct sluice_context *context, const char *format, ...) SLUICE_LAMBDA_PRINTF;
    /* Adds to a counter of the lambda, shown with it and in /metrics. At most 64 names of at most 64 bytes. */
    void (*counter)(struct sluice_context *context, const char *name, int64_t delta);
    /* Why this run fails, in at most 2,047 bytes; shown with the parked event. */
    void (*fail)(struct sluice_context *context, const char *format, ...) SLUICE_LAMBDA_PRINTF;

    /* Like list and snapshot, at a time that is not after the event's. */
    int (*list_at)(struct sluice_context *context, const char *prefix, uint64_t time_ns, sluice_visit visit, void *arg);
    int (*snapshot_at)(struct sluice_context *context, const char *const *keys, size_t count, uint64_t time_ns,
                       sluice_visit visit, void *arg);
    /* Keeps all values that this run was or will be given, the event's too, beyond its end, until let_go is called with
     * what keep returned: once for each call, on any thread, after shutdown too. NULL when memory is out. */
    void *(*keep)(struct sluice_context *context);
    void (*let_go)(void *kept);
    /* For adapters, which run lambdas in other languages: the source text that was uploaded, with a NUL behind it. NULL
     * for a shared object. */
    const char *source;
    uint64_t source_size;
    /* Within initialize: makes the lambda a delta codec, for pools that name it. `apply` makes an object's next value
     * of the present one and a patch; `diff` (or NULL) makes the patch that leads from one value to another: it is
     * of use where `apply` comes to that value again, byte for byte. Both run in a process of their own, whatever the
     * lambda's isolation. 0, or SLUICE_LAMBDA_INVALID (see host->error). */
    int (*deltas)(const struct sluice_host *host, sluice_delta_function apply, sluice_delta_function diff,
                  void *closure);
    /* Within those: what was made, copied; at most 64 MiB. Called again, it begins anew. */
    int (*give)(struct sluice_context *context, const void *bytes, uint64_t size);
    /* Like log, but without a run: from any thread, from initialize until shutdown returns. */
    void (*print)(const struct sluice_host *host, const char *format, ...) SLUICE_LAMBDA_PRINTF;
    /* An effect, like put. Its shard evaluates the conditions when it applies it, after the run. If they fail, the
     * store skips this effect alone, logs that and counts it as refused. */
    int (*write)(struct sluice_context *context, const struct sluice_lambda_write *write);
    /* The lambda's state: durable values of at most 1 MiB, under names of 1 to 1,024 bytes, shared by all of its runs.
     * A run sees the latest values and its own changes, which are committed with its effects. If another run changes a
     * name first, this one is discarded and repeated. A run may use 256 names. `*value` has a NUL behind it and is
     * valid until the callback returns; with SLUICE_LAMBDA_NOT_FOUND it is NULL. */
    int (*state_get)(struct sluice_context *context, const char *name, const void **value, uint64_t *size);
    int (*state_put)(struct sluice_context *context, const char *name, const void *value, uint64_t size);
    int (*state_remove)(struct sluice_context *context, const char *name);
    /* A time query over the versions that the run's cut shows. Results are streamed, so there may be any number of
     * them: without SLUICE_QUERY_KEEP an object is valid only until `visit` returns. A visitor may read on. An error
     * can follow some visits. AT and NEAREST of one key return SLUICE_LAMBDA_NOT_FOUND if they visit nothing. */
    int (*query)(struct sluice_context *context, const struct sluice_query *query, sluice_visit visit, void *arg);
    /* An output buffer of at most 64 MiB, valid until the callback returns. Fill all of it: it starts with zeros or
     * with earlier output of this lambda. Putting the whole buffer does not copy it; do not change it after that. A
     * run's buffers and new values total at most 128 MiB. NULL beyond these limits, or when memory is out. */
    void *(*buffer)(struct sluice_context *context, uint64_t size);
    /* Keeps one value valid beyond the run without a copy, in either isolation, until unpin is called with the result:
     * once for each call, on any thread. `value` is an output buffer, or a value of 64 KiB or more from the event or
     * from a get. NULL if the store does not share this value: copy it then. The store copies an output buffer that is
     * still pinned when the run ends. */
    void *(*pin)(struct sluice_context *context, const void *value);
    void (*unpin)(void *pin);
    /* Within initialize, like watch. Each callback runs exactly once for what it is registered for, also across a
     * failover. Periods, sizes, steps and timeouts are from 10 ms to 366 days. */
    /* For the timers of this name: 1 to 64 of a-z A-Z 0-9 _ . - */
    int (*on_timer)(const struct sluice_host *host, const char *name, sluice_callback callback, void *closure);
    /* For each multiple of the period. The event's key is empty. */
    int (*every)(const struct sluice_host *host, uint64_t period_ns, sluice_callback callback, void *closure);
    /* For each event-time window of each matching key that has a version in it, once the pool's lateness has closed
     * it. Windows start at multiples of the step; 0 means the size. The callback reads the versions with `query`. */
    int (*on_window)(const struct sluice_host *host, int kind, const char *pattern, uint64_t size_ns, uint64_t step_ns,
                     sluice_callback callback, void *closure);
    /* Fan-in, at most one in a lambda. For each origin: when it has caused a write below each of 2 to 16 prefixes, or
     * `timeout_ns` after the first of those writes. */
    int (*on_all)(const struct sluice_host *host, const char *const *prefixes, size_t count, uint64_t timeout_ns,
                  sluice_callback callback, void *closure);
    /* Within a callback: sets, moves or cancels the timer of a registered name and a key (NULL: the event's). `due_ns`
     * is a timestamp. The change is committed with the run, and counts as one name of state. */
    int (*timer_set)(struct sluice_context *context, const char *name, const char *key, uint64_t due_ns);
    int (*timer_cancel)(struct sluice_context *context, const char *name, const char *key);
    /* Like watch, for a callback that takes several events at once: those of a batch that match, oldest first. The
     * manifest's `batch` says how many there can be. Reads are as of the batch's last event; see for_event. */
    int (*watch_batch)(const struct sluice_host *host, int kind, const char *pattern, sluice_batch_callback callback,
                       void *closure);
    /* The absolute path of the read-only folder that holds the files of the lambda's bundle. NULL if it is no bundle.
     */
    const char *directory;
    /* For adapters: the path of `source` within that folder, and the folder of the lambda's own packages or NULL. */
    const char *entry;
    const char *packages;
    /* Within a callback: what the resource's loader has made of the key's version at the run's cut. A NULL key means
     * the resource's own. The first run that needs a version loads it, under the load timeout instead of its deadline.
     * A run can use 64 resources. If the callback returns this call's error, the run fails with `out->error`. */
    int (*resource)(struct sluice_context *context, const struct sluice_resource *resource, const char *key,
                    struct sluice_loaded *out);
    /* Within a callback: moves the run's deadline by the time spent on rebuilding state for later runs, such as a video
     * decoder's. A run gets at most the node's cap of load_timeout_ms in total. SLUICE_LAMBDA_DEADLINE: that would be
     * exceeded, or the deadline has passed. */
    int (*extend_deadline)(struct sluice_context *context, uint64_t duration_ns);
    /* Within a callback: 1 if the result of the run's last query by event time is final, even if it found nothing; 0 if
     * a write that the pool's lateness still allows could change it. In a visitor, it is about the visited object. The
     * manifest's `wait_for` makes reads up to the event's own time final. */
    int (*last_read_final)(struct sluice_context *context);
    /* For adapters, whose libraries may write to memory that they should only read. Takes a pin from `pin` or from a
     * loader, which stays the caller's, and returns another that keeps `*bytes`: the same bytes, but writing to them
     * changes no stored value. Those of an output buffer fill it. A put stores what they are at the time of the call,
     * and copies them only if they have changed since this call or their first put. The context of a loader is NULL.
     * NULL if the store cannot do that for this value: copy it then. */
    void *(*copy_on_write)(struct sluice_context *context, void *pin, void **bytes);
    /* For adapters: 5 if the lambda was uploaded before 0.6.0, so that its values and times may be ambiguous. Else 6.
     */
    uint64_t conventions;
    /* Like `every`, once a day at a time such as "06:00" or "23:59:30". The zone is a name of tzdata, such as
     * "Europe/Berlin", or an offset such as "+01:00". If its clocks skip the time, the callback runs when they jump. If
     * they show it twice, it runs the first time. */
    int (*daily)(const struct sluice_host *host, const char *time, const char *time_zone, sluice_callback callback,
                 void *closure);
    /* A fan-in like on_all, for a number of results that varies. A list is an object below `lists`: a JSON array of up
     * to 1,024 names, or a JSON object with such members. The callback runs once for each list: when the list's origin
     * has caused a write to `results` + NAME for every name, or `timeout_ns` after the list. */
    int (*on_results)(const struct sluice_host *host, const char *lists, const char *results, uint64_t timeout_ns,
                      sluice_callback callback, void *closure);
    /* Within a callback of watch_batch: works for one of its events from now on, or with NULL for the whole batch
     * again. Reads then have that event's cut, and writes its origin. After a write without an event, all events run
     * one by one. SLUICE_LAMBDA_INVALID: the run has no such event. */
    int (*for_event)(struct sluice_context *context, const struct sluice_event *event);
};

/* Exported by every lambda. `config_json` is the manifest's `config` ("{}" without one). `*state` is handed to
 * shutdown. Return 0, or anything else to refuse. */
SLUICE_LAMBDA_EXPORT int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json,
                                                  void **state);
/* Optional: the lambda is being unloaded; no callback runs any more. */
SLUICE_LAMBDA_EXPORT void sluice_lambda_shutdown(void *state);
/* Optional: `const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;` lets a store that is older than the header say so,
 * instead of handing over an interface that lacks the end. */
SLUICE_LAMBDA_EXPORT extern const uint32_t sluice_lambda_abi;

/* --- Time queries for one object ------------------------------------------------------------------------------------
 * Not part of the ABI. As with host->get, the object is valid until the callback returns. */

static inline int sluice_query_take(void *out, const struct sluice_lambda_object *object)
{
    *(struct sluice_lambda_object *)out = *object;
    return 0;
}

static inline int sluice_query_one(const struct sluice_host *host, struct sluice_context *context, uint32_t kind,
                                   const char *key, uint64_t time_ns, uint64_t tolerance_ns,
                                   struct sluice_lambda_object *out)
{
    const uint32_t flags = SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_VALUES | SLUICE_QUERY_KEEP;
    const struct sluice_query query = {sizeof(query), kind, flags, 0, key, time_ns, tolerance_ns, 0, 0, 0, NULL};
    return host->query(context, &query, sluice_query_take, out);
}

static inline int sluice_get_by_event_time(const struct sluice_host *host, struct sluice_context *context,
                                           const char *key, uint64_t time_ns, struct sluice_lambda_object *out)
{
    return sluice_query_one(host, context, SLUICE_QUERY_AT, key, time_ns, 0, out);
}

/* Refuses a tolerance below 0.1 ms around a date, unless it is 0: such a number was meant in another unit.
 * sluice_query_one takes any tolerance. */
static inline int sluice_get_nearest(const struct sluice_host *host, struct sluice_context *context, const char *key,
                                     uint64_t time_ns, uint64_t tolerance_ns, struct sluice_lambda_object *out)
{
    if (tolerance_ns > 0 && tolerance_ns < 100000 && time_ns >= UINT64_C(10000000000000000)) {
        host->log(context, "nearest: a tolerance of %u ns is refused; give nanoseconds, such as 2000000000 for 2 s",
                  (unsigned)tolerance_ns);
        return SLUICE_LAMBDA_INVALID;
    }
    return sluice_query_one(host, context, SLUICE_QUERY_NEAREST, key, time_ns, tolerance_ns, out);
}

/* See SLUICE_QUERY_ALLOW_PARTIAL. */
static inline int sluice_allow_partial_reads(const struct sluice_host *host, struct sluice_context *context)
{
    const struct sluice_query query = {sizeof(query), SLUICE_QUERY_ALLOW_PARTIAL, 0, 0, "", 0, 0, 0, 0, 0, NULL};
    return host->query(context, &query, sluice_query_take, NULL);
}

/* --- Typed objects --------------------------------------------------------------------------------------------------
 * Not part of the ABI: these functions are compiled into the lambda. */

/* How values of a type lie in the store. Its name is the objects' Content-Type, so what was put with a codec in C is
 * read with the one of that name in C++ (sluice::codec) and in Python (a class with type, encode and decode). */
struct sluice_codec {
    const char *type; /* "application/vnd.farm.reading" */
    /* Writes no more than `room` bytes and returns how many the value takes, as snprintf does; negative: it is none. */
    int64_t (*encode)(const void *value, void *bytes, uint64_t room);
    /* 0, or anything else for bytes that are no such value. */
    int (*decode)(const void *bytes, uint64_t size, void *value);
};

static inline char sluice_codec_lower(char letter)
{
    return (char)(letter >= 'A' && letter <= 'Z' ? letter + 32 : letter);
}

/* Is the object of this type? Neither case nor what follows a semicolon counts. */
static inline int sluice_codec_is(const struct sluice_codec *codec, const struct sluice_lambda_object *object)
{
    const char *own = codec->type, *its = object->content_type;
    if (object->deleted != 0 || its == NULL)
        return 0;
    while (*own != '\0' && *own != ';' && *own != ' ' && sluice_codec_lower(*own) == sluice_codec_lower(*its)) {
        own++;
        its++;
    }
    while (*its == ' ')
        its++;
    return (*own == '\0' || *own == ';' || *own == ' ') && (*its == '\0' || *its == ';');
}

/* 0 with the value, or SLUICE_LAMBDA_NOT_FOUND for a tombstone, SLUICE_LAMBDA_INVALID for what is no such value. */
static inline int sluice_codec_decode(const struct sluice_codec *codec, const struct sluice_lambda_object *object,
                                      void *value)
{
    if (object->deleted != 0)
        return SLUICE_LAMBDA_NOT_FOUND;
    if (!sluice_codec_is(codec, object) || codec->decode(object->value, object->size, value) != 0)
        return SLUICE_LAMBDA_INVALID;
    return 0;
}

/* host->get, decoded. */
static inline int sluice_codec_get(const struct sluice_codec *codec, const struct sluice_host *host,
                                   struct sluice_context *context, const char *key, void *value)
{
    struct sluice_lambda_object object;
    int result = host->get(context, key, &object);
    return result != 0 ? result : sluice_codec_decode(codec, &object, value);
}

/* host->put of a value. */
static inline int sluice_codec_put(const struct sluice_codec *codec, const struct sluice_host *host,
                                   struct sluice_context *context, const char *key, const void *value)
{
    char small[1024], *bytes = small;
    int64_t size = codec->encode(value, small, sizeof(small));
    int result = SLUICE_LAMBDA_INVALID;
    if (size >= (int64_t)sizeof(small)) { /* snprintf wants room for a NUL */
        bytes = (char *)malloc((size_t)size + 1);
        if (bytes == NULL)
            return SLUICE_LAMBDA_MEMORY;
        size = codec->encode(value, bytes, (uint64_t)size + 1) == size ? size : -1;
    }
    if (size >= 0)
        result = host->put(context, key, bytes, (uint64_t)size, codec->type);
    if (bytes != small)
        free(bytes);
    return result;
}

/* --- Blocks of samples ----------------------------------------------------------------------------------------------
 * Not part of the ABI either. The format is that of NumPy's module numpy.lib.format. */

struct sluice_samples {
    double *values; /* count * channels numbers, of which channel c of sample i is values[i * channels + c]; free it */
    uint64_t count;
    uint64_t channels; /* 1 for a vector, and otherwise the array's columns */
    double rate;       /* samples a second, from a type such as "application/x-npy; rate=25600"; 0 if it has none */
    const char *error; /* after a failure: a constant text with the cause */
};

/* The value of a parameter of a content type, or NULL. `name` is in lower case. Labels can follow a newline. */
static inline const char *sluice_type_parameter(const char *type, const char *name)
{
    for (const char *at = type; *(at += strcspn(at, ";\n")) == ';';) {
        size_t same = 0;
        at += 1 + strspn(at + 1, " \t");
        while (name[same] != '\0' && name[same] == sluice_codec_lower(at[same]))
            same++;
        same += name[same] == '\0' ? strspn(at + same, " \t") : 0;
        if (same >= strlen(name) && at[same] == '=')
            return at + same + 1 + strspn(at + same + 1, " \t\"");
    }
    return NULL;
}

/* The value of a member of a .npy header, or "". */
static inline const char *sluice_npy_member(const char *header, const char *name)
{
    const char *at = strstr(header, name);
    return at == NULL ? "" : at + strlen(name) + strspn(at + strlen(name), "'\": ");
}

/* `type` is such as "<f4". */
static inline double sluice_npy_number(const unsigned char *bytes, const char *type)
{
    const unsigned size = (unsigned)(type[2] - '0');
    const uint64_t sign = UINT64_C(1) << (8 * size - 1);
    uint64_t bits = 0;
    for (unsigned i = 0; i < size; i++)
        bits = bits << 8 | bytes[type[0] == '>' ? i : size - 1 - i];
    if (type[1] != 'f')
        return type[1] == 'i' && (bits & sign) != 0 ? -(double)((~bits & (sign - 1)) + 1) : (double)bits;
    if (size == 8) {
        double wide;
        memcpy(&wide, &bits, sizeof(wide));
        return wide;
    }
    /* A half float is a float with a shorter exponent, whose bias is smaller by 112. */
    const uint64_t special = (bits & 0x7c00) == 0x7c00 ? 0x7f800000 : 0;
    const uint32_t word = (uint32_t)(size == 4 ? bits : (bits & sign) << 16 | (bits & 0x7fff) << 13 | special);
    float narrow;
    memcpy(&narrow, &word, sizeof(narrow));
    return size == 4 ? (double)narrow : (double)narrow * 0x1p112;
}

/* Sets the count and the channels from a shape such as "(1000,)" or "(1000, 3)". Returns 0 for any other. */
static inline int sluice_npy_shape(const char *at, struct sluice_samples *out)
{
    uint64_t sizes[2] = {0, 1};
    unsigned found = 0;
    if (*at++ != '(')
        return 0;
    for (char *end; found < 2 && *at >= '0' && *at <= '9'; at = end + strspn(end, "L, "))
        sizes[found++] = strtoull(at, &end, 10);
    out->count = sizes[0];
    out->channels = sizes[1];
    return found > 0 && *at == ')' && sizes[1] > 0;
}

static inline int sluice_samples_refuse(struct sluice_samples *out, int result, const char *error)
{
    memset(out, 0, sizeof(*out));
    out->error = error;
    return result;
}

/* Converts the numbers of a .npy value to doubles: a vector, or a row for each sample with a column for each channel.
 * Returns 0, or SLUICE_LAMBDA_NOT_FOUND for a tombstone, SLUICE_LAMBDA_INVALID or SLUICE_LAMBDA_MEMORY. After a failure
 * there is nothing to free. Any thread may call it. */
static inline int sluice_samples_decode(const struct sluice_lambda_object *object, struct sluice_samples *out)
{
    const unsigned char *bytes = (const unsigned char *)object->value;
    const char *content_type = object->content_type == NULL ? "" : object->content_type;
    const int invalid = SLUICE_LAMBDA_INVALID;
    char header[4096] = {0}, type[4] = {0}, *end;
    if (object->deleted != 0)
        return sluice_samples_refuse(out, SLUICE_LAMBDA_NOT_FOUND, "the object is deleted");
    if (bytes == NULL && object->size > 0)
        return sluice_samples_refuse(out, invalid, "the object was read without its value");
    if (object->size < 12 || memcmp(bytes, "\x93NUMPY", 6) != 0 || bytes[6] < 1 || bytes[6] > 3)
        return sluice_samples_refuse(out, invalid, "the value is not an uncompressed .npy file");
    const uint64_t length = (uint64_t)sluice_npy_number(bytes + 8, bytes[6] == 1 ? "<u2" : "<u4");
    const uint64_t start = length + (bytes[6] == 1 ? 10 : 12);
    if (start > object->size || length >= sizeof(header))
        return sluice_samples_refuse(out, invalid, "the .npy header is cut off, or longer than 4,095 bytes");
    memcpy(header, bytes + start - length, (size_t)length);

    const char *descr = sluice_npy_member(header, "descr");
    if (strcspn(descr, "'\"") == 3 && strchr("<>|", descr[0]) != NULL)
        memcpy(type, descr, 3);
    if (type[0] == '\0' || type[1] == ' ' || type[2] == ' ' ||
        strstr("b1 i1 i2 i4 i8 u1 u2 u4 u8 f2 f4 f8", type + 1) == NULL)
        return sluice_samples_refuse(out, invalid, "the array must hold integers or floats of up to 64 bits");
    if (!sluice_npy_shape(sluice_npy_member(header, "shape"), out))
        return sluice_samples_refuse(out, invalid, "the array must have the shape (samples,) or (samples, channels)");
    const uint64_t size = (uint64_t)(type[2] - '0'), total = (object->size - start) / size;
    if (total * size != object->size - start || total % out->channels != 0 || total / out->channels != out->count)
        return sluice_samples_refuse(out, invalid, "the size of the value does not match the array's shape");

    const char *rate = sluice_type_parameter(content_type, "rate");
    out->rate = rate == NULL ? 0 : strtod(rate, &end);
    if (rate != NULL && !(out->rate >= 1e-9 && out->rate <= 1e12 && strchr(";\n", end[strspn(end, "\" \t")]) != NULL))
        return sluice_samples_refuse(out, invalid, "the rate must be a number from 1e-9 to 1e12, as in rate=25600");
    out->error = NULL;
    out->values = (double *)calloc((size_t)total + 1, sizeof(double));
    if (out->values == NULL)
        return sluice_samples_refuse(out, SLUICE_LAMBDA_MEMORY, "there is not enough memory for the samples");
    const int by_column = *sluice_npy_member(header, "fortran_order") == 'T';
    for (uint64_t i = 0; i < total; i++) {
        const uint64_t place = by_column ? i % out->count * out->channels + i / out->count : i;
        out->values[place] = sluice_npy_number(bytes + start + i * size, type);
    }
    return 0;
}

#ifdef __cplusplus
}
#endif
#endif
