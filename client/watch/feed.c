/* One shard's part of a watch: subscribed at whoever leads the shard, taken up again where it broke off, each event
 * handed over once. A lambda's log is fed the same way, from each node. */
#include <stdlib.h>
#include <string.h>

#include "client/objects/gaps__.h"
#include "client/watch/watch__.h"

#define RESTART_PAUSE_NS (200 * NS_PER_MS)
#define MISSING_PAUSE_NS NS_PER_S /* until a node may have heard of a lambda */

/* From the last operation that came, or from the time up to which everything did, whichever is later. */
static void prepare(struct ask *ask)
{
    struct feed *self = ask->owner;
    struct query *query = self->query;
    if (query == NULL)
        return;
    bool by_position = self->received_revision != 0 && self->received_time > self->received_closed;
    query->values = self->watch->values;
    query->with_gaps = watch__takes_gaps(self->watch);
    query->watch.by_time = !by_position;
    query->watch.time = self->received_closed;
    query->watch.revision = self->received_revision;
    query->watch.operation = (uint16_t)self->received_next;
    /* The map may be late with an epoch when a stream begins; once it stands, another epoch means that events are lost.
     */
    query->watch.epoch = self->acknowledged || self->received_revision != 0 ? self->epoch : 0;
}

/* --- Handing over --- */

static bool say_record(struct feed *self, const struct wire_record_view *view)
{
    struct sluice_watch *watch = self->watch;
    const struct wire_record *record = view->record;
    struct sluice_object object;
    if (record->revision < self->revision || (record->revision == self->revision && record->operation < self->next))
        return true;
    self->revision = record->revision;
    self->next = record->operation + 1;
    self->time = record->time;
    /* Times rise strictly along a shard's log. */
    if (record->time - 1 > self->closed)
        self->closed = record->time - 1;
    record__object(view, watch->values, NULL, &object);
    const struct sluice_watch_event event = {
        .type = object.deleted ? SLUICE_WATCH_DELETE : SLUICE_WATCH_PUT,
        .object = &object,
        .cursor = watch__cursor(watch),
        .closed_ns = watch->closed,
    };
    return watch__say(watch, &event);
}

/* An event of a trigger pool: in no log, so that the watch stands after it where it stood before. */
static bool say_event(struct feed *self, const struct wire_record_view *view)
{
    struct sluice_object object;
    record__object(view, self->watch->values, NULL, &object);
    const struct sluice_watch_event event = {
        .type = SLUICE_WATCH_PUT, .object = &object, .closed_ns = self->watch->closed, .detail = ""};
    return watch__say(self->watch, &event);
}

/* Stops where the user pauses. False: the watch is gone. */
static bool say_records(struct feed *self, const uint8_t *bytes, size_t size, size_t *offset)
{
    struct wire_record_view view;
    while (!self->watch->paused && wire_record_next(bytes, size, offset, &view) == 1)
        if (!(view.record->version == 0 ? say_event(self, &view) : say_record(self, &view)))
            return false;
    return true;
}

static bool say_line(struct feed *self, const uint8_t *bytes, size_t size, uint64_t time)
{
    struct sluice_watch *watch = self->watch;
    const struct sluice_object object = {
        .key = watch->pattern,
        .key_size = watch->pattern_size,
        .content_type = "text/plain",
        .content_type_size = 10,
        .data = bytes,
        .data_size = size,
        .size = size,
        .time_ns = time,
        .object_time_ns = time,
    };
    const struct sluice_watch_event event = {.type = SLUICE_WATCH_PUT, .object = &object, .detail = ""};
    return watch__say(watch, &event);
}

static void take_progress(struct feed *self, uint64_t closed)
{
    if (closed > self->closed)
        self->closed = closed;
    /* Whatever was handed over before it is no later than it, also where that time is not known. 0: the replica is
     * behind what was handed over. */
    if (closed != 0 && self->time == CLIENT_NEVER)
        self->time = self->closed;
    watch__closed_moved(self->watch);
}

