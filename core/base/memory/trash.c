#include "core/base/memory/trash.h"

#include <stdlib.h>
#include <string.h>

struct trash_item {
    struct trash_item *next;
    trash_release release;
    max_align_t object[];
};

void trash_add(struct trash *self, trash_release release, void *object, size_t size)
{
    struct trash_item *item = self == NULL ? NULL : malloc(sizeof(*item) + size);
    if (item == NULL) {
        int64_t steps = INT64_MAX;
        (void)release(object, &steps);
        return;
    }
    item->next = self->items;
    item->release = release;
    memcpy(item->object, object, size);
    self->items = item;
}

void trash_release_some(struct trash *self, int64_t steps)
{
    while (self->items != NULL && steps > 0 && self->items->release(self->items->object, &steps)) {
        struct trash_item *item = self->items;
        self->items = item->next;
        free(item);
        steps--;
    }
}
