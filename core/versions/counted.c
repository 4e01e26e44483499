/* A window slides over a key's versions, with one bit for each. It is cached, so a version is usually read once. */
#include "core/versions/counted.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/versions/backdated.h"
#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "protocol/corrections.h"

#define SLOTS 8192U
#define WAYS  8U

struct window {
    uint64_t keep;
    uint64_t first, last; /* version numbers; last 0: it is empty */
    uint64_t time;        /* of the last one */
    uint64_t counted;
    uint8_t *counts; /* a ring of 2 * keep bits */
    uint32_t group, name_size;
    char name[];
};

struct counted_cache {
    struct window *slots[SLOTS];
};

/* --- The cache --- */

void counted_cache_destroy(struct counted_cache *self)
{
    for (size_t i = 0; self != NULL && i < SLOTS; i++)
        free(self->slots[i]);
    free(self);
}

static bool belongs_to(const struct window *self, const struct counted_key *key, uint64_t keep)
{
    return self->keep == keep && self->group == key->group && self->name_size == key->name.size &&
           memcmp(self->name, key->name.data, key->name.size) == 0;
}

static struct window *window_create(const struct counted_key *key, uint64_t keep)
{
    const size_t ring_size = keep > COUNTED_KEEP_MAX ? 0 : howmany(2 * keep, NBBY);
    struct window *self = memory__allocate_zeroed(1, sizeof(*self) + key->name.size + ring_size);
    if (self == NULL)
        return NULL;
    *self = (struct window){.keep = keep, .group = key->group, .name_size = (uint32_t)key->name.size};
    self->counts = mempcpy(self->name, key->name.data, key->name.size);
    return self;
}

/* Replaces the window that has stood still the longest. NULL: no memory. */
static struct window *window_of(const struct counted_key *key, uint64_t keep)
{
    if (*key->cache == NULL)
        *key->cache = memory__allocate_zeroed(1, sizeof(struct counted_cache));
    if (*key->cache == NULL)
        return NULL;
    const uint64_t hash = hash_key(~(keep << 32 | key->group), key->name);
    struct window **ways = &(*key->cache)->slots[hash % (SLOTS / WAYS) * WAYS], **victim = ways;
    for (struct window **way = ways; way < ways + WAYS; way++) {
        if (*way != NULL && belongs_to(*way, key, keep))
            return *way;
        if (*way == NULL || (*victim != NULL && (*way)->time < (*victim)->time))
            victim = way;
    }
    free(*victim);
    *victim = window_create(key, keep);
    return *victim;
}

/* --- Counting --- */

static bool counts(const struct version *version)
{
    if ((version->flags & VERSION_IMPORTED) == 0)
        return true;
    if (version->object_time == WITHDRAWAL_TIME)
        return false;
    if (!version_may_be_marked(version))
        return true;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    const bool is_newest = version_is_in_order(version->flags) && (version->flags & VERSION_TIED) == 0;
    return !labels_backdated(type.labels, type.labels_size) &&
           !labels_restated(type.labels, type.labels_size, version->object_time) &&
           !labels_have(type.labels, type.labels_size, REINSTATED_LABEL) &&
           (is_newest || !labels_have(type.labels, type.labels_size, REPLACES_LABEL));
}

static bool first_counts(const struct window *self)
{
    const uint64_t bits = 2 * self->keep;
    ASSERT(bits > 0);
    return isset(self->counts, self->first % bits) != 0;
}

static void drop_first(struct window *self)
{
    self->counted -= first_counts(self);
    self->first++;
}

/* A gap starts the window again. */
static bool append(void *arg, const struct version *version)
{
    struct window *self = arg;
    const uint64_t number = version->version, bit = number % (2 * self->keep);
    const unsigned counted = counts(version);
    if (self->last == 0 || number != self->last + 1) {
        self->first = number;
        self->counted = 0;
    }
    if (number - self->first == 2 * self->keep)
        drop_first(self);
    self->counts[bit / NBBY] = (uint8_t)((self->counts[bit / NBBY] & ~(1U << bit % NBBY)) | counted << bit % NBBY);
    self->counted += counted;
    self->last = number;
    self->time = version->time;
    while (self->counted - first_counts(self) >= self->keep)
        drop_first(self);
    return true;
}

struct probe {
    uint64_t time; /* 0: the version is missing */
    uint32_t flags;
};

static bool note_probe(void *arg, const struct version *version)
{
    *(struct probe *)arg = (struct probe){version->time, version->flags};
    return true;
}

static uint64_t lowest_kept(uint64_t keep, uint64_t number)
{
    return number - MIN(number, 2 * keep) + 1;
}

/* After a failure, the next call continues where this one has stopped. */
static enum sluice_status slide(struct window *self, const struct counted_key *key, uint64_t number)
{
    const uint64_t lowest = lowest_kept(self->keep, number);
    struct probe last = {0};
    if (self->last >= lowest && self->last <= number) {
        const enum sluice_status status = key->walk(key->arg, self->last, self->last, note_probe, &last);
        if (status != SLUICE_OK)
            return status;
    }
    if (last.time != self->time) /* out of reach, or of another history */
        self->last = 0;
    return self->last == number ? SLUICE_OK : key->walk(key->arg, MAX(lowest, self->last + 1), number, append, self);
}

/* For a limit above COUNTED_KEEP_MAX: counts back from the last version without the flag. */
static enum sluice_status bisect(struct window *self, const struct counted_key *key, uint64_t number, uint64_t time)
{
    uint64_t plain = number - self->keep, flagged = number;
    for (uint64_t next = plain + 1; next > plain; next = plain + (flagged - plain) / 2) {
        struct probe probe = {0};
        const enum sluice_status status = key->walk(key->arg, next, next, note_probe, &probe);
        if (status != SLUICE_OK)
            return status;
        *((probe.flags & VERSION_IMPORTED) != 0 ? &flagged : &plain) = next;
    }
    self->first = plain - MIN(plain, self->keep) + 1;
    self->last = number;
    self->time = time;
    return SLUICE_OK;
}

enum sluice_status counted_first(const struct counted_key *key, uint64_t keep, uint64_t number, uint64_t time,
                                 uint64_t *out)
{
    ASSERT(keep > 1 && keep < number);
    struct window *window = window_of(key, keep);
    enum sluice_status status = SLUICE_OK;
    if (window == NULL)
        return SLUICE_MEMORY;
    if (window->last != number || window->time != time)
        status = keep > COUNTED_KEEP_MAX ? bisect(window, key, number, time) : slide(window, key, number);
    /* A walk can miss the version itself if only a hold keeps that. */
    *out = window->last == number ? MIN(window->first, number - keep + 1) : lowest_kept(keep, number);
    return status;
}

enum sluice_status counted_extra(const struct counted_key *key, uint64_t keep, uint64_t number, uint64_t after,
                                 uint64_t *out)
{
    ASSERT(keep > 0 && keep <= COUNTED_KEEP_MAX);
    struct window *window = window_of(key, keep);
    const enum sluice_status status = window != NULL ? slide(window, key, number) : SLUICE_MEMORY;
    *out = 0;
    if (status != SLUICE_OK || window->last != number)
        return status;
    struct window rest = *window;
    while (rest.first <= MIN(after, number))
        drop_first(&rest);
    *out = number + 1 - rest.first - rest.counted;
    return SLUICE_OK;
}
