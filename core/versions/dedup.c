/* The deduplication table: its part in memory over its part in the storage engine. */
#include "core/versions/versions__.h"

#define EXPIRE_STEPS 16384u /* records that one call drops from memory */

static bool expired(const struct dedup_record *record, uint32_t second)
{
    return (uint64_t)record->second + DEDUP_WINDOW_S <= second;
}

void dedup__trim(struct versions *self)
{
    struct versions__dedup *dedup = &self->dedup;
    uint64_t indexed = self->stored == NULL ? 0 : store__indexed(self->stored);
    for (uint32_t step = 0; step < EXPIRE_STEPS; step++) {
        const struct dedup_record *oldest = dedup_table_at(&dedup->recent, dedup->recent.first);
        if (oldest == NULL || (self->stored != NULL ? oldest->revision > indexed : !expired(oldest, dedup->second)))
            break;
        dedup->dropped = *oldest;
        dedup_table_pop(&dedup->recent);
    }
    /* The log has overtaken a snapshot. */
    const struct dedup_record *newest = dedup_table_at(&dedup->ingested, dedup->ingested.end - 1);
    if (newest != NULL && newest->revision <= self->applied)
        dedup_table_discard(&dedup->ingested, self->trash);
}

void dedup__clear(struct versions *self)
{
    dedup_table_discard(&self->dedup.recent, self->trash);
    dedup_table_discard(&self->dedup.ingested, self->trash);
    self->dedup = (struct versions__dedup){0};
}

enum sluice_status dedup_advance(struct versions *self, uint32_t second)
{
    uint32_t generation = store__dedup_generation(second);
    bool changes = self->dedup.used && generation != store__dedup_generation(self->dedup.second);
    self->dedup.used = true;
    self->dedup.second = second;
    dedup__trim(self);
    if (self->stored == NULL || !changes || generation < 2)
        return SLUICE_OK;
    return store__dedup_push(self->stored, NULL, 0, generation - 1);
}

enum sluice_status dedup_find(struct versions *self, const uint8_t key[DEDUP_KEY_BYTES], struct dedup_record *out)
{
    const struct dedup_record *recent = dedup_table_find(&self->dedup.recent, key, self->applied);
    enum sluice_status status = recent == NULL ? SLUICE_NOT_FOUND : SLUICE_OK;
    if (recent != NULL)
        *out = *recent;
    else if (self->stored != NULL)
        status = store__dedup_find(self->stored, self->dedup.second, key, self->applied, out);
    return status == SLUICE_OK && expired(out, self->dedup.second) ? SLUICE_NOT_FOUND : status;
}

enum sluice_status dedup_add(struct versions *self, const struct dedup_record *record)
{
    enum sluice_status status = dedup_table_push(&self->dedup.recent, record);
    return status != SLUICE_OK || self->stored == NULL ? status : store__dedup_push(self->stored, record, 1, 0);
}

uint64_t dedup_bytes(const struct versions *self)
{
    return dedup_table_bytes(&self->dedup.recent) + dedup_table_bytes(&self->dedup.ingested);
}

enum sluice_status dedup_read(struct versions *self, uint64_t from, uint64_t upto, struct dedup_record *out,
                              uint32_t *count)
{
    const struct dedup_table *recent = &self->dedup.recent;
    const struct dedup_record *record = dedup_table_at(recent, recent->first);
    uint32_t room = *count;
    enum sluice_status status = SLUICE_OK;
    if (self->stored != NULL && self->dedup.used)
        status =
            store__dedup_read(self->stored, self->dedup.second, from,
                              record != NULL && record->revision <= upto ? record->revision - 1 : upto, out, count);
    else
        *count = 0;
    for (uint64_t number = dedup_table_seek(recent, from); status == SLUICE_OK && *count < room; number++) {
        record = dedup_table_at(recent, number);
        if (record == NULL || record->revision > upto)
            break;
        out[(*count)++] = *record;
    }
    return status;
}

uint32_t dedup_second(const struct versions *self)
{
    return self->dedup.second;
}

bool dedup_unchanged(const struct versions *self, uint64_t revision, uint32_t second)
{
    if (self->stored != NULL)
        return store__dedup_generation(second) == store__dedup_generation(self->dedup.second);
    return self->dedup.dropped.revision < revision || expired(&self->dedup.dropped, second);
}

enum sluice_status dedup_ingest(struct versions *self, const struct dedup_record *records, uint32_t count)
{
    if (self->stored != NULL)
        return store__dedup_push(self->stored, records, count, 0);
    enum sluice_status status = self->next == NULL ? SLUICE_CONFLICT : SLUICE_OK;
    for (uint32_t i = 0; i < count && status == SLUICE_OK; i++)
        status = dedup_table_push(&self->dedup.ingested, &records[i]);
    return status;
}

enum sluice_status dedup__ingest_finish(struct versions *self)
{
    struct versions__dedup *dedup = &self->dedup;
    if (dedup->recent.first == dedup->recent.end) {
        dedup_table_clear(&dedup->recent);
        dedup->recent = dedup->ingested;
        dedup->ingested = (struct dedup_table){0};
    }
    /* Each chunk is freed once it has been copied. */
    while (dedup->ingested.first < dedup->ingested.end) {
        enum sluice_status status =
            dedup_table_push(&dedup->recent, dedup_table_at(&dedup->ingested, dedup->ingested.first));
        if (status != SLUICE_OK)
            return status;
        dedup_table_pop(&dedup->ingested);
    }
    return SLUICE_OK;
}
