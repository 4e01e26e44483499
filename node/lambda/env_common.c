/* What the parts of the runtime's environment share. */
#include <stdlib.h>
#include <string.h>

#include "node/lambda/lambda_env.h"

/* Keeps an answer's bytes beyond the callback: the value by reference, the strings by copy. */
struct kept {
    struct sluice_value *value;
    char strings[];
};

enum sluice_status lambda_env__keep(const struct sluice_object *object, struct lambda_object *out)
{
    size_t copied = object->value == NULL ? object->data_size : 0;
    struct kept *kept =
        malloc(sizeof(*kept) + object->key_size + object->content_type_size + object->labels_size + 3 + copied);
    if (kept == NULL)
        return SLUICE_MEMORY;
    char *key = kept->strings, *type = key + object->key_size + 1, *labels = type + object->content_type_size + 1;
    char *data = labels + object->labels_size + 1;
    memcpy(key, object->key, object->key_size);
    key[object->key_size] = '\0';
    memcpy(type, object->content_type, object->content_type_size);
    type[object->content_type_size] = '\0';
    if (object->labels_size > 0)
        memcpy(labels, object->labels, object->labels_size);
    labels[object->labels_size] = '\0';
    if (copied > 0)
        memcpy(data, object->data, copied);
    kept->value = object->value == NULL ? NULL : sluice_value_ref(object->value);
    *out = (struct lambda_object){
        .key = key,
        .key_size = object->key_size,
        .content_type = type,
        .content_type_size = object->content_type_size,
        .labels = labels,
        .value = object->data == NULL    ? NULL
                 : object->value != NULL ? object->data
                                         : data,
        .value_size = object->size,
        .version = object->version,
        .revision = object->revision,
        .time = object->time_ns,
        .object_time = object->object_time_ns,
        .shard = object->shard,
        .operation = object->operation,
        .deleted = object->deleted,
        .owner = kept,
        .buf = (struct buf *)(void *)kept->value,
    };
    return SLUICE_OK;
}

enum sluice_status lambda_env__dup(const struct lambda_object *object, struct lambda_object *out)
{
    const struct kept *kept = object->owner;
    return lambda_env__keep(&(struct sluice_object){.key = object->key,
                                                    .key_size = object->key_size,
                                                    .content_type = object->content_type,
                                                    .content_type_size = object->content_type_size,
                                                    .labels = object->labels,
                                                    .labels_size = strlen(object->labels),
                                                    .data = object->value,
                                                    .data_size = object->value != NULL ? object->value_size : 0,
                                                    .value = kept->value,
                                                    .size = object->value_size,
                                                    .version = object->version,
                                                    .revision = object->revision,
                                                    .time_ns = object->time,
                                                    .object_time_ns = object->object_time,
                                                    .shard = object->shard,
                                                    .operation = object->operation,
                                                    .deleted = object->deleted},
                            out);
}

void lambda_env__release(void *arg, void *owner)
{
    struct kept *kept = owner;
    (void)arg;
    if (kept == NULL)
        return;
    if (kept->value != NULL)
        sluice_value_unref(kept->value);
    free(kept);
}

uint32_t lambda_env__timeout(const struct lambda_call *call)
{
    uint64_t now = clock_monotonic_ns();
    uint64_t left = call->deadline_ns > now ? (call->deadline_ns - now) / NS_PER_MS : 0;
    return left == 0 ? 1 : left > 60000 ? 60000 : (uint32_t)left;
}

void lambda_env__wake(struct node__lambdas *self)
{
    node__wake(self->node);
}

void lambdas__peers_changed(struct node *self)
{
    if (self->lambdas != NULL)
        atomic_store(&self->lambdas->changed, true);
}
