/* A window slides over a key's versions, with two bits for each. It is cached, so a version is usually read once. */
#include "core/versions/rules/counted.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"

#define SLOTS 8192U
#define WAYS  8U

#define SAMPLES 256U

enum weight {
    WEIGHT_NONE,  /* it cannot be refused, so it must displace nothing */
    WEIGHT_EXTRA, /* it counts toward twice the limit */
    WEIGHT_LIVE,  /* also toward the limit */
};

struct sample {
    uint64_t end; /* a version number */
    uint32_t taken, uncounted;
    bool weightless; /* the key may have versions without weight */
};

struct window {
    uint64_t keep;
    uint64_t from;        /* the version number at which the count began */
    uint64_t first, last; /* last 0: it is empty */
    uint64_t time;        /* of the last one */
    uint64_t counted, weighted;
    uint8_t *weights; /* a ring */
    uint64_t capacity;
    bool unfinished;
    struct sample sample;
    struct {
        uint64_t number, time, first;
    } result; /* of the last counted_first */
    uint32_t group, name_size;
    char name[];
};

struct counted_cache {
    struct window *slots[SLOTS];
};

/* --- The cache --- */

static void window_destroy(struct window *self)
{
    if (self != NULL)
        free(self->weights);
    free(self);
}

void counted_cache_destroy(struct counted_cache *self)
{
    for (size_t i = 0; self != NULL && i < SLOTS; i++)
        window_destroy(self->slots[i]);
    free(self);
}

static bool belongs_to(const struct window *self, const struct counted_key *key, uint64_t keep)
{
    return self->keep == keep && self->group == key->group && self->name_size == key->name.size &&
           memcmp(self->name, key->name.data, key->name.size) == 0;
}

static struct window *window_create(const struct counted_key *key, uint64_t keep)
{
    struct window *self = memory__allocate_zeroed(1, sizeof(*self) + key->name.size);
    if (self == NULL)
        return NULL;
    *self = (struct window){.keep = keep, .group = key->group, .name_size = (uint32_t)key->name.size};
    memcpy(self->name, key->name.data, key->name.size);
    return self;
}

static uint64_t last_used(const struct window *self)
{
    return MAX(self->time, self->result.time);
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
        if (*way == NULL || (*victim != NULL && last_used(*way) < last_used(*victim)))
            victim = way;
    }
    window_destroy(*victim);
    *victim = window_create(key, keep);
    return *victim;
}

/* --- Counting --- */

static enum weight weigh(const struct version *version)
{
    if ((version->flags & VERSION_IMPORTED) == 0)
        return WEIGHT_LIVE;
    if (version->object_time == WITHDRAWAL_TIME)
        return (version->flags & VERSION_TOMBSTONE) != 0 || version_is_withdrawal(version) ? WEIGHT_NONE : WEIGHT_EXTRA;
    if (version_is_retraction(version) || ((version->flags & VERSION_TOMBSTONE) != 0 && version_is_restated(version)))
        return WEIGHT_NONE;
    if ((version->flags & VERSION_BACKDATED) != 0)
        return WEIGHT_EXTRA;
    if (!version_may_be_marked(version))
        return WEIGHT_LIVE;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    const enum weight extra =
        sluice_labels_source_time(type.labels, type.labels_size) != 0 ? WEIGHT_NONE : WEIGHT_EXTRA;
    const bool is_newest = version_is_in_order(version->flags) && (version->flags & VERSION_TIED) == 0;
    if (labels_backdated(type.labels, type.labels_size))
        return labels_have(type.labels, type.labels_size, REINSTATED_LABEL) ? WEIGHT_NONE : extra;
    if (labels_restated(type.labels, type.labels_size, version->object_time) ||
        labels_have(type.labels, type.labels_size, REINSTATED_LABEL))
        return (version->flags & VERSION_CORRECTED) != 0 ? WEIGHT_NONE : extra;
    return is_newest || !labels_have(type.labels, type.labels_size, REPLACES_LABEL) ? WEIGHT_LIVE : extra;
}

static enum weight weight_at(const struct window *self, uint64_t number)
{
    ASSERT(self->capacity > 0 && self->weights != NULL);
    return (enum weight)(self->weights[number % self->capacity / 4] >> number % 4 * 2 & 3);
}

static void set_weight(struct window *self, uint64_t number, enum weight weight)
{
    ASSERT(self->capacity > 0);
    uint8_t *byte = &self->weights[number % self->capacity / 4];
    *byte = (uint8_t)((*byte & ~(3U << number % 4 * 2)) | (unsigned)weight << number % 4 * 2);
}

/* Makes room for the versions up to `number`. */
static bool reserve(struct window *self, uint64_t number)
{
    const uint64_t needed = number - (self->last != 0 ? self->first : self->from) + 1;
    if (needed <= self->capacity)
        return true;
    const size_t size = needed / 3 + 1;
    struct window grown = {.weights = memory__allocate_zeroed(size, 1), .capacity = 4 * size};
    if (grown.weights == NULL)
        return false;
    for (uint64_t each = self->first; self->last != 0 && each <= self->last; each++)
        set_weight(&grown, each, weight_at(self, each));
    free(self->weights);
    self->weights = grown.weights;
    self->capacity = grown.capacity;
    return true;
}

static bool is_full_without(const struct window *self, enum weight weight)
{
    return self->counted - (weight == WEIGHT_LIVE) >= self->keep ||
           self->weighted - (weight != WEIGHT_NONE) >= 2 * self->keep;
}

