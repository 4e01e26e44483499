#include "protocol/lambda/outbox.h"

#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/run/values__.h"

bool lambda__outbox_attest(struct lambda__outbox *self, const uint8_t *evidence)
{
    self->evidence = (const uint8_t *)lambda__arena_text(&self->arena, (const char *)evidence, evidence_size(evidence));
    return self->evidence != NULL;
}

/* The first write gives the outbox its origin and evidence. A batch's other events have their own. */
static bool provenance_take(struct lambda__outbox *outbox, struct lambda__effect *effect,
                            const struct lambda_write *write)
{
    struct lambda__arena *arena = &outbox->arena;
    struct lambda__provenance own = {.origin = write->origin};
    const size_t size = evidence_size(write->evidence);
    if (effect == outbox->first)
        outbox->origin = write->origin;
    if (write->trace != NULL &&
        (own.trace = (const void *)lambda__arena_text(arena, (const void *)write->trace, sizeof(*own.trace))) == NULL)
        return false;
    if (memcmp(&write->origin, &outbox->origin, sizeof(write->origin)) == 0 &&
        (size == 0 || outbox->evidence == NULL ||
         (size == evidence_size(outbox->evidence) && memcmp(write->evidence, outbox->evidence, size) == 0))) {
        outbox->trace = own.trace != NULL ? own.trace : outbox->trace;
        return size == 0 || outbox->evidence != NULL || lambda__outbox_attest(outbox, write->evidence);
    }
    if (size > 0 &&
        (own.evidence = (const void *)lambda__arena_text(arena, (const void *)write->evidence, size)) == NULL)
        return false;
    if ((effect->own = lambda__arena_take(arena, sizeof(own))) != NULL)
        *effect->own = own;
    return effect->own != NULL;
}

static bool effect_append(struct lambda__outbox *outbox, const struct lambda_write *write)
{
    struct lambda__arena *arena = &outbox->arena;
    struct lambda__effect *effect = lambda__arena_take(arena, sizeof(*effect));
    if (effect == NULL)
        return false;
    const bool named = write->source_version != 0;
    const char *bytes = named ? lambda__arena_text(arena, write->source, write->source_size)
                              : lambda__arena_text(arena, write->value, write->value_size);
    *effect = (struct lambda__effect){
        .purpose = write->internal ? LAMBDA__SETTLED : LAMBDA__EFFECT,
        .client = write->client,
        .sequence = write->sequence,
        .remove = write->remove,
        .codec = write->codec,
        .flags = write->flags,
        .if_version = write->if_version,
        .object_time = write->object_time,
        .key = lambda__arena_text(arena, write->key, write->key_size),
        .key_size = write->key_size,
        .content_type = lambda__arena_text(arena, write->content_type, write->content_type_size),
        .content_type_size = write->content_type_size,
        .value = named ? NULL : bytes,
        .value_size = write->value_size,
        .source = named ? bytes : NULL,
        .source_version = write->source_version,
    };
    outbox->map_stamp = write->map_stamp;
    *(outbox->last != NULL ? &outbox->last->next : &outbox->first) = effect;
    outbox->last = effect;
    return effect->key != NULL && effect->content_type != NULL && bytes != NULL &&
           provenance_take(outbox, effect, write);
}

enum sluice_status lambda__outbox_read(struct slice bytes, struct lambda__outbox *out)
{
    struct lambda_write write;
    size_t offset = 0;
    int more = 0;
    while (bytes.size > 0 && (more = outbox_next(bytes.data, bytes.size, &offset, &write)) == 1)
        if (!effect_append(out, &write))
            return SLUICE_MEMORY;
    return more < 0 ? SLUICE_CORRUPT : SLUICE_OK;
}

const struct lambda__effect *lambda__last_write(const struct lambda__outbox *self, const char *key)
{
    const struct lambda__effect *last = NULL;
    for (const struct lambda__effect *effect = self->first; effect != NULL; effect = effect->next)
        if (!effect->trigger && strcmp(effect->key, key) == 0)
            last = effect;
    return last;
}

bool lambda__outbox_names_events(const struct lambda__outbox *self, uint32_t count)
{
    for (const struct lambda__effect *effect = self->first; effect != NULL; effect = effect->next)
        if (effect->member == 0 || effect->member > count)
            return false;
    return true;
}

/* The trace context of the event's run, or NULL. False: no memory. */
static bool trace_of(const struct lambda__event *event, struct lambda__arena *arena, const struct sluice_trace **out)
{
    if (lambda__event_trace(event) == NULL)
        return true;
    struct sluice_trace trace = *lambda__event_trace(event);
    lambda__trace_step(event, &trace);
    *out = (const void *)lambda__arena_text(arena, (const void *)&trace, sizeof(trace));
    return *out != NULL;
}

bool lambda__outbox_attribute(struct lambda__outbox *self, const struct lambda__event *event)
{
    struct lambda__provenance *own = lambda__arena_take(&self->arena, sizeof(*own));
    if (own == NULL)
        return false;
    *own = (struct lambda__provenance){
        .origin = event->origin,
        .evidence = event->member <= self->member_count ? self->member_evidence[event->member - 1] : NULL,
        .event = lambda__event_number(event)};
    lambda__origin_step(event->item.feed, &own->origin);
    for (struct lambda__effect *effect = self->first; effect != NULL; effect = effect->next)
        if (effect->member == event->member)
            effect->own = own;
    return trace_of(event, &self->arena, &own->trace);
}

static bool effect_copy(struct lambda__outbox *self, const struct lambda__effect *given)
{
    struct lambda__arena *arena = &self->arena;
    struct lambda__effect *effect = lambda__arena_take(arena, sizeof(*effect));
    if (effect == NULL)
        return false;
    *effect = *given;
    effect->next = NULL;
    effect->key = lambda__arena_text(arena, given->key, given->key_size);
    effect->content_type = lambda__arena_text(arena, given->content_type, given->content_type_size);
    if (given->shared == NULL) {
        effect->value = lambda__arena_text(arena, given->value, given->value_size);
    } else {
        effect->shared = lambda__arena_take(arena, sizeof(*effect->shared));
        if (effect->shared == NULL || !lambda__arena_hold(arena, buf_ref(given->shared->buf)))
            return false;
        *effect->shared = (struct lambda__value){.buf = given->shared->buf, .size = given->shared->size};
    }
    *(self->last != NULL ? &self->last->next : &self->first) = effect;
    self->last = effect;
    self->count++;
    return effect->key != NULL && effect->content_type != NULL && effect->value != NULL;
}

bool lambda__outbox_share(const struct lambda__outbox *whole, const struct lambda__event *event,
                          struct lambda__outbox *out)
{
    out->kind = whole->kind;
    for (const struct lambda__effect *effect = whole->first; effect != NULL; effect = effect->next)
        if (effect->member == event->member && !effect_copy(out, effect))
            return false;
    if (out->first == NULL)
        return true;
    if (!trace_of(event, &out->arena, &out->trace))
        return false;
    return event->member > whole->member_count || lambda__outbox_attest(out, whole->member_evidence[event->member - 1]);
}

void lambda__outbox_clear(struct lambda__outbox *self)
{
    lambda__arena_free(&self->arena);
    memset(self, 0, sizeof(*self));
}
