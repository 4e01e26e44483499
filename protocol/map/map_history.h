/* Which history the store and each key are in. A token (ETag, cursor, backup) of one history is not valid in another.
 *
 * A history is identified by the commit timestamp of the map change that started it, so identities can be compared for
 * equality and with other timestamps. All of this is recorded from MAP_LEVEL_IDENTITY on and is zero below it. */
#ifndef SLUICE_MAP_HISTORY_H
#define SLUICE_MAP_HISTORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_t;
struct map;

/* When the list is full, the older half is replaced by `forgotten_ns`. */
#define MAP_REMOVALS_MAX 1024u

enum map_history_cause {
    MAP_HISTORY_ORIGINAL,  /* founded by a release without identities and unchanged since; the id is 0 */
    MAP_HISTORY_FOUNDED,   /* by its first change; in earlier releases, when the last initial member registered */
    MAP_HISTORY_RESTORED,  /* from a backup */
    MAP_HISTORY_RECOVERED, /* from a minority of its nodes */
};

/* A removed pool. Its objects are gone, and their keys restart at version 1. */
struct map_removal {
    char *prefix;
    uint64_t time_ns; /* of the latest removal at this prefix */
};

#define MAP_BACKUP_ID_BYTES 33u /* 32 hexadecimal digits */
/* What a restored store was restored from, so that only the same restore can continue in it. */
struct map_restore {
    char first[MAP_BACKUP_ID_BYTES];   /* the full backup at the start of the chain */
    char current[MAP_BACKUP_ID_BYTES]; /* the backup with which the latest run began */
    char last[MAP_BACKUP_ID_BYTES];    /* the latest backup known to be restored in full; may be empty */
    uint64_t until_ns;                 /* versions up to this time may have been restored; 0: unknown */
    uint64_t known_ns; /* not 0: the restore went back in time, and this is the time of its folder's latest backup */
};

#define MAP_ENDED_MAX 8u
/* What forced recoveries in a row have ended, so that the store keeps its folder of backups. */
struct map_ended {
    uint64_t ids[MAP_ENDED_MAX]; /* of the histories, the latest first */
    size_t count;                /* 0: this history follows no recovery, or one of an earlier release */
    struct map_restore restore;  /* the finished restore with which the first of them began, if any */
};

struct map_history {
    uint64_t id;
    enum map_history_cause cause;
    struct map_removal *removals; /* since this history started, sorted by prefix */
    size_t removal_count;
    uint64_t forgotten_ns; /* any pool may have been removed up to this time; 0: the list is complete */
    struct map_restore restore;
    struct map_ended ended;
};

/* The history of one key, for ETags: within it, a version number and shard epoch stand for one value. It is 0 until a
 * restore, a recovery or a pool change affects the key. */
uint64_t map_history_of_key(const struct map *self, const char *key, size_t size);

/* The time of the latest change: the start of the store's history or a pool removal. It never decreases. */
uint64_t map_history_changed(const struct map *self);

/* Does a token belong to the store's history? `id` is the history.id that it carries, or 0 if it has none; then its
 * timestamp `time_ns` decides. */
bool map_history_owns(const struct map *self, uint64_t id, uint64_t time_ns);

/* Was a pool removed after `after_ns` that could hold keys starting with the bytes of `prefix`? Pass the value that
 * map_history_changed had when the token was made, or else the token's timestamp. `*pool` is the pool's prefix
 * (borrowed), or NULL if the map no longer records it. */
bool map_history_removed(const struct map *self, uint64_t after_ns, const char *prefix, size_t size, const char **pool);

/* The time of the last removal of a pool that held every key starting with the bytes of `prefix`; 0: none. */
uint64_t map_history_removed_at(const struct map *self, const char *prefix, size_t size);

/* "original", "founded", "restored" or "recovered". */
const char *map_history_cause_name(enum map_history_cause cause);
/* For error messages, such as "the store was restored from a backup". */
const char *map_history_cause_text(enum map_history_cause cause);
/* Adds the member "ended" to a document, if there is any. False: no memory. */
bool map_history_write_ended(const struct map_history *self, struct json_t *document);
/* Frees what it points to and zeroes it. */
void map_history_clear(struct map_history *self);

#endif
