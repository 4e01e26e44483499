/* A run's view of its lambda's state. Each name is loaded once, at its first use, and changes stay in the run's outbox
 * until the commit. */
#include <stdio.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/run/run__.h"

int lambda__state_add(struct sluice_context *context, const char *name, const struct sluice_lambda_object *loaded,
                      struct lambda__effect **out)
{
    struct lambda__outbox *outbox = &context->outbox;
    if (outbox->state_count == RUN_CHECKS_MAX)
        return SLUICE_LAMBDA_INVALID;
    struct lambda__effect *entry = lambda__arena_take(&outbox->arena, sizeof(*entry));
    const char *key = lambda__arena_text(&outbox->arena, name, strlen(name));
    if (entry == NULL || key == NULL)
        return SLUICE_LAMBDA_MEMORY;
    bool live = loaded->version != 0 && !loaded->deleted;
    *entry = (struct lambda__effect){.next = outbox->states,
                                     .purpose = LAMBDA__STATE,
                                     .key = key,
                                     .key_size = strlen(name),
                                     .content_type = "",
                                     .remove = true,
                                     .was_live = live,
                                     .read_version = loaded->version};
    int result = live ? lambda__state_set(context, entry, loaded->value, loaded->size, loaded->content_type) : 0;
    if (result != 0)
        return result;
    entry->changed = false;
    outbox->states = *out = entry;
    outbox->state_count++;
    return 0;
}

int lambda__state_find(struct sluice_context *context, char space, const char *name, struct lambda__effect **out)
{
    char full[LAMBDA__STATE_NAME_BYTES_MAX + 1];
    struct sluice_lambda_object loaded = {0};
    size_t size = name == NULL ? 0 : strnlen(name, LAMBDA__STATE_NAME_BYTES_MAX);
    if (size == 0 || size == LAMBDA__STATE_NAME_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    if (context->reads_only) {
        context->refused = true;
        snprintf(context->error, sizeof(context->error),
                 "a lambda with the placement \"all\" has no state, since each replica would change it");
        return SLUICE_LAMBDA_FORBIDDEN;
    }
    full[0] = space;
    memcpy(full + 1, name, size + 1);
    for (*out = context->outbox.states; *out != NULL; *out = (*out)->next)
        if (strcmp((*out)->key, full) == 0)
            return 0;
    int result = context->load_state(context, full, &loaded);
    return result != 0 ? result : lambda__state_add(context, full, &loaded, out);
}

int lambda__state_set(struct sluice_context *context, struct lambda__effect *entry, const void *value, uint64_t size,
                      const char *content_type)
{
    struct lambda__arena *arena = &context->outbox.arena;
    if ((value == NULL && size > 0) || size > LAMBDA_STATE_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    if (arena->bytes + size > LAMBDA_RUN_BYTES_MAX)
        return SLUICE_LAMBDA_MEMORY;
    const char *own_value = lambda__arena_text(arena, value, size);
    const char *own_type = lambda__arena_text(arena, content_type, strlen(content_type));
    if (own_value == NULL || own_type == NULL)
        return SLUICE_LAMBDA_MEMORY;
    entry->value = own_value;
    entry->value_size = size;
    entry->content_type = own_type;
    entry->content_type_size = strlen(own_type);
    entry->remove = false;
    entry->changed = true;
    return 0;
}

void lambda__state_clear(struct lambda__effect *entry)
{
    entry->value = NULL;
    entry->value_size = entry->content_type_size = 0;
    entry->content_type = "";
    entry->remove = true;
    entry->changed = entry->was_live;
}

int lambda__state_get(struct sluice_context *context, const char *name, const void **value, uint64_t *size)
{
    struct lambda__effect *entry = NULL;
    int result = lambda__state_find(context, LAMBDA__STATE_USER, name, &entry);
    *value = result == 0 ? entry->value : NULL;
    *size = result == 0 ? entry->value_size : 0;
    return result == 0 && entry->remove ? SLUICE_LAMBDA_NOT_FOUND : result;
}

int lambda__state_put(struct sluice_context *context, const char *name, const void *value, uint64_t size)
{
    struct lambda__effect *entry = NULL;
    int result = lambda__state_find(context, LAMBDA__STATE_USER, name, &entry);
    return result != 0 ? result : lambda__state_set(context, entry, value, size, "application/octet-stream");
}

int lambda__state_remove(struct sluice_context *context, const char *name)
{
    struct lambda__effect *entry = NULL;
    int result = lambda__state_find(context, LAMBDA__STATE_USER, name, &entry);
    if (result == 0)
        lambda__state_clear(entry);
    return result;
}
