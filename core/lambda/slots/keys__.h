/* What one version of a lambda remembers of its recent keys: a set-associative cache that forgets the least recently
 * used. A zeroed table is empty. */
#ifndef LAMBDA_KEYS_INTERNAL_H
#define LAMBDA_KEYS_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define KEY_TABLE_SIZE 8192U
#define KEY_TABLE_WAYS 16U

struct key_record {
    uint64_t used; /* the table's clock */
    /* Its last run; see arrived.c. */
    uint64_t process, stay, version;
    /* See lanes.c. */
    uint64_t placed_ns;        /* when it came to its lane; 0: it has none */
    uint64_t began_ns, run_ns; /* of its last run */
    uint64_t time;             /* the commit timestamp of that run's event */
    uint32_t busy_us, wait_us; /* in this period */
    uint8_t lane;
    bool background; /* it stands for a key's events in a background backfill */
};

struct key_table {
    uint64_t clock;
    uint64_t ids[KEY_TABLE_SIZE]; /* 0: unused, as is the rest of its set */
    struct key_record records[KEY_TABLE_SIZE];
};

static inline uint64_t key_id_add(uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

/* Fewer than eight bytes as one word. The parts overlap, because a copy of variable size is slow. */
static inline uint64_t key_id_short(const char *key, size_t size)
{
    const uint8_t *bytes = (const uint8_t *)key;
    uint32_t head, tail;
    if (size < sizeof(head))
        return size == 0 ? 0 : bytes[0] | (uint64_t)bytes[size / 2] << 8 | (uint64_t)bytes[size - 1] << 16;
    memcpy(&head, key, sizeof(head));
    memcpy(&tail, key + size - sizeof(tail), sizeof(tail));
    return (uint64_t)tail << 32 | head;
}

/* An odd hash, which leaves the even IDs to shards. */
static inline uint64_t key_id(const char *key, size_t size)
{
    uint64_t hash = key_id_add(0, size), word = 0;
    for (size_t at = 0; at + sizeof(word) < size; at += sizeof(word)) {
        memcpy(&word, key + at, sizeof(word));
        hash = key_id_add(hash, word);
    }
    if (size >= sizeof(word))
        memcpy(&word, key + size - sizeof(word), sizeof(word));
    else
        word = key_id_short(key, size);
    return key_id_add(hash, word) << 1 | 1;
}

static inline uint64_t key_id_of_shard(uint32_t shard)
{
    return ((uint64_t)shard + 1) << 1;
}

static inline size_t keys_set_start(uint64_t id)
{
    return (id * UINT64_C(0xbf58476d1ce4e5b9) >> 48) % (KEY_TABLE_SIZE / KEY_TABLE_WAYS) * KEY_TABLE_WAYS;
}

/* NULL: the key is unknown. A record is valid until the next keys_use. */
static inline struct key_record *keys_find(struct key_table *self, uint64_t id)
{
    const size_t start = keys_set_start(id);
    for (size_t i = start; i < start + KEY_TABLE_WAYS && self->ids[i] != 0; i++)
        if (self->ids[i] == id)
            return &self->records[i];
    return NULL;
}

/* Finds the key's record, or adds an empty one. */
static inline struct key_record *keys_use(struct key_table *self, uint64_t id)
{
    struct key_record *record = keys_find(self, id);
    if (record == NULL) {
        const size_t start = keys_set_start(id);
        size_t oldest = start;
        for (size_t i = start + 1; i < start + KEY_TABLE_WAYS && self->ids[oldest] != 0; i++)
            oldest = self->records[i].used < self->records[oldest].used ? i : oldest;
        self->ids[oldest] = id;
        record = memset(&self->records[oldest], 0, sizeof(*record));
    }
    record->used = ++self->clock;
    return record;
}

#endif
