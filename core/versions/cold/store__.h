/* The store's inside: queue, index thread, flush thread. Private to the files store*.c. */
#ifndef VERSIONS_STORE___H
#define VERSIONS_STORE___H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "core/base/system/queue.h"
#include "core/versions/cold/fetch.h"
#include "core/versions/cold/records.h"
#include "core/versions/cold/store.h"
#include "core/versions/hot/hot.h"
#include "core/versions/packed/packer.h"
#include "core/versions/trim/trim.h"
#include "core/versions/values/values.h"

#define STORE_BATCH_BYTES_MAX (4u << 20)
#define STORE_BATCH_ENTRIES   2048u
#define STORE_SMALL_BYTES     4608u /* of a body; a value of 4 KiB fits */
/* Written to RocksDB's memory since the last flush: then it is flushed, so that at most twice this waits in memory. */
#define STORE_FLUSH_BYTES (8u << 20)
/* Without room for upkeep, blocks are rewritten in portions of this size, and a reclaim frees the old ones after each.
 * A portion comes out of the reclaim's safety margins, so that it cannot be what prevents the reclaim. */
#define STORE_BORROWED_BYTES (1u << 20)
/* Nothing waits for the index, so after waking the thread lets a batch gather. */
#define STORE_GATHER_NS 64000000
/* The longest that an entry waits in the window. */
#define STORE_WINDOW_NS UINT64_C(1000000000)
/* So many bytes usually hold an entry's first key, and an item's version and facts. */
#define STORE_HEAD_BYTES 256u
/* Versions or facts that are sorted at a time. */
#define STORE_SORTED_MAX 32768u

/* Is it enough for a batch? Some more comes until the index thread runs. */
static inline bool store__gathered(uint64_t entries, uint64_t bytes)
{
    return entries >= STORE_BATCH_ENTRIES / 4 * 3 || bytes >= STORE_BATCH_BYTES_MAX / 2;
}

struct store_group {
    struct store_group *next;
    struct store *store;
    uint32_t group;
    uint64_t epoch;
    _Atomic uint64_t indexed;
    atomic_int sweep, floor_sweep; /* enum store_sweep */
    _Atomic uint64_t sweep_at_ns;  /* no pass begins before */
    atomic_uint generation;        /* see store__generation */
    bool generation_known;         /* the reactor's */
    /* Under the store's mutex. */
    uint64_t flushing; /* the flush under way covers up to here */
    uint64_t durable;
    bool news;
    bool erases; /* of a closing group: its data goes too */
    /* The index thread's. */
    uint64_t written, written_time;  /* in the batch that is being built */
    uint64_t ingested;               /* of snapshots, up to here; 0: nothing since the last batch */
    uint64_t marked;                 /* the last revision of a snapshot that a mark was made for */
    struct store_item *first, *last; /* its entries in the window */
    struct store_item *trailing;     /* the first of those that has no `ahead` */
    struct store_item *first_dedup, *last_dedup;
    uint64_t last_deduplicated;          /* the highest revision of those */
    uint64_t oldest_time;                /* of its versions in the window */
    uint64_t large_bytes;                /* its part of window_large_bytes */
    uint64_t highest;                    /* the store and the window have no later revision */
    uint64_t compact_upto, compact_gaps; /* a compaction that waits for the window; 0: none */
    uint64_t compacted;                  /* below, no entry without versions is left */
    bool touched;
    struct store_group *next_touched;
    struct hot_place swept;          /* the next object that a scan visits */
    uint64_t swept_written, pass_ns; /* `written` after the last pass, and the processor time of this one */
    struct schedule schedule;
    uint64_t schedule_bytes; /* its part of the store's sum */
    struct trim_group trim;
};

enum store_sweep { SWEEP_IDLE, SWEEP_RUNS, SWEEP_MORE, SWEEP_DONE };

/* Follows an item of this type. */
struct item_sweep {
    struct versions_retention retention;
    uint64_t floor; /* not 0: the versions of `key` below this number go, and nothing else */
    struct hot_place key;
    uint32_t scope, folders_size; /* the folders follow */
};

static inline struct scope_rules store__sweep_rules(const struct item_sweep *sweep)
{
    return (struct scope_rules){&sweep->retention, {sweep + 1, sweep->folders_size}, sweep->scope};
}

/* One version of an item's entry: its record is complete but for the checksum. */
struct item_made {
    struct cold_record record;
    uint64_t version;
    uint32_t key_size;
    bool stored; /* the index has it already */
};

/* Where an entry goes. */
enum item_form {
    FORM_RECORD, /* of its own */
    FORM_MOVED,  /* the same, while a block has its slot, and may own the revision's extent */
    FORM_TABLE,
    FORM_FILE,
    FORM_STORED, /* a block has it already */
};

