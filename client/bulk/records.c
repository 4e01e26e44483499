/* Groups the records of a bulk write by key, shard and event time. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"
#include "protocol/event_time/late.h"
#include "protocol/map/shared_pools.h"
#include "protocol/text/fnv.h"

static const char too_many_ties[] =
    "a bulk write gives a key at most 1024 versions with the same event time; use more precise times, or more keys";

static int compare_records(const void *left, const void *right)
{
    const struct bulk_record *a = *(struct bulk_record *const *)left, *b = *(struct bulk_record *const *)right;
    if (a->time != b->time)
        return a->time > b->time ? -1 : 1;
    return (a > b) - (a < b);
}

static bool same_bytes(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static struct slice value_of(const struct sluice_operation *put)
{
    return (struct slice){operation_data(put), put->data_size};
}

static bool read_unmarked(struct slice labels, struct sluice_labels *out)
{
    struct sluice_labels scratch;
    const char *text = labels_unmarked(labels.data, &labels.size, &scratch);
    return sluice_labels_read(text, labels.size, out) == NULL;
}

bool bulk__is_stored_as(const struct bulk_record *record, struct slice value, struct slice labels)
{
    const struct sluice_operation *put = record->put;
    struct sluice_labels own, other;
    if (!same_bytes(value_of(put), value))
        return false;
    return put->labels_size == 0 ||
           (read_unmarked((struct slice){put->labels, put->labels_size}, &own) && read_unmarked(labels, &other) &&
            same_bytes((struct slice){own.text, own.size}, (struct slice){other.text, other.size}));
}

size_t bulk__ties_end(const struct bulk *self, size_t first)
{
    const struct bulk_record *record = self->sorted[first];
    size_t end = first + 1;
    while (record->time != 0 && end < self->request.record_count && self->sorted[end]->time == record->time &&
           self->sorted[end]->key == record->key)
        end++;
    return end;
}

size_t bulk__expect_ties(struct bulk *self, size_t first, uint32_t stored, bool replaces)
{
    const size_t end = bulk__ties_end(self, first);
    for (size_t i = first; i < end; i++) {
        struct bulk_record *record = self->sorted[i];
        record->matched = false;
        if (record->state != BULK_PENDING)
            continue;
        record->ties = stored;
        record->replaces = replaces;
        stored = replaces ? 1 : stored + 1;
        replaces = false;
        if (record->ties >= BULK_TIES_MAX)
            (void)bulk__refuse(self, record, SLUICE_UNPROCESSABLE, too_many_ties);
    }
    return end;
}

/* Would the record be skipped if the earlier runs had come in an earlier call? */
static bool repeats_earlier_run(const struct bulk *self, size_t first, size_t index)
{
    const struct bulk_record *record = self->sorted[index];
    size_t stored = 0, in_own_run = 0;
    if (self->sorted[first]->run == record->run)
        return false;
    for (size_t i = first; i < index; i++) {
        const struct bulk_record *other = self->sorted[i];
        if (!bulk__is_stored_as(record, value_of(other->put),
                                (struct slice){other->put->labels, other->put->labels_size}))
            continue;
        stored += other->state == BULK_PENDING;
        in_own_run += other->run == record->run;
    }
    return in_own_run < stored;
}

/* A later run replaces the earlier ones, as it would in a later call. */
static void keep_last_run(struct bulk *self, size_t first, size_t end)
{
    const struct bulk_record *last = self->sorted[end - 1];
    for (size_t i = first; self->sorted[i]->run != last->run; i++) {
        self->sorted[i]->state = BULK_OMITTED;
        self->request.result->skipped++;
        self->losses->replaced += !same_bytes(value_of(self->sorted[i]->put), value_of(last->put));
    }
}

static bool drop_duplicates(struct bulk *self, size_t first)
{
    size_t end = bulk__ties_end(self, first);
    if (self->sorted[first]->state != BULK_PENDING) /* it is refused, and so are its ties */
        return true;
    if (self->merges && end - first > 1 && bulk__merge_ties(self, first, end))
        return true;
    for (size_t i = first + BULK_TIES_MAX; i < end; i++)
        if (!bulk__refuse(self, self->sorted[i], SLUICE_UNPROCESSABLE, too_many_ties))
            return false;
    end = MIN(end, first + BULK_TIES_MAX);
    if (self->replaces) {
        keep_last_run(self, first, end);
        return true;
    }
    for (size_t i = first + 1; i < end; i++)
        if (repeats_earlier_run(self, first, i)) {
            self->sorted[i]->state = BULK_OMITTED;
            self->request.result->skipped++;
        }
    return true;
}

