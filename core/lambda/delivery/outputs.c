#include <jansson.h>

#include "core/lambda/delivery/delivery__.h"
#include "protocol/lambda/graph/stages.h"

void lambda__outputs_compare(struct lambda__outputs *self)
{
    self->has_unlisted = false;
    for (size_t i = 0; i < json_array_size(self->written); i++) {
        const json_t *output = json_array_get(self->written, i);
        self->has_unlisted |= !outputs_cover(self->listed, json_string_value(output), json_string_length(output));
    }
}

void lambda__outputs_note(const struct lambda__event *event, const struct lambda__outbox *outbox)
{
    struct lambda__outputs *self = &event->item.feed->slot->outputs;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next) {
        if (effect->purpose != LAMBDA__EFFECT || outputs_cover(self->written, effect->key, effect->key_size) ||
            !outputs_add(&self->written, effect->key, effect->key_size))
            continue;
        lambda__outputs_compare(self);
        lambda__delivery(event)->actions->needs_watermarks |= self->has_unlisted;
    }
}
