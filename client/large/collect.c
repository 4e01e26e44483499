/* One pass examines every record of an upload, one at a time. Each write is conditional on the record's version, so
 * collectors need no agreement. After any answer that is not certain, the record waits for the next pass. */
#include "client/large/collect.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/admin/retained.h"
#include "client/large/large__.h"
#include "core/base/log/log.h"
#include "core/base/metrics/activity.h"

#define PAGE_RECORDS  32u
#define BATCH_CHUNKS  64u
#define PASSES_A_KEEP 4u
#define PAUSE_NS      (60 * NS_PER_S)
#define RECORD_NS     (50 * NS_PER_MS) /* more pause for each record, so that many objects do not keep a node busy */
#define HURRIED_NS    (10 * NS_PER_S)

static const struct sluice_call admin = {.timeout_ms = 10000, .admin = true};

struct large_collector {
    struct sluice_client *client;
    struct timer timer;
    uint16_t node;
    uint64_t keep_ns;
    atomic_bool hurried, puts_blocked;
    uint64_t paused_ns;          /* monotonic: the end of the last pass */
    uint64_t listed;             /* records, by the latest pass */
    char pool[LARGE_POOL_BYTES]; /* that is being listed; the map has them in this order */
    char *cursor;
    struct large__upload *due; /* PAGE_RECORDS, during a pass */
    size_t count, at;
    uint64_t holds[MAP_HOLDS_MAX + WIRE_RETAIN_HOLDS_MAX]; /* and pins */
    size_t hold_count;
    uint64_t needed; /* bytes of the current upload that its forks share */
    /* For large_collector_sample. */
    bool failed;               /* this pass has had to leave a record */
    atomic_uint failed_passes; /* in a row */
    atomic_int failure;        /* the status of the last request that failed */
    _Atomic uint64_t writes;
};

static void next_page(struct large_collector *self);
static void examine(struct large_collector *self);

static struct large__upload *current(const struct large_collector *self)
{
    return &self->due[self->at];
}

static void next_record(struct large_collector *self)
{
    self->at++;
    examine(self);
}

static void note_failure(struct large_collector *self, enum sluice_status status)
{
    /* The last three mean that another node's collector was faster. */
    if (status == SLUICE_OK || status == SLUICE_CONDITION_FAILED || status == SLUICE_NOT_FOUND ||
        status == SLUICE_DELETED)
        return;
    atomic_store(&self->failure, (int)status);
    if (!self->failed)
        atomic_fetch_add(&self->failed_passes, 1);
    self->failed = true;
}

static void leave_record(struct large_collector *self, enum sluice_status status)
{
    note_failure(self, status);
    next_record(self);
}

/* --- Deleting --- */

static void find_forks(struct large_collector *self);

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    struct large__upload *upload = current(self);
    atomic_fetch_add(&self->writes, answer->status == SLUICE_OK);
    if (answer->status == SLUICE_OK && answer->objects[0].deleted)
        LOG_INFO("large", "collected upload %s, which no version has", upload->id);
    if (answer->status != SLUICE_OK || answer->objects[0].deleted || upload->value.record.state != LARGE_DEAD) {
        leave_record(self, answer->status);
        return;
    }
    upload->version = answer->objects[0].version;
    find_forks(self);
}

/* From the end, so that the record's size always says which chunks are left. */
static void delete_chunks(struct large_collector *self)
{
    struct large__upload *upload = current(self);
    uint64_t *size = &upload->value.record.size;
    char keys[1 + BATCH_CHUNKS][LARGE__KEY_BYTES];
    struct sluice_operation operations[1 + BATCH_CHUNKS];
    size_t count = 1;
    const uint64_t shared = upload->value.record.shared, least = self->needed > shared ? self->needed : shared;
    if (self->needed != 0 && *size <= least) {
        next_record(self);
        return;
    }
    for (; count <= BATCH_CHUNKS && *size > least; count++) {
        *size = (*size - 1) / SLUICE_CHUNK_BYTES * SLUICE_CHUNK_BYTES;
        operations[count] = (struct sluice_operation){
            .kind = SLUICE_DELETE, .key = keys[count], .key_size = large__chunk_key(upload->id, *size, keys[count])};
    }
    operations[0] = large__record_put(upload, keys[0]);
    if (*size == shared && self->needed == 0) {
        operations[0].kind = SLUICE_DELETE;
        operations[0].data_size = 0;
    }
    const struct sluice_write write = {.call = admin, .operations = operations, .operation_count = count};
    sluice_write(self->client, &write, on_written, self);
}

