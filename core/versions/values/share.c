/* Finds the value that a lambda has handed on. Sizes and checksums only choose what to compare.
 *
 * 1. Compare a lambda's value with those of the recent sets in memory.
 * 2. Otherwise let the table of recent values, or a stored hint, suggest an extent.
 * 3. Pin that extent, and compare all bytes with the disk.
 *
 * Two puts of clients never share blocks, so a client that stores a value twice has two copies. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/versions/memory.h"
#include "core/versions/values/files__.h"

#define LOOK_BACK_PARTS 256u
#define PROBE_BYTES     64u
#define COMPARE_BYTES   (64u << 10)

static const uint8_t *data_of(const struct value_set *set, const struct value_part *part)
{
    return set->body->data + part->at;
}

static bool looks_equal(const uint8_t *a, const uint8_t *b, uint32_t size)
{
    const uint32_t probe = MIN(size, PROBE_BYTES), last = size - probe;
    return memcmp(a, b, probe) == 0 && memcmp(a + last / 2, b + last / 2, probe) == 0 &&
           memcmp(a + last, b + last, probe) == 0;
}

/* Under the mutex. `*source` gets a reference. */
static const struct value_part *find_in_memory(struct value_set *set, const struct value_part *part,
                                               struct value_set **source)
{
    /* A repair must compare with the disk, where the other set's blocks may be the corrupt ones. */
    const bool may_repair = set->lane == &set->files->lanes[VALUE_LANE_CALLER];
    uint32_t seen = 0;
    for (struct value_set *other = set; other != NULL && seen < LOOK_BACK_PARTS;
         other = TAILQ_PREV(other, value_sets, by_age)) {
        seen += other->count;
        if (other->lost || (atomic_load(&other->done) ? may_repair : other->lane != set->lane))
            continue;
        for (const struct value_part *each = other->parts; each < other->parts + other->count; each++)
            if (each->span.place.file != 0 && !value_is_bundled(other, each) && each->span.size == part->span.size &&
                looks_equal(data_of(other, each), data_of(set, part), part->span.size)) {
                other->refs++;
                *source = other;
                return each;
            }
    }
    return NULL;
}

static bool share_in_memory(struct value_set *set, struct value_part *part)
{
    struct value_files *files = set->files;
    struct value_set *source = NULL;
    const uint32_t size = part->span.size;
    pthread_mutex_lock(&files->mutex);
    const struct value_part *found = find_in_memory(set, part, &source);
    pthread_mutex_unlock(&files->mutex);
    if (found == NULL)
        return false;
    const struct buf *mapped = shared_find(set->body, data_of(set, part), size);
    const bool equal = (mapped != NULL && mapped == shared_find(source->body, data_of(source, found), size)) ||
                       memcmp(data_of(set, part), data_of(source, found), size) == 0;
    if (equal) {
        memcpy(part->crcs, found->crcs, value__pieces(size) * sizeof(*part->crcs));
        atomic_store(&source->shared, true);
        pthread_mutex_lock(&files->mutex);
        part->span = found->span;
        pthread_mutex_unlock(&files->mutex);
    }
    value_set_release(source);
    return equal;
}

static uint32_t digest_of(const struct value_part *part)
{
    return crc32c(part->crcs, value__pieces(part->span.size) * sizeof(*part->crcs));
}

/* Such a block may be a hole, and a crash can bring back what was there before. */
static bool has_zero_block(const uint8_t *data, uint32_t size)
{
    for (uint32_t at = 0; at < size; at += VALUE_BLOCK_BYTES)
        if (data[at] == 0 && memcmp(data + at, data + at + 1, MIN(size - at, VALUE_BLOCK_BYTES) - 1) == 0)
            return true;
    return false;
}

