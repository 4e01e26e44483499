/* Finds the writes of a run that replace a value which it has read, and shows them to its later gets. */
#include <string.h>

#include "core/lambda/effects/totals__.h"
#include "core/lambda/run/values__.h"
#include "protocol/text/fnv.h"

static uint64_t key_hash(const char *key)
{
    return fnv1a(FNV_BASIS, key, strlen(key));
}

/* False: no memory. */
static bool note_read(struct lambda__outbox *outbox, struct lambda__reads *reads, const char *key, uint64_t version)
{
    if (reads->count == LAMBDA__READS) {
        struct lambda__reads *full = lambda__arena_take(&outbox->arena, sizeof(*full));
        if (full == NULL)
            return false;
        *full = *reads;
        reads->earlier = full;
        reads->count = 0;
    }
    reads->items[reads->count++] = (struct lambda__read){.key_hash = key_hash(key), .version = version};
    return true;
}

static const struct lambda__read *first_read(const struct lambda__reads *reads, const char *key)
{
    const struct lambda__read *found = NULL;
    for (const uint64_t hash = key_hash(key); reads != NULL; reads = reads->earlier)
        for (unsigned i = reads->count; i > 0; i--)
            found = reads->items[i - 1].key_hash == hash ? &reads->items[i - 1] : found;
    return found;
}

int lambda__rewrite_view(struct sluice_context *context, const struct lambda__effect *effect,
                         struct sluice_lambda_object *out)
{
    const uint64_t time = context->event->object.time_ns;
    const bool is_held = effect->shared != NULL && effect->shared->kind == LAMBDA__VALUE_FINAL &&
                         !effect->shared->borrowed && lambda__arena_hold(&context->arena, buf_ref(effect->shared->buf));
    *out = (struct sluice_lambda_object){
        .key = lambda__arena_text(&context->arena, effect->key, effect->key_size),
        .content_type = lambda__arena_text(&context->arena, effect->content_type, effect->content_type_size),
        .value = is_held ? effect->value : lambda__arena_text(&context->arena, effect->value, effect->value_size),
        .size = effect->value_size,
        .version = effect->read_version + 1,
        .time_ns = time,
        .object_time_ns = (effect->flags & WIRE_OBJECT_TIME) != 0 ? effect->object_time : time,
        .deleted = effect->remove};
    if (out->key != NULL && out->content_type != NULL && out->value != NULL)
        return effect->remove ? SLUICE_LAMBDA_NOT_FOUND : 0;
    *out = (struct sluice_lambda_object){0};
    return SLUICE_LAMBDA_MEMORY;
}

int lambda__rewrites_get(struct sluice_context *context, const char *key, lambda__getter get,
                         struct sluice_lambda_object *out)
{
    if (key == NULL)
        return get(context, key, out);
    const char *bare = key + (*key == '/');
    const struct lambda__effect *own = context->reads.rewrites ? lambda__last_write(&context->outbox, bare) : NULL;
    if (own != NULL && own->was_read)
        return lambda__rewrite_view(context, own, out);
    const int result = get(context, key, out);
    /* Version 0 with a value is a trigger's own event, which no put can replace. */
    const bool counts = result == 0 ? out->version != 0 : result == SLUICE_LAMBDA_NOT_FOUND;
    return !counts || note_read(&context->outbox, &context->reads, bare, out->version) ? result : SLUICE_LAMBDA_MEMORY;
}

void lambda__rewrites_mark(struct sluice_context *context)
{
    struct lambda__effect *effect = context->outbox.last;
    if (context->reads.count == 0 || effect->trigger || effect->codec != 0 || (effect->flags & ~WIRE_OBJECT_TIME) != 0)
        return;
    const struct lambda__read *read = first_read(&context->reads, effect->key);
    if (read == NULL)
        return;
    effect->was_read = context->reads.rewrites = true;
    effect->read_version = read->version;
    for (const struct lambda__effect *each = context->outbox.first; each != effect; each = each->next)
        effect->read_version += !each->trigger && strcmp(each->key, effect->key) == 0;
}
