/* Events that a lambda failed at too often: noted in the store, and handled again when a node or a user asks.
 *
 * A note is an object, _sluice/parked/NAME/SHARD.EPOCH.REVISION.OPERATION. It goes through the event's outbox like an
 * effect, and the cursor passes the event only when it is there. Whoever wants the event handled again writes the note
 * once more with the content type of a request. That change is an event of its own, with a revision of its own: so what
 * it writes has identities of its own, and everything that holds for events holds for it. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/resources/pinned__.h"
#include "core/lambda/run/parked__.h"
#include "core/lambda/run/resumed__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/lambda/parked.h"
#include "protocol/stored_type.h"

#define NOTE_KEY_BYTES (sizeof(PARKED_PREFIX) + LAMBDA_NAME_BYTES_MAX + 80)
#define UNREPEATABLE   "; skip it" /* ends the error of a replay that can never succeed */

enum sluice_status lambda__parked_pattern(const char *lambda, struct pattern **out)
{
    char prefix[NOTE_KEY_BYTES], error[128];
    int size = snprintf(prefix, sizeof(prefix), PARKED_PREFIX "%s/", lambda);
    return pattern_compile(SLUICE_PREFIX, prefix, (size_t)size, out, error, sizeof(error));
}

/* --- Words on an event, sent with its effects -----------------------------------------------------------------------
 */

static struct lambda__effect *word(struct lambda__outbox *outbox, enum lambda__purpose purpose, const char *key,
                                   const char *value)
{
    struct lambda__effect *effect = lambda__arena_take(&outbox->arena, sizeof(*effect));
    char *own_key = lambda__arena_text(&outbox->arena, key, strlen(key));
    char *own_value = lambda__arena_text(&outbox->arena, value, strlen(value));
    if (effect == NULL || own_key == NULL || own_value == NULL)
        return NULL;
    *effect = (struct lambda__effect){.purpose = purpose,
                                      .remove = purpose == LAMBDA__SETTLED,
                                      .key = own_key,
                                      .key_size = strlen(key),
                                      .content_type = purpose == LAMBDA__PARK ? PARKED_TYPE : "",
                                      .content_type_size = purpose == LAMBDA__PARK ? strlen(PARKED_TYPE) : 0,
                                      .value = own_value,
                                      .value_size = strlen(value)};
    return effect;
}

static bool append(struct lambda__outbox *outbox, struct lambda__effect *effect)
{
    if (effect == NULL)
        return false;
    *(outbox->last != NULL ? &outbox->last->next : &outbox->first) = effect;
    outbox->last = effect;
    return true;
}

bool lambda__outbox_request(struct lambda__outbox *outbox, const char *key, const char *record)
{
    return append(outbox, word(outbox, LAMBDA__SEQUEL, key, record));
}

static void note_key(const struct lambda__event *event, char out[NOTE_KEY_BYTES])
{
    const struct lambda_feed *feed = event->item.feed;
    if (event->replays && !lambda__event_resumed(event))
        snprintf(out, NOTE_KEY_BYTES, "%s", lambda__event_key(event));
    else
        snprintf(out, NOTE_KEY_BYTES, PARKED_PREFIX "%s/%u.%llu.%llu.%u", event->lambda->first_name, feed->shard,
                 (unsigned long long)feed->epoch, (unsigned long long)event->revision, event->operation);
}

/* The error may have come from another node, so only its text tells. */
static bool is_unrepeatable(const struct lambda__event *event, const char *error)
{
    const size_t size = strlen(error), end = strlen(UNREPEATABLE);
    return event->replays && size >= end && strcmp(error + size - end, UNREPEATABLE) == 0;
}

static enum parked_retry retry_of(const struct lambda__event *event, const json_t *note, const char *error)
{
    const char *key = json_string_value(json_object_get(note, "key"));
    const bool is_change = json_object_get(note, "timer") == NULL && json_object_get(note, PARKED_OUTBOX) == NULL;
    if (event->lost || event->item.feed->triggers || key == NULL || is_unrepeatable(event, error))
        return PARKED_RETRY_MANUAL;
    if (is_change && !lambda__watched(event->lambda, key, strlen(key)))
        return PARKED_RETRY_AFTER_UPLOAD;
    return event->park_retry;
}

/* A retry that could not even begin must not hide why the handler failed. */
static bool note_error(const struct lambda__event *event, json_t *note, const char *error)
{
    const char *earlier = json_string_value(json_object_get(note, "error"));
    const bool keeps = event->automatic && earlier != NULL && is_unrepeatable(event, error);
    return json_object_set_new(note, "error", keeps ? json_sprintf("%s\n%s", earlier, error) : json_string(error)) == 0;
}

