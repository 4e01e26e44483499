/* Whole values of what was kept as deltas. A chain begins with a whole value; each delta says how far back that lies,
 * and how long and with which checksum the value is that it makes. */
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/delta.h"
#include "core/versions/versions__.h"

/* ---- What was built lately ---- */

static struct versions__built *built_slot(struct versions *self, struct slice key)
{
    return &self->built[crc32c(key.data, key.size) % VERSIONS_BUILT_SLOTS];
}

static void built_drop(struct versions *self, struct versions__built *built)
{
    if (built->value == NULL)
        return;
    self->built_bytes -= built->value->size;
    buf_unref(built->value);
    *built = (struct versions__built){0};
}

void versions__forget_built(struct versions *self)
{
    for (uint32_t i = 0; i < VERSIONS_BUILT_SLOTS; i++)
        built_drop(self, &self->built[i]);
}

/* An eighth of the cache is for these; a large value may have it alone. */
static void built_keep(struct versions *self, const struct version *version)
{
    struct versions__built *built = built_slot(self, (struct slice){version->key, version->key_size});
    uint64_t size = version->owner->size;
    built_drop(self, built);
    if (size > self->hot_bytes_max)
        return;
    for (uint32_t i = 0; i < VERSIONS_BUILT_SLOTS && self->built_bytes + size > self->hot_bytes_max / 8; i++)
        built_drop(self, &self->built[i]);
    *built = (struct versions__built){.value = buf_ref(version->owner),
                                      .version = version->version,
                                      .value_size = version->value_size,
                                      .key_size = version->key_size};
    self->built_bytes += size;
}

static const struct versions__built *built_find(struct versions *self, struct slice key, uint64_t first, uint64_t last)
{
    const struct versions__built *built = built_slot(self, key);
    bool found = built->value != NULL && built->version >= first && built->version <= last &&
                 built->key_size == key.size && memcmp(built->value->data + built->value_size, key.data, key.size) == 0;
    return found ? built : NULL;
}

/* ---- Building ---- */

struct building {
    struct versions *versions;
    struct slice key;
    uint64_t first, number; /* the chain's whole value; what is built so far */
    struct buf *value;
    uint32_t offset, size; /* where the value lies in its buffer */
    uint32_t tail;         /* room for key and content type */
    uint32_t wanted;       /* bytes in the end */
    bool own;              /* nobody else refers to the buffer */
};

/* The version itself, or one that it builds on. What can't be read is told by its revision, so that it can be mended.
 */
static enum sluice_status fetch(struct building *self, uint64_t number, struct version *out)
{
    enum sluice_status status = versions__by_version(self->versions, self->key, number, true, out);
    if (status == SLUICE_CORRUPT && versions__by_version(self->versions, self->key, number, false, out) == SLUICE_OK) {
        self->versions->damaged = out->revision;
        version_release(out);
    }
    return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
}

static void take(struct building *self, struct buf *value, uint32_t size, bool own)
{
    buf_unref(self->value);
    self->value = value;
    self->offset = 0;
    self->size = size;
    self->own = own;
}

static enum sluice_status begin(struct building *self, uint64_t last)
{
    const struct versions__built *built = built_find(self->versions, self->key, self->first, last);
    if (built != NULL) {
        take(self, buf_ref(built->value), built->value_size, false);
        self->number = built->version;
        return SLUICE_OK;
    }
    struct version whole;
    enum sluice_status status = fetch(self, self->first, &whole);
    if (status != SLUICE_OK)
        return status;
    if ((whole.flags & (VERSION_TOMBSTONE | VERSION_DELTA)) != 0) {
        version_release(&whole);
        return SLUICE_CORRUPT;
    }
    take(self, whole.owner, whole.value_size, false);
    self->offset = (uint32_t)((const uint8_t *)whole.value - whole.owner->data);
    self->number = self->first;
    return SLUICE_OK;
}

/* Appends lie in one buffer that has room for all of them, or a long chain of short ones would copy the value each
 * time. */
