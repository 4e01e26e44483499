/* What retention has to know of the index. */
#include <string.h>

#include "core/versions/cold/cold.h"
#include "core/versions/retention.h"

struct object {
    const struct cold *cold;
    uint32_t group;
    struct slice key;
};

static enum sluice_status newest_at(void *arg, uint64_t time, struct retention__newest *out)
{
    const struct object *object = arg;
    struct version version;
    enum sluice_status status =
        cold_by_time(object->cold, object->group, object->key, time, UINT64_MAX, false, &version);
    if (status != SLUICE_OK)
        return status;
    *out = (struct retention__newest){version.version, version.time, version.flags};
    version_release(&version);
    return SLUICE_OK;
}

enum sluice_status cold__first_kept(const struct cold *self, uint32_t group, struct slice key,
                                    const struct versions_retention *retention, uint64_t *first)
{
    struct object object = {self, group, key};
    return retention__first_kept(retention, newest_at, &object, first);
}

enum sluice_status cold__aside_at(const struct cold *self, uint32_t group, struct slice key, uint64_t time,
                                  uint64_t below, uint64_t *number)
{
    cold_key name;
    uint64_t found;
    *number = 0;
    size_t size = cold__index_key(name, group, key, 0);
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->walk);
    enum sluice_status status = SLUICE_OK;
    for (rocksdb_iter_seek_for_prev(iterator, (const char *)name, size); rocksdb_iter_valid(iterator);
         rocksdb_iter_prev(iterator)) {
        struct cold_record record;
        const char *type;
        if (!cold__stands_in(iterator, group, key, &found) || found >= below)
            break;
        status = cold__record_here(iterator, &record, &type);
        if (status != SLUICE_OK || record.time > time || record.revision > self->until)
            break;
        *number = found;
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    if (failure != NULL)
        return cold__error(self, "reading the retained versions", failure);
    return status != SLUICE_OK ? status : *number == 0 ? SLUICE_NOT_FOUND : SLUICE_OK;
}
