#include "core/lambda/delivery/calls__.h"

#include <stdio.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "protocol/stored_type.h"

static const char *labels_of(const struct lambda__effect *effect, char out[STORED_LABELS_TEXT_MAX + 1])
{
    const struct stored_type type = stored_type_read(effect->content_type, effect->content_type_size);
    if (type.labels == NULL)
        return effect->codec != 0 ? CALL_LABELS_KEPT : "";
    (void)snprintf(out, STORED_LABELS_TEXT_MAX + 1, "%.*s", (int)type.labels_size, type.labels);
    return out;
}

void lambda__call_report(const struct lambda__event *event, enum call_report_kind kind,
                         const struct lambda__effect *effect, const char *text)
{
    const struct lambda_feed *feed = event->item.feed;
    if (feed->guest != NULL || event->lambda->placement == LAMBDA_ALL)
        return;
    char labels[STORED_LABELS_TEXT_MAX + 1];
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

const struct lambda__event *lambda__call_member(const struct lambda__event *event, const struct lambda__effect *effect)
{
    if (effect->own == NULL || effect->own->event == 0)
        return (effect->own != NULL ? &effect->own->origin : &event->outbox.origin)->id == event->origin.id ? event
                                                                                                            : NULL;
    while (event != NULL && lambda__event_number(event) != effect->own->event)
        event = event->behind;
    return event;
}

/* --- Callers who have gone --- */

static _Atomic uint64_t *place_of(struct delivery *self, uint64_t origin)
{
    return &self->gone_calls[(origin >> 2) % DELIVERY_GONE_CALLS];
}

void delivery_caller_gone(struct delivery *self, uint64_t origin)
{
    atomic_store(place_of(self, origin), origin);
}

/* An event that has had a result may have committed some of its writes, so it goes on. */
static bool drop_if_late(struct lambda__event *event)
{
    if (!run_origin_is_call(&event->origin) || event->state != LAMBDA__QUEUED || event->results > 0 ||
        event->superseded || lambda__event_internal(event) ||
        atomic_load(place_of(lambda__delivery(event), event->origin.id)) != event->origin.id)
        return false;
    event->item.feed->slot->statistics.skipped++;
    lambda__call_report(event, CALL_DROPPED, NULL, "");
    lambda__event_remove(event);
    return true;
}

bool lambda__call_drop(struct lambda__event *event)
{
    if (!event->item.feed->triggers)
        return false;
    struct lambda__event *each = event->behind;
    for (uint32_t kept = 1; each != NULL && kept < event->lambda->options.batch;) { /* its batch */
        struct lambda__event *next = each->behind;
        kept += !drop_if_late(each);
        each = next;
    }
    return drop_if_late(event);
}
