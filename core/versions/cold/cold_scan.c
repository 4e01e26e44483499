/* Reads that walk the index: newest version, by time, history, keys in order. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/cold/cold.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/memory.h"

#define NEXT_BEFORE_SEEK 8 /* stepping over a few records is cheaper than seeking past them */

static enum sluice_status iterator_status(const struct cold *self, rocksdb_iterator_t *iterator)
{
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    return failure == NULL ? SLUICE_OK : cold__error(self, "scanning the index", failure);
}

bool cold__stands_at(const rocksdb_iterator_t *iterator, uint32_t group, struct slice *key, uint64_t *number)
{
    if (!rocksdb_iter_valid(iterator))
        return false;
    size_t size;
    const char *name = rocksdb_iter_key(iterator, &size);
    return cold__index_key_parse(name, size, group, key, number);
}

bool cold__stands_in(const rocksdb_iterator_t *iterator, uint32_t group, struct slice key, uint64_t *number)
{
    struct slice at;
    return cold__stands_at(iterator, group, &at, number) && at.size == key.size &&
           memcmp(at.data, key.data, key.size) == 0;
}

enum sluice_status cold__record_here(const rocksdb_iterator_t *iterator, struct cold_record *out, const char **type)
{
    size_t name_size, value_size;
    const char *name = rocksdb_iter_key(iterator, &name_size);
    const char *value = rocksdb_iter_value(iterator, &value_size);
    return cold__record_read(name, name_size, value, value_size, out, type);
}

enum sluice_status cold_latest(const struct cold *self, uint32_t group, struct slice key, bool with_value,
                               struct version *out)
{
    return cold_by_time(self, group, key, UINT64_MAX, UINT64_MAX, with_value, out);
}

/* What is known of a key's versions while one is sought by its time: numbers and their times, 0 where there is none
 * yet.
 */
struct bounds {
    uint64_t low, low_time;       /* time <= the one sought, or before the first */
    uint64_t above, above_time;   /* time > the one sought */
    uint64_t beyond, beyond_time; /* what `above` was before */
};

static uint64_t part_of(uint64_t whole, uint64_t part, uint64_t of)
{
    return (uint64_t)(((__uint128_t)whole * part + of / 2) / of);
}

/* Numbers are contiguous and their times never fall, so the place of the version sought is guessed from those that are
 * known (interpolation search), with every eighth guess in the middle, so that uneven times cost some logarithms at
 * most. */
#define GUESSES_PER_HALVING 8u

static uint64_t guess(const struct bounds *self, uint64_t time, uint32_t step)
{
    uint64_t wanted = self->low + (self->above - self->low) / 2;
    if (step % GUESSES_PER_HALVING != 0 && self->low_time > 0) {
        wanted = self->low + part_of(self->above - self->low, time - self->low_time, self->above_time - self->low_time);
    } else if (step % GUESSES_PER_HALVING != 0 && self->beyond_time > self->above_time) {
        uint64_t back =
            part_of(self->beyond - self->above, self->above_time - time, self->beyond_time - self->above_time);
        wanted = back < self->above ? self->above - back : 0;
    }
    return wanted <= self->low ? self->low + 1 : wanted >= self->above ? self->above - 1 : wanted;
}

enum sluice_status cold_before(const struct cold *self, uint32_t group, struct slice key, uint64_t time, uint64_t above,
                               uint64_t above_time, bool with_value, struct version *out)
{
    struct bounds known = {
        .low_time = self->begins <= time ? self->begins : 0, .above = above, .above_time = above_time};
    struct cold_found probe, found = {0};
    for (uint32_t step = 1; known.above - known.low > 1; step++) {
        uint64_t number = guess(&known, time, step);
        enum sluice_status status = cold__find(self, group, key, number, &probe);
        if (status == SLUICE_NOT_FOUND) { /* below the oldest that is kept */
            known.low = number;
            known.low_time = 0;
        } else if (status != SLUICE_OK) {
            return status;
        } else if (probe.record.time <= time) {
            known.low = number;
            known.low_time = probe.record.time;
            found = probe;
        } else {
            known.beyond = known.above;
            known.beyond_time = known.above_time;
            known.above = number;
            known.above_time = probe.record.time;
        }
    }
    uint64_t low = known.low;
    if (found.number != low || low == 0) {
        enum sluice_status status =
            self->aside ? cold__aside_at(self, group, key, time, above, &low) : SLUICE_NOT_FOUND;
        return status == SLUICE_OK ? cold_by_version(self, group, key, low, with_value, out) : status;
    }
    return cold__version(self, group, key, low, &found.record, found.type, with_value, out);
}

