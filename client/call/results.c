/* The watches that bring results. Calls share them, and they outlast their calls. */
#include <stdlib.h>

#include "client/call/call__.h"
#include "client/watch/flagged.h"
#include "client/watch/watch__.h"

#define IDLE_NS          (60 * NS_PER_S)
#define SIBLINGS_MAX     4U /* watches under one parent; a further one takes the parent's prefix */
#define IDLE_WATCHES_MAX 32U
#define EARLY_BYTES_MAX  (16U << 20)

struct call_watch {
    struct list link; /* calls->watches */
    struct calls *calls;
    struct sluice_watch *watch;
    uint64_t used_ns;
    uint64_t origin;   /* of the next result */
    struct list early; /* results that may belong to calls whose writes are not acknowledged yet */
    size_t early_bytes;
};

struct call_result *call_result__create(const struct sluice_object *object)
{
    struct call_result *self = malloc(sizeof(*self) + object->key_size + object->content_type_size +
                                      object->labels_size + sizeof(struct sluice_trace));
    if (self == NULL)
        return NULL;
    *self = (struct call_result){.object = *object};
    struct sluice_object *own = &self->object;
    char *at = self->texts;
    own->key = at;
    own->content_type = at = mempcpy(at, object->key, object->key_size);
    at = mempcpy(at, object->content_type, object->content_type_size);
    if (object->labels != NULL)
        own->labels = memcpy(at, object->labels, object->labels_size);
    if (object->trace != NULL)
        own->trace = memcpy(at + object->labels_size, object->trace, sizeof(*object->trace));
    own->large = NULL;
    own->value = NULL;
    own->data = object->size == 0 && !object->lost ? "" : NULL;
    if (object->size > 0 && object->data_size == object->size) {
        own->value = sluice_value_create((uint32_t)object->size);
        if (own->value == NULL) {
            free(self);
            return NULL;
        }
        own->data = memcpy(sluice_value_data(own->value), object->data, object->data_size);
    }
    return self;
}

void call_result__destroy(struct call_result *self)
{
    if (self != NULL)
        sluice_value_unref(self->object.value);
    free(self);
}

bool call_result__precedes(const struct sluice_object *a, const struct sluice_object *b)
{
    return a->time_ns != b->time_ns ? a->time_ns < b->time_ns : a->shard < b->shard;
}

static bool is_under(const struct call *call, const struct sluice_object *object)
{
    return object->key_size >= call->prefix_size && memcmp(object->key, call->prefix, call->prefix_size) == 0;
}

static size_t weight(const struct call_result *result)
{
    return result->object.data_size + WIRE_KEY_BYTES_MAX + WIRE_STORED_TYPE_BYTES_MAX;
}

/* Drops what came before `since_ns` or exceeds the limit. A poll finds a stored result again. */
static void trim_early(struct call_watch *self, uint64_t since_ns)
{
    for (struct list *item = self->early.next, *next; item != &self->early; item = next) {
        struct call_result *oldest = LIST__OF(item, struct call_result, link);
        if (oldest->arrived_ns >= since_ns && self->early_bytes <= EARLY_BYTES_MAX)
            return;
        next = item->next;
        list__remove(item);
        self->early_bytes -= weight(oldest);
        call_result__destroy(oldest);
    }
}

const struct sluice_object *call_watch__early(const struct call *call)
{
    const struct sluice_object *first = NULL;
    const struct call_watch *self = call->watch;
    if (self == NULL)
        return NULL;
    for (struct list *item = self->early.next; item != &self->early; item = item->next) {
        const struct call_result *result = LIST__OF(item, struct call_result, link);
        if (result->origin == call->origin && is_under(call, &result->object) &&
            (first == NULL || call_result__precedes(&result->object, first)))
            first = &result->object;
    }
    return first;
}

/* A call and its retries share an origin, so several may want the result. */
static void result_came(struct call_watch *self, const struct sluice_object *object)
{
    uint64_t writing_ns = CLIENT_NEVER;
    bool claimed = false;
    CALLS_EACH(item, self->calls)
    {
        struct call *call = LIST__OF(item, struct call, link);
        if (call->watch != self)
            continue;
        if (call->origin == 0 && writing_ns == CLIENT_NEVER)
            writing_ns = call->started_ns;
        if (call->origin != self->origin || !is_under(call, object))
            continue;
        claimed = true;
        call_search__offer(call, object);
    }
    struct call_result *early = claimed || writing_ns == CLIENT_NEVER ? NULL : call_result__create(object);
    if (early != NULL) {
        early->origin = self->origin;
        early->arrived_ns = clock_monotonic_ns();
        list__append(&self->early, &early->link);
        self->early_bytes += weight(early);
    }
    trim_early(self, writing_ns);
}

