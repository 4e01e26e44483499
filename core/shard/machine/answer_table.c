#include "core/shard/machine/answer_table.h"

#define BUCKETS_FIRST 32u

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
    return true;
}

bool answer_table_release(struct answer_table *self, int64_t *steps)
{
    while (self->oldest != NULL) {
        if (--*steps < 0)
            return false;
        struct answer *answer = self->oldest;
        self->oldest = answer->newer;
        free(answer);
    }
    while (self->spares != NULL) {
        struct answer *answer = self->spares;
        self->spares = answer->next;
        free(answer);
    }
    free((void *)self->buckets);
    *self = (struct answer_table){0};
    return true;
}