static void list_family(struct large_collector *self, const char *cursor);

static void on_family(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    bool certain = answer->status == SLUICE_OK;
    for (size_t i = 0; certain && i < answer->object_count; i++) {
        struct large_record fork;
        certain = large_record_read(answer->objects[i].data, answer->objects[i].data_size, &fork);
        if (certain && fork.shared > self->needed && memcmp(fork.parent, current(self)->id, LARGE_ID_DIGITS) == 0)
            self->needed = fork.shared;
    }
    if (!certain)
        leave_record(self, answer->status);
    else if (answer->cursor != NULL)
        list_family(self, answer->cursor);
    else
        delete_chunks(self);
}

static void list_family(struct large_collector *self, const char *cursor)
{
    char prefix[LARGE__KEY_BYTES];
    struct sluice_list list = {.call = admin, .prefix = prefix, .cursor = cursor, .values = true};
    list.prefix_size = large__record_key(current(self)->id, prefix) - (LARGE_ID_DIGITS - LARGE_FAMILY_DIGITS);
    list.call.after_ns = cursor == NULL ? self->client->seen_time : 0;
    sluice_list(self->client, &list, on_family, self);
}

/* The listing is one cut, after the upload's death. A later fork shares no more of it than one that the cut has. */
static void find_forks(struct large_collector *self)
{
    const struct large_record *record = &current(self)->value.record;
    self->needed = 0;
    if (record->size - record->shared < SLUICE_CHUNK_BYTES) /* a parent has a whole chunk of its own */
        delete_chunks(self);
    else
        list_family(self, NULL);
}

/* --- Does a version refer to it? --- */

/* An upload dies only after two searches, a whole keep_ns apart if it was ever sealed. */
static void conclude(struct large_collector *self, bool referred)
{
    struct large_record *record = &current(self)->value.record;
    if (referred && record->state == LARGE_SEALED) {
        next_record(self);
        return;
    }
    if (referred) /* a forced recovery has lost the seal */
        record->until_ns = self->client->seen_time;
    record->state = referred ? LARGE_SEALED : record->state == LARGE_SEALED ? LARGE_OPEN : LARGE_DEAD;
    large__store(self->client, admin, current(self), on_written, self);
}

static void read_at(struct large_collector *self, uint64_t time, sluice_done done)
{
    const struct large__upload *upload = current(self);
    const struct sluice_get get = {.call = admin,
                                   .key = upload->value.key,
                                   .key_size = upload->value.record.key_size,
                                   .at_ns = time,
                                   .head = true};
    sluice_get(self->client, &get, done, self);
}

/* True: the answer to read_at has ended the examination. */
static bool decides(struct large_collector *self, const struct sluice_answer *answer)
{
    enum sluice_status status = answer->status;
    if (status == SLUICE_OK && large__refers(&answer->objects[0], current(self)))
        conclude(self, true);
    else if (status != SLUICE_OK && status != SLUICE_NOT_FOUND && status != SLUICE_DELETED && status != SLUICE_GONE &&
             status != SLUICE_EPOCH_LOST && status != SLUICE_TRIGGER_POOL)
        leave_record(self, status);
    else
        return false;
    return true;
}

static void next_hold(struct large_collector *self);

static void on_held(void *arg, const struct sluice_answer *answer)
{
    if (!decides(arg, answer))
        next_hold(arg);
}

