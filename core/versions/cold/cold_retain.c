/* What retention has to know of the index. */
#include "core/versions/cold/cursor.h"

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
