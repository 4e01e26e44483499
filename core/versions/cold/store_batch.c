/* Orders what a batch holds of one group. RocksDB inserts a key that follows the previous one without a search, and a
 * fact that changes many times in a batch needs only its last value: a batch is written whole or not at all. */
#include <stdlib.h>
#include <string.h>

#include "core/versions/background.h"
#include "core/versions/cold/store__.h"
#include "core/versions/hash.h"

static int by_name(const void *left, const void *right)
{
    const struct store_sorted *a = *(const struct store_sorted *const *)left;
    const struct store_sorted *b = *(const struct store_sorted *const *)right;
    return hot__compare((const char *)a->name, a->name_size, (const char *)b->name, b->name_size);
}

/* Chains the elements of each name in their order, lists the first ones in `names`, and returns their number. */
static size_t chain_by_name(struct store *self, uint32_t count)
{
    ASSERT(count <= STORE_SORTED_MAX);
    const uint32_t slots = 2 * count;
    size_t names = 0;
    memset(self->name_table, 0, slots * sizeof(*self->name_table));
    for (uint32_t i = 0; i < count; i++) {
        struct store_sorted *element = &self->sorted[i], *first = element;
        uint32_t slot = (uint32_t)hash_key(self->name_seed, (struct slice){element->name, element->name_size}) % slots;
        for (; self->name_table[slot] != 0; slot = slot + 1 == slots ? 0 : slot + 1) {
            first = &self->sorted[self->name_table[slot] - 1];
            if (first->name_size == element->name_size && memcmp(first->name, element->name, first->name_size) == 0)
                break;
        }
        if (self->name_table[slot] == 0) {
            self->name_table[slot] = (uint16_t)(i + 1);
            self->names[names++] = first = element;
        } else {
            self->sorted[first->last].next = (uint16_t)i;
        }
        first->last = (uint16_t)i;
    }
    return names;
}

static const struct store_sorted *next_of(const struct store *self, const struct store_sorted *element)
{
    return element->next == 0 ? NULL : &self->sorted[element->next];
}

/* The versions of one key. */
static void write_pages(struct store *self, const struct store_sorted *version)
{
    struct page_row *rows = self->packer->rows;
    const struct slice key = {version->name, version->name_size};
    const uint32_t group = version->item->group->group;
    size_t count = 0, total = 0;
    bool copies = false;
    while (version != NULL) {
        const struct item_made *made = &version->item->made[version->which];
        const struct cold_record *record = &made->record;
        const uint8_t *body = version->item->entry.body->data;
        rows[count++] = (struct page_row){*record, (const char *)body + record->type_offset,
                                          record->format >= COLD_RECORD_INLINE ? body + record->value_offset : NULL};
        total++;
        copies = copies || record->format >= COLD_RECORD_COPIED || pages_would_copy(&rows[count - 1]);
        if (!page_in_run(record->flags))
            store__clock_encode(self, version->item, made);
        version = next_of(self, version);
        const bool more = version != NULL && version->item->made[version->which].version == made->version + 1;
        if (more && count < PACKER_ROWS)
            continue;
        const size_t done = pages_put(self, group, key, made->version + 1 - count, rows, count, more);
        count -= done;
        ASSERT(more ? count < PACKER_ROWS : count == 0);
        memmove(rows, rows + done, count * sizeof(*rows));
        if (version == NULL)
            merge_note(self, group, key, made->version, record, total, copies);
    }
}

static void write_versions(struct store *self, uint32_t count)
{
    const size_t keys = chain_by_name(self, count);
    qsort(self->names, keys, sizeof(struct store_sorted *), by_name);
    for (size_t i = 0; i < keys; i++)
        write_pages(self, self->names[i]);
}

static void encode_versions(struct store *self, const struct store_group *group)
{
    uint32_t count = 0;
    for (struct store_item *item = group->first; item != NULL; item = store__next(item, STORE_HEAD_BYTES))
        for (uint32_t i = 0; i < item->made_count; i++) {
            struct item_made *made = &item->made[i];
            if (made->stored)
                continue;
            made->record.format = store__record_format(item, made);
            self->sorted[count] = (struct store_sorted){.name = store__made_key(item, made).data,
                                                        .name_size = (uint16_t)made->key_size,
                                                        .item = item,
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
    size_t changed = 0;
    for (size_t i = 0, names = chain_by_name(self, count); i < names; i++) {
        const struct store_sorted *first = self->names[i], *last = &self->sorted[first->last];
        if (last->which > 0 || !first->fresh)
            self->names[changed++] = last;
    }
    qsort(self->names, changed, sizeof(struct store_sorted *), by_name);
    for (size_t i = 0; i < changed; i++) {
        const struct store_sorted *fact = self->names[i];
        store__fact_encode(self, group, (struct slice){fact->name, fact->name_size}, fact->name + fact->name_size,
                           fact->which);
    }
}

static void encode_facts(struct store *self, const struct store_group *group)
{
    uint32_t count = 0;
    for (const struct store_item *item = group->first; item != NULL; item = store__next(item, 0)) {
        const uint8_t *at = (const uint8_t *)&item->made[item->made_count], *end = at + item->facts_size;
        while (at < end) {
            struct item_fact head;
            memcpy(&head, at, sizeof(head));
            self->sorted[count] = (struct store_sorted){.name = at + sizeof(head),
                                                        .name_size = (uint16_t)head.name_size,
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
    for (const struct store_item *item = group->first; item != NULL; item = store__next(item, 0))
        store__item_encode(self, item);
    blocks_encode(self, group);
    tally_window(group);
    encode_versions(self, group);
    encode_facts(self, group);
    store__dedup_encode(self, group);
}
