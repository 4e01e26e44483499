/* A page is a row of records, each as its difference from the one before (delta encoding): zigzag varints of those
 * fields that differ, then the content type if that does. Mostly these are the same fields as the last time, revision
 * and time; where they are not, a zero byte and their mask come first. No difference begins with a zero byte. */
#include "core/versions/cold/records.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "core/base/panic.h"
#include "core/base/random.h"
#include "core/base/varint.h"
#include "core/versions/hash.h"

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

enum field {
    FIELD_REVISION,
    FIELD_TIME,
    FIELD_LAG, /* of the object time behind that */
    FIELD_VALUE_SIZE,
    FIELD_FLAGS,
    FIELD_OPERATION,
    FIELD_VALUE_OFFSET,
    FIELD_KEY_OFFSET,
    FIELD_TYPE_OFFSET,
    FIELD_TYPE_SIZE,
    FIELD_FORMAT,
    FIELDS
};
#define MASK_TYPE   (1u << FIELDS)
#define MASK_FIELDS (MASK_TYPE - 1)

#define PACKED_BYTES_MAX (1 + (1 + FIELDS) * VARINT_BYTES_MAX + WIRE_STORED_TYPE_BYTES_MAX)
#define SPARED_MAX       64u /* pages that the clock passes over for one record, since writes wait meanwhile */
#define GROWTH_BYTES     64u
#define PAGE_COST        40u /* what malloc and the table's buckets keep beside a page, roughly */
_Static_assert(256 % RECORDS_PER_PAGE == 0 && RECORDS_PER_PAGE <= UINT8_MAX, "a slot is part of a name's last byte");

struct page {
    UT_hash_handle hh; /* in the order in which the clock's hand comes to them */
    LIST_ENTRY(page) in_group;
    uint8_t *packed;
    struct cold_record last; /* what the next one is a difference from, with … */
    uint32_t type_at;        /* … the place of its content type, and its mask */
    uint32_t size;
    uint16_t mask;
    uint8_t first, kept, end; /* slots [first, end) are packed; those below `kept` are forgotten */
    bool referenced;
    uint8_t name[]; /* of the record in slot 0 */
};

struct records {
    pthread_mutex_t mutex;
    struct page *pages;
    LIST_HEAD(, page) groups[UINT8_MAX + 1]; /* by the low byte of their numbers */
    uint64_t seed, bytes_max;
    _Atomic uint64_t bytes, hits, misses;
};

static void spread(const struct cold_record *record, uint64_t out[FIELDS])
{
    out[FIELD_REVISION] = record->revision;
    out[FIELD_TIME] = record->time;
    out[FIELD_LAG] = record->time - record->object_time;
    out[FIELD_VALUE_SIZE] = record->value_size;
    out[FIELD_FLAGS] = record->flags;
    out[FIELD_OPERATION] = record->operation;
    out[FIELD_VALUE_OFFSET] = record->value_offset;
    out[FIELD_KEY_OFFSET] = record->key_offset;
    out[FIELD_TYPE_OFFSET] = record->type_offset;
    out[FIELD_TYPE_SIZE] = record->type_size;
    out[FIELD_FORMAT] = record->format;
}

static struct cold_record gather(const uint64_t fields[FIELDS])
{
    return (struct cold_record){
        .revision = fields[FIELD_REVISION],
        .time = fields[FIELD_TIME],
        .object_time = fields[FIELD_TIME] - fields[FIELD_LAG],
        .value_size = (uint32_t)fields[FIELD_VALUE_SIZE],
        .flags = (uint16_t)fields[FIELD_FLAGS],
        .operation = (uint32_t)fields[FIELD_OPERATION],
        .value_offset = (uint32_t)fields[FIELD_VALUE_OFFSET],
        .key_offset = (uint32_t)fields[FIELD_KEY_OFFSET],
        .type_offset = (uint32_t)fields[FIELD_TYPE_OFFSET],
        .type_size = (uint32_t)fields[FIELD_TYPE_SIZE],
        .format = (uint16_t)fields[FIELD_FORMAT],
    };
}

/* Checks nothing: these bytes are our own, and have never left memory. */
static uint64_t varint_read(const uint8_t **at)
{
    uint64_t value = 0;
    for (uint32_t shift = 0;; shift += 7) {
        uint8_t byte = *(*at)++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return value;
    }
}

