/* What the files of this folder share. local__.h says how they report errors. */
#ifndef GATEWAY_MIRROR_MIRROR___H
#define GATEWAY_MIRROR_MIRROR___H

#include <pthread.h>

#include "gateway/mirror/local__.h"
#include "gateway/mirror/page.h"
#include "protocol/event_time/corrections.h"

#define HOLD_NS_DEFAULT    (NS_PER_S * 86400 * 7)
#define HOLD_BYTES_DEFAULT (UINT64_C(10) << 30)
#define GAPS_MAX           16u
#define PREFIX_BYTES       (MIRROR_PREFIX_BYTES_MAX + 2)

/* --- settings.c --- */

/* The "options" of an end. They borrow from that JSON object. */
struct settings {
    struct sluice_filter filter;
    struct sluice_labels labels;
    struct pattern *glob;                 /* NULL: all keys */
    uint64_t every_ns, one_in, bandwidth; /* 0: not set */
    uint64_t heartbeat_ns, hold_ns, hold_bytes;
    bool no_history;
    uint64_t wanted; /* no option: see watermark__wanted */
};
/* After success, call settings__free. */
bool settings__read(struct local_store *store, json_t *options, struct settings *out);
void settings__free(struct settings *self);
bool settings__has_key(const struct settings *self, const struct sluice_object *object);
/* Do the filters let this version through, apart from sampling? */
bool settings__accept(const struct settings *self, const struct sluice_object *object);
/* The same with `one_in`. `every_ns` is left to the caller. */
bool settings__select(const struct settings *self, const struct sluice_object *object);
/* Reads a folder as people type it, and ends it with a slash. */
bool settings__prefix(struct local_store *store, const json_t *object, const char *name, char out[PREFIX_BYTES]);

/* --- corrections.c --- */

/* Sources up to 0.7.0 stored this record: the last key whose marks the target could not take, and the level that
 * they needed. */
#define UNCORRECTED_KIND "uncorrected"

enum choice { SKIP, NAME_ONLY, SEND, WITHDRAW };
/* Revises the filters' choices for consecutive versions, and sets the range of each WITHDRAW. */
bool corrections__choose(struct local_store *store, const struct settings *settings,
                         const struct sluice_object *objects, size_t count, enum choice *choices,
                         struct withdrawn_range *ranges);
/* A revision that was itself mirrored names its target by a source time, which the next hop replaces. This names it by
 * its commit timestamp here. The object then borrows `labels`. */
bool corrections__retarget(struct local_store *store, struct sluice_object *object, struct stored_labels *labels);
void corrections__add_withdrawal(struct emit *records, const struct sluice_object *object, struct withdrawn_range range,
                                 size_t prefix_size);

/* --- source.c --- */

#define MIRROR_TOO_OLD "the target runs a release before 0.7.0; upgrade all its nodes and gateways"

/* `target` is its request or its state. An older target would take corrections for readings, so the mirror waits. */
bool source__may_send(struct local_store *store, const json_t *target);
/* Reads up to about `budget` bytes from page->to on, and advances that. The records go to `records`, which is empty. */
bool source__read(struct local_store *store, const struct map_mirror *end, const struct settings *settings,
                  size_t budget, struct page *page, struct emit *records);

/* --- watermark.c --- */

/* At a source: adds the watermark of its pools to the page, unless `wanted` is 0. */
bool watermark__read(struct local_store *store, const struct map_mirror *end, uint64_t wanted, struct page *page);
/* Does the target's pool of this version, whose key lacks the prefix, list the mirror as a source? */
bool watermark__is_source(const struct local_store *store, const struct map_mirror *end,
                          const struct sluice_object *version);
/* At a target, once the page's versions are stored. False: no memory. */
bool watermark__note(json_t *state, const struct page *page);
void watermark__forget(json_t *state);
/* The first event time that the target does not know to be final. 0: no pool lists the mirror as a source. */
uint64_t watermark__wanted(const struct local_store *store, const struct map_mirror *end, const json_t *state);
void watermark__report(struct local_store *store, const struct map_mirror *end, const json_t *state);

/* --- acknowledge.c --- */

/* By how much the recorded position of an idle mirror may trail the target's. */
uint64_t source__idle_ns(const struct map *map, const struct map_mirror *end);
/* Records the target's state, and lets retention remove what has arrived. */
bool source__acknowledge(struct local_store *store, const struct map_mirror *end, const json_t *state);

/* --- target.c --- */

/* Stores the page if it starts at the target's position, and returns the state; `bytes` may be empty. The state is
 *   position, history   where the mirror is, and the target's local__history
 *   versions, bytes     counters
 *   start, start_pools  the source time before which the history was incomplete, and in which pools
 *   gaps, gap_count     see gaps.c
 *   ahead               the most by which a source time exceeded the local time of its arrival; usually negative
 *   keep                listings delete no key whose latest version arrived by this local time
 *   upload              of the large version that is arriving
 *   final, next_final   the source's watermark as far as it has arrived, and one that waits for the position
 *   wanted              see watermark__wanted; it is not stored */