enum sluice_status cold__newest(const struct cold *self, rocksdb_iterator_t *iterator, uint32_t group, struct slice key,
                                uint64_t below, struct cold_found *out)
{
    cold_key name;
    if (key.size > KEY_BYTES_MAX)
        return SLUICE_NOT_FOUND;
    size_t size = cold__index_key(name, group, key, below == UINT64_MAX ? UINT64_MAX : below - 1);
    rocksdb_iter_seek(iterator, (const char *)name, size);
    enum sluice_status status = iterator_status(self, iterator);
    const char *type = NULL;
    for (bool seen = false; status == SLUICE_OK && !seen;) {
        if (!cold__stands_in(iterator, group, key, &out->number))
            status = SLUICE_NOT_FOUND;
        else
            status = cold__record_here(iterator, &out->record, &type);
        seen = status != SLUICE_OK || out->record.revision <= self->until;
        if (!seen)
            rocksdb_iter_next(iterator);
    }
    if (status == SLUICE_OK)
        memcpy(out->type, type, out->record.type_size);
    return status;
}

enum sluice_status cold_by_time(const struct cold *self, uint32_t group, struct slice key, uint64_t time,
                                uint64_t below, bool with_value, struct version *out)
{
    struct cold_found newest;
    cold_key prefix;
    if (key.size > KEY_BYTES_MAX ||
        key_filter_excludes(self->filter, (struct slice){prefix, cold__index_prefix(prefix, group, key)}))
        return SLUICE_NOT_FOUND;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->point);
    enum sluice_status status = cold__newest(self, iterator, group, key, below, &newest);
    rocksdb_iter_destroy(iterator);
    if (status == SLUICE_NOT_FOUND)
        key_filter_missed(self->filter);
    if (status != SLUICE_OK)
        return status;
    if (newest.record.time > time)
        return cold_before(self, group, key, time, newest.number, newest.record.time, with_value, out);
    return cold__version(self, group, key, newest.number, &newest.record, newest.type, with_value, out);
}

/* A view of one record within the walk; released by the caller. The value of what is later than `at` is not read. */
static enum sluice_status version_here(const struct cold *self, uint32_t group, const rocksdb_iterator_t *iterator,
                                       uint64_t at, bool with_value, struct version *out)
{
    struct slice key;
    uint64_t number;
    struct cold_record record;
    const char *type;
    bool here = cold__stands_at(iterator, group, &key, &number);
    ASSERT(here);
    enum sluice_status status = cold__record_here(iterator, &record, &type);
    if (status != SLUICE_OK)
        return status;
    return cold__version(self, group, key, number, &record, type, with_value && record.time <= at, out);
}

/* Narrows the span's numbers to where its times begin, in the direction of the walk. NOT_FOUND: nothing can match. */
static enum sluice_status narrow(const struct cold *self, uint32_t group, struct slice key, struct versions_span *span)
{
    struct version version;
    uint64_t below = span->version_to == UINT64_MAX ? UINT64_MAX : span->version_to + 1;
    if (span->version_from > span->version_to || span->time_from > span->time_to)
        return SLUICE_NOT_FOUND;
    if (span->descending && span->time_to < UINT64_MAX) {
        enum sluice_status status = cold_by_time(self, group, key, span->time_to, below, false, &version);
        if (status != SLUICE_OK)
            return status;
        span->version_to = version.version;
        version_release(&version);
    }
    if (!span->descending && span->time_from > 0) {
        enum sluice_status status = cold_by_time(self, group, key, span->time_from - 1, below, false, &version);
        if (status == SLUICE_NOT_FOUND)
            return SLUICE_OK;
        if (status != SLUICE_OK)
            return status;
        if (span->version_from <= version.version)
            span->version_from = version.version + 1;
        version_release(&version);
    }
    return SLUICE_OK;
}

