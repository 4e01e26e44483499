/* Lists the versions that a replica stores, whether or not retention still lets reads see them. */
#include <isa-l/crc64.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/log/log.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/verify/verify__.h"

#define NEWER_PER_ROW 8u /* versions beyond the job's revision that it may skip, for each row that it may list */

bool verify_is_before(struct slice key, uint64_t number, const struct verify_place *end)
{
    const int order = end->key_size == 0 ? -1 : hot__compare(key.data, key.size, end->key, end->key_size);
    return order < 0 || (order == 0 && number > end->number);
}

/* Peers compare it, so it is frozen. The value needs no part in it: revision and time identify the entry, whose
 * checksum comes from its writer. */
static uint64_t digest_of(const struct version *version)
{
    const uint64_t write[] = {version->revision, version->time, version->operation};
    const uint64_t details[] = {version->version, version->object_time, version->value_size,
                                version->flags & VERSION_TOMBSTONE};
    uint64_t high = crc64_ecma_refl(0, (const uint8_t *)version->key, version->key_size);
    high = crc64_ecma_refl(high, (const uint8_t *)write, sizeof(write));
    uint64_t low = crc64_ecma_refl(high, (const uint8_t *)details, sizeof(details));
    low = crc64_ecma_refl(low, (const uint8_t *)version->content_type, version->content_type_size);
    return high << VERIFY_DETAIL_BITS | low >> (64 - VERIFY_DETAIL_BITS);
}

struct listing {
    struct verify_job *job;
    uint32_t newer;
    enum sluice_status status;
};

/* False: the listing ends before this version. */
static bool add(struct listing *self, const struct version *version)
{
    struct verify_job *job = self->job;
    if (!verify_is_before((struct slice){version->key, version->key_size}, version->version, &job->to))
        return false;
    if (verify_row_count(job) >= job->rows_max || self->newer >= job->rows_max * NEWER_PER_ROW) {
        job->to.number = version->version;
        job->to.key_size = (uint16_t)version->key_size;
        memcpy(job->to.key, version->key, version->key_size);
        return false;
    }
    if (version->revision > job->last) {
        self->newer++;
        return true;
    }
    const struct verify_row row = {.digest = digest_of(version),
                                   .number = version->version,
                                   .revision = version->revision,
                                   .time = version->time,
                                   .key_offset = (uint32_t)job->keys.size,
                                   .key_size = version->key_size};
    job->sum += row.digest;
    self->status = bytes_append(&job->keys, version->key, version->key_size);
    if (self->status == SLUICE_OK)
        self->status = bytes_append(&job->rows, &row, sizeof(row));
    return self->status == SLUICE_OK;
}

static bool add_stored(struct listing *self, const struct cursor *cursor)
{
    const struct page_row *row = cursor_row(cursor);
    if (row == NULL) {
        LOG_ERROR("store", "group=%u a page of the index is corrupt", cursor->group);
        self->status = cursor->page_status;
        return false;
    }
    return add(self, &(const struct version){.key = cursor->key.data,
                                             .key_size = (uint32_t)cursor->key.size,
                                             .content_type = row->type,
                                             .content_type_size = row->record.type_size,
                                             .value_size = row->record.value_size,
                                             .flags = row->record.flags,
                                             .version = cursor->number,
                                             .revision = row->record.revision,
                                             .time = row->record.time,
                                             .object_time = row->record.object_time,
                                             .operation = row->record.operation});
}

enum sluice_status verify__index(struct verifier *self)
{
    const struct verify_place *from = &self->job.from;
    struct listing listing = {.job = &self->job};
    struct cursor cursor;
    cursor_init(&cursor, &self->cold, self->group, self->cold.walk);
    cursor_seek(&cursor, (struct slice){from->key, from->key_size}, from->number);
    while (cursor.valid && add_stored(&listing, &cursor))
        cursor_next(&cursor);
    if (listing.status == SLUICE_OK)
        listing.status = cursor_status(&cursor);
    cursor_deinit(&cursor);
    return listing.status;
}

static bool add_object(struct listing *self, const struct hot_object *object, uint64_t highest)
{
    struct version version;
    for (uint64_t number = MIN(highest, hot_last(object)); object->count > 0 && number >= object->first; number--) {
        hot_view(object, number, false, &version);
        if (!add(self, &version))
            return false;
    }
    for (uint32_t i = object->aside_count; i-- > 0;) {
        hot_view_of(object, &object->aside[i].version, object->aside[i].number, false, &version);
        if (version.version <= highest && !add(self, &version))
            return false;
    }
    return true;
}

enum sluice_status verify__index_in_memory(struct verify_job *job, const struct hot *hot)
{
    const struct slice from = {job->from.key, job->from.key_size};
    struct listing listing = {.job = job};
    for (const struct hot_object *object = hot_seek(hot, from, false); object != NULL; object = hot_next(object)) {
        const bool resumes = hot__compare(hot_key(object), object->key_size, from.data, from.size) == 0;
        if (!add_object(&listing, object, resumes ? job->from.number : UINT64_MAX))
            break;
    }
    return listing.status;
}
