#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

void lambda__outputs_compare(struct lambda__outputs *self)
{
    self->has_unlisted = false;
    for (size_t i = 0; i < json_array_size(self->written); i++) {
        const json_t *output = json_array_get(self->written, i);
        self->has_unlisted |= !outputs_cover(self->listed, json_string_value(output), json_string_length(output));
    }
    if (self->has_unlisted && self->may_reach_fan_in)
        atomic_store(&self->are_rewritten, true);
}

void lambda__outputs_note(const struct lambda__event *event, const struct lambda__outbox *outbox)
{
    struct lambda__outputs *self = &event->item.feed->slot->outputs;
    if (outbox->unlisted != NULL) /* without memory, only the node that has run it tells the map */
        (void)lambda__outputs_adopt(event, outbox->unlisted, strlen(outbox->unlisted));
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next) {
        if (effect->purpose != LAMBDA__EFFECT || outputs_cover(self->written, effect->key, effect->key_size) ||
            !outputs_add(&self->written, effect->key, effect->key_size))
            continue;
        lambda__outputs_compare(self);
        lambda__delivery(event)->actions->needs_watermarks |= self->has_unlisted;
    }
}

json_t *lambda__outputs_unlisted(const struct lambda__outputs *self)
{
    return json_pack("{s:o*, s:o*, s:s*}", JOINS_MEMBER, json_deep_copy(self->unlisted_joins), STAGES_OUTPUTS,
                     self->has_unlisted ? json_deep_copy(self->written) : NULL, STAGES_MISSED,
                     !self->is_listed_outdated && atomic_load(&self->is_outdated) ? "1" : NULL);
}

bool lambda__outputs_attach(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    const struct lambda__outputs *self = &event->item.feed->slot->outputs;
    outbox->unlisted = NULL;
    if (!lambda__outputs_hold_cursors(self))
        return true;
    json_auto_t *unlisted = lambda__outputs_unlisted(self);
    char *text = json_dumps(unlisted, JSON_COMPACT);
    outbox->unlisted = text != NULL ? lambda__arena_text(&outbox->arena, text, strlen(text)) : NULL;
    free(text);
    return outbox->unlisted != NULL;
}

bool lambda__outputs_adopt(const struct lambda__event *event, const char *text, size_t size)
{
    struct lambda__outputs *self = &event->item.feed->slot->outputs;
    json_auto_t *unlisted = json_loadb(text, size, 0, NULL);
    const json_t *keys = json_object_get(unlisted, STAGES_OUTPUTS);
    struct joins joins;
    bool good = !joins_read(json_object_get(unlisted, JOINS_MEMBER), &joins) ||
                joins_cover(self->listed_joins, &joins) || joins_add(&self->unlisted_joins, &joins);
    good = good && (!outputs_valid(keys) || outputs_add_all(&self->written, keys));
    if (json_object_get(unlisted, STAGES_MISSED) != NULL)
        atomic_store(&self->is_outdated, true);
    lambda__outputs_compare(self);
    lambda__delivery(event)->actions->needs_watermarks |= lambda__outputs_are_unlisted(self);
    return good;
}
