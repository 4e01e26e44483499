/* One shard's versions as the tests see them, over each of the ways in which they can be kept. What holds for one must
 * hold for all. */
#ifndef TESTS_VERSIONS_TWIN_H
#define TESTS_VERSIONS_TWIN_H

#include <criterion/criterion.h>

#include "core/versions/versions.h"

enum twin_kind {
    TWIN_MEMORY,   /* no store */
    TWIN_STORED,   /* a store, and everything hot */
    TWIN_EVICTED,  /* a store, and twin_settle leaves next to nothing hot */
    TWIN_REOPENED, /* twin_settle closes and opens the store on disk, which keeps nothing in memory */
    TWIN_KINDS
};

struct twin {
    enum twin_kind kind;
    struct store *store;
    struct versions *versions;
    uint64_t time;
    uint64_t hot_bytes_max;                                    /* 0: what fits the kind */
    uint64_t cache_bytes;                                      /* the store's; 0: its default */
    char path[64];                                             /* of the store */
    const struct value_device *value_device;                   /* from the next reopening on; NULL: that directory */
    uint64_t (*free_bytes)(const char *path, uint64_t *total); /* likewise */
};

const char *twin_name(enum twin_kind kind);
void twin_open(struct twin *self, enum twin_kind kind);
/* TWIN_REOPENED on a file system that cannot have value files, so that RocksDB takes all values. */
void twin_open_without_files(struct twin *self);
void twin_close(struct twin *self);
/* Brings the twin into the state that its kind is about. */
void twin_settle(struct twin *self);
/* Waits until the store has all that was applied. */
void twin_drain(struct twin *self);
/* Retention drops all but so many versions of each object, and their room is given back. */
void twin_keep_newest(struct twin *self, uint64_t count);

/* What an operation makes. */
struct twin_put {
    const char *key;
    const char *type;
    const void *value;
    uint32_t value_size;
    uint64_t version;
    bool tombstone;
    uint64_t object_time;           /* 0: the entry's */
    const struct wire_delta *delta; /* not NULL: the value is a patch, and this settled it */
    uint32_t flags;                 /* VERSION_…, further ones */
    uint32_t type_size;             /* 0: up to its first NUL */
};
/* Applies one entry with these operations, and facts. */
enum sluice_status twin_apply(struct twin *self, uint64_t time, const struct twin_put *puts, uint32_t count,
                              const struct versions_fact *facts, uint32_t fact_count);
/* One put of a text at the next time; gives the revision. */
uint64_t twin_put(struct twin *self, const char *key, uint64_t version, const char *value);
uint64_t twin_delete(struct twin *self, const char *key, uint64_t version);

struct slice slice_of(const char *text);
/* Asserts what a version is, and releases it. */
void twin_expect(struct version *version, const char *key, uint64_t number, uint64_t revision, const char *value);

/* Prints and returns the next seed. */
uint64_t test_seed(const char *what);

/* A directory of one's own, removed by twin_remove. */
void twin_directory(char path[64]);
void twin_remove(const char *path);
/* Closes the store, and leaves in its directory only what RocksDB had flushed before. The store's value files must be
 * on a device of their own, which has stopped. */
void twin_abandon(struct store *store, const char *path);
void twin_reopen(struct twin *self);

/* One test for every kind. */
#define TWIN_TEST(suite, name)                                                                                         \
    static void name##_holds(struct twin *twin);                                                                       \
    static void name##_over(enum twin_kind kind)                                                                       \
    {                                                                                                                  \
        struct twin twin;                                                                                              \
        twin_open(&twin, kind);                                                                                        \
        name##_holds(&twin);                                                                                           \
        twin_close(&twin);                                                                                             \
    }                                                                                                                  \
    Test(suite, name##_in_memory)                                                                                      \
    {                                                                                                                  \
        name##_over(TWIN_MEMORY);                                                                                      \
    }                                                                                                                  \
    Test(suite, name##_over_a_store)                                                                                   \
    {                                                                                                                  \
        name##_over(TWIN_STORED);                                                                                      \
    }                                                                                                                  \
    Test(suite, name##_after_eviction)                                                                                 \
    {                                                                                                                  \
        name##_over(TWIN_EVICTED);                                                                                     \
    }                                                                                                                  \
    Test(suite, name##_after_reopening)                                                                                \
    {                                                                                                                  \
        name##_over(TWIN_REOPENED);                                                                                    \
    }                                                                                                                  \
    static void name##_holds(struct twin *twin)

/* Under ThreadSanitizer fewer rounds of the same do: it looks for races, and each start of a thread costs there. */
#ifdef __SANITIZE_THREAD__
#define FEWER_WITH_TSAN 5
#else
#define FEWER_WITH_TSAN 1
#endif

#endif