/* `out` has no effects, and keeps its changes of state. */
bool lambda__park(const struct lambda__event *event, const char *error, struct lambda__outbox *out)
{
    const struct lambda_feed *feed = event->item.feed;
    char words[LAMBDA__ERROR_BYTES], key[NOTE_KEY_BYTES];
    out->kind = LAMBDA__PARKS;
    if (event->lambda->placement == LAMBDA_ALL) {
        lambda__print(feed->slot, "%s is skipped on this node", lambda__event_label(event).text);
        return true;
    }
    snprintf(words, sizeof(words), "%s", error);
    words[lambda__tidy(words, strlen(words), true)] = '\0';
    json_t *note = lambda__record_of(event);
    const struct sluice_trace *trace = lambda__event_trace(event);
    char traceparent[SLUICE_TRACE_TEXT_BYTES];
    if (trace != NULL) {
        sluice_trace_text(trace, traceparent);
        (void)json_object_set_new(note, "traceparent",
                                  json_string(traceparent)); /* without memory the next one fails */
    }
    const char *labels = stored_type_labels(lambda__event_content_type(event), event->content_type_size);
    if (labels[0] != '\0')
        (void)json_object_set_new(note, "labels", json_string(labels));
    const uint32_t level = atomic_load(&feed->delivery->level);
    bool noted = lambda__record_origin(note, &event->origin) && lambda__timer_park(event, note, out) &&
                 lambda__pins_park(event, note) && lambda__resources_park(event, note) &&
                 (level < PARKED_RETRY_LEVEL || parked_retry_set(note, retry_of(event, note, words),
                                                                 event->lambda->identity, event->lambda->version)) &&
                 note_error(event, note, words);
    char *text = noted ? json_dumps(note, JSON_COMPACT) : NULL;
    json_decref(note);
    note_key(event, key);
    out->first = out->last = text == NULL ? NULL : word(out, LAMBDA__PARK, key, text);
    free(text);
    return out->first != NULL && lambda__state_keys(event->lambda, out);
}

/* Apart, so that other events do not pay for its stack frame. */
__attribute__((noinline)) static bool add_words(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    char key[NOTE_KEY_BYTES];
    if (event->lost) { /* the windows and timeouts that it has opened are committed with its note */
        char error[LAMBDA__ERROR_BYTES];
        lambda__lost_error(event, error);
        return lambda__park(event, error, outbox);
    }
    if (!event->replays || event->item.feed->guest != NULL) /* the node that has asked for the run adds them */
        return true;
    if (!lambda__resumed_trim(event, outbox))
        return false;
    if (lambda__event_resumed(event))
        return true;
    note_key(event, key);
    return append(outbox, word(outbox, LAMBDA__SETTLED, key, ""));
}

bool lambda__outbox_finish(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    return (outbox->states == NULL || lambda__state_keys(event->lambda, outbox)) &&
           ((!event->lost && !event->replays && event->time > event->item.feed->inherited) || add_words(event, outbox));
}

/* --- Once more ------------------------------------------------------------------------------------------------------
 */

/* Retention may have dropped it; and where a volatile pool has begun again, the number may be another version's. */
static bool fetch(struct sluice_context *context, const char *key, uint64_t version, uint64_t time,
                  struct sluice_lambda_object *out)
{
    context->call.at = time;
    int result = lambda__host_interface.get_version(context, key, version, out);
    bool there = result == 0 || (result == SLUICE_LAMBDA_NOT_FOUND && out->deleted);
    if (there && out->time_ns == time)
        return true;
    if (!there && context->error[0] != '\0') /* about a large value */
        return false;
    if (there || result == SLUICE_LAMBDA_NOT_FOUND || result == SLUICE_LAMBDA_GONE)
        snprintf(context->error, sizeof(context->error),
                 "version %llu of %s is no longer retained, so it cannot be replayed" UNREPEATABLE,
                 (unsigned long long)version, key);
    else
        snprintf(context->error, sizeof(context->error), "version %llu of %s can't be read now; try again later",
                 (unsigned long long)version, key);
    return false;
}

/* With a label filter, a newer version need not be an event. Events with marks are those of backfills and imports. */
bool lambda__retry_superseded(struct sluice_context *context, const struct lambda__event *event)
{
    if (!event->lambda->latest || event->lambda->options.label[0] != '\0')
        return false;
    json_auto_t *note = lambda__record_read(event->value, event->value_size);
    const char *key = json_string_value(json_object_get(note, "key"));
    struct sluice_lambda_object newest = {0};
    if (!parked_is_automatic(note) || key == NULL || json_object_get(note, "marks") != NULL)
        return false;
    const int result = lambda__host_interface.get_at(context, key, context->call.at, &newest);
    context->error[0] = '\0';
    return (result == 0 || (result == SLUICE_LAMBDA_NOT_FOUND && newest.deleted)) &&
           newest.time_ns > (uint64_t)json_integer_value(json_object_get(note, "time_ns"));
}

bool lambda__replay_open(struct sluice_context *context, const struct lambda__event *event, struct sluice_event *out)
{
    json_t *note = lambda__record_read(event->value, event->value_size);
    const char *key = json_string_value(json_object_get(note, "key"));
    json_int_t version = json_integer_value(json_object_get(note, "version"));
    json_int_t time = json_integer_value(json_object_get(note, "time_ns"));
    struct sluice_lambda_object object;
    bool good = false;
    out->object.version = 0; /* or a read of a resumed event's version would find the record instead */
    if (key == NULL || version <= 0 || time <= 0)
        snprintf(context->error, sizeof(context->error), "this parked event names no version" UNREPEATABLE);
    else if (!lambda__watched(event->lambda, key, strlen(key)))
        snprintf(context->error, sizeof(context->error), "this version of the lambda does not watch %s", key);
    else
        good = fetch(context, key, (uint64_t)version, (uint64_t)time, &object);
    const char *labels = json_string_value(json_object_get(note, "labels"));
    if (good && labels != NULL && (out->labels = lambda__arena_text(&context->arena, labels, strlen(labels))) == NULL) {
        snprintf(context->error, sizeof(context->error), "no memory for its labels");
        good = false;
    }
    if (good)
        out->object = object;
    json_decref(note);
    return good;
}

bool lambda__replay_trace(const struct lambda__event *event, struct sluice_trace *out)
{
    json_t *note = lambda__record_read(event->value, event->value_size);
    const char *text = json_string_value(json_object_get(note, "traceparent"));
    bool traced = text != NULL && sluice_trace_read(text, strlen(text), out);
    json_decref(note);
    return traced;
}
