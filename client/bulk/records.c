/* Groups the records of a bulk write by key, shard and event time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/bulk/bulk__.h"

static const char too_many_ties[] =
    "a bulk write gives a key at most 1024 versions with the same event time; use more precise times, or more keys";

static int compare_keys(const struct sluice_operation *a, const struct sluice_operation *b)
{
    if (a->key_size != b->key_size)
        return a->key_size < b->key_size ? -1 : 1;
    return memcmp(a->key, b->key, a->key_size);
}

static int compare_records(const void *left, const void *right)
{
    const struct bulk_record *a = *(struct bulk_record *const *)left, *b = *(struct bulk_record *const *)right;
    const int order = compare_keys(a->put, b->put);
    if (order != 0)
        return order;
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

const char *bulk__mark(struct slice labels, const char *name, uint64_t value, struct sluice_labels *out)
{
    char digits[24];
    const size_t size = value == 0 ? 0 : (size_t)snprintf(digits, sizeof(digits), "%" PRIu64, value);
    if (read_unmarked(labels, out) &&
        sluice_labels_add(out, &(struct sluice_label){name, strlen(name), digits, size}) == NULL)
        return NULL;
    return "a record that is older than the key's current value, and that value, may each have at most 31 labels with "
           "986 bytes";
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

size_t bulk__expect_ties(struct bulk *self, size_t first, uint32_t stored)
{
    const size_t end = bulk__ties_end(self, first);
    for (size_t i = first; i < end; i++) {
        struct bulk_record *record = self->sorted[i];
        record->matched = false;
        if (record->state != BULK_PENDING)
            continue;
        record->ties = stored++;
        if (record->ties >= BULK_TIES_MAX)
            (void)bulk__fail(self, record, SLUICE_UNPROCESSABLE, too_many_ties);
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

static bool drop_duplicates(struct bulk *self, size_t first)
{
    const size_t end = bulk__ties_end(self, first);
    if (end - first > BULK_TIES_MAX)
        return bulk__fail(self, self->sorted[first + BULK_TIES_MAX], SLUICE_UNPROCESSABLE, too_many_ties);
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
        return bulk__fail(self, record, SLUICE_TRIGGER_POOL, "the key is in a trigger pool, which stores nothing");
    size_t i = 0;
    while (i < self->lane_count && self->lanes[i].shard != route->id)
        i++;
    if (i == self->lane_count)
        self->lanes[self->lane_count++] = (struct bulk_lane){.bulk = self, .shard = route->id};
    record->key->lane = &self->lanes[i];
    record->key->count_limit = pool->retention_count;
    self->must_count = self->has_count_limit |= pool->retention_count != 0;
    return true;
}

static bool begins_key(const struct bulk *self, size_t index)
{
    return index == 0 || compare_keys(self->sorted[index - 1]->put, self->sorted[index]->put) != 0;
}

static bool assign_keys(struct bulk *self)
{
    const size_t count = self->request.record_count;
    size_t keys = 0;
    for (size_t i = 0; i < count; i++)
        keys += begins_key(self, i);
    self->keys = calloc(keys + 1, sizeof(*self->keys));
    self->lanes = calloc(self->task.client->map->shard_count + 1, sizeof(*self->lanes));
    if (self->keys == NULL || self->lanes == NULL)
        return bulk__fail(self, self->records, SLUICE_MEMORY, "no memory for the records");
    for (size_t i = 0; i < count; i++) {
        if (begins_key(self, i))
            self->keys[self->key_count++] = (struct bulk_key){.bulk = self, .first = i};
        struct bulk_key *key = self->sorted[i]->key = &self->keys[self->key_count - 1];
        key->end = i + 1;
        if (key->first == i && !find_lane(self, self->sorted[i]))
            return false;
    }
    for (size_t i = count; i-- > 0;) {
        struct bulk_record *record = &self->records[i];
        record->later = record->key->records;
        record->key->records = record;
    }
    return true;
}

/* Frames come in decode order, in which event times do not always rise. */
static bool is_video_frame(const struct sluice_operation *put)
{
    static const char prefix[] = "video/h26";
    return put->content_type_size > strlen(prefix) && memcmp(put->content_type, prefix, strlen(prefix)) == 0;
}

void bulk__group(struct bulk *self)
{
    const size_t count = self->request.record_count;
    for (size_t i = 0; i < count; i++) {
        struct bulk_record *record = self->sorted[i] = &self->records[i];
        record->time = record->put->has_object_time ? record->put->object_time_ns : 0;
        record->guarded =
            record->time != 0 && self->task.client->map->level >= BACKDATED_LEVEL && !is_video_frame(record->put);
        record->run = i == 0 ? 0 : record[-1].run + (record[-1].time != record->time);
    }
    qsort((void *)self->sorted, count, sizeof(struct bulk_record *), compare_records);
    if (!assign_keys(self))
        return;
    for (size_t first = 0; first < count && drop_duplicates(self, first);)
        first = bulk__expect_ties(self, first, 0);
}
