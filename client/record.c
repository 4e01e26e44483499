/* Records as the user's objects, queries, and the checks of what the user hands in. */
#include <stdlib.h>
#include <string.h>

#include "client/client__.h"
#include "client/objects/reads.h"
#include "core/base/text.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/stored_type.h"

void record__object(const struct wire_record_view *view, bool values, struct sluice_value *owner,
                    struct sluice_object *out)
{
    const struct wire_record *record = view->record;
    bool carried = values && (record->flags & WIRE_RECORD_VALUE) != 0;
    const struct stored_type type = stored_type_read(view->content_type, record->content_type_size);
    const struct sluice_large *large = type.large;
    *out = (struct sluice_object){
        .key = view->key,
        .key_size = record->key_size,
        .content_type = view->content_type,
        .content_type_size = type.type_size,
        .trace = type.trace,
        .data = carried ? view->value : NULL,
        .data_size = carried ? record->carried_size : 0,
        .value = carried ? owner : NULL,
        .size = large != NULL ? large_size(large) : record->value_size,
        .version = record->version,
        .revision = record->revision,
        .epoch = record->epoch,
        .time_ns = record->time,
        .object_time_ns = record->object_time,
        .shard = record->shard,
        .operation = record->operation,
        .deleted = (record->flags & WIRE_RECORD_TOMBSTONE) != 0,
        .created = (record->flags & WIRE_RECORD_CREATED) != 0,
        .restored = (record->flags & WIRE_RECORD_RESTORED) != 0,
        .late = (record->flags & WIRE_RECORD_LATE) != 0,
        .patch = (record->flags & WIRE_RECORD_PATCH) != 0,
        .lost = values && (record->flags & WIRE_RECORD_LOST) != 0,
        .large = large,
        .labels = type.labels,
        .labels_size = type.labels_size,
    };
    if (out->deleted && purge_type_read(out->content_type, out->content_type_size, &(uint64_t){0}))
        out->content_type_size = 0;
}

void record__show_purge(const struct wire_record_view *view, struct sluice_object *object)
{
    if (object->deleted)
        object->content_type_size = stored_type_read(view->content_type, view->record->content_type_size).type_size;
}

void query__cut(struct query *query, const struct read_cut *cut)
{
    query->timed = true;
    if (!query->by_event_time) {
        query->time_to = query->time_to < cut->until ? query->time_to : cut->until;
        query->at = query->time_to;
        if (query->time_to <= cut->time)
            return;
    } else {
        query->at = cut->until;
    }
    query->cut = (struct query_cut){.applies = true, .time = cut->time, .origin = cut->origin};
    if (query->kind == QUERY_RANGE)
        query->range.needs_tags = cut->needs_tags;
}

enum sluice_status query__check_key(const char *key, size_t size, bool admin, const char **why)
{
    *why = text_key_error(key, size);
    if (*why != NULL)
        return SLUICE_INVALID;
    if (admin || !wire_key_internal(key, size))
        return SLUICE_OK;
    *why = "keys below _sluice/ are reserved for the store";
    return SLUICE_FORBIDDEN;
}

const char *query__prefix_error(const char *prefix, size_t size)
{
    if (size > WIRE_KEY_BYTES_MAX)
        return "a prefix must be at most 1,024 bytes long";
    return size > 0 && !text_utf8_valid(prefix, size) ? "a prefix must be valid UTF-8" : NULL;
}

char *text__dup(const char *text, size_t size)
{
    char *copy = malloc(size + 1);
    if (copy == NULL)
        return NULL;
    if (size > 0)
        memcpy(copy, text, size);
    copy[size] = '\0';
    return copy;
}