/* Visits the record at which the iterator stands; *more turns false where the walk ends. */
static enum sluice_status history_step(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                       const rocksdb_iterator_t *iterator, const struct versions_span *span,
                                       versions_visit visit, void *arg, bool *in_span, bool *more)
{
    struct cold_record record;
    const char *type;
    enum sluice_status status = cold__record_here(iterator, &record, &type);
    if (status != SLUICE_OK)
        return status;
    if (record.revision > self->until)
        return SLUICE_OK;
    *in_span = span->descending ? record.time >= span->time_from : record.time <= span->time_to;
    if (!*in_span || record.time < span->time_from || record.time > span->time_to)
        return SLUICE_OK;
    struct version version;
    status = cold__version(self, group, key, number, &record, type, span->values, &version);
    if (status != SLUICE_OK)
        return status;
    *more = visit(arg, &version);
    version_release(&version);
    return SLUICE_OK;
}

enum sluice_status cold_history(const struct cold *self, uint32_t group, struct slice key,
                                const struct versions_span *asked, versions_visit visit, void *arg, bool *more)
{
    struct versions_span span = *asked;
    cold_key name;
    uint64_t number;
    *more = true;
    if (key.size > KEY_BYTES_MAX)
        return SLUICE_OK;
    enum sluice_status status = narrow(self, group, key, &span);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->walk);
    /* The walk ends on its last version: one more step could cross any number of deleted records. */
    struct cold_found newest;
    if (!span.descending && cold__newest(self, iterator, group, key, UINT64_MAX, &newest) == SLUICE_OK &&
        newest.number < span.version_to)
        span.version_to = newest.number;
    /* Newest first is the index's own order; ascending walks it backwards. */
    size_t size = cold__index_key(name, group, key, span.descending ? span.version_to : span.version_from);
    if (span.descending)
        rocksdb_iter_seek(iterator, (const char *)name, size);
    else
        rocksdb_iter_seek_for_prev(iterator, (const char *)name, size);
    bool in_span = true;
    while (*more && in_span && cold__stands_in(iterator, group, key, &number) && number >= span.version_from &&
           number <= span.version_to) {
        status = history_step(self, group, key, number, iterator, &span, visit, arg, &in_span, more);
        if (status != SLUICE_OK || number == (span.descending ? span.version_from : span.version_to))
            break;
        if (span.descending)
            rocksdb_iter_next(iterator);
        else
            rocksdb_iter_prev(iterator);
    }
    if (status == SLUICE_OK)
        status = iterator_status(self, iterator);
    rocksdb_iter_destroy(iterator);
    return status;
}

struct cold_keys {
    const struct cold *cold;
    rocksdb_iterator_t *iterator;
    uint32_t group;
    size_t prefix_size;
    size_t key_size;
    enum sluice_status status;
    cold_key prefix;
    uint8_t key[KEY_BYTES_MAX]; /* the current one: the iterator's own bytes move under it */
};

/* Is the record at which the iterator stands one that may be seen? A damaged one is: it is told when it is read. */
static bool seen_here(const struct cold *self, const rocksdb_iterator_t *iterator)
{
    struct cold_record record;
    const char *type;
    return self->until == UINT64_MAX || cold__record_here(iterator, &record, &type) != SLUICE_OK ||
           record.revision <= self->until;
}