static enum sluice_status append(struct building *self, struct slice patch)
{
    uint64_t size = (uint64_t)self->size + patch.size;
    if (size > WIRE_VALUE_BYTES_MAX)
        return SLUICE_CORRUPT;
    if (!self->own || self->value->size < size + self->tail) {
        uint32_t room = self->wanted > size ? self->wanted : (uint32_t)size;
        struct buf *value = buf_create(room + self->tail);
        if (value == NULL)
            return SLUICE_MEMORY;
        memcpy(value->data, self->value->data + self->offset, self->size);
        take(self, value, self->size, true);
    }
    memcpy(self->value->data + self->size, patch.data, patch.size);
    self->size = (uint32_t)size;
    return SLUICE_OK;
}

/* The next version of the chain: `raw` is it. */
static enum sluice_status build(struct building *self, const struct version *raw)
{
    struct wire_delta delta;
    struct buf *value = NULL;
    uint32_t size = 0;
    if ((raw->flags & VERSION_DELTA) == 0)
        return SLUICE_CORRUPT;
    memcpy(&delta, raw->value, sizeof(delta));
    if (delta.base != self->number || delta.base + 1 - delta.chain != self->first)
        return SLUICE_CORRUPT;
    const struct slice patch = {(const uint8_t *)raw->value + sizeof(delta), delta.bytes};
    const struct slice base = {self->value->data + self->offset, self->size};
    enum sluice_status status = delta.codec == WIRE_CODEC_APPEND
                                    ? append(self, patch)
                                    : delta_apply(delta.codec, base, patch, self->tail, &value, &size);
    if (value != NULL)
        take(self, value, size, true);
    self->number++;
    if (status == SLUICE_OK)
        status = self->size == delta.size ? SLUICE_OK : SLUICE_CORRUPT;
    return status == SLUICE_UNPROCESSABLE || status == SLUICE_TOO_LARGE ? SLUICE_CORRUPT : status;
}

/* Key and content type lie behind the value, so that all has one owner. */
static void finish(struct building *self, const struct version *raw, struct version *out)
{
    uint8_t *words = self->value->data + self->size;
    if (self->own) {
        memcpy(words, raw->key, raw->key_size);
        memcpy(words + raw->key_size, raw->content_type, raw->content_type_size);
    }
    *out = *raw;
    out->key = (const char *)words;
    out->content_type = (const char *)words + raw->key_size;
    out->value = self->value->data;
    out->owner = self->value;
}

/* Some of what the value is built of is being read. All the rest is asked for at once, and held until the read is asked
 * again: it would not get on if one part went while another one came. */
static enum sluice_status gather(struct building *self, uint64_t last)
{
    for (uint64_t number = self->value == NULL ? self->first : self->number + 1; number <= last; number++) {
        struct version part;
        self->versions->fetches.missed = false; /* each part has iterators of its own */
        enum sluice_status its = fetch(self, number, &part);
        if (its == SLUICE_OK)
            version_release(&part);
    }
    self->versions->fetches.missed = true;
    return SLUICE_AGAIN;
}

/* ---- A range of a value that has only been appended to ---- */

/* Copies those of `size` bytes, which stand at `from` in the value, that lie in the range. */
static void fill(struct buf *range, uint32_t offset, uint32_t length, const void *bytes, uint32_t from, uint32_t size)
{
    const uint32_t first = MAX(offset, from), end = MIN(offset + length, from + size);
    if (first < end)
        memcpy(range->data + (first - offset), (const uint8_t *)bytes + (first - from), end - first);
}

/* Fills in what the chain's deltas add. NOT_FOUND: one of them is no append. */
static enum sluice_status fill_appended(struct building *self, const struct version *raw, struct buf *range,
                                        uint32_t offset, uint32_t length, uint32_t *base_size)
{
    bool appends = true;
    *base_size = raw->value_size;
    for (uint64_t number = raw->version; appends && number > self->first; number--) {
        struct version link = *raw;
        struct wire_delta delta = {0};
        enum sluice_status status = number < raw->version ? fetch(self, number, &link) : SLUICE_OK;
        if (status != SLUICE_OK)
            return status;
        if ((link.flags & VERSION_DELTA) != 0)
            memcpy(&delta, link.value, sizeof(delta));
        appends = delta.codec == WIRE_CODEC_APPEND && delta.base + 1 == number && delta.size == *base_size &&
                  delta.bytes <= delta.size;
        if (appends) {
            *base_size -= delta.bytes;
            fill(range, offset, length, (const uint8_t *)link.value + sizeof(delta), *base_size, delta.bytes);
        }
        if (number < raw->version)
            version_release(&link);
    }
    return appends ? SLUICE_OK : SLUICE_NOT_FOUND;
}

