/* How large objects are stored; client/large has the rules. Frozen formats.
 *
 * The version at the user's key has an empty value. Its descriptor stands between the content type and the trace
 * context, so whoever has a version's metadata has its real size. The record of an upload is at POOL/u/ID, and its
 * chunks are at POOL/c/ID/0, 1, 2 …. A fork has the first chunks of its parent instead of its own. An upload and its
 * forks are a family: their IDs begin with the same LARGE_FAMILY_DIGITS, which keep them in one shard.
 *
 * POOL is LARGE_POOL_PREFIX and the ID's first digits, its place: one for the number of replicas, and the others from
 * a hash of the selector. Both are those of the user's pool when the upload began. If the pool of that name has another
 * selector, the next number is tried. */
#ifndef PROTOCOL_LARGE_H
#define PROTOCOL_LARGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LARGE_POOL_PREFIX   "_sluice/large-"
#define LARGE_POOL_SHARDS   4u
#define LARGE_POOL_AFFINITY LARGE_POOL_PREFIX "[0-9a-f]+/[cu]/([0-9a-f]{20}).*"
#define LARGE_ID_DIGITS     32u
#define LARGE_PLACE_DIGITS  8u
#define LARGE_FAMILY_DIGITS 20u
#define LARGE_POOL_BYTES    (sizeof(LARGE_POOL_PREFIX) + LARGE_PLACE_DIGITS)

/* Lower-case hex digits. Only its first byte is zero, so it is never taken for a trace context, and a content type that
 * is read as a string ends before it. */
struct sluice_large {
    char magic[3]; /* "\0L1" */
    char size[10];
    char crc[8]; /* CRC32C of the value */
    char id[LARGE_ID_DIGITS];
};
_Static_assert(sizeof(struct sluice_large) == 53, "frozen layout");

/* The descriptor in a stored content type, with or without a trace context. NULL: the version is not large. */
const struct sluice_large *large_find(const char *type, size_t size);
uint64_t large_size(const struct sluice_large *self);
uint32_t large_crc(const struct sluice_large *self);
struct sluice_large large_make(const char *id, uint64_t size, uint32_t crc);
/* The size of a version's value, given what is stored at its key. */
uint64_t large_value_size(const char *type, size_t type_size, uint64_t stored_size);

/* Gives a version from a backup an upload of its own: versions of different sizes can have had the same one. */
void large_restored_id(const struct sluice_large *self, char id[LARGE_ID_DIGITS]);

bool large_id_valid(const char *text, size_t size);
/* The replicas that the prefix of such a pool names; 0 for any other prefix. */
unsigned large_pool_replicas(const char *prefix);

enum large_state {
    LARGE_OPEN = 1,   /* no version refers to it; it expires when it is left alone */
    LARGE_SEALED = 2, /* a version refers to it, or may still be written until `until_ns` */
    LARGE_DEAD = 3,   /* its chunks are being deleted */
};

/* Followed by the user's key. */
struct large_record {
    uint8_t format; /* 1 */
    uint8_t state;  /* enum large_state */
    uint16_t key_size;
    uint32_t crc;  /* CRC32C of the bytes stored. A fork starts with that of the version that it is made from. */
    uint64_t size; /* `shared` included */
    uint64_t from_ns, until_ns; /* bound the timestamps of its versions; until_ns 0: it was never sealed */
    uint64_t shared;            /* a fork: this many bytes, in whole chunks, are those of `parent`; otherwise 0 */
    char parent[LARGE_ID_DIGITS];
};
_Static_assert(sizeof(struct large_record) == 72, "frozen layout");

/* False: it is no such record. */
bool large_record_read(const void *data, size_t size, struct large_record *out);

#endif
