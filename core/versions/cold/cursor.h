/* A cursor over one shard's index, version by version, whatever format holds them. Keys are in ascending order, and a
 * key's newest version comes first. It sees the index as of its first seek. Any thread. Private to core/versions. */
#ifndef VERSIONS_COLD_CURSOR_H
#define VERSIONS_COLD_CURSOR_H

#include "core/versions/packed/copy.h"

struct cursor {
    /* Where it stands, if `valid`. Everything is borrowed until it moves. */
    bool valid;
    struct slice key;
    uint64_t number;
    enum sluice_status page_status; /* a corrupt page counts as one version */

    const struct cold *cold;
    uint32_t group;
    const rocksdb_readoptions_t *options;
    rocksdb_iterator_t *iterator;   /* NULL before the first seek */
    rocksdb_readoptions_t *bounded; /* cursor_find's */
    bool keeps_state;               /* cursor_find reuses its iterator, and so sees no later state */
    struct copy_reader copies;
    enum { COPY_UNREAD, COPY_READ, COPY_HAS_MEMBERS, COPY_HAS_VALUES } copy_state;
    enum sluice_status copy_status;
    cold_key bound;
    struct page page;
    struct slice members[PAGE_ROWS_MAX];
};

/* `options`: cold->walk, or cold->point if it only moves toward older versions of the keys that it seeks. */
void cursor_init(struct cursor *self, const struct cold *cold, uint32_t group, const rocksdb_readoptions_t *options);
void cursor_deinit(struct cursor *self);
/* Logs and returns the error that made it invalid, if any. */
enum sluice_status cursor_status(const struct cursor *self) SLUICE_MUST_CHECK;

/* To the newest version in the first page at or after this key of RocksDB. */
void cursor_seek_name(struct cursor *self, const void *name, size_t size);
/* To the key's newest version up to `number`, else to the next key. */
void cursor_seek(struct cursor *self, struct slice key, uint64_t number);
/* To the key's oldest version from `number` on, else to the previous key. */
void cursor_seek_from(struct cursor *self, struct slice key, uint64_t number);
/* To the next key after this one. */
void cursor_seek_past(struct cursor *self, struct slice key);
/* To exactly this version, in bounded time also where it was deleted. The cursor is then good only for further calls
 * of this function, which may see later states. NOT_FOUND: it is not there. */
enum sluice_status cursor_find(struct cursor *self, struct slice key, uint64_t number) SLUICE_MUST_CHECK;

/* These need a valid cursor. To the next older version, else the next key; the reverse; past the rest of the page. */
void cursor_next(struct cursor *self);
void cursor_prev(struct cursor *self);
void cursor_next_page(struct cursor *self);
/* After the shard's last version: to the first one of the next shard. False: there is none, or a read failed. */
bool cursor_next_group(struct cursor *self);

/* Does it stand at a version of this key? */
bool cursor_in(const struct cursor *self, struct slice key);

/* NULL: the page is corrupt; see `page_status`. */
static inline const struct page_row *cursor_row(const struct cursor *self)
{
    return self->page_status == SLUICE_OK ? &self->page.rows[self->number - self->page.first] : NULL;
}

/* Gives the page's rows the values that its copy has. Walks that do not call this read none of them. */
enum sluice_status cursor_load(struct cursor *self) SLUICE_MUST_CHECK;

/* The same if this row of the page needs it. False: the read is deferred. After other errors, use the row's entry. */
static inline bool cursor_load_row(struct cursor *self, const struct page_row *row)
{
    return row->value != NULL || row->record.format != COLD_RECORD_COPIED || cursor_load(self) != SLUICE_AGAIN;
}

/* Tries to read only this member of a row of the page, and then describes a version that has no owner and no value.
 * `member` may be NULL, and must have the same path in each call. */
bool cursor_member(struct cursor *self, const struct page_row *row, struct versions_member *member,
                   struct version *out);
/* Of a row of the page, likewise. */
static inline struct version cursor_describe(const struct cursor *self, const struct page_row *row)
{
    return (struct version){.key = self->key.data,
                            .key_size = (uint32_t)self->key.size,
                            .content_type = row->type,
                            .content_type_size = row->record.type_size,
                            .value_size = row->record.value_size,
                            .flags = row->record.flags,
                            .version = self->page.first + (uint64_t)(row - self->page.rows),
                            .revision = row->record.revision,
                            .time = row->record.time,
                            .object_time = row->record.object_time,
                            .operation = row->record.operation};
}

/* Copies the version's record. */
enum sluice_status cursor_copy(const struct cursor *self, struct cold_found *out) SLUICE_MUST_CHECK;
/* As cold__version. */
enum sluice_status cursor_version(const struct cursor *self, bool with_value, struct version *out) SLUICE_MUST_CHECK;

#endif
