#include "core/versions/cold/cursor.h"

#include <string.h>
#include <sys/param.h>

#include "core/versions/cold/nowait.h"

void cursor_init(struct cursor *self, const struct cold *cold, uint32_t group, const rocksdb_readoptions_t *options)
{
    memset(self, 0, offsetof(struct cursor, bound));
    self->cold = cold;
    self->group = group;
    self->options = options;
}

void cursor_deinit(struct cursor *self)
{
    if (self->iterator != NULL)
        rocksdb_iter_destroy(self->iterator);
    if (self->bounded != NULL)
        rocksdb_readoptions_destroy(self->bounded);
    copy_reader_deinit(&self->copies);
    self->iterator = NULL;
    self->bounded = NULL;
    self->valid = false;
}

enum sluice_status cursor_status(const struct cursor *self)
{
    char *failure = NULL;
    if (nowait_missed())
        return SLUICE_AGAIN;
    if (self->iterator != NULL && !self->valid)
        rocksdb_iter_get_error(self->iterator, &failure);
    return failure == NULL ? SLUICE_OK : cold__error(self->cold, "scanning the index", failure);
}

static rocksdb_iterator_t *iterator_of(struct cursor *self)
{
    if (self->iterator == NULL)
        self->iterator = rocksdb_create_iterator(self->cold->db, self->options);
    return self->iterator;
}

/* Decodes the page at which the iterator stands. */
static void enter(struct cursor *self, bool newest)
{
    struct slice name = {0}, stored = {0};
    self->valid = rocksdb_iter_valid(self->iterator) && !nowait_missed();
    if (!self->valid)
        return;
    name.data = rocksdb_iter_key(self->iterator, &name.size);
    self->valid = cold__index_key_parse(name.data, name.size, self->group, &self->key, &self->number);
    if (!self->valid)
        return;
    stored.data = rocksdb_iter_value(self->iterator, &stored.size);
    self->copy_state = COPY_UNREAD;
    self->page_status = page_decode(name, stored, &self->page);
    if (self->key.size > KEY_BYTES_MAX) {
        self->key.size = KEY_BYTES_MAX;
        self->page_status = SLUICE_CORRUPT;
    }
    if (newest)
        self->number += self->page.count - 1;
}

bool cursor_in(const struct cursor *self, struct slice key)
{
    return self->valid && self->key.size == key.size && memcmp(self->key.data, key.data, key.size) == 0;
}

static bool move_in_page(struct cursor *self, struct slice key, uint64_t number)
{
    if (!cursor_in(self, key) || number - self->page.first >= self->page.count)
        return false;
    self->number = number;
    return true;
}

void cursor_seek_name(struct cursor *self, const void *name, size_t size)
{
    rocksdb_iter_seek(iterator_of(self), name, size);
    enter(self, true);
}

void cursor_seek(struct cursor *self, struct slice key, uint64_t number)
{
    cold_key name;
    if (move_in_page(self, key, number))
        return;
    cursor_seek_name(self, name, cold__index_key(name, self->group, key, number));
    (void)move_in_page(self, key, number);
}

void cursor_seek_from(struct cursor *self, struct slice key, uint64_t number)
{
    cold_key name;
    if (number > 1) {
        cursor_seek(self, key, number);
        if (cursor_in(self, key) ? self->number == number || cursor_row(self) == NULL
                                 : cursor_status(self) != SLUICE_OK)
            return;
    }
    rocksdb_iter_seek_for_prev(iterator_of(self), (const char *)name, cold__index_key(name, self->group, key, number));
    enter(self, false);
}

void cursor_seek_past(struct cursor *self, struct slice key)
{
    cold_key name;
    cursor_seek_name(self, name, cold__index_end(name, self->group, key));
}

enum sluice_status cursor_find(struct cursor *self, struct slice key, uint64_t number)
{
    if (move_in_page(self, key, number))
        return self->page_status;
    if (!self->keeps_state || self->bounded == NULL) {
        cursor_deinit(self);
        self->options = self->bounded = rocksdb_readoptions_create();
        rocksdb_readoptions_set_prefix_same_as_start(self->bounded, 1);
    }
    /* An iterator reads its bound from these options at each seek. */
    const size_t size = cold__index_key(self->bound, self->group, key, number - MIN(number, PAGE_ROWS_MAX));
    rocksdb_readoptions_set_iterate_upper_bound(self->bounded, (const char *)self->bound, size);
    cursor_seek(self, key, number);
    const enum sluice_status status = cursor_in(self, key) ? self->page_status : cursor_status(self);
    return status != SLUICE_OK || move_in_page(self, key, number) ? status : SLUICE_NOT_FOUND;
}

void cursor_next_page(struct cursor *self)
{
    ASSERT(self->valid);
    rocksdb_iter_next(self->iterator);
    enter(self, true);
}

bool cursor_next_group(struct cursor *self)
{
    if (cold__group_at(self->iterator, 'I', &self->group))
        enter(self, true);
    return self->valid;
}

void cursor_next(struct cursor *self)
{
    if (self->number > self->page.first)
        self->number--;
    else
        cursor_next_page(self);
}

void cursor_prev(struct cursor *self)
{
    ASSERT(self->valid);
    if (++self->number - self->page.first < self->page.count)
        return;
    rocksdb_iter_prev(self->iterator);
    enter(self, false);
}

static bool read_copy(struct cursor *self)
{
    if (self->copy_state == COPY_UNREAD) {
        self->copy_status = copy_read(&self->copies, self->cold, self->group, self->key, &self->page);
        self->copy_state = COPY_READ;
    }
    return self->copy_status == SLUICE_OK;
}

enum sluice_status cursor_load(struct cursor *self)
{
    if (self->page_status != SLUICE_OK || self->page.copy.size == 0)
        return self->page_status;
    if (read_copy(self) && self->copy_state != COPY_HAS_VALUES)
        self->copy_status = copy_values(&self->copies, self->cold, &self->page);
    self->copy_state = COPY_HAS_VALUES;
    return self->copy_status;
}

bool cursor_member(struct cursor *self, const struct page_row *row, struct versions_member *member, struct version *out)
{
    if (member == nullptr || row->record.format != COLD_RECORD_COPIED || self->copy_state == COPY_HAS_VALUES ||
        !read_copy(self))
        return false;
    if (self->copy_state != COPY_HAS_MEMBERS)
        copy_member(&self->copies, &self->page, member->path, self->members);
    self->copy_state = COPY_HAS_MEMBERS;
    member->text = self->members[row - self->page.rows];
    if (member->text.data != nullptr)
        *out = cursor_describe(self, row);
    return member->text.data != nullptr;
}

enum sluice_status cursor_copy(const struct cursor *self, struct cold_found *out)
{
    const struct page_row *row = cursor_row(self);
    out->number = self->number;
    if (row == NULL)
        return self->page_status;
    out->record = row->record;
    memcpy(out->type, row->type, row->record.type_size);
    return SLUICE_OK;
}

enum sluice_status cursor_version(const struct cursor *self, bool with_value, struct version *out)
{
    const struct page_row *row = cursor_row(self);
    if (row == NULL)
        return self->page_status;
    if (with_value && row->value != NULL)
        return cold__copied_version(self->key, self->number, &row->record, row->type, row->value, out);
    return cold__version(self->cold, self->group, self->key, self->number, &row->record, row->type, with_value, out);
}
