/* The readings that a listing carries before late and out-of-order versions; see protocol/backup/restored_order.h. */
#include <string.h>

#include "gateway/service/backup/archive__.h"

static bool is_carried(const struct sluice_answer *page, size_t index)
{
    const struct sluice_object *object = &page->objects[index];
    return index + 1 < page->object_count && object->key_size == object[1].key_size &&
           memcmp(object->key, object[1].key, object->key_size) == 0;
}

/* If a hold keeps the version of that number, the backup has it already. */
static bool is_sent(const struct archive_writer *self, const struct sluice_object *carried)
{
    return archive__has_hold(self, carried->time_ns, carried[1].time_ns);
}

/* A restore begins a new command whenever a key repeats, so the carried versions come first if they can. */
size_t archive__arrange_carried(const struct archive_writer *self, const struct sluice_answer *page, bool in_parts,
                                struct sluice_object *out)
{
    const struct sluice_object *objects = page->objects;
    size_t count = 0;
    for (size_t i = 0; i < page->object_count; i++)
        if (is_carried(page, i) ? !is_sent(self, &objects[i]) : in_parts)
            out[count++] = objects[i];
    for (size_t i = 0; !in_parts && i < page->object_count; i++)
        if (!is_carried(page, i))
            out[count++] = objects[i];
    return count;
}

bool archive__is_carried(const struct bytes *records, const struct backup_view *view, size_t next)
{
    struct backup_view following;
    return backup_record_next(records->data, records->size, &next, &following) &&
           following.record.key_size == view->record.key_size &&
           memcmp(following.key, view->key, view->record.key_size) == 0;
}
