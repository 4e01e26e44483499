#include "core/shard/write/mirrored.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/host__.h"

struct host__mirrored {
    size_t size;
    char prefix[MIRROR_PREFIX_BYTES_MAX + 2];
};

static int compare_prefixes(const void *left, const void *right)
{
    return strcmp(((const struct host__mirrored *)left)->prefix, ((const struct host__mirrored *)right)->prefix);
}

/* Equal if the key is under the prefix. No two prefixes overlap, so this agrees with their order. */
static int compare_key(const void *left, const void *right)
{
    const struct slice *key = left;
    const struct host__mirrored *target = right;
    int order = memcmp(key->data, target->prefix, MIN(key->size, target->size));
    return order == 0 && key->size < target->size ? -1 : order;
}

enum sluice_status mirrored_follow(struct host *self, const struct map *map)
{
    self->mirrored_count = 0;
    if (map->mirror_count == 0)
        return SLUICE_OK;
    struct host__mirrored *targets = reallocarray(self->mirrored, map->mirror_count, sizeof(*targets));
    if (targets == NULL)
        return SLUICE_MEMORY;
    self->mirrored = targets;
    for (size_t i = 0; i < map->mirror_count; i++) {
        if (!map->mirrors[i].target)
            continue;
        struct host__mirrored *target = &targets[self->mirrored_count++];
        memcpy(target->prefix, map->mirrors[i].prefix, sizeof(target->prefix));
        target->size = strlen(target->prefix);
    }
    qsort(targets, self->mirrored_count, sizeof(*targets), compare_prefixes);
    return SLUICE_OK;
}

const char *mirrored__refusal(const struct host *self, const struct wire_header *header,
                              const struct wire_command *command, enum sluice_status *status)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (command->kind == WIRE_COMMAND_WRITE && wire_operation_next(command, &offset, &view)) {
        const struct slice key = {view.key, view.operation->key_size};
        bool inside = self->mirrored_count > 0 &&
                      bsearch(&key, self->mirrored, self->mirrored_count, sizeof(*self->mirrored), compare_key) != NULL;
        bool mirrored = (view.operation->flags & WIRE_MIRRORED) != 0;
        if (inside == mirrored || (inside && (view.operation->flags & WIRE_PURGE) != 0))
            continue;
        *status = header->map_epoch > self->map_epoch ? SLUICE_AGAIN : SLUICE_FORBIDDEN;
        return inside ? "a mirror writes this prefix; write at its source, or remove the mirror"
                      : "no mirror writes this prefix";
    }
    return NULL;
}
