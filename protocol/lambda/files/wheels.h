/* Where the Python wheels of bundles are stored. All of a wheel's keys begin with WHEELS_PREFIX, its SHA-256 and a
 * slash. Its chunks follow as 0, 1, 2 …, and never change.
 *
 * An upload first writes the wheel's key WHEELS_CLAIM, and then relies on the chunks that it finds. The collector
 * deletes a wheel in one batch, on the condition that this key is unchanged. So the pool has one shard. */
#ifndef SLUICE_WHEELS_H
#define SLUICE_WHEELS_H

#include <stdint.h>

#define WHEELS_POOL        "_sluice/wheels"
#define WHEELS_PREFIX      WHEELS_POOL "/"
#define WHEELS_CLAIM       "claim"
#define WHEELS_KEY_BYTES   112u
#define WHEELS_CHUNK_BYTES (UINT64_C(4) << 20)
#define WHEELS_BYTES_MAX   (UINT64_C(2) << 30) /* of one wheel */
#define WHEELS_CHUNKS_MAX  (WHEELS_BYTES_MAX / WHEELS_CHUNK_BYTES)
#define WHEELS_COUNT_MAX   512u /* in one bundle */

struct wheel {
    const char *name; /* of its file */
    const char *sha256;
    uint64_t size;
};

static inline uint32_t wheel_chunks(const struct wheel *self)
{
    return (uint32_t)((self->size + WHEELS_CHUNK_BYTES - 1) / WHEELS_CHUNK_BYTES);
}

#endif
