#include "core/versions/values/layout.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/versions/values/files__.h"
#include "protocol/wire.h"

struct head {
    uint32_t body_size, count;
};
struct value {
    uint32_t at;
    struct value_span span;
};
_Static_assert(sizeof(struct head) == 8 && sizeof(struct value) == 16, "frozen layout");

static uint32_t crc_bytes(struct value_span span)
{
    return value__pieces(span.size) * (uint32_t)sizeof(uint32_t);
}

uint32_t value_layout_size(const struct value_set *set)
{
    uint32_t size = (uint32_t)sizeof(struct head) + set->body->size;
    for (const struct value_part *part = set->parts; part < set->parts + set->count; part++)
        if (part->span.place.file != 0)
            size = size - part->span.size + (uint32_t)sizeof(struct value) + crc_bytes(part->span);
    return size;
}

void value_layout_encode(const struct value_set *set, uint8_t *out)
{
    struct head head = {.body_size = set->body->size};
    uint8_t *at = out + sizeof(head);
    uint32_t copied = 0;
    for (const struct value_part *part = set->parts; part < set->parts + set->count; part++)
        if (part->span.place.file != 0) {
            at = mempcpy(at, &(struct value){part->at, part->span}, sizeof(struct value));
            at = mempcpy(at, part->crcs, crc_bytes(part->span));
            head.count++;
        }
    for (const struct value_part *part = set->parts; part < set->parts + set->count; part++)
        if (part->span.place.file != 0) {
            at = mempcpy(at, set->body->data + copied, part->at - copied);
            copied = part->at + part->span.size;
        }
    memcpy(at, set->body->data + copied, head.body_size - copied);
    memcpy(out, &head, sizeof(head));
    ASSERT(head.count > 0);
}

bool value_layout_parse(struct slice encoded, struct value_layout *out)
{
    const uint8_t *data = encoded.data;
    struct head head;
    if (encoded.size < sizeof(head))
        return false;
    memcpy(&head, data, sizeof(head));
    uint64_t at = sizeof(head), end = 0, value_bytes = 0;
    for (uint32_t i = 0; i < head.count; i++) {
        struct value value;
        if (at + sizeof(value) > encoded.size)
            return false;
        memcpy(&value, data + at, sizeof(value));
        if (value.at < end || value.span.size == 0 || value.span.place.file == 0)
            return false;
        at += sizeof(value) + crc_bytes(value.span);
        end = (uint64_t)value.at + value.span.size;
        value_bytes += value.span.size;
    }
    if (head.count == 0 || head.count > WIRE_OPERATIONS_MAX || head.body_size > ENTRY_BODY_BYTES_MAX ||
        end > head.body_size || at + head.body_size - value_bytes != encoded.size)
        return false;
    *out = (struct value_layout){head.body_size, head.count, data + sizeof(head), data + at, 0};
    return true;
}

/* Moves `*at` past one value, and returns its checksums. */
static const uint8_t *next_value(const uint8_t **at, struct value *out)
{
    const uint8_t *crcs = *at + sizeof(*out);
    memcpy(out, *at, sizeof(*out));
    *at = crcs + crc_bytes(out->span);
    return crcs;
}

/* Copies what lies between the values, within [from, to) of the body. */
static void copy_rest(const struct value_layout *self, uint64_t from, uint64_t to, uint8_t *out)
{
    const uint8_t *at = self->values, *rest = self->rest;
    for (uint32_t i = 0, gap = self->begin; i <= self->count && gap < to; i++) {
        struct value value = {.at = self->body_size};
        if (i < self->count)
            (void)next_value(&at, &value);
        const uint64_t begin = MAX(from, gap), end = MIN(to, value.at);
        if (begin < end)
            memcpy(out + (begin - from), rest + (begin - gap), end - begin);
        rest += value.at - gap;
        gap = value.at + value.span.size;
    }
}

enum sluice_status value_layout_read(const struct value_layout *self, const struct value_files *files, uint64_t from,
                                     uint64_t size, uint8_t *out)
{
    const uint8_t *at = self->values;
    enum sluice_status status = SLUICE_OK;
    if (from < self->begin || from + size > self->body_size)
        return SLUICE_CORRUPT;
    copy_rest(self, from, from + size, out);
    for (uint32_t i = 0; i < self->count && status == SLUICE_OK; i++) {
        struct value value;
        const uint8_t *crcs = next_value(&at, &value);
        if (value.at >= from + size)
            break;
        const uint64_t begin = MAX(from, value.at), end = MIN(from + size, value.at + value.span.size);
        if (begin < end)
            status = value_files_read(files, value.span, crcs, begin - value.at, end - begin, out + (begin - from));
    }
    return status;
}

