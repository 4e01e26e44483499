#include "core/versions/packed/span.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/cold/fetch.h"
#include "core/versions/values/values.h"

#define CACHE_SLOTS 31u

/* A thread takes what it uses out of the cache, so none waits for another. */
struct span_cache {
    _Atomic uint64_t toggles; /* odd during a write */
    _Atomic(struct cached_span *) spans[CACHE_SLOTS];
    _Atomic(struct cached *) blocks[CACHE_SLOTS];
    _Atomic(ZSTD_DCtx *) decompressor;
};

struct cached_span {
    uint64_t state;
    struct span span;
};

struct cached {
    uint64_t state;
    struct block *block;
    uint32_t crc; /* of the stored block, which a rewrite changes */
};

/* Names the state of RocksDB, and is taken before a read whose result is cached. 0: the cache cannot be used. */
static uint64_t state_of(const struct cold *cold)
{
    const uint64_t toggles = atomic_load(&cold->blocks->toggles);
    return cold->frozen || toggles % 2 != 0 ? 0 : toggles + 1;
}

void span_cache_toggle(struct span_cache *self)
{
    self->toggles++;
}

/* ---- Directories ---- */

size_t span_key(cold_key out, char kind, uint32_t group, uint64_t revision)
{
    return cold__revision_key(out, kind, group, revision - revision % SPAN_SLOTS);
}

size_t span_part_key(cold_key out, const struct span *self, size_t head, size_t part)
{
    const size_t size = cold__revision_key(out, 'C', self->group, self->first + head);
    out[size] = (uint8_t)part;
    return size + 1;
}

uint32_t span_file_offset(const struct span *self, size_t head, size_t end)
{
    uint64_t offset = 0;
    for (size_t slot = head; slot < end; slot++)
        offset += self->block[slot] == self->block[head] ? self->size[slot] : 0;
    return (uint32_t)offset;
}

size_t span_encode(const struct span *self, struct slice name, uint8_t out[COLD_TABLE_BYTES_MAX])
{
    struct column_writer writer = {.data = out, .capacity = COLD_TABLE_BYTES_MAX, .size = COLD_SEAL_BYTES};
    column_put_varint(&writer, self->flags);
    column_put_numbers(&writer, self->block, SPAN_SLOTS);
    column_put_numbers(&writer, self->left, SPAN_SLOTS);
    column_put_numbers(&writer, self->size, SPAN_SLOTS);
    ASSERT(writer.size <= writer.capacity); /* a slot takes at most 9 + 7 + 14 bits */
    cold__seal(name, out, writer.size);
    return writer.size;
}

bool span_decode(struct slice name, struct slice stored, struct span *out)
{
    if (!cold__is_sealed(name, stored))
        return false;
    const uint8_t *bytes = stored.data;
    struct column_reader reader = {.at = bytes + COLD_SEAL_BYTES, .end = bytes + stored.size};
    out->flags = column_get_varint(&reader);
    column_get_numbers(&reader, SPAN_SLOTS, out->block);
    column_get_numbers(&reader, SPAN_SLOTS, out->left);
    column_get_numbers(&reader, SPAN_SLOTS, out->size);
    bool valid = column_done(&reader) && out->flags <= (SPAN_UNTIDY | SPAN_URGENT);
    for (size_t slot = 0; valid && slot < SPAN_SLOTS; slot++)
        if (out->block[slot] == 0)
            valid = out->left[slot] == 0 && out->size[slot] == 0;
        else
            valid = out->block[slot] <= span_block_id(slot, span_in_file(out, slot)) &&
                    out->block[span_head(out, slot)] == out->block[slot] && out->left[slot] <= SPAN_VERSIONS_MAX &&
                    out->size[slot] - 1 < (span_in_file(out, slot) ? SPAN_ENTRY_BYTES_MAX : SPAN_PARTS_MAX);
    return valid;
}

static enum sluice_status check_directory(struct slice name, struct slice stored, struct span *out)
{
    if (span_decode(name, stored, out))
        return SLUICE_OK;
    LOG_ERROR("store", "group=%u the directory of the revisions from %llu on is corrupt", out->group,
              (unsigned long long)out->first);
    return SLUICE_CORRUPT;
}