enum item_type {
    ITEM_ENTRY,
    ITEM_INGEST,
    ITEM_DEDUP,
    ITEM_COMPACT,
    ITEM_SWEEP,
    ITEM_FINISH,
    ITEM_DISCARD,
    ITEM_REPAIR,
    ITEM_ERASE,
    ITEM_CLOSE,
    ITEM_BARRIER,
    ITEM_CALL,
    ITEM_TIDY,
    ITEM_TRIM,
    ITEM_FLUSH,
    ITEM_STOP
};

struct store_item {
    enum item_type type;
    struct store_group *group;
    struct store_item *next;        /* of the group, in a batch */
    const void *ahead, *ahead_body; /* of a later one, for prefetching */
    uint32_t body_size;
    bool *reached; /* ITEM_BARRIER, ITEM_ERASE, ITEM_FINISH, ITEM_REPAIR: set under the store's mutex when the index
                      thread has come here */
    struct entry entry;  /* one reference */
    uint64_t upto, gaps; /* ITEM_COMPACT; upto and time: ITEM_FINISH; entry.index to upto: ITEM_DEDUP */
    uint64_t held;       /* ITEM_INGEST, ITEM_FINISH: beyond this nothing of a snapshot was written */
    uint64_t time;
    const struct versions_fact *facts; /* ITEM_FINISH */
    struct slice stale;                /* ITEM_FINISH */
    uint32_t fact_count;
    uint64_t cost;            /* of memory */
    struct value_set *values; /* in value files, while its batch is being written; borrowed */
    bool defers_flush;        /* ITEM_FINISH */
    bool again;               /* the store may have the entry already */
    enum item_form form;
    uint32_t versions;              /* of the entry, with those that are stored already */
    uint32_t file_bytes;            /* FORM_FILE */
    struct value_place block_place; /* of the file block that it begins */
    uint32_t made_count;
    uint32_t facts_size;
    struct item_made made[]; /* then the facts: struct item_fact, name, value, each */
};

/* A window is larger than the processor's caches, and each walk over it would wait for memory at every item. */
static inline struct store_item *store__next(const struct store_item *item, size_t body_bytes)
{
    for (size_t at = 0; item->ahead != NULL && at < sizeof(*item) + STORE_HEAD_BYTES; at += 64)
        __builtin_prefetch((const char *)item->ahead + at);
    for (size_t at = 0; item->ahead_body != NULL && at < body_bytes; at += 64)
        __builtin_prefetch((const char *)item->ahead_body + at);
    return item->next;
}

static inline struct slice store__made_key(const struct store_item *item, const struct item_made *made)
{
    return (struct slice){item->entry.body->data + made->record.key_offset, made->key_size};
}

struct item_fact {
    uint32_t name_size, value_size;
    bool fresh;
};

/* A version or a fact of a batch, while those of its group are sorted. */
struct store_sorted {
    const uint8_t *name; /* a fact's value follows it */
    const struct store_item *item;
    uint32_t which; /* of the item's versions; the size of a fact's value */
    uint16_t name_size;
    uint16_t next, last; /* with the same name; `next` 0: none */
    bool fresh;
};