static bool find_lane(struct bulk *self, struct bulk_record *record)
{
    const struct sluice_client *client = self->task.client;
    const struct map_pool *pool = map_pool_of(client->map, record->put->key, record->put->key_size);
    const struct route *route = route__of_key(client, record->put->key, record->put->key_size);
    if (pool == NULL || route == NULL)
        return bulk__fail(self, record, SLUICE_UNAVAILABLE, "no live pool holds the key; try again");
    if (pool->kind == MAP_POOL_TRIGGER)
        return bulk__refuse_key(record->key, SLUICE_TRIGGER_POOL, "the key is in a trigger pool, which stores nothing");
    size_t i = 0;
    while (i < self->lane_count && self->lanes[i].shard != route->id)
        i++;
    if (i == self->lane_count)
        self->lanes[self->lane_count++] =
            (struct bulk_lane){.bulk = self, .shard = route->id, .is_volatile = pool->kind == MAP_POOL_VOLATILE};
    record->key->lane = &self->lanes[i];
    record->key->count_limit = map_key_limits(pool, record->put->key, record->put->key_size).count;
    self->must_count = self->has_count_limit |= record->key->count_limit != 0;
    return true;
}

/* The seed keeps a writer from choosing keys that collide. */
static size_t hash_key(uint64_t seed, struct slice key)
{
    return (size_t)((fnv1a(seed, key.data, key.size) * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

static struct slice key_of(const struct bulk_record *record)
{
    return (struct slice){record->put->key, record->put->key_size};
}

/* Links each record to the next one of its key, and counts the keys. */
static bool link_records(struct bulk *self, size_t *keys)
{
    const size_t count = self->request.record_count;
    size_t size = 2;
    while (size < 2 * count)
        size *= 2;
    uint32_t *table = calloc(size, sizeof(*table)); /* 1 + the index of a key's last record so far */
    if (table == NULL)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        const struct slice key = key_of(&self->records[i]);
        size_t at = hash_key(self->task.client->id, key) & (size - 1);
        while (table[at] != 0 && !same_bytes(key, key_of(&self->records[table[at] - 1])))
            at = (at + 1) & (size - 1);
        if (table[at] != 0)
            self->records[table[at] - 1].later = &self->records[i];
        *keys += table[at] == 0;
        table[at] = i + 1;
    }
    free(table);
    return true;
}

/* Rising times, which most keys have, need only be reversed. */
static void sort_key(struct bulk *self, struct bulk_key *key)
{
    struct bulk_record **sorted = self->sorted + key->first;
    size_t count = 0;
    bool rises = true;
    for (struct bulk_record *record = key->records; record != NULL; record = record->later) {
        record->key = key;
        sorted[count++] = record;
        rises &= record->later == NULL || record->later->time > record->time;
    }
    key->end = key->first + count;
    if (!rises)
        qsort((void *)sorted, count, sizeof(struct bulk_record *), compare_records);
    for (struct bulk_record *record = key->records; rises && record != NULL; record = record->later)
        sorted[--count] = record;
}

static bool assign_keys(struct bulk *self)
{
    size_t keys = 0, sorted = 0;
    self->keys = link_records(self, &keys) ? calloc(keys + 1, sizeof(*self->keys)) : NULL;
    self->lanes = calloc(self->task.client->map->shard_count + 1, sizeof(*self->lanes));
    if (self->keys == NULL || self->lanes == NULL)
        return bulk__fail(self, self->records, SLUICE_MEMORY, "no memory for the records");
    for (struct bulk_record *record = self->records; self->key_count < keys; record++) {
        if (record->key != NULL)
            continue;
        struct bulk_key *key = &self->keys[self->key_count++];
        *key = (struct bulk_key){.bulk = self, .records = record, .first = sorted};
        sort_key(self, key);
        sorted = key->end;
        if (!find_lane(self, record))
            return false;
    }
    return true;
}

void bulk__group(struct bulk *self)
{
    const size_t count = self->request.record_count;
    self->merges = self->refusals != NULL && !self->replaces && self->task.client->map->level >= COUNTS_LATE_LEVEL;
    for (size_t i = 0; i < count; i++) {
        struct bulk_record *record = &self->records[i];
        record->time = record->put->has_object_time ? record->put->object_time_ns : 0;
        record->guarded =
            record->time != 0 && !type_is_video_frame(record->put->content_type, record->put->content_type_size);
        record->run = i == 0 ? 0 : record[-1].run + (record[-1].time != record->time);
        if (record->guarded && !bulk__can_restate(record)) /* a refusal must precede the first write */
            self->must_compare = self->must_plan = true;
        if (self->replaces && !record->guarded &&
            !bulk__refuse(self, record, SLUICE_UNPROCESSABLE,
                          "the option replace needs records with event times, and takes no H.264 or H.265 frames"))
            return;
    }
    if (!assign_keys(self))
        return;
    for (size_t first = 0; first < count && drop_duplicates(self, first);)
        first = bulk__expect_ties(self, first, 0, self->replaces);
}
