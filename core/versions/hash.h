/* The hash by which tables in memory find keys. Private to core/versions. */
#ifndef VERSIONS_HASH_H
#define VERSIONS_HASH_H

#include <stdint.h>
#include <string.h>

#include "core/base/memory/buf.h"
#include "core/base/text.h"

static inline uint64_t hash__load(const uint8_t *bytes)
{
    uint64_t value;
    memcpy(&value, bytes, sizeof(value));
    return value;
}

static inline uint64_t hash__fold(uint64_t a, uint64_t b)
{
    __uint128_t product = (__uint128_t)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Multiply and fold, sixteen bytes at a time. Keys come from clients, so the seed is secret: nobody can choose keys
 * that all land in one bucket. */
static inline uint64_t hash_key(uint64_t seed, struct slice key)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    const uint8_t *bytes = key.data;
    size_t left = key.size;
    uint64_t hash = seed ^ (key.size * odd);
    while (left > 16) {
        hash = hash__fold(hash__load(bytes) ^ odd ^ hash, hash__load(bytes + 8) ^ seed);
        bytes += 16;
        left -= 16;
    }
    /* Two loads that may overlap cover the rest; the size is in the hash already. */
    uint64_t first = 0, last = 0;
    if (left >= 8) {
        first = hash__load(bytes);
        last = hash__load(bytes + left - 8);
    } else {
        for (size_t i = 0; i < left; i++)
            first = first << 8 | bytes[i];
    }
    hash = hash__fold(first ^ odd ^ hash, last ^ seed);
    return hash__fold(hash ^ seed, odd);
}

#endif