static enum sluice_status load_span(const struct cold *cold, uint32_t group, uint64_t revision, struct span *out)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = 0;
    const struct slice name = {key, span_key(key, 'G', group, revision)};
    *out = (struct span){.group = group, .first = revision - revision % SPAN_SLOTS};
    const enum sluice_status status = cold__get_short(cold, name, stored, &size);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    return check_directory(name, (struct slice){stored, size}, out);
}

static _Atomic(struct cached_span *) *span_place(const struct cold *cold, uint32_t group, uint64_t revision)
{
    return &cold->blocks->spans[(revision / SPAN_SLOTS + group) % CACHE_SLOTS];
}

/* Takes the directory out of the cache, and `*status` says whether it is readable. NULL: it must be loaded. */
static struct cached_span *span_take(const struct cold *cold, uint32_t group, uint64_t revision,
                                     enum sluice_status *status)
{
    const uint64_t state = state_of(cold);
    struct cached_span *cached = state == 0 ? NULL : atomic_exchange(span_place(cold, group, revision), NULL);
    if (state != 0 && cached == NULL)
        cached = calloc(1, sizeof(*cached));
    if (cached == NULL)
        return NULL;
    *status = SLUICE_OK;
    if (cached->state != state || cached->span.group != group || revision - cached->span.first >= SPAN_SLOTS)
        *status = load_span(cold, group, revision, &cached->span);
    cached->state = *status == SLUICE_OK ? state : 0;
    return cached;
}

static void span_put_back(const struct cold *cold, struct cached_span *cached)
{
    free(atomic_exchange(span_place(cold, cached->span.group, cached->span.first), cached));
}

enum sluice_status span_read(const struct cold *cold, uint32_t group, uint64_t revision, struct span *out)
{
    enum sluice_status status = SLUICE_OK;
    struct cached_span *cached = span_take(cold, group, revision, &status);
    if (cached == NULL)
        return load_span(cold, group, revision, out);
    *out = cached->span;
    span_put_back(cold, cached);
    return status;
}

static enum sluice_status first_listed(const struct span *self, uint64_t revision, uint64_t last, uint64_t *next)
{
    for (size_t slot = revision - MIN(revision, self->first); slot < SPAN_SLOTS && self->first + slot <= last; slot++)
        if (self->left[slot] > 0) {
            *next = self->first + slot;
            return SLUICE_OK;
        }
    return SLUICE_NOT_FOUND;
}

enum sluice_status span_next(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t last, uint64_t *next)
{
    struct span span;
    struct cold_range range;
    struct slice name, stored;
    cold_key key;
    enum sluice_status status = span_read(cold, group, revision, &span);
    if (status == SLUICE_OK)
        status = first_listed(&span, revision, last, next);
    if (status != SLUICE_NOT_FOUND || last - span.first < SPAN_SLOTS)
        return status;
    range.from_size = span_key(range.from, 'G', group, span.first + SPAN_SLOTS);
    range.end_size = cold__revision_key(range.end, 'G', group, last | 1);
    cold__range_open(&range, cold, false);
    rocksdb_iter_seek_to_first(range.iterator);
    /* Every directory lists an entry. */
    if (cold__range_at(&range, &name, &stored)) {
        span.first = cold__key_revision(name);
        name = (struct slice){key, span_key(key, 'G', group, span.first)};
        status = check_directory(name, stored, &span);
        if (status == SLUICE_OK)
            status = first_listed(&span, revision, last, next);
    }
    const enum sluice_status closed = cold__range_close(&range, cold);
    return closed != SLUICE_OK ? closed : status;
}

/* ---- Table blocks ---- */

struct span_cache *span_cache_create(void)
{
    return calloc(1, sizeof(struct span_cache));
}

static void cached_destroy(struct cached *self)
{
    if (self != NULL)
        free(self->block);
    free(self);
}

void span_cache_destroy(struct span_cache *self)
{
    if (self == NULL)
        return;
    for (size_t i = 0; i < CACHE_SLOTS; i++) {
        cached_destroy(self->blocks[i]);
        free(self->spans[i]);
    }
    (void)ZSTD_freeDCtx(self->decompressor);
    free(self);
}

static enum sluice_status read_part(const struct cold *cold, const struct span *self, size_t head, size_t part,
                                    uint8_t *out, size_t *size)
{
    cold_key key;
    const enum sluice_status status =
        cold__get_short(cold, (struct slice){key, span_part_key(key, self, head, part)}, out, size);
    return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status;
}

