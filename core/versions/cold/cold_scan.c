/* Reads that walk the index: newest version, by time, history, keys in order. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/memory.h"

#define NEXT_BEFORE_SEEK 8 /* stepping over a few records is cheaper than seeking past them */

bool cold__stands_at(const rocksdb_iterator_t *iterator, uint32_t group, struct slice *key, uint64_t *number)
{
    if (!rocksdb_iter_valid(iterator))
        return false;
    size_t size;
    const char *name = rocksdb_iter_key(iterator, &size);
    return cold__index_key_parse(name, size, group, key, number);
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
        /* A guess among the removed versions would only advance by one. */
        if (self->low == 0 || back < self->above - self->low)
            wanted = back < self->above ? self->above - back : 0;
    }
    return wanted <= self->low ? self->low + 1 : wanted >= self->above ? self->above - 1 : wanted;
}

static enum sluice_status search(struct cursor *cursor, struct slice key, uint64_t time, uint64_t above,
                                 uint64_t above_time, bool with_value, struct version *out)
{
    const struct cold *self = cursor->cold;
    const uint32_t group = cursor->group;
    struct bounds known = {
        .low_time = self->begins <= time ? self->begins : 0, .above = above, .above_time = above_time};
    struct cold_found probe, found = {0};
    for (uint32_t step = 1; known.above - known.low > 1; step++) {
        uint64_t number = guess(&known, time, step);
        enum sluice_status status = cold__find_by(cursor, key, number, &probe);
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
    return cold__version_by(cursor, key, low, &found.record, found.type, with_value, out);
}

enum sluice_status cold_before(const struct cold *self, uint32_t group, struct slice key, uint64_t time, uint64_t above,
                               uint64_t above_time, bool with_value, struct version *out)
{
    struct cursor cursor;
    cursor_init(&cursor, self, group, self->point);
    enum sluice_status status = search(&cursor, key, time, above, above_time, with_value, out);
    cursor_deinit(&cursor);
    return status;
}

/* Is the version at which the cursor stands one that may be seen? A damaged one is: it is told when it is read. */
static bool seen_here(const struct cursor *cursor)
{
    return cursor_row(cursor) == NULL || cursor_row(cursor)->record.revision <= cursor->cold->until;
}

enum sluice_status cold__newest(struct cursor *cursor, struct slice key, uint64_t below)
{
    if (key.size > KEY_BYTES_MAX)
        return SLUICE_NOT_FOUND;
    for (cursor_seek(cursor, key, below - (below != UINT64_MAX)); cursor_in(cursor, key); cursor_next(cursor))
        if (seen_here(cursor))
            return cursor->page_status;
    enum sluice_status status = cursor_status(cursor);
    return status == SLUICE_OK ? SLUICE_NOT_FOUND : status;
}

enum sluice_status cold_by_time(const struct cold *self, uint32_t group, struct slice key, uint64_t time,
                                uint64_t below, bool with_value, struct version *out)
{
    struct cursor cursor;
    cold_key prefix;
    if (key.size > KEY_BYTES_MAX ||
        key_filter_excludes(self->filter, (struct slice){prefix, cold__index_prefix(prefix, group, key)}))
        return SLUICE_NOT_FOUND;
    cursor_init(&cursor, self, group, self->point);
    enum sluice_status status = cold__newest(&cursor, key, below);
    if (status == SLUICE_NOT_FOUND)
        key_filter_missed(self->filter);
    if (status == SLUICE_OK) {
        const uint64_t newest_time = cursor_row(&cursor)->record.time;
        status = newest_time > time ? search(&cursor, key, time, cursor.number, newest_time, with_value, out)
                                    : cursor_version(&cursor, with_value, out);
    }
    cursor_deinit(&cursor);
    return status;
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

/* Visits the version at which the cursor stands; *more turns false where the walk ends. */
static enum sluice_status history_step(struct cursor *cursor, const struct versions_span *span, versions_visit visit,
                                       void *arg, bool *in_span, bool *more)
{
    if (cursor_row(cursor) == NULL || !seen_here(cursor))
        return cursor->page_status;
    const uint64_t time = cursor_row(cursor)->record.time;
    *in_span = span->descending ? time >= span->time_from : time <= span->time_to;
    if (!*in_span || time < span->time_from || time > span->time_to)
        return SLUICE_OK;
    struct version version;
    if (cursor_member(cursor, cursor_row(cursor), span->member, &version)) {
        *more = visit(arg, &version);
        return SLUICE_OK;
    }
    if (span->values && !cursor_load_row(cursor, cursor_row(cursor)))
        return SLUICE_AGAIN;
    enum sluice_status status = cursor_version(cursor, span->values, &version);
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
    struct cursor cursor;
    *more = true;
    if (key.size > KEY_BYTES_MAX)
        return SLUICE_OK;
    enum sluice_status status = narrow(self, group, key, &span);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    cursor_init(&cursor, self, group, self->walk);
    /* The walk ends on its last version: one more step could cross any number of deleted records. */
    if (!span.descending && cold__newest(&cursor, key, UINT64_MAX) == SLUICE_OK && cursor.number < span.version_to)
        span.version_to = cursor.number;
    /* Newest first is the index's own order; ascending walks it backwards. */
    if (span.descending)
        cursor_seek(&cursor, key, span.version_to);
    else if (span.version_from <= span.version_to)
        cursor_seek_from(&cursor, key, span.version_from);
    bool in_span = true;
    /* A corrupt page does not say how far it reaches. */
    while (*more && in_span && cursor_in(&cursor, key) && cursor.number <= span.version_to &&
           (cursor.number >= span.version_from || cursor_row(&cursor) == NULL)) {
        status = history_step(&cursor, &span, visit, arg, &in_span, more);
        if (status != SLUICE_OK || cursor.number == (span.descending ? span.version_from : span.version_to))
            break;
        if (span.descending)
            cursor_next(&cursor);
        else
            cursor_prev(&cursor);
    }
    if (status == SLUICE_OK)
        status = cursor_status(&cursor);
    cursor_deinit(&cursor);
    return status;
}

struct cold_keys {
    size_t prefix_size;
    size_t key_size;
    enum sluice_status status;
    cold_key prefix;
    uint8_t key[KEY_BYTES_MAX]; /* the current one: the iterator's own bytes move under it */
    struct cursor cursor;
};

/* Takes note of the key at which the cursor stands; none: the end. */
static void keys_settle(struct cold_keys *self)
{
    struct cursor *cursor = &self->cursor;
    const size_t size = self->prefix_size - COLD_HEAD_BYTES;
    while (cursor->valid && !seen_here(cursor))
        cursor_next(cursor);
    self->key_size = 0;
    if (!cursor->valid) {
        self->status = cursor_status(cursor);
    } else if (cursor->key.size >= size && memcmp(cursor->key.data, self->prefix + COLD_HEAD_BYTES, size) == 0) {
        memcpy(self->key, cursor->key.data, cursor->key.size);
        self->key_size = cursor->key.size;
    }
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
    keys->prefix_size = cold__head(keys->prefix, 'I', group);
    if (prefix.size > 0)
        memcpy(keys->prefix + keys->prefix_size, prefix.data, prefix.size);
    keys->prefix_size += prefix.size;
    cursor_init(&keys->cursor, self, group, self->walk);
    if (after.size > 0) {
        memcpy(keys->key, after.data, after.size);
        keys->key_size = after.size;
        cold_keys_skip(keys);
    } else {
        cursor_seek_name(&keys->cursor, keys->prefix, keys->prefix_size);
        keys_settle(keys);
    }
    *out = keys;
    return SLUICE_OK;
}

void cold_keys_close(struct cold_keys *self)
{
    cursor_deinit(&self->cursor);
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
    const struct page_row *row = cursor_row(&self->cursor);
    return cursor_version(&self->cursor, with_value && row != NULL && row->record.time <= at, out);
}

void cold_keys_skip(struct cold_keys *self)
{
    struct cursor *cursor = &self->cursor;
    struct slice current = {self->key, self->key_size};
    int steps = 0;
    /* One step past the oldest kept version would cross all that retention has deleted and RocksDB not compacted. */
    while (steps < NEXT_BEFORE_SEEK && cursor_in(cursor, current) && cursor->page.first <= NEXT_BEFORE_SEEK) {
        cursor_next_page(cursor);
        steps++;
    }
    if (steps == 0 || cursor_in(cursor, current))
        cursor_seek_past(cursor, current);
    keys_settle(self);
}

enum sluice_status cold_keys_count(struct cold_keys *self, uint64_t below, uint64_t limit, uint64_t *out)
{
    struct cursor *cursor = &self->cursor;
    struct slice current = {self->key, self->key_size};
    for (*out = 0; *out < limit && cursor_in(cursor, current); cursor_next(cursor)) {
        if (cursor_row(cursor) == NULL)
            return cursor->page_status;
        *out += cursor->number < below && seen_here(cursor);
    }
    cold_keys_skip(self);
    return self->status;
}