struct store {
    struct cold cold;
    struct queue *queue;
    pthread_t index_thread, flush_thread;
    int news_fd;
    _Atomic uint64_t rung; /* counted before each write of it, so that store_poll reads only when it has to */
    uint64_t heard;        /* store_poll's: the sum of what it has read */
    rocksdb_writeoptions_t *write_options;
    atomic_uint_fast64_t behind_bytes, behind_entries; /* not yet in the window */
    atomic_uint_fast64_t window_bytes;
    atomic_int error;        /* enum sluice_status; not OK: nothing more is written */
    pthread_mutex_t mutex;   /* groups, barriers, flush state; never held during I/O */
    pthread_cond_t progress; /* the index thread got on, or a barrier was reached */
    pthread_cond_t flush_wanted;
    struct store_group *groups;
    struct store_group *closing;     /* the index thread frees them when it reaches their ITEM_CLOSE */
    uint64_t waiters;                /* for room */
    uint64_t since_flush;            /* bytes written */
    struct sweep_mark *sweep_marks;  /* store_retain.c */
    struct counted_cache *counted;   /* store_retain.c */
    _Atomic uint64_t schedule_bytes; /* of all groups, as of their last sweeps */
    _Atomic uint64_t dropped_bytes;  /* by sweeps, since space was given back last */
    _Atomic uint64_t borrowed_bytes; /* see STORE_BORROWED_BYTES */
    uint64_t (*free_bytes)(const char *path, uint64_t *total);
    atomic_bool damaged;     /* a table is corrupt, so a compaction could fail */
    atomic_bool values_lost; /* a value file is missing or short */
    atomic_bool rests;       /* see store_rest */
    atomic_bool full;        /* the flush thread waits for room */
    atomic_bool loaded;      /* the record cache has got what it will of the index that the start found */
    struct fetcher *fetcher;
    bool flush_asked, flush_runs, stop;
    bool reclaim_asked;
    bool began_resting; /* see store_rest_after_restart */
    bool replaying;     /* the WAL has yet to pin its values, so the reclaim thread waits */
    pthread_cond_t reclaim_wanted;
    pthread_mutex_t
        space_mutex;         /* one measurement at a time, and the file of a pending reclaim; taken before `mutex` */
    bool compactions_paused; /* under that one */
    atomic_bool space_low;   /* see struct store_space, for these three */
    atomic_uint_fast64_t reserve_bytes, compacting_bytes, background_errors;
    atomic_bool space_wanted;
    pthread_mutex_t rewrite_mutex; /* held while stored entries are replaced or deleted */
    pthread_t reclaim_thread;
    char *path;
    struct store_item stop_item, flush_item; /* the latter is queued at most once */
    atomic_bool flush_queued;
    sem_t hurry;         /* ends the index thread's wait for a batch */
    atomic_bool hurried; /* that is posted */
    atomic_bool trim_woken;
    /* The index thread's. */
    rocksdb_writebatch_t *batch;
    struct store_group *touched; /* those with a part of the window */
    uint64_t window_versions, window_large_bytes, window_ends_ns;
    uint64_t deferred_ns;        /* when store__drop_deferred is due */
    uint64_t trim_ns, survey_ns; /* no step of either is due before */
    struct packer *packer;
    struct value_batch values;
    struct store_sorted sorted[STORE_SORTED_MAX];
    const struct store_sorted *names[STORE_SORTED_MAX];
    uint16_t name_table[2 * STORE_SORTED_MAX];
    uint64_t name_seed;
};

static inline bool store__failed(const struct store *self)
{
    return atomic_load(&self->error) != SLUICE_OK;
}

/* store.c. Under the mutex. */
void store__unlink_group(struct store_group **list, const struct store_group *group);
/* store_item.c */
/* All of an item but its versions, its facts and its block. */
void store__item_encode(struct store *self, const struct store_item *item);
void store__clock_encode(struct store *self, const struct store_item *item, const struct item_made *made);
uint16_t store__record_format(const struct store_item *item, const struct item_made *made);
void store__state_encode(struct store *self, struct store_group *group);
void store__progress_encode(struct store *self, struct store_group *group, char kind, uint64_t revision);
void store__fact_encode(struct store *self, uint32_t group, struct slice name, const uint8_t *value, size_t size);
/* Writes another copy of an entry that has a record of its own, and whose slot has no block. */
void store__entry_replace(struct store *self, uint32_t group, const struct entry *entry, struct value_set *values);
/* Writes the entry, or the mark of its loss, as a single record. */
void store__entry_encode(struct store *self, uint32_t group, const struct entry *entry);
/* Marks an entry as gone, in the batch; `value_size`: of the last version that it had. Its extents stay. */
void store__entry_delete(struct store *self, uint32_t group, uint64_t revision, uint32_t value_size);
/* How many versions an entry made, where that is more than one. */
void store__count_encode(struct store *self, uint32_t group, uint64_t revision, uint32_t count);
/* store_window.c. Takes the item. True: the window is full. */
bool store__window_add(struct store *self, struct store_item *item);
/* Makes room in a window that this group's item has filled. */
void store__window_relieve(struct store *self, struct store_group *group);
/* Writes the group's part of the window, or (NULL) all of it. */
void store__window_write(struct store *self, struct store_group *group);
/* store_batch.c. Adds the group's part of the window to the batch. */
void store__group_encode(struct store *self, struct store_group *group);
/* store_dedup.c */
void store__dedup_encode(struct store *self, const struct store_group *group);
/* Adds the removal of the records beyond group->written to the batch. */
enum sluice_status store__dedup_discard(struct store *self, const struct store_group *group) SLUICE_MUST_CHECK;
/* store_ingest.c, for the index thread: what these items ask for. */
void store__run_finish(struct store *self, const struct store_item *item);
void store__run_call(const struct store_item *item);
void store__run_discard(struct store *self, struct store_group *group);
/* Adds the removal of an entry that made no version to the batch. */
void store__compact_entry(struct store *self, uint32_t group, uint64_t revision);
void store__run_repair(struct store *self, const struct store_item *item);
/* store_retain.c, likewise. */
void store__run_sweep(struct store *self, const struct store_item *item);
/* Versions that are older than a sweep left may come back: the next sweep searches for the oldest again. */
void store__forget_sweep_marks(struct store *self);
/* Frees the schedule. The next sweep scans all keys. */
void store__forget_schedule(struct store_group *group);
/* Adds the removal of item->stale to the batch, and writes nothing. False: the store has failed. */
bool store__stale_encode(struct store *self, const struct store_item *item);
/* Adds the removal of the versions beyond group->written to the batch. */
enum sluice_status store__versions_discard(struct store *self, const struct store_group *group) SLUICE_MUST_CHECK;
/* So many more bytes are dead: requests a compaction if that is worth it now. */
void store__ask_space_back(struct store *self, uint64_t bytes);
/* store_drop.c, likewise. A version as a cursor has met it; number 0: none. */
struct store_version {
    uint64_t number, revision, time, object_time;
    uint32_t value_size;
    uint16_t flags;
    bool packed, backdated, stand_in;
    uint8_t row, rows, copy_parts; /* of its page */
};
struct store_drop {
    struct store *store;
    uint32_t group;
    enum sluice_status status; /* not OK: no further version is dropped */
    uint64_t count, bytes;
    bool purge;    /* the removed bytes must go without delay */
    bool deferred; /* an entry stays until it is readable */
    struct bytes entries;
    /* The page that is losing versions. */
    uint64_t first;
    uint32_t rows, copy_parts, removed_count;
    bool removed[PAGE_ROWS_MAX];
    struct store_version run; /* the first removed version that is in the page's run */
    struct hot_place key;
    struct cursor cursor;
};
void store__drop_begin(struct store_drop *self, struct store *store, uint32_t group, bool purge);
/* A key's versions must come together and in order. */
void store__drop_version(struct store_drop *self, struct slice key, const struct store_version *version);
/* Completes the batch, which must not be written before. */
void store__drop_end(struct store_drop *self);
/* Removes some of the entries that were unreadable when they lost their versions. Writes the batch. */
void store__drop_deferred(struct store *self);
/* store_records.c, likewise. The item was written: the record cache, the key filter and the schedule take its
 * versions. */