/* This also fails for blocks that were freed or are corrupt, so a repair never returns to them. */
static bool file_holds(const struct value_device *device, struct value_span span, const uint8_t *data)
{
    int handle = -1;
    if (has_zero_block(data, span.size) || device->open(device->context, span.place.file, false, &handle) != 0)
        return false;
    uint8_t *stored = memory__allocate(MIN(span.size, COMPARE_BYTES));
    bool equal = stored != NULL;
    for (uint32_t at = 0; at < span.size && equal; at += COMPARE_BYTES) {
        const uint32_t size = MIN(span.size - at, COMPARE_BYTES);
        equal = device->read(device->context, handle, (uint64_t)span.place.offset + at, stored, size, true) == 0 &&
                memcmp(stored, data + at, size) == 0;
    }
    free(stored);
    device->close(device->context, handle);
    return equal;
}

static struct value_recent *slot_of(const struct value_files *files, uint32_t digest)
{
    return &files->recent[digest % files->options.recent_slots];
}

struct value_hint value_set_hint(const struct value_set *self, uint32_t part)
{
    struct value_hint hint = {.span = self->parts[part].span, .digest = digest_of(&self->parts[part])};
    pthread_mutex_lock(&self->files->mutex);
    const struct value_recent *recent = slot_of(self->files, hint.digest);
    const bool known = recent->place.file == hint.span.place.file && recent->place.offset == hint.span.place.offset;
    hint.derived = self->derived && (known ? recent->derived : !atomic_load(&self->shared));
    pthread_mutex_unlock(&self->files->mutex);
    return hint;
}

/* Under the mutex, which it releases meanwhile. Brings back what the table has forgotten. */
static void recall(struct value_files *files, uint32_t digest, uint32_t size)
{
    struct value_hint hint = {.span.size = size, .digest = digest};
    pthread_mutex_unlock(&files->mutex);
    const bool found = files->options.find_hint != NULL && files->options.find_hint(files->options.arg, &hint);
    pthread_mutex_lock(&files->mutex);
    if (found)
        *slot_of(files, digest) = (struct value_recent){
            .place = hint.span.place, .digest = digest, .size = size & INT32_MAX, .derived = hint.derived};
}

/* A replica that catches up can get the lambda's copy before the client's value. */
static bool share_on_disk(struct value_set *set, struct value_part *part)
{
    struct value_files *files = set->files;
    const uint32_t digest = digest_of(part);
    pthread_mutex_lock(&files->mutex);
    struct value_recent *recent = slot_of(files, digest);
    if (recent->digest != digest && set->lane == &files->lanes[VALUE_LANE_CALLER])
        recall(files, digest, part->span.size);
    const struct value_span span = {recent->place, recent->size};
    const bool pinned = recent->digest == digest && span.size == part->span.size && (set->derived || recent->derived) &&
                        value__keep(files, span);
    if (pinned) {
        part->span = span;
        recent->derived = recent->derived && set->derived;
    }
    pthread_mutex_unlock(&files->mutex);
    if (!pinned || file_holds(&files->options.device, span, data_of(set, part)))
        return pinned;
    pthread_mutex_lock(&files->mutex);
    value__unplace(files, part);
    pthread_mutex_unlock(&files->mutex);
    return false;
}

bool value__share(struct value_set *set, struct value_part *part)
{
    ASSERT(part->span.place.file == 0);
    if (!set->derived || !share_in_memory(set, part)) {
        for (uint32_t at = 0; at < part->span.size; at += VALUE_PIECE_BYTES)
            part->crcs[at / VALUE_PIECE_BYTES] =
                crc32c(data_of(set, part) + at, MIN(part->span.size - at, VALUE_PIECE_BYTES));
        if (!share_on_disk(set, part))
            return false;
    }
    atomic_store(&set->shared, true);
    return true;
}

void value__remember(const struct value_set *set)
{
    for (const struct value_part *part = set->parts; part < set->parts + set->count; part++) {
        const struct value_place place = part->span.place;
        const uint32_t digest = digest_of(part);
        struct value_recent *recent = slot_of(set->files, digest);
        if (place.file != 0 && !value_is_bundled(set, part) &&
            (recent->place.file != place.file || recent->place.offset != place.offset))
            *recent = (struct value_recent){
                .place = place, .digest = digest, .size = part->span.size & INT32_MAX, .derived = set->derived};
    }
}
