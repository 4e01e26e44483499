/* Events and their memory.
 *
 * The reactor makes them and workers are done with them. An allocator that gets back on one thread what another took
 * from it costs a quarter of all that an event costs, so a number of them go round: workers hand their memory back. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/lambda/delivery/feed__.h"
#include "protocol/stored_type.h"

#define SPARE_BYTES 640u  /* of an event with such memory; larger ones are allocated */
#define SPARE_MAX   1024u /* events */

/* All `size` bytes are zero. `spares`: the caller is the reactor. */
static struct lambda__event *take(struct lambda_host *host, size_t size, bool spares)
{
    bool pooled = spares && size <= SPARE_BYTES;
    if (pooled && host->spare == NULL)
        host->spare = atomic_exchange(&host->given, NULL);
    struct lambda__event *event = pooled ? host->spare : NULL;
    if (event != NULL) {
        host->spare = event->list_next;
    } else {
        pooled = pooled && host->spared < SPARE_MAX;
        event = malloc(pooled ? SPARE_BYTES : size);
        if (event == NULL)
            return NULL;
        if (pooled)
            host->spared++;
    }
    memset(event, 0, size);
    event->pooled = pooled;
    return event;
}

static void give(struct lambda_host *host, struct lambda__event *event)
{
    if (!event->pooled) {
        free(event);
        return;
    }
    event->list_next = atomic_load_explicit(&host->given, memory_order_relaxed);
    while (!atomic_compare_exchange_weak(&host->given, &event->list_next, event))
        continue;
}

static void spares_free(struct lambda__event *event)
{
    while (event != NULL) {
        struct lambda__event *next = event->list_next;
        free(event);
        event = next;
    }
}

void lambda__spares_free(struct lambda_host *host)
{
    spares_free(host->spare);
    spares_free(atomic_load(&host->given));
}

struct lambda__event *lambda__event_create(struct lambda_feed *feed, struct lambda *lambda,
                                           const struct version *version, const struct run_origin *origin)
{
    size_t size = sizeof(struct lambda__event) + version->key_size + version->content_type_size + 2;
    struct lambda__event *event = take(feed->host, size, feed->guest == NULL);
    if (event == NULL)
        return NULL;
    event->item = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_EVENT};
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
            give(feed->host, event);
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
    event->deleted = (version->flags & VERSION_TOMBSTONE) != 0;
    event->lost = (version->flags & VERSION_LOST) != 0;
    event->hash = crc32c(version->key, version->key_size);
    event->key_size = version->key_size;
    event->content_type_size = version->content_type_size;
    memcpy(event->text, version->key, version->key_size);
    if (version->content_type_size > 0)
        memcpy(event->text + version->key_size + 1, version->content_type, version->content_type_size);
    return event;
}

struct sluice_event lambda__event_view(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const char *labels = stored_type_labels(lambda__event_content_type(event), event->content_type_size);
    const uint64_t timeout_ns = lambda__deadline_ns(event->lambda);
    return (struct sluice_event){
        .size = sizeof(struct sluice_event),
        .attempt = event->attempts,
        .object =
            {
                .key = lambda__event_key(event),
                .content_type = lambda__event_content_type(event),
                .value = event->value,
                .size = event->value_size,
                .version = event->version,
                .revision = feed->triggers ? 0 : event->revision,
                .time_ns = event->time,
                .object_time_ns = event->object_time,
                .shard = feed->shard,
                .deleted = event->deleted,
            },
        .timeout_ns = timeout_ns,
        .origin_time_ns = event->origin.time,
        .origin_object_time_ns = event->origin.object_time,
        .hops = event->origin.hops,
        .labels = labels,
        /* With every member named, the compiler does not clear the whole structure first. */
        .traceparent = NULL,
        .run_traceparent = NULL,
        .timer = NULL,
        .window_start_ns = 0,
        .window_end_ns = 0,
        .inputs = NULL,
        .input_count = 0,
        .arrived = 0,
    };
}

void lambda__event_free(struct lambda__event *event)
{
    struct lambda_host *host = event->lambda->host;
    lambda__arena_free(&event->outbox.arena);
    buf_unref(event->owner);
    lambda_unref(event->lambda);
    give(host, event);
}

void lambda__garbage_free(struct lambda__event *garbage)
{
    while (garbage != NULL) {
        struct lambda__event *next = garbage->list_next;
        lambda__event_free(garbage);
        garbage = next;
    }
}
