/* The remembered responses of one shard, by name. Every write adds one and removes one, so both take a few
 * instructions and usually no allocation. */
#ifndef SHARD_ANSWER_TABLE_H
#define SHARD_ANSWER_TABLE_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#define ANSWER_OF_CLIENT  'c' /* its ID is a client and a sequence number */
#define ANSWER_OF_KEY     'i' /* its ID is the digest of an idempotency key */
#define ANSWER_NAME_BYTES 17u /* of its fact: the kind, then the ID */
#define ANSWER_COMMITS    1u  /* in a digest: the command had WIRE_RUN_COMMITS */
#define ANSWER_RUN_SHIFT  8u  /* there: run_link.own_run of a command with WIRE_RUN_CHAINED */
#define ANSWER_SPARES_MAX 128u

/* The frozen value of an answer's fact. */
struct answer_fact {
    uint32_t status;
    uint32_t operation;
    uint64_t version;
    uint64_t revision;
    uint64_t time;
    uint64_t digest; /* of the request, or for a client: 0 or ANSWER_COMMITS, tagged like its map stamp */
};
_Static_assert(sizeof(struct answer_fact) == 40, "frozen layout");

struct answer {
    struct answer *next; /* in its bucket, or among the spares */
    uint64_t id[2];
    uint32_t hash;
    uint8_t kind;
    struct answer_fact fact;
    struct answer *older, *newer;  /* all answers, in log order */
    struct answer *next_of_client; /* a client's answers, in log order */
    struct session *session;       /* NULL for a key */
};

/* Zero-initialize it. */
struct answer_table {
    struct answer **buckets;
    uint32_t bucket_count, count;
    struct answer *oldest, *newest;
    struct answer *spares;
    uint32_t spare_count;
    struct answer *block; /* of a busy shard: ANSWER_SPARES_MAX answers on few pages, which are never freed singly */
};

/* Doubles the buckets. False: no memory. */
bool answer_table_grow(struct answer_table *self);
/* Frees at most `*steps` answers. True: nothing is left. */
bool answer_table_release(struct answer_table *self, int64_t *steps);

static inline uint32_t answer_hash(const uint64_t id[2])
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t mixed = (id[0] ^ id[1]) * odd;
    return (uint32_t)((mixed ^ mixed >> 32) * odd >> 32);
}

static inline struct answer *answer_table_find(const struct answer_table *self, uint8_t kind, const uint64_t id[2])
{
    struct answer *found = self->count == 0 ? NULL : self->buckets[answer_hash(id) & (self->bucket_count - 1)];
    while (found != NULL && (found->id[1] != id[1] || found->id[0] != id[0] || found->kind != kind))
        found = found->next;
    return found;
}

/* The next write will need this answer. NULL is fine. */
static inline void answer_prefetch(const struct answer *answer)
{
    if (answer == NULL)
        return;
    __builtin_prefetch(answer, 1);
    __builtin_prefetch((const void *)&answer->session, 1);
}

static inline bool answer_in_block(const struct answer_table *self, const struct answer *answer)
{
    return self->block != NULL && (uintptr_t)answer - (uintptr_t)self->block < ANSWER_SPARES_MAX * sizeof(*answer);
}

/* Adds the newest answer. The caller fills in its fact and its session. NULL: no memory. */
static inline struct answer *answer_table_add(struct answer_table *self, uint8_t kind, const uint64_t id[2])
{
    if (self->count == self->bucket_count && !answer_table_grow(self))
        return NULL;
    struct answer *answer = self->spares;
    if (answer != NULL) {
        self->spares = answer->next;
        self->spare_count--;
        answer_prefetch(self->spares);
    } else if ((answer = malloc(sizeof(*answer))) == NULL) {
        return NULL;
    }
    answer->id[0] = id[0];
    answer->id[1] = id[1];
    answer->kind = kind;
    answer->hash = answer_hash(id);
    struct answer **bucket = &self->buckets[answer->hash & (self->bucket_count - 1)];
    answer->next = *bucket;
    *bucket = answer;
    answer->older = self->newest;
    answer->newer = answer->next_of_client = NULL;
    *(self->newest != NULL ? &self->newest->newer : &self->oldest) = answer;
    self->newest = answer;
    self->count++;
    return answer;
}

static inline void answer_table_remove(struct answer_table *self, struct answer *answer)
{
    struct answer **link = &self->buckets[answer->hash & (self->bucket_count - 1)];
    answer_prefetch(answer->newer);
    while (*link != answer)
        link = &(*link)->next;
    *link = answer->next;
    *(answer->older != NULL ? &answer->older->newer : &self->oldest) = answer->newer;
    *(answer->newer != NULL ? &answer->newer->older : &self->newest) = answer->older;
    self->count--;
    if (self->spare_count >= ANSWER_SPARES_MAX && !answer_in_block(self, answer)) {
        free(answer);
        return;
    }
    answer->next = self->spares;
    self->spares = answer;
    self->spare_count++;
}

#endif