/* Calls that have written go on by polling. */
static void destroy(struct call_watch *self)
{
    list__remove(&self->link);
    CALLS_EACH(item, self->calls)
    {
        struct call *call = LIST__OF(item, struct call, link);
        if (call->watch != self)
            continue;
        call->watch = NULL;
        if (call->held != NULL)
            job__fail(call->held, SLUICE_UNAVAILABLE, "the watch for results ended; nothing was applied, try again");
    }
    sluice_watch_stop(self->watch);
    trim_early(self, CLIENT_NEVER);
    free(self);
}

static void destroy_if_idle(struct call_watch *self)
{
    unsigned newer = 0;
    CALLS_EACH(item, self->calls)
    {
        if (LIST__OF(item, struct call, link)->watch == self)
            return;
    }
    for (const struct list *item = self->link.next; item != &self->calls->watches; item = item->next)
        newer++;
    if (newer >= IDLE_WATCHES_MAX || clock_monotonic_ns() > self->used_ns + IDLE_NS)
        destroy(self);
}

static void release_writes(const struct call_watch *self)
{
    CALLS_EACH(item, self->calls)
    {
        struct call *call = LIST__OF(item, struct call, link);
        if (call->watch == self && call->held != NULL)
            call__release_write(call);
    }
}

static void event_came(void *arg, const struct sluice_watch_event *event)
{
    struct call_watch *self = arg;
    if (event->type == SLUICE_WATCH_PUT && event->object->key_size == 0)
        self->origin = event->object->object_time_ns;
    else if (event->type == SLUICE_WATCH_PUT)
        result_came(self, event->object);
    else if (event->type == SLUICE_WATCH_READY)
        release_writes(self);
    else if (event->type == SLUICE_WATCH_PROGRESS)
        destroy_if_idle(self);
    else if (event->type == SLUICE_WATCH_END)
        destroy(self);
}

/* Callers who name a prefix of their own in each call must not cost a watch each. */
static size_t shared_size(const struct call *call)
{
    const struct list *watches = &call->calls->watches;
    for (size_t size = call->prefix_size - 1; size > 0; size--) {
        unsigned siblings = 0;
        if (call->prefix[size - 1] != '/')
            continue;
        for (const struct list *item = watches->next; item != watches; item = item->next)
            siblings += strncmp(LIST__OF(item, struct call_watch, link)->watch->pattern, call->prefix, size) == 0;
        if (siblings >= SIBLINGS_MAX)
            return size;
    }
    return call->prefix_size;
}

static struct call_watch *create(const struct call *call)
{
    const struct sluice_watch_options options = {.kind = WIRE_PATTERN_PREFIX,
                                                 .pattern = call->prefix,
                                                 .pattern_size = shared_size(call),
                                                 .values = true,
                                                 .gaps = true,
                                                 .filter.no_deletes = true};
    char error[256];
    struct call_watch *self = calloc(1, sizeof(*self));
    if (self == NULL || sluice__watch_with(call->calls->client, &options, WIRE_FLAG_CALL_RESULTS, event_came, self,
                                           &self->watch, error) != SLUICE_OK) {
        free(self);
        return NULL;
    }
    self->calls = call->calls;
    list__init(&self->early);
    list__append(&call->calls->watches, &self->link);
    return self;
}

bool call_watch__attach(struct call *call)
{
    const struct list *watches = &call->calls->watches;
    for (const struct list *item = watches->next; item != watches && call->watch == NULL; item = item->next) {
        struct call_watch *each = LIST__OF(item, struct call_watch, link);
        if (strncmp(each->watch->pattern, call->prefix, each->watch->pattern_size) == 0)
            call->watch = each;
    }
    if (call->watch == NULL)
        call->watch = create(call);
    if (call->watch == NULL)
        return false;
    call->watch->used_ns = call->started_ns;
    if (call->watch->watch->ready)
        call__release_write(call);
    return true;
}

bool call_watch__has_one_shard(const struct call_watch *self)
{
    return self != NULL && self->watch->feed_count == 1;
}
