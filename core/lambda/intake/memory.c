/* Events and their memory.
 *
 * The reactor makes them and workers are done with them. An allocator that gets back on one thread what another took
 * from it costs a quarter of all that an event costs, so a number of them go round: workers hand their memory back. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/lambda/intake/intake__.h"

#define SPARE_BYTES (sizeof(struct lambda__event) + 256) /* of an event with such memory; larger ones are allocated */
#define SPARE_MAX   1024u                                /* events */

/* All `size` bytes are zero, but for `line_memory`. `spares`: the caller is the reactor. */
static struct lambda__event *take(struct delivery *delivery, size_t size, bool spares)
{
    bool pooled = spares && size <= SPARE_BYTES;
    if (pooled && delivery->spare == NULL)
        delivery->spare = atomic_exchange(&delivery->given, NULL);
    struct lambda__event *event = pooled ? delivery->spare : NULL;
    struct lambda__line *line = event != NULL ? event->line_memory : malloc(sizeof(*line));
    if (event != NULL) {
        delivery->spare = event->next;
    } else {
        pooled = pooled && delivery->spared < SPARE_MAX;
        event = line == NULL ? NULL : malloc(pooled ? SPARE_BYTES : size);
        if (event == NULL) {
            free(line);
            return NULL;
        }
        if (pooled)
            delivery->spared++;
    }
    memset(event, 0, size);
    event->pooled = pooled;
    event->line_memory = line;
    return event;
}

static void give(struct delivery *delivery, struct lambda__event *event)
{
    if (!event->pooled) {
        free(event->line_memory);
        free(event);
        return;
    }
    event->next = atomic_load_explicit(&delivery->given, memory_order_relaxed);
    while (!atomic_compare_exchange_weak(&delivery->given, &event->next, event))
        continue;
}

static void spares_free(struct lambda__event *event)
{
    while (event != NULL) {
        struct lambda__event *next = event->next;
        free(event->line_memory);
        free(event);
        event = next;
    }
}

void lambda__spares_free(struct delivery *delivery)
{
    spares_free(delivery->spare);
    spares_free(atomic_load(&delivery->given));
}

struct lambda__event *lambda__event_create(struct lambda_feed *feed, struct lambda *lambda,
                                           const struct version *version, const struct run_origin *origin)
{
    size_t size = sizeof(struct lambda__event) + version->key_size + version->content_type_size + 2;
    struct lambda__event *event = take(feed->delivery, size, feed->guest == NULL);
    if (event == NULL)
        return NULL;
    event->item = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_EVENT};
    event->guest = feed->guest;
    event->value = version->value;
    event->value_size = version->value_size;
    struct buf *shared = shared_find(version->owner, version->value, version->value_size);
    if (shared != NULL) { /* the entry's own mapping of it would have to be faulted in */
        event->owner = buf_ref(shared);
        event->value = shared->data;
    } else if (version->owner != NULL) {
        event->owner = buf_ref(version->owner);
    } else if (version->value != NULL) {
        event->owner = buf_dup(version->value, version->value_size);
        if (event->owner == NULL) {
            give(feed->delivery, event);
            return NULL;
        }
        event->value = event->owner->data;
    }
    event->lambda = lambda_ref(lambda);
    event->version = version->version;
    event->revision = version->revision;
    event->ballot = feed->ballot_revision == version->revision ? feed->ballot : 0;
    event->time = version->time;
    event->object_time = version->object_time;
    event->origin = *origin;
    event->operation = version->operation;
    event->deleted = (version->flags & VERSION_TOMBSTONE) != 0 || version_is_late_delete(version);
    event->lost = (version->flags & VERSION_LOST) != 0;
    event->hash = crc32c(version->key, version->key_size);
    event->key_size = version->key_size;
    event->content_type_size = version->content_type_size;
    memcpy(event->text, version->key, version->key_size);
    if (version->content_type_size > 0)
        memcpy(event->text + version->key_size + 1, version->content_type, version->content_type_size);
    return event;
}

struct lambda *lambda__event_free(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    lambda__arena_free(&event->outbox.arena);
    buf_unref(event->owner);
    if (event->park_reason != NULL)
        free(event->park_reason);
    if (event->own_error != NULL)
        free(event->own_error);
    give(lambda->slot->delivery, event);
    return lambda;
}

void lambda__feed_free(struct lambda_feed *feed)
{
    lambda__deferred_free(feed);
    if (feed->buckets != NULL)
        free(feed->buckets);
    free(feed->stall);
    free(feed);
}