/* Takes note of the key at which the iterator stands; none: the end. */
static void keys_settle(struct cold_keys *self)
{
    while (rocksdb_iter_valid(self->iterator) && !seen_here(self->cold, self->iterator))
        rocksdb_iter_next(self->iterator);
    struct slice key;
    uint64_t number;
    self->key_size = 0;
    size_t size;
    if (!rocksdb_iter_valid(self->iterator)) {
        self->status = iterator_status(self->cold, self->iterator);
        return;
    }
    const char *name = rocksdb_iter_key(self->iterator, &size);
    if (size < self->prefix_size || memcmp(name, self->prefix, self->prefix_size) != 0)
        return;
    if (!cold__stands_at(self->iterator, self->group, &key, &number) || key.size > KEY_BYTES_MAX) {
        self->status = SLUICE_CORRUPT;
        return;
    }
    memcpy(self->key, key.data, key.size);
    self->key_size = key.size;
}

enum sluice_status cold_keys_open(const struct cold *self, uint32_t group, struct slice prefix, struct slice after,
                                  struct cold_keys **out)
{
    struct cold_keys *keys = memory__allocate_zeroed(1, sizeof(*keys));
    if (keys == NULL)
        return SLUICE_MEMORY;
    if (prefix.size > KEY_BYTES_MAX || after.size > KEY_BYTES_MAX) {
        /* Nothing begins with more than a key can hold, but keys lie after anything; cut, it still sorts before them.
         */
        prefix.size = prefix.size > KEY_BYTES_MAX + 1 ? KEY_BYTES_MAX + 1 : prefix.size;
        after.size = after.size > KEY_BYTES_MAX ? KEY_BYTES_MAX : after.size;
    }
    keys->cold = self;
    keys->group = group;
    keys->prefix_size = cold__head(keys->prefix, 'I', group);
    if (prefix.size > 0)
        memcpy(keys->prefix + keys->prefix_size, prefix.data, prefix.size);
    keys->prefix_size += prefix.size;
    keys->iterator = rocksdb_create_iterator(self->db, self->walk);
    if (after.size > 0) {
        memcpy(keys->key, after.data, after.size);
        keys->key_size = after.size;
        cold_keys_skip(keys);
    } else {
        rocksdb_iter_seek(keys->iterator, (const char *)keys->prefix, keys->prefix_size);
        keys_settle(keys);
    }
    *out = keys;
    return SLUICE_OK;
}

void cold_keys_close(struct cold_keys *self)
{
    rocksdb_iter_destroy(self->iterator);
    free(self);
}

enum sluice_status cold_keys_status(const struct cold_keys *self)
{
    return self->status;
}

bool cold_keys_current(const struct cold_keys *self, struct slice *key)
{
    *key = (struct slice){self->key, self->key_size};
    return self->key_size > 0;
}

enum sluice_status cold_keys_newest(const struct cold_keys *self, uint64_t at, bool with_value, struct version *out)
{
    return version_here(self->cold, self->group, self->iterator, at, with_value, out);
}

static void keys_seek_past(struct cold_keys *self)
{
    cold_key name;
    size_t size = cold__index_end(name, self->group, (struct slice){self->key, self->key_size});
    rocksdb_iter_seek(self->iterator, (const char *)name, size);
}

void cold_keys_skip(struct cold_keys *self)
{
    uint64_t number;
    struct slice current = {self->key, self->key_size};
    int steps = 0;
    /* One step past the oldest kept version would cross all that retention has deleted and RocksDB not compacted. */
    while (steps < NEXT_BEFORE_SEEK && cold__stands_in(self->iterator, self->group, current, &number) &&
           number <= NEXT_BEFORE_SEEK) {
        rocksdb_iter_next(self->iterator);
        steps++;
    }
    if (steps == 0 || cold__stands_in(self->iterator, self->group, current, &number))
        keys_seek_past(self);
    keys_settle(self);
}

enum sluice_status cold_keys_count(struct cold_keys *self, uint64_t below, uint64_t limit, uint64_t *out)
{
    uint64_t number;
    struct slice current = {self->key, self->key_size};
    *out = 0;
    while (*out < limit && cold__stands_in(self->iterator, self->group, current, &number)) {
        if (number < below && seen_here(self->cold, self->iterator))
            ++*out;
        rocksdb_iter_next(self->iterator);
    }
    cold_keys_skip(self);
    return self->status;
}