static void next_hold(struct large_collector *self)
{
    if (self->hold_count == 0)
        conclude(self, false);
    else
        read_at(self, self->holds[--self->hold_count], on_held);
}

static void on_pins(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    if (answer->status != SLUICE_OK || answer->objects[0].data_size > WIRE_RETAIN_HOLDS_MAX * sizeof(*self->holds)) {
        leave_record(self, answer->status != SLUICE_OK ? answer->status : SLUICE_INTERNAL);
        return;
    }
    if (answer->objects[0].data_size > 0)
        memcpy(self->holds + self->hold_count, answer->objects[0].data, answer->objects[0].data_size);
    self->hold_count += answer->objects[0].data_size / sizeof(*self->holds);
    next_hold(self);
}

/* A backup must not keep the cluster read-only. */
static void add_pins(struct large_collector *self)
{
    const struct large__upload *upload = current(self);
    if (!atomic_load(&self->puts_blocked))
        sluice__pins_of(self->client, &admin, upload->value.key, upload->value.record.key_size, on_pins, self);
    else
        next_hold(self);
}

/* A history leaves out what only a hold keeps. A version moves from the first to the second, and never back. */
static void on_history(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    const struct map *map = self->client->map;
    if (answer->status == SLUICE_OK) {
        conclude(self, true);
    } else if (answer->status != SLUICE_NOT_FOUND || map == NULL) {
        leave_record(self, answer->status);
    } else {
        self->hold_count = 0;
        for (size_t i = 0; i < map->hold_count && self->hold_count < MAP_HOLDS_MAX; i++)
            if (map->holds[i].time >= current(self)->value.record.from_ns)
                self->holds[self->hold_count++] = map->holds[i].time;
        add_pins(self);
    }
}

/* The key's shard has closed the time until which a commit could arrive. */
static void on_closed(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    if (!decides(self, answer))
        large__find(self->client, admin, current(self), current(self)->value.record.until_ns, on_history, self);
}

static void examine(struct large_collector *self)
{
    if (self->client->closing)
        return;
    if (self->at == self->count)
        next_page(self);
    else if (current(self)->value.record.state == LARGE_DEAD)
        find_forks(self);
    else if (current(self)->value.record.state == LARGE_SEALED)
        read_at(self, current(self)->value.record.until_ns, on_closed);
    else
        large__find(self->client, admin, current(self), 0, on_history, self);
}

/* --- Passes --- */

/* An upload that was never committed keeps its time, so that it can resume once there is space. */
static uint64_t keep_of(const struct large_collector *self, const struct large_record *record)
{
    const bool hurried = record->until_ns != 0 && atomic_load(&self->hurried);
    return hurried && HURRIED_NS < self->keep_ns ? HURRIED_NS : self->keep_ns;
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct large_collector *self = arg;
    free(self->cursor);
    self->cursor = answer->cursor != NULL ? strdup(answer->cursor) : NULL;
    self->count = self->at = 0;
    note_failure(self, answer->status);
    for (size_t i = 0; answer->status == SLUICE_OK && i < answer->object_count && self->count < PAGE_RECORDS; i++) {
        self->listed++;
        const struct large_record *record = &self->due[self->count].value.record;
        if (large__upload_read(&answer->objects[i], &self->due[self->count]))
            self->count += record->state == LARGE_SEALED ? record->until_ns < answer->at_ns
                           : record->state == LARGE_OPEN
                               ? answer->objects[i].time_ns + keep_of(self, record) < answer->at_ns
                               : true;
    }
    examine(self);
}

