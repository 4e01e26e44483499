/* Parks the writes of a run that their targets have refused.
 *
 * The run has committed, and its other effects are applied, so it must not run again. Its event therefore gets a record
 * (protocol/lambda/parked.h) with those writes as an outbox, which a replay sends in place of a run. The record is the
 * result's last write, so the cursor passes the event only once it is stored. It is committed before it is
 * written (protocol/lambda/refusals.h), so a leader that takes the run over sends either the writes or the record. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/commit/commit__.h"
#include "protocol/lambda/outbox.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/refusals.h"
#include "protocol/text/hex.h"

/* In hexadecimal, and with the rest of the record, they have to fit into one value. */
constexpr size_t OUTBOX_BYTES_MAX = 31U << 20U;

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

/* Those that can be sent again. `out` has room for all of the result's writes. */
static size_t list_writes(const struct lambda__event *event, struct lambda_write *out)
{
    size_t count = 0;
    for (struct lambda__effect *effect = event->outbox.refused; effect != NULL; effect = effect->next)
        if (lambda__refusal_kept(event, effect) && !is_lost(effect)) {
            lambda__write_fill(event, effect, &out[count]);
            out[count++].evidence = NULL;
        }
    return count;
}

static bool set_outbox(json_t *record, const struct lambda_write *writes, size_t count, size_t size)
{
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
static bool describe(const struct lambda__event *event, json_t *record, const struct lambda_write *writes, size_t count)
{
    const struct lambda__effect *first = event->outbox.refused;
    const size_t size = outbox_write(writes, count, NULL, NULL);
    const bool fits = size <= OUTBOX_BYTES_MAX;
    json_int_t refused = 0;
    for (const struct lambda__effect *effect = first; effect != NULL; effect = effect->next)
        refused += lambda__refusal_kept(event, effect);
    char error[LAMBDA__ERROR_BYTES];
    (void)snprintf(error, sizeof(error), "%s %s was refused: %s%s", lambda__effect_verb(first), first->key,
                   lambda__refusal_reason(event, first),
                   fits ? "" : "; the refused writes are lost, because they exceed 31 MiB");
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    (void)snprintf(event->item.feed->slot->last_failure, sizeof(event->item.feed->slot->last_failure), "%s", error);
    (void)json_object_del(record, "sent"); /* of a restored event */
    return json_object_set_new(record, "error", json_string(error)) == 0 &&
           json_object_set_new(record, PARKED_WRITES, json_integer(refused)) == 0 &&
           (count > 0 && fits ? set_outbox(record, writes, count, size)
                              : json_object_set_new(record, PARKED_OUTBOX, json_string("")) == 0) &&
           lambda__record_origin(record, count > 0 ? &writes->origin : &event->origin) &&
           parked_retry_set(record, count > 0 && fits ? PARKED_RETRY_AUTOMATIC : PARKED_RETRY_MANUAL,
                            event->lambda->identity, event->lambda->version);
}

/* Heap; NULL: no memory. */
static char *record_text(const struct lambda__event *event)
{
    size_t room = 1;
    for (const struct lambda__effect *effect = event->outbox.refused->next; effect != NULL; effect = effect->next)
        room++;
    struct lambda_write *writes = calloc(room, sizeof(*writes));
    json_auto_t *record = lambda__record_of(event);
    const bool good = writes != NULL && record != NULL && describe(event, record, writes, list_writes(event, writes));
    free(writes);
    return good ? json_dumps(record, JSON_COMPACT) : NULL;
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

bool lambda__refusals_record(struct lambda__event *event)
{
    struct lambda__outbox *outbox = &event->outbox;
    const struct lambda_feed *feed = event->item.feed;
    const uint64_t number = run_sequence_event(outbox->refused->sequence);
    char *text = record_text(event);
    const size_t size = text != NULL ? strlen(text) : 0;
    const char *value = text != NULL ? lambda__arena_text(&outbox->arena, text, size) : NULL;
    free(text);
    const char *key = record_key(event, number);
    struct lambda__effect *effect = lambda__arena_take(&outbox->arena, sizeof(*effect));
    if (value == NULL || key == NULL || effect == NULL)
        return false;
    *effect = (struct lambda__effect){.purpose = LAMBDA__REFUSALS,
                                      .client = run_own_client(feed->client),
                                      .sequence = run_sequence(number, REFUSALS_RECORD_INDEX),
                                      .key = key,
                                      .key_size = strlen(key),
                                      .content_type = PARKED_TYPE,
                                      .content_type_size = strlen(PARKED_TYPE),
                                      .value = value,
                                      .value_size = size};
    outbox->first = outbox->last = effect;
    outbox->refused = NULL;
    lambda__unsent_count(event);
    return true;
}