void value_layout_read_rest(const struct value_layout *self, uint8_t *body)
{
    copy_rest(self, 0, self->body_size, body);
}

bool value_layout_is_whole(const struct value_layout *self)
{
    struct value first;
    memcpy(&first, self->values, sizeof(first));
    return first.span.size == self->body_size;
}

void value_layout_skip(struct value_layout *self, uint64_t offset)
{
    for (const uint8_t *at = self->values; self->count > 0; self->count--) {
        struct value value;
        (void)next_value(&at, &value);
        if (value.at + value.span.size > offset)
            return;
        self->values = at;
        self->rest += value.at - self->begin;
        self->begin = value.at + value.span.size;
    }
}

/* Both have their values in the same order. Returns the value's checksums, or NULL. */
static const uint8_t *find_equal(struct value_layout *self, const struct buf *body, struct slice wanted,
                                 struct value *out)
{
    const uint8_t *at = self->values;
    for (uint32_t i = 0; i < self->count; i++) {
        const uint8_t *crcs = next_value(&at, out);
        if (out->span.size == wanted.size && memcmp(body->data + out->at, wanted.data, wanted.size) == 0) {
            value_layout_skip(self, out->at + wanted.size);
            return crcs;
        }
    }
    return NULL;
}

void value_layout_lend(const struct value_layout *self, const struct buf *body, struct value_set *set)
{
    struct value_layout rest = *self;
    for (struct value_part *part = set->parts; part < set->parts + set->count && self->body_size == body->size;
         part++) {
        struct value value;
        const struct slice wanted = {set->body->data + part->at, part->span.size};
        const uint8_t *crcs = value_is_bundled(set, part) ? NULL : find_equal(&rest, body, wanted, &value);
        if (crcs == NULL)
            continue;
        memcpy(part->crcs, crcs, crc_bytes(value.span));
        pthread_mutex_lock(&set->files->mutex);
        if (value__keep(set->files, value.span))
            part->span = value.span;
        pthread_mutex_unlock(&set->files->mutex);
    }
}

bool value_layout_reserve(const struct value_layout *self, struct value_files *files)
{
    const uint8_t *at = self->values;
    bool present = true;
    pthread_mutex_lock(&files->mutex);
    for (uint32_t i = 0; i < self->count; i++) {
        struct value value;
        (void)next_value(&at, &value);
        files->last_number = MAX(files->last_number, value.span.place.file);
        present = value__keep(files, value.span) && present;
    }
    pthread_mutex_unlock(&files->mutex);
    return present;
}

enum sluice_status value_layout_recover(const struct value_layout *self, struct value_files *files, uint32_t body_crc,
                                        struct value_set **out)
{
    struct buf *body = buf_create(self->body_size);
    struct value_set *set = NULL;
    enum sluice_status status =
        body == NULL ? SLUICE_MEMORY : value_layout_read(self, files, 0, body->size, body->data);
    if (status == SLUICE_OK || status == SLUICE_CORRUPT)
        set = value__set_create(files, body, self->count);
    buf_unref(body);
    if (set == NULL)
        return status == SLUICE_IO ? status : SLUICE_MEMORY;
    set->lost = status != SLUICE_OK || crc32c(set->body->data, set->body->size) != body_crc;
    const uint8_t *at = self->values;
    for (uint32_t i = 0; i < self->count; i++) {
        struct value value;
        const uint8_t *crcs = next_value(&at, &value);
        struct value_part *part = value__set_add(set, value.at, value.span.size);
        part->span = value.span;
        memcpy(part->crcs, crcs, crc_bytes(value.span));
        if (set->lost)
            memset(set->body->data + value.at, 0, value.span.size);
    }
    atomic_store(&set->done, true);
    *out = value__set_enlist(set);
    pthread_mutex_lock(&files->mutex);
    value__set_make_findable(set);
    value__remember(set);
    pthread_mutex_unlock(&files->mutex);
    return SLUICE_OK;
}