/* Leaves `out` alone if it holds the block already. */
static enum sluice_status load_block(const struct cold *cold, const struct span *self, size_t head, struct cached *out)
{
    cold_key key;
    size_t size = 0, part_size = 0;
    const uint64_t state = state_of(cold);
    const bool same_place = out->block != NULL && out->block->entries[0].group == self->group &&
                            out->block->entries[0].index == self->first + head;
    if (same_place && state != 0 && state == out->state)
        return SLUICE_OK;
    out->state = state;
    uint8_t *stored = malloc(self->size[head] * COLD_TABLE_BYTES_MAX);
    enum sluice_status status = stored == NULL ? SLUICE_MEMORY : read_part(cold, self, head, 0, stored, &size);
    if (status == SLUICE_OK && size > COLD_SEAL_BYTES && same_place &&
        memcmp(stored, &out->crc, sizeof(out->crc)) == 0) {
        free(stored);
        return SLUICE_OK;
    }
    free(out->block);
    out->block = NULL;
    for (size_t part = 1; status == SLUICE_OK && part < self->size[head]; part++, size += part_size)
        status = read_part(cold, self, head, part, stored + size, &part_size);
    if (status == SLUICE_OK &&
        !cold__is_sealed((struct slice){key, span_part_key(key, self, head, 0)}, (struct slice){stored, size}))
        status = SLUICE_CORRUPT;
    if (status == SLUICE_OK) {
        memcpy(&out->crc, stored, sizeof(out->crc));
        status =
            block_decode((struct slice){stored + COLD_SEAL_BYTES, size - COLD_SEAL_BYTES}, self->group, &out->block);
    }
    free(stored);
    return status;
}

enum sluice_status span_read_table_block(const struct cold *cold, const struct span *self, size_t head,
                                         struct block **out)
{
    struct cached loaded = {0};
    const enum sluice_status status = load_block(cold, self, head, &loaded);
    *out = loaded.block;
    return status;
}

static enum sluice_status table_entry(const struct cold *cold, const struct span *self, size_t slot, struct entry *out)
{
    const size_t head = span_head(self, slot);
    _Atomic(struct cached *) *place = &cold->blocks->blocks[(self->first + head + self->group) % CACHE_SLOTS];
    struct cached *cached = atomic_exchange(place, NULL);
    if (cached == NULL)
        cached = calloc(1, sizeof(*cached));
    enum sluice_status status = cached == NULL ? SLUICE_MEMORY : load_block(cold, self, head, cached);
    if (status == SLUICE_OK)
        status = block_entry(cached->block, self->first + slot, out);
    cached_destroy(atomic_exchange(place, cached));
    return status;
}

/* ---- File blocks ---- */

enum sluice_status span_read_file_block(const struct cold *cold, const struct span *self, size_t head, uint32_t from,
                                        uint32_t size, bool wait, uint8_t *out)
{
    struct value_extent extent;
    const enum sluice_status status = values_extent_find(cold, self->group, self->first + head, &extent);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status;
    return value_files_read_raw(cold->values, extent.place, from, size, wait, out);
}

enum sluice_status span_decompress(struct span_cache *cache, struct slice *stored, uint8_t *out, size_t capacity)
{
    ZSTD_DCtx *context = atomic_exchange(&cache->decompressor, NULL);
    if (context == NULL)
        context = ZSTD_createDCtx();
    if (context == NULL)
        return SLUICE_MEMORY;
    *stored = (struct slice){out, ZSTD_decompressDCtx(context, out, capacity, stored->data, stored->size)};
    (void)ZSTD_freeDCtx(atomic_exchange(&cache->decompressor, context));
    return ZSTD_isError(stored->size) ? SLUICE_CORRUPT : SLUICE_OK;
}