/* Keeps it for later. A shard for which there is no room is stopped, and taken up again where it stood. */
static bool put_off(struct feed *self, const uint8_t *bytes, size_t size, size_t offset, uint64_t time)
{
    struct sluice_watch *watch = self->watch;
    struct chunk *chunk = NULL;
    if (watch->chunk_bytes + sizeof(*chunk) + size <= watch->buffer_bytes_max || offset > 0)
        chunk = malloc(sizeof(*chunk) + size);
    if (chunk == NULL)
        return false;
    *chunk = (struct chunk){.feed = self, .size = size, .offset = offset, .time = time};
    if (size > 0)
        memcpy(chunk->bytes, bytes, size);
    list__append(&watch->chunks, &chunk->link);
    watch->chunk_bytes += sizeof(*chunk) + size;
    return true;
}

static void chunk_free(struct sluice_watch *watch, struct chunk *chunk)
{
    list__remove(&chunk->link);
    watch->chunk_bytes -= sizeof(*chunk) + chunk->size;
    free(chunk);
}

/* The stream ends here for now; where it goes on was noted before. */
static void halt(struct feed *self)
{
    ask__cancel(&self->ask);
    self->halted = true;
}

bool feed__drain(struct sluice_watch *watch)
{
    while (!watch->paused && !list__empty(&watch->chunks)) {
        struct chunk *chunk = LIST__OF(watch->chunks.next, struct chunk, link);
        struct feed *feed = chunk->feed;
        bool alive = true;
        if (watch->log)
            alive = say_line(feed, chunk->bytes, chunk->size, chunk->time);
        else if (chunk->size == 0)
            take_progress(feed, chunk->time);
        else
            alive = say_records(feed, chunk->bytes, chunk->size, &chunk->offset);
        if (!alive)
            return false;
        if (watch->log || chunk->offset >= chunk->size)
            chunk_free(watch, chunk);
    }
    return true;
}

/* --- What comes --- */

/* Notes how far the stream has come. False: malformed, or of another epoch than it was; the watch has ended then. */
static bool note_records(struct feed *self, const struct reply *reply)
{
    struct wire_record_view view;
    size_t offset = 0;
    int last;
    while ((last = wire_record_next(reply->body, reply->body_size, &offset, &view)) == 1) {
        if (self->epoch != 0 && view.record->epoch != self->epoch &&
            (self->acknowledged || self->received_revision != 0)) {
            watch__end(self->watch, SLUICE_EPOCH_LOST,
                       "the pool lost its memory and began a new epoch; list again and watch from there");
            return false;
        }
        self->epoch = view.record->epoch;
        self->received_revision = view.record->revision;
        self->received_next = view.record->operation + 1;
        self->received_time = view.record->time;
    }
    if (last == 0)
        return true;
    watch__end(self->watch, SLUICE_INTERNAL, "a node's events cannot be read");
    return false;
}

/* False: the watch is gone. A line for which there is no room is lost: the log is for people. */
static bool line_came(struct feed *self, const struct reply *reply)
{
    struct sluice_watch *watch = self->watch;
    if (!watch->paused && list__empty(&watch->chunks))
        return say_line(self, reply->body, reply->body_size, reply->header->time);
    (void)put_off(self, reply->body, reply->body_size, 0, reply->header->time);
    return true;
}

/* False: the watch is gone. */
static bool progress_came(struct feed *self, const struct reply *reply)
{
    struct sluice_watch *watch = self->watch;
    const struct map *map = watch->client->map;
    bool first = !self->acknowledged;
    uint64_t closed = reply->header->time;
    self->acknowledged = true;
    /* The node knows of pools that we don't: until our map has them, we have not seen everything up to that time. */
    if (map == NULL || reply->header->map_epoch <= map->epoch) {
        if (closed > self->received_closed)
            self->received_closed = closed;
        if (closed != 0 && self->received_time > self->received_closed)
            self->received_time = self->received_closed;
        if (!watch->paused && list__empty(&watch->chunks))
            take_progress(self, closed);
        else if (!put_off(self, NULL, 0, 0, closed))
            halt(self);
    }
    return !first || watch__acknowledged(watch);
}

/* Those come alone. False: the watch is gone. One for which there is no room is missed, and counted; half of the room
 * is left to what can be had again, or else that would have to be. */
