/* Parks the writes of a run that their targets have refused.
 *
 * The run has committed, and its other effects are applied, so it must not run again. Its event therefore gets a record
 * (protocol/lambda/parked.h) with those writes as an outbox, which a replay sends in place of a run. The record is the
 * result's last write, so the cursor passes the event only once it is stored. It is committed before it is
 * written (protocol/lambda/refusals.h), so a leader that takes the run over sends either the writes or the record.
 *
 * Large values become objects of their own before that. A replay deletes each once its write is finished. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/commit/commit__.h"
#include "protocol/lambda/outbox.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/refusals.h"
#include "protocol/text/hex.h"

/* Of the values within a record, which every status and every retry parses. */
constexpr uint64_t INLINE_BYTES_MAX = 256U << 10U;

/* A result's further writes, while they are put together. */
struct ending {
    struct lambda__event *event;
    struct lambda__effect *first, **link;
    const struct lambda__effect *refused; /* the first */
    json_int_t refused_count;
    struct lambda_write *writes; /* those that can be sent again */
    size_t count;
    uint64_t inline_bytes;
    char values[sizeof(REFUSALS_VALUES) + 64]; /* the prefix of the values that it stores; empty: none */
};

const char *lambda__effect_verb(const struct lambda__effect *effect)
{
    if (effect->remove)
        return "remove";
    if (effect->trigger)
        return "trigger";
    return effect->codec != 0 ? "patch" : "put";
}

static bool is_lost(const struct lambda__effect *effect)
{
    return effect->status == SLUICE_GONE && effect->source != NULL;
}

const char *lambda__refusal_reason(const struct lambda__event *event, const struct lambda__effect *effect)
{
    const enum sluice_status status = effect->status;
    if (status == SLUICE_CONDITION_FAILED &&
        (run_origin_marks(&event->outbox.origin) & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED)) != 0)
        return "the key has a newer event's result, or a condition failed";
    if (is_lost(effect))
        return "it is lost, because the value that it forwards has expired or is corrupt";
    if (effect->codec == 0)
        return status == SLUICE_FORBIDDEN ? "forbidden, as it is below a mirror's prefix" : sluice_status_text(status);
    if (status == SLUICE_NOT_FOUND || status == SLUICE_DELETED)
        return "the key has no value to patch";
    if (status == SLUICE_UNSUPPORTED_MEDIA)
        return "its pool does not accept this kind of patch";
    return status == SLUICE_UNPROCESSABLE ? "the patch does not fit the key's value" : sluice_status_text(status);
}

/* A trigger is sent at most once. */
bool lambda__refusal_kept(const struct lambda__event *event, const struct lambda__effect *effect)
{
    return effect->purpose == LAMBDA__EFFECT && !effect->trigger &&
           parked_keeps_refusal(effect->status, effect->remove) &&
           atomic_load(&lambda__delivery(event)->level) >= PARKED_RETRY_LEVEL;
}

bool lambda__effect_parked(const struct lambda__effect *effect)
{
    return effect->purpose == LAMBDA__EFFECT && effect->source != NULL &&
           refusals_is_value(effect->source, strlen(effect->source));
}

/* False: no memory. */
static bool add_effect(struct ending *self, struct lambda__effect given)
{
    struct lambda__effect *effect = lambda__arena_take(&self->event->outbox.arena, sizeof(*effect));
    if (effect == NULL || given.key == NULL)
        return false;
    *effect = given;
    effect->key_size = strlen(given.key);
    effect->content_type_size = strlen(given.content_type);
    *self->link = effect;
    self->link = &effect->next;
    return true;
}

/* Every leader stores the same value under the same key, so this write needs no identity. The time keeps the key apart
 * from those of a restored store. */
static bool store_value(struct ending *self, const struct lambda__effect *effect, struct lambda_write *write)
{
    struct lambda__event *event = self->event;
    char key[sizeof(self->values) + 8];
    (void)snprintf(self->values, sizeof(self->values), REFUSALS_VALUES "%llu.%llx.%llu/",
                   (unsigned long long)event->time, (unsigned long long)effect->client,
                   (unsigned long long)run_sequence_event(effect->sequence));
    write->source_size = (size_t)snprintf(key, sizeof(key), "%s%u", self->values, run_sequence_index(effect->sequence));
    write->source = lambda__arena_text(&event->outbox.arena, key, write->source_size);
    write->source_version = 1;
    return add_effect(self, (struct lambda__effect){.purpose = LAMBDA__VALUE,
                                                    .key = write->source,
                                                    .content_type = "",
                                                    .value = effect->value,
                                                    .value_size = effect->value_size,
                                                    .shared = effect->shared,
                                                    .source = effect->source,
                                                    .source_version = effect->source_version});
}