/* Every range reads all of the deltas, so long ones are better built once, if the cache can keep the result. */
static bool range_pays(const struct building *self, const struct version *raw, const struct wire_delta *delta)
{
    const struct cold *view = &self->versions->view;
    return view->part_size != 0 && (view->part_offset != 0 || view->part_size < raw->value_size) &&
           raw->value_size >= COLD_LONG_BYTES &&
           (delta->gathered < COLD_LONG_BYTES || raw->value_size + self->tail > self->versions->hot_bytes_max) &&
           built_find(self->versions, self->key, raw->version, raw->version) == NULL;
}

/* Any status but OK and AGAIN: the whole value has to be built, which also reports what is corrupt. */
static enum sluice_status build_range(struct building *self, const struct version *raw, struct version *out)
{
    const struct cold *view = &self->versions->view;
    const uint32_t offset = (uint32_t)MIN(view->part_offset, raw->value_size);
    const uint32_t length = (uint32_t)MIN(view->part_size, raw->value_size - offset);
    struct buf *range = buf_create(length + self->tail);
    struct version base = {0};
    uint32_t base_size = 0;
    enum sluice_status status =
        range != NULL ? fill_appended(self, raw, range, offset, length, &base_size) : SLUICE_MEMORY;
    if (status == SLUICE_OK && offset < base_size)
        status = fetch(self, self->first, &base);
    if (status == SLUICE_OK && offset < base_size) {
        if ((base.flags & (VERSION_TOMBSTONE | VERSION_DELTA)) != 0 || base.value_size != base_size)
            status = SLUICE_CORRUPT;
        else
            fill(range, offset, length, base.value, base.value_from, base_size - base.value_from);
        version_release(&base);
    }
    if (status != SLUICE_OK) {
        buf_unref(range);
        return status == SLUICE_AGAIN ? gather(self, raw->version) : status;
    }
    take(self, range, length, true);
    finish(self, raw, out);
    out->value_from = offset;
    out->flags |= VERSION_PART;
    return SLUICE_OK;
}

/* ---- Any value ---- */

enum sluice_status versions__rebuild(struct versions *self, const struct version *raw, struct version *out)
{
    struct wire_delta delta;
    memcpy(&delta, raw->value, sizeof(delta));
    struct building building = {.versions = self,
                                .key = {raw->key, raw->key_size},
                                .first = raw->version - delta.chain,
                                .tail = raw->key_size + raw->content_type_size,
                                .wanted = raw->value_size};
    enum sluice_status status =
        range_pays(&building, raw, &delta) ? build_range(&building, raw, out) : SLUICE_NOT_FOUND;
    if (status == SLUICE_OK || status == SLUICE_AGAIN)
        return status;
    /* What it builds on is needed whole, whatever part is wanted in the end. */
    const uint64_t part_size = self->view.part_size;
    self->view.part_size = 0;
    self->damaged = 0;
    status = begin(&building, raw->version);
    while (status == SLUICE_OK && building.number + 1 < raw->version) {
        struct version next;
        status = fetch(&building, building.number + 1, &next);
        if (status != SLUICE_OK)
            break;
        status = build(&building, &next);
        version_release(&next);
    }
    if (status == SLUICE_AGAIN)
        status = gather(&building, raw->version);
    self->view.part_size = part_size;
    if (status == SLUICE_OK && building.number < raw->version)
        status = build(&building, raw);
    if (status == SLUICE_OK && building.own && crc32c(building.value->data, building.size) != delta.crc)
        status = SLUICE_CORRUPT;
    if (status == SLUICE_CORRUPT && self->damaged == 0)
        LOG_ERROR("versions", "group=%u revision %llu: the value cannot be rebuilt from its %u deltas", self->group,
                  (unsigned long long)raw->revision, delta.chain);
    if (status != SLUICE_OK) {
        buf_unref(building.value);
        return status;
    }
    finish(&building, raw, out);
    if (building.own)
        built_keep(self, out);
    return SLUICE_OK;
}

uint64_t versions_damaged(struct versions *self)
{
    uint64_t revision = self->damaged;
    self->damaged = 0;
    return revision;
}
