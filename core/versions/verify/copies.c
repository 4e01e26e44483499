/* Verifies the pages' copies of values. Readers silently take the entries instead of a copy that was corrupted before
 * its table got a checksum, so only the scrub has it rebuilt. */
#include "core/versions/verify/verify__.h"

#define PAGES 64u /* per cursor, which keeps deleted files on the disk */

/* The index thread checks again, because it may only have replaced the page meanwhile. */
static enum sluice_status verify_copy(struct verifier *self, struct cursor *cursor)
{
    const enum sluice_status status = cursor_row(cursor) == NULL ? SLUICE_OK : cursor_load(cursor);
    if (status != SLUICE_NOT_FOUND)
        return status;
    return renew_request(self->store, self->group, cursor->key, cursor->number) ? SLUICE_OK : SLUICE_MEMORY;
}

enum sluice_status verify__copies(struct verifier *self)
{
    cold_key next;
    size_t next_size = cold__head(next, 'I', self->group);
    enum sluice_status status = SLUICE_OK;
    for (uint64_t bytes = 0; status == SLUICE_OK && verify__pause(self, bytes) && next_size > 0;) {
        struct cursor cursor;
        bytes = next_size; /* shows progress where there are no copies */
        cursor_init(&cursor, &self->cold, self->group, self->cold.walk);
        cursor_seek_name(&cursor, next, next_size);
        for (uint32_t i = 0; i < PAGES && bytes < COPY_BYTES && status == SLUICE_OK && cursor.valid; i++) {
            status = verify_copy(self, &cursor);
            bytes += cursor_row(&cursor) == NULL ? 0 : cursor.page.copy.stored_size;
            cursor_next_page(&cursor);
        }
        next_size = cursor.valid ? cold__index_key(next, self->group, cursor.key, cursor.number) : 0;
        if (status == SLUICE_OK)
            status = cursor_status(&cursor);
        cursor_deinit(&cursor);
    }
    return status;
}