static bool event_of_trigger_came(struct feed *self, const struct reply *reply)
{
    struct sluice_watch *watch = self->watch;
    size_t offset = 0;
    if (!watch->paused && list__empty(&watch->chunks))
        return say_records(self, reply->body, reply->body_size, &offset);
    if (watch->chunk_bytes + sizeof(struct chunk) + reply->body_size > watch->buffer_bytes_max / 2 ||
        !put_off(self, reply->body, reply->body_size, 0, 0))
        watch->client->figures.triggers_missed++;
    return true;
}

static bool is_of_trigger(const struct reply *reply)
{
    struct wire_record_view view;
    size_t offset = 0;
    return reply->body_size > 0 && wire_record_next(reply->body, reply->body_size, &offset, &view) == 1 &&
           view.record->version == 0 && offset == reply->body_size;
}

/* It is never put off, because a new epoch changes the meaning of the positions that wait. */
static bool gap_came(struct feed *self, const struct reply *reply, const struct sluice_gap *gap)
{
    struct wire_record record;
    if (self->watch->paused || !list__empty(&self->watch->chunks)) {
        halt(self);
        return false;
    }
    memcpy(&record, reply->body, sizeof(record));
    if (record.epoch != self->epoch) {
        self->epoch = record.epoch;
        self->received_revision = self->revision = self->received_time = self->time = 0;
        self->received_next = self->next = 0;
    }
    return watch__say_gap(self->watch, gap);
}

/* False: the watch is gone, or the stream was stopped. */
static bool take_event(struct feed *self, const struct reply *reply)
{
    struct sluice_watch *watch = self->watch;
    size_t offset = 0;
    if (watch->log)
        return line_came(self, reply);
    struct sluice_gap gap;
    if (gaps__read(watch->client, reply, &gap))
        return gap_came(self, reply, &gap);
    if (is_of_trigger(reply))
        return event_of_trigger_came(self, reply);
    if (reply->body_size > 0) {
        bool direct = !watch->paused && list__empty(&watch->chunks);
        if (!direct && watch->chunk_bytes + sizeof(struct chunk) + reply->body_size > watch->buffer_bytes_max) {
            halt(self);
            return false;
        }
        if (!note_records(self, reply))
            return false;
        if (direct && !say_records(self, reply->body, reply->body_size, &offset))
            return false;
        if (offset < reply->body_size && !put_off(self, reply->body, reply->body_size, offset, 0)) {
            /* No memory: what the user has not got is asked for again. */
            self->received_revision = self->revision;
            self->received_next = self->next;
            self->received_time = self->time;
            halt(self);
            return false;
        }
    }
    return (reply->flags & WIRE_FLAG_CLOSED) == 0 || progress_came(self, reply);
}

static void event_came(struct ask *ask, const struct reply *reply)
{
    /* Nothing of the watch is touched afterwards, so it does not matter whether it is still there. */
    if (!take_event(ask->owner, reply))
        return;
}

/* There is no such lambda: neither the node nor our map, which is as new as the node's, knows of one. */
static bool unheard_of(const struct sluice_watch *watch, const struct reply *reply)
{
    const struct map *map = watch->client->map;
    return !watch__lambda_known(watch) && map != NULL && reply->header != NULL &&
           reply->header->map_epoch <= map->epoch;
}

static void restart_soon(struct feed *self)
{
    struct sluice_watch *watch = self->watch;
    uint64_t pause = self->missing ? MISSING_PAUSE_NS : RESTART_PAUSE_NS;
    self->halted = true;
    timer__set(&watch->client->timers, &watch->again, clock_monotonic_ns() + pause);
}