static bool take_effect(struct ending *self, struct lambda__effect *effect)
{
    const bool kept = lambda__refusal_kept(self->event, effect), is_parked = lambda__effect_parked(effect);
    self->refused_count += kept;
    if (kept && self->refused == NULL)
        self->refused = effect;
    if (!kept || is_lost(effect))
        return !is_parked ||
               add_effect(self,
                          (struct lambda__effect){
                              .purpose = LAMBDA__VALUE, .remove = true, .key = effect->source, .content_type = ""});
    struct lambda_write *write = &self->writes[self->count++];
    lambda__write_fill(self->event, effect, write);
    write->evidence = NULL;
    if (is_parked)
        return true;
    if (effect->source != NULL || effect->value_size >= LAMBDA__NAMED_BYTES_MIN ||
        self->inline_bytes + effect->value_size > INLINE_BYTES_MAX)
        return store_value(self, effect, write);
    self->inline_bytes += effect->value_size;
    return true;
}

static bool set_outbox(json_t *record, const struct lambda_write *writes, size_t count)
{
    const size_t size = outbox_write(writes, count, NULL, NULL);
    uint8_t *bytes = calloc(3 * size + 1, 1);
    if (bytes == NULL)
        return false;
    char *text = (char *)bytes + size;
    (void)outbox_write(writes, count, NULL, bytes);
    hex_write(bytes, size, text);
    const bool good = json_object_set_new(record, PARKED_OUTBOX, json_stringn_nocheck(text, 2 * size)) == 0;
    free(bytes);
    return good;
}

/* Without writes to keep, the outbox is empty, so that a replay still does not call the handler. */
static bool describe(const struct ending *self, json_t *record)
{
    const struct lambda__event *event = self->event;
    const struct lambda__effect *first = self->refused;
    char error[LAMBDA__ERROR_BYTES];
    (void)snprintf(error, sizeof(error), "%s %s was refused: %s", lambda__effect_verb(first), first->key,
                   lambda__refusal_reason(event, first));
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    (void)snprintf(event->item.feed->slot->last_failure, sizeof(event->item.feed->slot->last_failure), "%s", error);
    (void)json_object_del(record, "sent"); /* of a restored event */
    return json_object_set_new(record, "error", json_string(error)) == 0 &&
           json_object_set_new(record, PARKED_WRITES, json_integer(self->refused_count)) == 0 &&
           set_outbox(record, self->writes, self->count) &&
           (self->values[0] == '\0' || json_object_set_new(record, PARKED_VALUES, json_string(self->values)) == 0) &&
           lambda__record_origin(record, self->count > 0 ? &self->writes->origin : &event->origin) &&
           parked_retry_set(record, self->count > 0 ? PARKED_RETRY_AUTOMATIC : PARKED_RETRY_MANUAL,
                            event->lambda->identity, event->lambda->version);
}

/* A replay has just deleted its record, and takes that key again. Other records do not begin with their shard, because
 * retention need not keep their events. */
static const char *record_key(struct lambda__event *event, uint64_t number)
{
    const struct lambda_feed *feed = event->item.feed;
    char key[sizeof(PARKED_PREFIX) + LAMBDA_NAME_BYTES_MAX + 80];
    if (event->replays && !lambda__event_resumed(event))
        return lambda__event_key(event);
    (void)snprintf(key, sizeof(key), PARKED_PREFIX "%s/writes.%llx.%llu", event->lambda->first_name,
                   (unsigned long long)feed->client, (unsigned long long)number);
    return lambda__arena_text(&event->outbox.arena, key, strlen(key));
}

static bool add_record(struct ending *self)
{
    struct lambda__event *event = self->event;
    const uint64_t number = run_sequence_event(self->refused->sequence);
    json_auto_t *record = lambda__record_of(event);
    char *text = record != NULL && describe(self, record) ? json_dumps(record, JSON_COMPACT) : NULL;
    const size_t size = text != NULL ? strlen(text) : 0;
    const char *value = text != NULL ? lambda__arena_text(&event->outbox.arena, text, size) : NULL;
    free(text);
    return value != NULL &&
           add_effect(self, (struct lambda__effect){.purpose = LAMBDA__REFUSALS,
                                                    .client = run_own_client(event->item.feed->client),
                                                    .sequence = run_sequence(number, REFUSALS_RECORD_INDEX),
                                                    .key = record_key(event, number),
                                                    .content_type = PARKED_TYPE,
                                                    .value = value,
                                                    .value_size = size});
}

bool lambda__refusals_record(struct lambda__event *event)
{
    struct lambda__outbox *outbox = &event->outbox;
    size_t room = 1;
    for (const struct lambda__effect *effect = outbox->refused->next; effect != NULL; effect = effect->next)
        room++;
    struct ending self = {.event = event, .link = &self.first, .writes = calloc(room, sizeof(*self.writes))};
    bool good = self.writes != NULL;
    for (struct lambda__effect *effect = outbox->refused; good && effect != NULL; effect = effect->next)
        good = take_effect(&self, effect);
    good = good && (self.refused == NULL || add_record(&self));
    free(self.writes);
    if (!good)
        return false;
    outbox->first = self.first;
    outbox->refused = NULL;
    lambda__unsent_count(event);
    return true;
}