void store__records_written(struct store *self, const struct store_item *item);
/* Reading the index into that cache after a start. NULL: it can't be, and reads go to RocksDB. */
struct store_load *store__load_create(const struct cold *cold);
/* A piece of some milliseconds. False: that was the last one. */
bool store__load_piece(struct store_load *self);
/* NULL is fine. */
void store__load_destroy(struct store_load *self);
/* store_aside.c */
bool store__take_rest_mark(const char *path);
bool store__was_set_aside(const char *path);
enum sluice_status store__set_aside(const char *path, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* store_index.c */
void *store__index_run(void *arg);
void *store__flush_run(void *arg);
/* store_space.c */
struct store_files {
    struct store_file {
        uint64_t number, bytes;
    } * items; /* by number; the caller frees them */
    size_t count;
    uint64_t bytes, largest_bytes;
};
/* The files of one kind: ".sst", ".blob" or VALUE_FILE_SUFFIX. */
void store__files(const char *path, const char *suffix, struct store_files *out);
/* 0 if RocksDB does not know it. */
uint64_t store__property(const struct store *self, const char *name);
/* Free bytes; UINT64_MAX if they are not known. */
uint64_t store__room(const struct store *self, uint64_t *total);
/* Before RocksDB is opened: could all tables be rewritten? */
bool store__tables_fit(const struct store *self);
bool store__flush_fits(const struct store *self);
/* May background work write? It leaves the room for a flush and a compaction. */
bool store__has_upkeep_room(const struct store *self);
/* An estimate of the tables' size without erased groups. */
uint64_t store__live_table_bytes(const struct store *self);
/* Updates what store_space returns. May wait for the disk. */
void store__measure_space(struct store *self);
/* store_reclaim.c: has the space of what was erased given back, some time; before the store closes, gives that up. */
bool store__reclaim_start(struct store *self);
void store__reclaim(struct store *self);
void store__reclaim_stop(struct store *self);

/* store_write.c */
/* Marks all keys of a kind as gone, in the batch. */
void store__delete_kind(struct store *self, char kind, uint32_t group);
/* Writes the batch as it is; false: it failed, and the store with it. */
bool store__write_now(struct store *self, const char *what);
/* The same, and the batch counts toward a flush. */
bool store__write_upkeep(struct store *self, const char *what);
/* Under the mutex. Begins a flush if that is due. */
void store__count_written(struct store *self, uint64_t bytes);
void store__flush_begin(struct store *self);
/* Waits until all that was written is durable. */
void store__flush_now(struct store *self);
void store__piece_encode(struct store *self, uint32_t group, uint64_t revision, uint32_t piece, struct slice bytes);

/* store_state.c */
/* Queues an item that does not wait for a batch to gather. False: the queue is full. */
bool store__queue_now(struct store *self, struct store_item *item);
void store__hurry(struct store *self);
/* Keeps the first error, and wakes everybody who waits. */
void store__fail(struct store *self, enum sluice_status status);
void store__ring_news(struct store *self);
bool store__stopping(struct store *self);

#endif