static void stream_ended(struct ask *ask, const struct reply *reply)
{
    struct feed *self = ask->owner;
    struct sluice_watch *watch = self->watch;
    char detail[CLIENT_DETAIL_BYTES];
    switch (reply->status) {
    case SLUICE_GONE:
    case SLUICE_EPOCH_LOST:
        if (watch__takes_gaps(watch))
            restart_soon(self); /* the shard then reports the gap */
        else
            watch__end(watch, reply->status, gaps__refusal(ask, reply, detail));
        return;
    case SLUICE_STALE_MAP:
        /* Its pool was deleted. */
        feed__remove(self);
        return;
    case SLUICE_NOT_FOUND:
        self->missing = true;
        if (watch->log && !unheard_of(watch, reply)) {
            restart_soon(self);
            return;
        }
        break;
    case SLUICE_OK:
    case SLUICE_UNAVAILABLE:
    case SLUICE_DEADLINE:
        restart_soon(self);
        return;
    default:
        break;
    }
    watch__end(watch, reply->status, reply->detail);
}

/* --- Life --- */

static struct feed *feed_make(struct sluice_watch *watch, enum wire_type type)
{
    struct feed *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->watch = watch;
    self->ask = (struct ask){
        .client = watch->client,
        .type = (uint8_t)type,
        .stream = true,
        .flags = watch->client->record_flags | (watch->admin ? WIRE_FLAG_ADMIN : 0) | watch->flags,
        .deadline_ns = CLIENT_NEVER,
        .done = stream_ended,
        .event = event_came,
        .prepare = prepare,
        .owner = self,
    };
    return self;
}

struct feed *feed__create(struct sluice_watch *watch, uint32_t shard, uint64_t epoch)
{
    struct feed *self = feed_make(watch, WIRE_WATCH);
    if (self == NULL)
        return NULL;
    const struct sluice_filter *filter = &watch->filter;
    self->query = query_dup(&(struct query){
        .kind = QUERY_WATCH,
        .key = {watch->pattern, watch->pattern_size},
        .labels = {filter->labels, filter->labels_size},
        .watch = {.pattern = (uint8_t)watch->kind,
                  .progress_ms = watch->progress_ms < WIRE_PROGRESS_MS_MAX ? watch->progress_ms : WIRE_PROGRESS_MS_MAX,
                  .no_puts = filter->no_puts,
                  .no_deletes = filter->no_deletes,
                  .size_min = filter->size_min,
                  .size_end = filter->size_end,
                  .content_type = {filter->content_type, filter->content_type_size}}});
    if (self->query == NULL) {
        free(self);
        return NULL;
    }
    self->ask.target = ASK_SHARD;
    self->ask.shard = shard;
    self->ask.query = self->query;
    self->shard = shard;
    self->epoch = epoch;
    self->received_closed = self->closed = watch->from.time;
    self->time = watch->begun ? CLIENT_NEVER : 0;
    for (size_t i = 0; i < watch->from.count; i++) {
        const struct watch_position *position = &watch->from.positions[i];
        if (position->shard != shard)
            continue;
        self->epoch = position->epoch;
        self->received_revision = self->revision = position->revision;
        self->received_next = self->next = position->operation;
        self->received_time = self->time = CLIENT_NEVER;
    }
    return self;
}

struct feed *feed__create_log(struct sluice_watch *watch, uint16_t node)
{
    struct feed *self = feed_make(watch, WIRE_LAMBDA_LOG);
    if (self == NULL)
        return NULL;
    self->ask.target = ASK_NODE;
    self->ask.node = node;
    self->ask.body = watch->pattern;
    self->ask.body_size = watch->pattern_size;
    return self;
}

void feed__start(struct feed *self)
{
    self->halted = false;
    self->missing = false;
    ask__start(&self->ask);
}

void feed__destroy(struct feed *self)
{
    struct sluice_watch *watch = self->watch;
    ask__cancel(&self->ask);
    for (struct list *item = watch->chunks.next; item != &watch->chunks;) {
        struct chunk *chunk = LIST__OF(item, struct chunk, link);
        item = item->next;
        if (chunk->feed == self)
            chunk_free(watch, chunk);
    }
    free(self->query);
    free(self);
}

void feed__remove(struct feed *self)
{
    struct sluice_watch *watch = self->watch;
    size_t at = 0;
    while (watch->feeds[at] != self)
        at++;
    watch->feeds[at] = watch->feeds[--watch->feed_count];
    feed__destroy(self);
    watch__closed_moved(watch);
}
