/* Entries whose large values are in value files. The log holds their layouts, and gets each one only after its values
 * are durable. A value that is wrong at a start was therefore lost, not torn. */
#include <string.h>

#include "core/versions/values/layout.h"
#include "core/versions/wal/wal__.h"

/* More than a store ever leaves to the log. It bounds the memory of a start that has lost the store as well. */
#define LOST_BYTES_MAX (UINT64_C(512) << 20)

static struct value_set *queue(struct wal *self, struct buf *body, bool staged)
{
    return self->values == NULL ? NULL : value_set_queue(self->values, body, staged);
}

struct value_set *wal_stage(struct wal *self, struct buf *body)
{
    return queue(self, body, true);
}

bool wal_staged(const struct value_set *staged)
{
    return staged == NULL || atomic_load(&staged->done);
}

void wal_unstage(struct value_set *staged)
{
    value_set_release(staged);
}

struct value_set *wal__values_begin(struct wal *self, const struct entry *entry)
{
    struct value_set *set = entry->kind == ENTRY_COMMAND ? queue(self, entry->body, false) : NULL;
    if (set == NULL || value_files_pin(set, entry) == SLUICE_OK)
        return set;
    value_set_release(set);
    return NULL;
}

void wal__values_done(void *arg, bool staged)
{
    struct wal *self = arg;
    if (!atomic_exchange(&self->values_done, true))
        (void)!queue_push(self->submitted, &wal__nudge); /* full: it is awake */
    if (staged)
        wal__ring(self);
}

bool wal__values_pending(struct wal_record *record)
{
    struct value_set *set = record->values;
    if (!atomic_load(&set->done))
        return true;
    /* A layout cannot be sliced. The pin keeps the values for the store all the same. */
    if (value_set_bytes(set) == 0 || value_layout_size(set) > WAL_SLICE_BYTES) {
        value_set_release(set);
        record->values = NULL;
    }
    return false;
}

enum sluice_status wal__encode_layout(struct wal_buffer *buffer, const struct wal_record *record)
{
    uint8_t *data = NULL;
    struct entry_header header;
    entry_header_write(&record->entry, &header);
    const enum sluice_status status =
        wal_encode_raw(buffer, WAL__LAYOUT, (uint32_t)sizeof(header) + value_layout_size(record->values), &data);
    if (status == SLUICE_OK)
        value_layout_encode(record->values, mempcpy(data, &header, sizeof(header)));
    return status;
}

/* Purged bytes must leave the log after as many written bytes as if it held the values itself. A segment that may have
 * some therefore ends when the values would have filled it. It is then removed, since little of it was overwritten. */
void wal__values_written(struct wal *self, uint64_t bytes)
{
    struct wal__segment *segment = self->current;
    if (value_files_take_purge(self->values))
        self->purged_below = self->next_number;
    segment->value_bytes += bytes;
    if (segment->number >= self->purged_below || segment->end + segment->value_bytes < segment->bytes)
        return;
    if (self->ready_count > 0)
        segment->retired = true;
    else
        self->keeper_wanted = true;
}

enum sluice_status wal__load_values(struct wal *self, const struct value_layout *layout, bool needed,
                                    struct entry *entry)
{
    struct value_set *set = NULL;
    const bool present = self->values != NULL && value_layout_reserve(layout, self->values);
    const bool has_peers = self->damaged != NULL;
    entry->lost = true;
    /* A shard's only voter applies the entry even without its file, unless the whole store is lost. */
    if (!needed || (!present && self->store_lost))
        return SLUICE_OK;
    if (self->values == NULL || self->lost_value_bytes > LOST_BYTES_MAX)
        return has_peers ? SLUICE_OK : SLUICE_CORRUPT;
    enum sluice_status status = value_layout_recover(layout, self->values, entry->body_crc, &set);
    if (status != SLUICE_OK)
        return status;
    status = value_files_pin(set, entry);
    entry->lost = set->lost;
    entry->body = buf_ref(set->body);
    self->lost_value_bytes += set->lost ? layout->body_size : 0;
    value_set_release(set);
    return status;
}
