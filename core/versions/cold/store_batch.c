/* Orders what a batch holds of one group. RocksDB inserts a key that follows the previous one without a search, and a
 * fact that changes many times in a batch needs only its last value: a batch is written whole or not at all. */
#include <stdlib.h>
#include <string.h>

#include "core/versions/cold/store__.h"

static int by_name(const struct store_sorted *a, const struct store_sorted *b)
{
    int order = memcmp(a->name, b->name, a->name_size < b->name_size ? a->name_size : b->name_size);
    return order != 0 ? order : (a->name_size > b->name_size) - (a->name_size < b->name_size);
}

static int by_name_and_arrival(const void *left, const void *right)
{
    const struct store_sorted *a = left, *b = right;
    int order = by_name(a, b);
    return order != 0 ? order : (a->order > b->order) - (a->order < b->order);
}

static void write_versions(struct store *self, uint32_t count)
{
    qsort(self->sorted, count, sizeof(*self->sorted), by_name_and_arrival);
    for (const struct store_sorted *version = self->sorted; version < self->sorted + count; version++)
        store__version_encode(self, version->item, &version->item->made[version->which]);
}

static void encode_versions(struct store *self, const struct store_group *group)
{
    uint32_t count = 0;
    for (const struct store_item *item = group->first; item != NULL; item = item->next)
        for (uint32_t i = 0; i < item->made_count; i++) {
            self->sorted[count] =
                (struct store_sorted){.name = item->entry.body->data + item->made[i].record.key_offset,
                                      .name_size = item->made[i].key_size,
                                      .item = item,
                                      .order = count,
                                      .which = i};
            if (++count == STORE_SORTED_MAX) {
                write_versions(self, count);
                count = 0;
            }
        }
    write_versions(self, count);
}

/* A fact that came and went within the batch, as the response to most writes does, leaves no tombstone. */
static void write_facts(struct store *self, uint32_t group, uint32_t count)
{
    qsort(self->sorted, count, sizeof(*self->sorted), by_name_and_arrival);
    const struct store_sorted *end = self->sorted + count;
    for (const struct store_sorted *first = self->sorted, *last; first < end; first = last + 1) {
        for (last = first; last + 1 < end && by_name(first, last + 1) == 0;)
            last++;
        if (last->which > 0 || !first->fresh)
            store__fact_encode(self, group, (struct slice){last->name, last->name_size}, last->name + last->name_size,
                               last->which);
    }
}

static void encode_facts(struct store *self, const struct store_group *group)
{
    uint32_t count = 0;
    for (const struct store_item *item = group->first; item != NULL; item = item->next) {
        const uint8_t *at = (const uint8_t *)&item->made[item->made_count], *end = at + item->facts_size;
        while (at < end) {
            struct item_fact head;
            memcpy(&head, at, sizeof(head));
            self->sorted[count] = (struct store_sorted){.name = at + sizeof(head),
                                                        .name_size = head.name_size,
                                                        .order = count,
                                                        .which = head.value_size,
                                                        .fresh = head.fresh};
            at += sizeof(head) + head.name_size + head.value_size;
            if (++count == STORE_SORTED_MAX) {
                write_facts(self, group->group, count);
                count = 0;
            }
        }
    }
    write_facts(self, group->group, count);
}

void store__group_encode(struct store *self, struct store_group *group)
{
    for (const struct store_item *item = group->first; item != NULL; item = item->next)
        store__item_encode(self, item);
    encode_versions(self, group);
    encode_facts(self, group);
    while (group->first != NULL) {
        struct store_item *item = group->first;
        group->first = item->next;
        store__item_destroy(item);
    }
}