/* The nodes that have the first shard of a pool collect it. False: this node has no further pool. */
static bool next_pool(struct large_collector *self)
{
    const struct map *map = self->client->map;
    for (size_t i = 0; map != NULL && i < map->pool_count; i++) {
        const struct map_pool *pool = &map->pools[i];
        if (large_pool_replicas(pool->prefix) == 0 || pool->state != MAP_POOL_LIVE ||
            strcmp(pool->prefix, self->pool) <= 0)
            continue;
        const struct map_shard *shard = map_shard_find(map, pool->shards[0]);
        for (size_t j = 0; shard != NULL && j < shard->replica_count; j++)
            if (shard->replicas[j].node == self->node) {
                memcpy(self->pool, pool->prefix, sizeof(self->pool));
                return true;
            }
    }
    return false;
}

static uint64_t next_pass_ns(const struct large_collector *self)
{
    const uint64_t usual = PAUSE_NS + (atomic_load(&self->failed_passes) == 0 ? self->listed * RECORD_NS : 0);
    const uint64_t ns = self->keep_ns / PASSES_A_KEEP, most = atomic_load(&self->hurried) ? HURRIED_NS : usual;
    return self->paused_ns + (ns < most ? ns : most);
}

/* Wakes up in between, in case the disk fills. */
static void await_pass(struct large_collector *self)
{
    const uint64_t due = next_pass_ns(self), look = clock_monotonic_ns() + HURRIED_NS;
    timer__set(&self->client->timers, &self->timer, due < look ? due : look);
}

static void pause_passes(struct large_collector *self)
{
    free(self->due);
    self->due = NULL;
    self->pool[0] = '\0';
    if (!self->failed)
        atomic_store(&self->failed_passes, 0);
    self->failed = false;
    self->paused_ns = clock_monotonic_ns();
    await_pass(self);
}

static void next_page(struct large_collector *self)
{
    char prefix[LARGE__KEY_BYTES];
    bool more = self->cursor != NULL || next_pool(self);
    if (more && self->due == NULL)
        self->due = calloc(PAGE_RECORDS, sizeof(*self->due));
    if (!more || self->due == NULL) {
        pause_passes(self);
        return;
    }
    const struct sluice_list list = {.call = admin,
                                     .prefix = prefix,
                                     .prefix_size = (size_t)snprintf(prefix, sizeof(prefix), "%s/u/", self->pool),
                                     .limit = PAGE_RECORDS,
                                     .cursor = self->cursor,
                                     .values = true};
    sluice_list(self->client, &list, on_page, self);
}

static void begin_pass(struct timer *timer)
{
    struct large_collector *self = LIST__OF(timer, struct large_collector, timer);
    if (clock_monotonic_ns() < next_pass_ns(self)) {
        await_pass(self);
        return;
    }
    self->listed = 0;
    next_page(self);
}

void large_collector_hurry(struct large_collector *self, bool hurried, bool puts_blocked)
{
    atomic_store(&self->puts_blocked, puts_blocked);
    atomic_store(&self->hurried, hurried);
}

struct large_collector *large_collector_create(uint16_t node, uint64_t keep_ns)
{
    struct large_collector *self = malloc(sizeof(*self));
    if (self != NULL)
        *self = (struct large_collector){.timer = {.fire = begin_pass}, .node = node, .keep_ns = keep_ns};
    return self;
}

void large_collector_start(struct large_collector *self, struct sluice_client *client)
{
    self->client = client;
    pause_passes(self);
}

void large_collector_sample(const struct large_collector *self, struct activities *out)
{
    const unsigned failed = atomic_load(&self->failed_passes);
    const struct activity_sample sample = {.kind = ACTIVITY_COLLECTION,
                                           .shard = ACTIVITY_NO_SHARD,
                                           .position = atomic_load(&self->writes),
                                           .patience_ns = failed < 2 ? ACTIVITY_PATIENT : 0};
    if (failed > 0)
        activities_note(out, sample, "a retry: unused chunks cannot be found or deleted: %s",
                        sluice_status_text((enum sluice_status)atomic_load(&self->failure)));
}

void large_collector_destroy(struct large_collector *self)
{
    if (self == NULL)
        return;
    free(self->due);
    free(self->cursor);
    free(self);
}