/* Makes the record the page's last one, and gives the bytes that are to be appended for it. */
static size_t pack(struct page *page, const struct cold_record *record, const char *type, uint8_t out[PACKED_BYTES_MAX])
{
    uint64_t before[FIELDS], fields[FIELDS];
    uint32_t mask = 0;
    uint8_t *at = out;
    spread(&page->last, before);
    spread(record, fields);
    for (uint32_t i = 0; i < FIELDS; i++)
        mask |= (uint32_t)(fields[i] != before[i]) << i;
    if (record->type_size > 0 && (record->type_size != page->last.type_size ||
                                  memcmp(type, page->packed + page->type_at, record->type_size) != 0))
        mask |= MASK_TYPE;
    if (mask != page->mask || (mask & MASK_FIELDS) == 0) {
        *at++ = 0;
        at += varint_write(mask, at);
    }
    for (uint32_t left = mask & MASK_FIELDS; left != 0; left &= left - 1) {
        uint64_t difference = fields[__builtin_ctz(left)] - before[__builtin_ctz(left)];
        at += varint_write((difference << 1) ^ -(difference >> 63), at);
    }
    if (mask & MASK_TYPE) {
        page->type_at = (uint32_t)(page->size + (at - out));
        at = mempcpy(at, type, record->type_size);
    }
    page->last = *record;
    page->mask = (uint16_t)mask;
    return (size_t)(at - out);
}

static void unpack(const struct page *page, uint32_t slot, struct cold_found *out)
{
    uint64_t fields[FIELDS] = {0};
    uint32_t mask = 0;
    const uint8_t *at = page->packed, *type = at;
    for (uint32_t i = page->first; i <= slot; i++) {
        if (*at == 0) {
            at++;
            mask = (uint32_t)varint_read(&at);
        }
        for (uint32_t left = mask & MASK_FIELDS; left != 0; left &= left - 1) {
            uint64_t zigzag = varint_read(&at);
            fields[__builtin_ctz(left)] += (zigzag >> 1) ^ -(zigzag & 1);
        }
        if (mask & MASK_TYPE) {
            type = at;
            at += fields[FIELD_TYPE_SIZE];
        }
    }
    ASSERT(at <= page->packed + page->size && fields[FIELD_TYPE_SIZE] <= sizeof(out->type));
    out->record = gather(fields);
    memcpy(out->type, type, out->record.type_size);
}

/* Where a record belongs. */
struct place {
    uint32_t hash, name_size;
    uint8_t slot;
    cold_key name; /* the page's */
};

/* A name ends with the complement of the version's number. */
static void locate(const struct records *self, struct slice name, struct place *out)
{
    ASSERT(name.size >= COLD_HEAD_BYTES && name.size <= sizeof(out->name));
    memcpy(out->name, name.data, name.size);
    out->slot = (uint8_t)~out->name[name.size - 1] % RECORDS_PER_PAGE;
    out->name[name.size - 1] |= RECORDS_PER_PAGE - 1;
    out->name_size = (uint32_t)name.size;
    out->hash = (uint32_t)hash_key(self->seed, (struct slice){out->name, name.size});
}

static struct page *page_find(const struct records *self, const struct place *place)
{
    struct page *page;
    HASH_FIND_BYHASHVALUE(hh, self->pages, place->name, place->name_size, place->hash, page);
    return page;
}

static size_t room_for(size_t size)
{
    return (size + GROWTH_BYTES - 1) / GROWTH_BYTES * GROWTH_BYTES;
}

static uint64_t page_cost(const struct page *page)
{
    return sizeof(*page) + page->hh.keylen + room_for(page->size) + PAGE_COST;
}

static void page_free(struct page *page)
{
    LIST_REMOVE(page, in_group);
    free(page->packed);
    free(page);
}

/* Takes the page: the clock's hand comes to it last. NULL: no memory, and it is gone. */
static struct page *page_link(struct records *self, struct page *page, uint32_t name_size, uint32_t hash)
{
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, self->pages, page->name, name_size, hash, page);
    if (page->hh.tbl == NULL) {
        page_free(page);
        return NULL;
    }
    self->bytes += page_cost(page);
    return page;
}

static void page_unlink(struct records *self, struct page *page)
{
    self->bytes -= page_cost(page);
    HASH_DELETE(hh, self->pages, page);
}

