/* What retention has to know of the index. */
#include <string.h>

#include "core/versions/cold/cursor.h"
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
    struct cursor cursor;
    *number = 0;
    cursor_init(&cursor, self, group, self->walk);
    enum sluice_status status = SLUICE_OK;
    for (cursor_seek_from(&cursor, key, 0); cursor_in(&cursor, key) && cursor.number < below; cursor_prev(&cursor)) {
        const struct page_row *row = cursor_row(&cursor);
        status = cursor.page_status;
        if (row == NULL || row->record.time > time || row->record.revision > self->until)
            break;
        *number = cursor.number;
    }
    if (status == SLUICE_OK)
        status = cursor_status(&cursor);
    cursor_deinit(&cursor);
    return status != SLUICE_OK ? status : *number == 0 ? SLUICE_NOT_FOUND : SLUICE_OK;
}
