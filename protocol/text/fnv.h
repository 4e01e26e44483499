/* 64-bit FNV-1a. Stored names and IDs depend on its values. */
#ifndef PROTOCOL_FNV_H
#define PROTOCOL_FNV_H

#include <stddef.h>
#include <stdint.h>

#define FNV_BASIS UINT64_C(0xcbf29ce484222325)

/* Continues `hash`, which starts as FNV_BASIS or a seed. */
static inline uint64_t fnv1a(uint64_t hash, const void *data, size_t size)
{
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ ((const uint8_t *)data)[i]) * UINT64_C(0x100000001b3);
    return hash;
}

#endif