enum sluice_status span_file_entry(const struct cold *cold, struct slice stored, uint32_t group, uint64_t revision,
                                   struct entry *out)
{
    uint8_t plain[SPAN_ENTRY_BYTES_MAX];
    uint32_t magic = 0, size = 0;
    struct entry entry;
    memcpy(&magic, stored.data, MIN(stored.size, sizeof(magic)));
    enum sluice_status status =
        magic == ZSTD_MAGICNUMBER ? span_decompress(cold->blocks, &stored, plain, sizeof(plain)) : SLUICE_OK;
    if (status == SLUICE_OK)
        status = entry_header_read(stored.data, stored.size, &entry, &size);
    if (status != SLUICE_OK)
        return status;
    const uint8_t *body = (const uint8_t *)stored.data + sizeof(struct entry_header);
    if (entry.group != group || entry.index != revision || stored.size != sizeof(struct entry_header) + size ||
        crc32c(body, size) != entry.body_crc)
        return SLUICE_CORRUPT;
    entry.body = buf_dup(body, size);
    *out = entry;
    return entry.body == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* ---- Entries ---- */

static enum sluice_status listed_entry(const struct cold *cold, const struct span *span, uint64_t revision,
                                       struct entry *out)
{
    uint8_t stored[SPAN_ENTRY_BYTES_MAX];
    const size_t slot = revision % SPAN_SLOTS;
    if (span->left[slot] == 0)
        return SLUICE_NOT_FOUND;
    if (!span_in_file(span, slot))
        return table_entry(cold, span, slot, out);
    const size_t head = span_head(span, slot);
    const uint32_t size = (uint32_t)span->size[slot];
    const enum sluice_status status =
        span_read_file_block(cold, span, head, span_file_offset(span, head, slot), size, cold->fetches == NULL, stored);
    if (status == SLUICE_AGAIN && !nowait_missed())
        return fetches__entry(cold->fetches, cold, span->group, revision, out);
    return status != SLUICE_OK ? status
                               : span_file_entry(cold, (struct slice){stored, size}, span->group, revision, out);
}

/* Copying the directory would cost more than reading a small entry. */
static enum sluice_status read_entry(const struct cold *cold, uint32_t group, uint64_t revision, struct entry *out)
{
    struct span own;
    enum sluice_status status = SLUICE_OK;
    struct cached_span *cached = span_take(cold, group, revision, &status);
    if (cached == NULL)
        status = load_span(cold, group, revision, &own);
    if (status == SLUICE_OK)
        status = listed_entry(cold, cached != NULL ? &cached->span : &own, revision, out);
    if (cached != NULL)
        span_put_back(cold, cached);
    return status;
}

enum sluice_status span_entry(const struct cold *cold, uint32_t group, uint64_t revision, struct entry *out)
{
    enum sluice_status status = read_entry(cold, group, revision, out);
    if (status != SLUICE_CORRUPT || cold->frozen)
        return status;
    /* The index thread may have rewritten the block between two steps. Only a read of one state can tell. */
    struct cold_frozen frozen;
    cold__freeze(cold, &frozen);
    frozen.cold.fetches = NULL;
    status = read_entry(&frozen.cold, group, revision, out);
    cold__thaw(&frozen);
    return status;
}

/* False: the entry is compressed, has just moved, or cannot be read now. */
static bool read_file_header(const struct cold *cold, const struct span *self, size_t slot, struct entry *out,
                             uint32_t *body_size)
{
    uint8_t stored[sizeof(struct entry_header)];
    const size_t head = span_head(self, slot);
    return self->size[slot] >= sizeof(stored) &&
           span_read_file_block(cold, self, head, span_file_offset(self, head, slot), sizeof(stored),
                                cold->fetches == NULL, stored) == SLUICE_OK &&
           entry_header_read(stored, sizeof(stored), out, body_size) == SLUICE_OK && out->group == self->group &&
           out->index == self->first + slot;
}

enum sluice_status span_entry_header(const struct cold *cold, uint32_t group, uint64_t revision, struct entry *out,
                                     uint32_t *body_size)
{
    struct span span;
    const size_t slot = revision % SPAN_SLOTS;
    enum sluice_status status = span_read(cold, group, revision, &span);
    if (status != SLUICE_OK || span.left[slot] == 0)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    if (span_in_file(&span, slot) && read_file_header(cold, &span, slot, out, body_size))
        return SLUICE_OK;
    status = nowait_missed() ? SLUICE_AGAIN : span_entry(cold, group, revision, out);
    if (status == SLUICE_OK) {
        *body_size = out->body->size;
        buf_unref(out->body);
        out->body = NULL;
    }
    return status;
}
