#include "core/shard/machine/machine_prefetch.h"

#include "core/shard/machine/machine__.h"

#define BUCKETS_PER_LINE 8U
/* A key is only a hint here, so it is taken from where a plain write has it, without checking the command. */
#define KEY_AT (sizeof(struct wire_command) + sizeof(struct wire_operation))

static void prefetch_answers(const struct answer_table *table, uint32_t writes)
{
    answer_prefetch(table->oldest);
    answer_prefetch(table->newest);
    answer_prefetch(table->spares);
    if (table->bucket_count > 4 * writes * BUCKETS_PER_LINE) /* most lines would not be used */
        return;
    for (uint32_t i = 0; i < table->bucket_count; i += BUCKETS_PER_LINE)
        __builtin_prefetch((const void *)&table->buckets[i], 1);
}

void machine_prefetch(const struct machine *self, const struct buf *const *bodies, uint32_t count)
{
    struct slice keys[PREFETCH_KEYS_MAX];
    uint32_t key_count = 0;
    ASSERT(count <= PREFETCH_KEYS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        __builtin_prefetch(bodies[i], 1);
        __builtin_prefetch(bodies[i]->data + KEY_AT / 2);
        __builtin_prefetch(bodies[i]->data + KEY_AT);
    }
    prefetch_answers(&self->answers, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_operation *operation = (const void *)(bodies[i]->data + sizeof(struct wire_command));
        if (bodies[i]->size > KEY_AT && operation->key_size <= WIRE_KEY_BYTES_MAX &&
            operation->key_size <= bodies[i]->size - KEY_AT)
            keys[key_count++] = (struct slice){operation + 1, operation->key_size};
    }
    if (key_count > 0)
        versions_prefetch(self->versions, keys, key_count);
}