static void drop_first(struct window *self)
{
    const enum weight weight = weight_at(self, self->first++);
    self->counted -= weight == WEIGHT_LIVE;
    self->weighted -= weight != WEIGHT_NONE;
}

/* A gap starts the window again. */
static bool append(void *arg, const struct version *version)
{
    struct window *self = arg;
    const enum weight weight = weigh(version);
    if (self->last == 0 || version->version != self->last + 1) {
        self->first = version->version;
        self->counted = self->weighted = 0;
    }
    set_weight(self, version->version, weight);
    self->counted += weight == WEIGHT_LIVE;
    self->weighted += weight != WEIGHT_NONE;
    self->last = version->version;
    self->time = version->time;
    while (is_full_without(self, weight_at(self, self->first)))
        drop_first(self);
    return true;
}

struct probe {
    uint64_t time; /* 0: the version is missing */
    uint32_t flags;
    enum weight weight;
};

static bool note_probe(void *arg, const struct version *version)
{
    *(struct probe *)arg = (struct probe){version->time, version->flags, weigh(version)};
    return true;
}

static uint64_t lowest_kept(uint64_t keep, uint64_t number)
{
    return number - MIN(number, 2 * keep) + 1;
}

/* Starts further back until the window is full. After a failure, the next call continues where this one has stopped. */
static enum sluice_status slide(struct window *self, const struct counted_key *key, uint64_t number)
{
    const uint64_t lowest = lowest_kept(self->keep, number);
    struct probe last = {0};
    if (self->last >= (self->unfinished ? 1 : lowest) && self->last <= number) {
        const enum sluice_status status = key->walk(key->arg, self->last, self->last, note_probe, &last);
        if (status != SLUICE_OK)
            return status;
    }
    if (last.time != self->time) /* out of reach, or of another history */
        self->last = 0;
    if (self->last == 0)
        self->from = self->unfinished ? MIN(self->from, lowest) : lowest;
    for (self->unfinished = true;; self->last = 0) {
        if (!reserve(self, number))
            return SLUICE_MEMORY;
        const enum sluice_status status =
            self->last == number ? SLUICE_OK
                                 : key->walk(key->arg, MAX(self->from, self->last + 1), number, append, self);
        if (status != SLUICE_OK || self->last != number)
            return status;
        if (self->from == 1 || self->first > self->from || is_full_without(self, WEIGHT_NONE))
            break;
        self->from = lowest_kept(number - self->from + 1, number);
    }
    self->unfinished = false;
    return SLUICE_OK;
}

/* For a limit above COUNTED_KEEP_MAX: can a count reach beyond twice the limit? Then over 46% of the sampled numbers
 * are not live, and a sample shows less than 20% with a probability below 1e-16. All replicas draw the same one. */
static enum sluice_status is_crowded(struct window *self, const struct counted_key *key, uint64_t number, bool *out)
{
    const uint64_t period = self->keep / 8, end = number - number % period;
    struct sample *sample = &self->sample;
    struct probe newest = {0};
    enum sluice_status status = key->walk(key->arg, number, number, note_probe, &newest);
    if (sample->end != end)
        *sample = (struct sample){.end = end};
    while (status == SLUICE_OK && sample->taken < SAMPLES) {
        const uint64_t at = end - hash_key(end + sample->taken, key->name) % (2 * self->keep - period);
        struct probe probe = {.weight = WEIGHT_LIVE};
        status = key->walk(key->arg, at, at, note_probe, &probe);
        if (status != SLUICE_OK)
            break;
        sample->taken++;
        sample->uncounted += probe.weight != WEIGHT_LIVE;
        sample->weightless |= probe.weight == WEIGHT_NONE;
    }
    *out = sample->uncounted >= SAMPLES / 5 && (sample->weightless || (newest.flags & VERSION_CORRECTED) != 0);
    return status;
}

/* For a limit above COUNTED_KEEP_MAX: counts back from the last version without the flag. */
static enum sluice_status bisect(const struct window *self, const struct counted_key *key, uint64_t number,
                                 uint64_t *out)
{
    uint64_t plain = number - self->keep, flagged = number;
    for (uint64_t next = plain + 1; next > plain; next = plain + (flagged - plain) / 2) {
        struct probe probe = {0};
        const enum sluice_status status = key->walk(key->arg, next, next, note_probe, &probe);
        if (status != SLUICE_OK)
            return status;
        *((probe.flags & VERSION_IMPORTED) != 0 ? &flagged : &plain) = next;
    }
    *out = plain - MIN(plain, self->keep) + 1;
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
    *out = window->result.first;
    if (window->result.number == number && window->result.time == time)
        return SLUICE_OK;
    bool counts = keep <= COUNTED_KEEP_MAX;
    *out = number - keep + 1;
    if (!counts)
        status = bisect(window, key, number, out);
    if (status == SLUICE_OK && !counts && *out > 1 && *out == lowest_kept(keep, number))
        status = is_crowded(window, key, number, &counts);
    if (status == SLUICE_OK && counts)
        status = slide(window, key, number);
    /* A walk can miss the version itself if only a hold keeps that. */
    if (status != SLUICE_OK || (counts && window->last != number)) {
        *out = lowest_kept(keep, number);
        return status;
    }
    *out = counts ? MIN(*out, window->first) : *out;
    window->result = (typeof(window->result)){number, time, *out};
    return SLUICE_OK;
}
