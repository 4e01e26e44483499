#include "core/shard/machine/answer_table.h"

#define BUCKETS_FIRST 16u

/* Without memory, answers are allocated singly. */
static void add_block(struct answer_table *self)
{
    self->block = malloc(ANSWER_SPARES_MAX * sizeof(*self->block));
    for (uint32_t i = ANSWER_SPARES_MAX; self->block != NULL && i-- > 0; self->spare_count++) {
        self->block[i].next = self->spares;
        self->spares = &self->block[i];
    }
}

bool answer_table_grow(struct answer_table *self)
{
    uint32_t count = self->bucket_count == 0 ? BUCKETS_FIRST : self->bucket_count * 2;
    struct answer **buckets = (struct answer **)calloc(count, sizeof(struct answer *));
    if (buckets == NULL)
        return false;
    for (struct answer *answer = self->oldest; answer != NULL; answer = answer->newer) {
        answer->next = buckets[answer->hash & (count - 1)];
        buckets[answer->hash & (count - 1)] = answer;
    }
    free((void *)self->buckets);
    self->buckets = buckets;
    self->bucket_count = count;
    if (count == 2 * BUCKETS_FIRST)
        add_block(self);
    return true;
}

bool answer_table_release(struct answer_table *self, int64_t *steps)
{
    while (self->oldest != NULL) {
        if (--*steps < 0)
            return false;
        struct answer *answer = self->oldest;
        self->oldest = answer->newer;
        if (!answer_in_block(self, answer))
            free(answer);
    }
    while (self->spares != NULL) {
        struct answer *answer = self->spares;
        self->spares = answer->next;
        if (!answer_in_block(self, answer))
            free(answer);
    }
    free((void *)self->buckets);
    free(self->block);
    *self = (struct answer_table){0};
    return true;
}
