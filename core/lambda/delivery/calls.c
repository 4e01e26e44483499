#include "core/lambda/delivery/calls__.h"

#include <stdio.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "protocol/stored_type.h"

static const char *labels_of(const struct lambda__effect *effect, char out[SLUICE_LABELS_TEXT_MAX + 1])
{
    const struct stored_type type = stored_type_read(effect->content_type, effect->content_type_size);
    if (type.labels == NULL)
        return effect->codec != 0 ? CALL_LABELS_KEPT : "";
    (void)snprintf(out, SLUICE_LABELS_TEXT_MAX + 1, "%.*s", (int)type.labels_size, type.labels);
    return out;
}

void lambda__call_report(const struct lambda__event *event, enum call_report_kind kind,
                         const struct lambda__effect *effect, const char *text)
{
    const struct lambda_feed *feed = event->item.feed;
    if (feed->guest != NULL || event->lambda->placement == LAMBDA_ALL)
        return;
    char labels[SLUICE_LABELS_TEXT_MAX + 1];
    if (kind == CALL_PUT && effect != NULL)
        text = labels_of(effect, labels);
    const size_t key_size = effect != NULL ? effect->key_size : event->key_size, text_size = strlen(text);
    struct delivery_note *note = lambda__note(feed->slot, DELIVERY_NOTE_CALL, text_size + 1 + key_size);
    if (note == NULL)
        return;
    memcpy(note->text, text, text_size + 1);
    note->report = (struct call_report){
        .kind = kind,
        .origin = event->origin,
        .time = event->time,
        .shard = feed->shard,
        .index = effect != NULL ? (uint32_t)(effect->sequence % LAMBDA_EFFECTS_MAX) : 0,
        .lambda = feed->slot->name,
        .key = memcpy(note->text + text_size + 1, effect != NULL ? effect->key : lambda__event_key(event), key_size),
        .key_size = key_size,
        .text = note->text};
}
