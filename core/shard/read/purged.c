#include "core/shard/read/purged.h"

#include <string.h>

#include "core/base/audit.h"
#include "core/shard/read/read__.h"
#include "core/versions/floors.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/stored_type.h"

static bool wants(const struct host__reader *reader, const struct floor *floor)
{
    return floor->mark.last_time > reader->after_time && watch__wants(reader, floor->key.data, floor->key.size);
}

bool purged__from_watch(struct host__reader *reader)
{
    const struct floor *newest = floors_newest(reader->replica->versions);
    uint64_t next = reader->next_revision, checked = reader->purges_checked > next ? reader->purges_checked : next;
    for (const struct floor *floor = newest; floor != NULL && floor->mark.revision > checked; floor = floor->older) {
        const struct floor_mark *mark = &floor->mark;
        AUDIT(floor->older == NULL || floor->older->mark.revision <= mark->revision);
        if ((mark->last_revision > next ||
             (mark->last_revision == next && mark->last_operation >= reader->next_operation)) &&
            wants(reader, floor))
            return true;
    }
    reader->purges_checked = newest == NULL ? 0 : newest->mark.revision;
    return false;
}

bool purged__after_time(const struct host__reader *reader)
{
    for (const struct floor *floor = floors_newest(reader->replica->versions);
         floor != NULL && floor->mark.time > reader->after_time; floor = floor->older)
        if (wants(reader, floor))
            return true;
    return false;
}

uint64_t purged__from_range(const struct replica *replica, const struct query *query)
{
    if (query->range.skips_purged_later)
        return 0;
    for (const struct floor *floor = floors_newest(replica->versions);
         floor != NULL && floor->mark.time >= query->time_from; floor = floor->older) {
        /* A purge after the range's end may have come between two of its pages, and left a part of the key. */
        if (query->skips_purged && floor->mark.time <= query->time_to)
            break;
        if (query->time_to >= floor->mark.from_time && floor->key.size >= query->key.size &&
            memcmp(floor->key.data, query->key.data, query->key.size) == 0)
            return floor->mark.time;
    }
    return 0;
}

bool purged__may_cover(const struct replica *replica, struct slice key, uint64_t time)
{
    const struct floor *floor = floors_find(replica->versions, key);
    return floor != NULL && floor_lacks_start(floor) && time < floor->mark.time &&
           !machine_restored_hold(replica->machine, time, time + 1);
}

/* A restored one may have been a purge. */
static bool looks_like_purge(const struct replica *replica, const struct version *tombstone)
{
    struct version previous;
    if (tombstone->version == 1 || (tombstone->flags & VERSION_RESTORED) != 0)
        return false;
    const enum sluice_status status =
        versions_by_version(replica->versions, (struct slice){tombstone->key, tombstone->key_size},
                            tombstone->version - 1, false, &previous);
    if (status == SLUICE_OK)
        version_release(&previous);
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND;
}

struct version purged__marked(const struct replica *replica, const struct version *tombstone,
                              char field[WIRE_STORED_TYPE_BYTES_MAX])
{
    const struct floor *floor = floors_find(replica->versions, (struct slice){tombstone->key, tombstone->key_size});
    struct version marked = *tombstone;
    const bool is_purge = floor != NULL && floor->mark.number == tombstone->version && floor->mark.spares_held == 0;
    if (!is_purge && !looks_like_purge(replica, tombstone))
        return marked;
    char type[PURGE_TYPE_BYTES + 1];
    struct stored_type parts = stored_type_read(tombstone->content_type, tombstone->content_type_size);
    if (parts.type_size > 0) /* a restored one has its type already */
        return marked;
    purge_type_write(is_purge ? floor->mark.from_time : PURGE_TYPE_NONE, type);
    parts.type = type;
    parts.type_size = PURGE_TYPE_BYTES;
    stored_type_put(&parts, field);
    marked.content_type = field;
    marked.content_type_size = (uint32_t)stored_type_size(&parts);
    return marked;
}

/* A closed prefix alone is not enough: the creation of its pool may yet fail. */
bool purged__left_behind(const struct replica *replica, const char *key, size_t size)
{
    const struct host_env *env = &replica->host->env;
    return machine_prefix_closed(replica->machine, key, size) && !env->owns(env->arg, replica->group, key, size);
}