static struct page *page_create(struct records *self, const struct place *place)
{
    struct page *page = malloc(sizeof(*page) + place->name_size);
    if (page == NULL)
        return NULL;
    *page = (struct page){.first = place->slot, .kept = place->slot, .end = place->slot};
    memcpy(page->name, place->name, place->name_size);
    LIST_INSERT_HEAD(&self->groups[page->name[COLD_HEAD_BYTES - 1]], page, in_group);
    return page_link(self, page, place->name_size, place->hash);
}

static void page_destroy(struct records *self, struct page *page)
{
    page_unlink(self, page);
    page_free(page);
}

/* Without memory the page goes. */
static void page_append(struct records *self, struct page *page, const struct cold_record *record, const char *type)
{
    uint8_t packed[PACKED_BYTES_MAX];
    size_t size = pack(page, record, type, packed), room = room_for(page->size + size);
    if (room > room_for(page->size)) {
        uint8_t *grown = realloc(page->packed, room);
        if (grown == NULL) {
            page_destroy(self, page);
            return;
        }
        page->packed = grown;
        self->bytes += room - room_for(page->size);
    }
    memcpy(page->packed + page->size, packed, size);
    page->size = (uint32_t)(page->size + size);
    page->end++;
    page->referenced = page->end < RECORDS_PER_PAGE; /* a full one stays for its readers alone */
}

static void evict(struct records *self)
{
    uint32_t spared = 0;
    while (self->bytes > self->bytes_max) {
        struct page *page = self->pages;
        page_unlink(self, page);
        if (page->referenced && spared++ < SPARED_MAX) {
            page->referenced = false;
            page_link(self, page, page->hh.keylen, page->hh.hashv);
        } else {
            page_free(page);
        }
    }
}

struct records *records_create(uint64_t bytes_max)
{
    struct records *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    pthread_mutex_init(&self->mutex, NULL);
    self->seed = random_os();
    self->bytes_max = bytes_max;
    return self;
}

void records_destroy(struct records *self)
{
    if (self == NULL)
        return;
    while (self->pages != NULL)
        page_destroy(self, self->pages);
    ASSERT(self->bytes == 0);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

bool records_get(struct records *self, struct slice name, struct cold_found *out)
{
    struct place place;
    bool hit = false;
    locate(self, name, &place);
    /* Whoever holds it may be without a processor, or growing the table: RocksDB answers sooner. */
    if (pthread_mutex_trylock(&self->mutex) == 0) {
        struct page *page = page_find(self, &place);
        hit = page != NULL && place.slot >= page->kept && place.slot < page->end;
        if (hit) {
            page->referenced = true;
            unpack(page, place.slot, out);
        }
        pthread_mutex_unlock(&self->mutex);
    }
    atomic_fetch_add_explicit(hit ? &self->hits : &self->misses, 1, memory_order_relaxed);
    return hit;
}

void records_put(struct records *self, struct slice name, const struct cold_record *record, const char *type)
{
    struct place place;
    ASSERT(record->type_size <= WIRE_STORED_TYPE_BYTES_MAX);
    locate(self, name, &place);
    pthread_mutex_lock(&self->mutex);
    struct page *page = page_find(self, &place);
    if (page != NULL && page->end != place.slot) {
        page_destroy(self, page);
        page = NULL;
    }
    if (page == NULL)
        page = page_create(self, &place);
    if (page != NULL)
        page_append(self, page, record, type);
    evict(self);
    pthread_mutex_unlock(&self->mutex);
}

void records_forget(struct records *self, struct slice name)
{
    struct place place;
    locate(self, name, &place);
    pthread_mutex_lock(&self->mutex);
    struct page *page = page_find(self, &place);
    if (page != NULL && place.slot + 1 >= page->end)
        page_destroy(self, page);
    else if (page != NULL && place.slot >= page->kept)
        page->kept = (uint8_t)(place.slot + 1);
    pthread_mutex_unlock(&self->mutex);
}

void records_forget_group(struct records *self, uint32_t group)
{
    cold_key head;
    size_t size = cold__head(head, 'I', group);
    pthread_mutex_lock(&self->mutex);
    for (struct page *page = LIST_FIRST(&self->groups[(uint8_t)group]), *next; page != NULL; page = next) {
        next = LIST_NEXT(page, in_group);
        if (memcmp(page->name, head, size) == 0)
            page_destroy(self, page);
    }
    pthread_mutex_unlock(&self->mutex);
}

struct store_figures records_figures(const struct records *self)
{
    return (struct store_figures){.index_hits = self->hits, .index_misses = self->misses, .index_bytes = self->bytes};
}