json_t *target__store(struct local_store *store, const struct map_mirror *end, struct slice bytes);
/* Sets "keep" to the present. The target may have the last copy of keys that a restored source lacks. */
bool target__keep(struct local_store *store, const char *name);
uint64_t state__closed(const json_t *state);

/* --- gaps.c --- */

/* Adds a pool of the source to the page's gap. */
void gaps__add_pool(const struct map *map, const struct map_mirror *end, const char *pool, uint64_t until,
                    struct page *page);
/* The known members of a gap that came from another cluster. */
json_t *gaps__checked_copy(const json_t *gap);
/* Adds the page's gaps, if any, to the target's state. False, here and below: no memory. */
bool gaps__note(json_t *state, const struct page *page);
/* The history that the source lacked from the start, as a new gap. */
json_t *gaps__start(const json_t *state);
bool gaps__set_start(json_t *state, const json_t *gap);
/* Adds "pools" and "lost" to the gap's entry in a status. */
bool gaps__describe(const json_t *gap, json_t *out);
/* May a read of this key or prefix of the source lack a version at that time? */
bool gaps__concern(const json_t *gap, uint64_t time_ns, const char *name, bool is_prefix);

/* --- writes.c --- */

/* Stores up to LOCAL_BATCH versions, whose keys lack the prefix. Those that are there already are skipped, and
 * only those with `late` can be late. */
bool writes__store(struct local_store *store, const char *prefix, const struct sluice_object *versions, size_t count);
/* Stores the chunk that a page has, and with the last one its version. NOT_FOUND: the state's upload has expired. */
bool writes__store_chunk(struct local_store *store, const struct map_mirror *end, const struct page *page,
                         json_t *state);

/* --- ends.c --- */

/* Adds or updates an end. The request has peer_prefix, options and resume, and "linked" if that is known of the other
 * end. `subject` is NULL in the cluster that runs the mirror. */
bool ends__open(struct local_store *store, const char *name, const char *prefix, bool target, const json_t *request,
                const char *subject);
/* Does a target feed another mirror, or does a source receive one? */
bool ends__linked(const struct local_store *store, const char *prefix, bool target);
/* May this cluster lack keys that it never deleted, after a restore or a forced recovery? */
bool ends__restored(const struct local_store *store);
/* What this cluster, as a target, tells its source: see struct settings. */
bool ends__is_foreign_name(const char *name);
bool ends__refuse_cycle(struct local_store *store);
/* May a new end have this prefix? */
bool ends__admits(struct local_store *store, const char *prefix, bool target, const json_t *request);
bool ends__close(struct local_store *store, const struct map_mirror *end);
/* MIRROR_CALL_TARGET and MIRROR_CALL_SOURCE. */
bool ends__serve(struct local_store *store, struct mirror_task *task);

/* --- admin.c, status.c, cuts.c: the other operations --- */

bool admin__put(struct local_store *store, struct mirror_task *task);
bool admin__delete(struct local_store *store, struct mirror_task *task);
bool status__get(struct local_store *store, struct mirror_task *task);
/* AGAIN: a site is behind. */
bool cuts__read(struct local_store *store, struct mirror_task *task);

/* Takes the document that answers the task. */
bool status__respond(struct mirror_task *task, json_t *document);
/* Lists the records of all ends. The caller frees the answer. */
struct sluice_answer *status__records(struct local_store *store);
/* One of them, or NULL; its object goes to `*object` unless `object` is NULL. */
json_t *status__record(const struct sluice_answer *records, uint64_t id, const char *kind,
                       const struct sluice_object **object);
void status__emit_metrics(struct local_store *store, const struct sluice_answer *records, struct emit *out);

/* --- search.c --- */

/* The search for the version that one key had at a source time. */
struct search {
    const struct sluice_object *latest; /* version 0: the key has none */
    uint64_t local_ns;                  /* whatever is later at the source arrived after this local time */
    const struct sluice_object *found;  /* the result, without its value; NULL: the key had no version */
    struct sluice_answer *owner;        /* of `found`, or NULL; the caller frees it, also after an error */
    /* Private. */
    uint64_t low, high, step, probe, through, high_ns;
    struct sluice_answer *pending;
};
bool search__run(struct local_store *store, uint64_t at_ns, struct search *searches, size_t count);

/* --- pump.c, supervisor.c --- */

/* A mirror that this gateway runs. */
struct runner {
    struct local_store store;
    struct map_mirror end;
    atomic_bool stop, ended;
    pthread_t thread;
    pthread_mutex_t lock; /* of `error` */
    char error[MIRROR_WHY_BYTES];
};
/* The thread of the runner at `arg`. */
void *pump__run(void *arg);

struct supervisor {
    uint64_t turn_ns; /* how long the last turn took */
    char holder[24];  /* names this gateway in leases */
    struct runner *runners[MIRROR_OWN_MAX];
    struct sluice_answer *records; /* as last read; NULL: never */
};
/* Renews and takes leases, and starts and stops runners. Call it every second. */
void supervisor__turn(struct supervisor *self, struct local_store *store);
void supervisor__deinit(struct supervisor *self);

#endif
