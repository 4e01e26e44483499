/* The object clock as RocksDB has it, newest first: a key for each version's place, or one for a page's run of
 * versions that came in order. A walk merges both kinds. A run names version numbers, not a page, so it stays right
 * if pages are merged or trimmed during the walk. */
#include <stdlib.h>
#include <string.h>

#include "core/versions/cold/clock_run.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/cold/nowait.h"
#include "core/versions/memory.h"

#define LONG_WALK 4u /* versions that came out of order */

struct place {
    uint64_t time, number; /* number 0: none */
};

struct cold_clock {
    const struct cold *cold;
    struct slice key;
    bool forward;
    enum sluice_status status;
    struct place start, single, in_run;
    uint64_t low, high; /* the numbers of the current run that have not been looked at */
    struct cold_range singles, runs;
    struct cursor cursor;
    struct cursor *late; /* at the page of `single` in a long walk, since late versions tend to come together */
    uint32_t singles_passed;
};

/* In the direction of the walk. */
static bool comes_before(const struct cold_clock *self, struct place a, struct place b)
{
    if (a.time != b.time)
        return (a.time < b.time) == self->forward;
    return a.number != b.number && (a.number < b.number) == self->forward;
}

/* `*reach`: from a run's first version to its last. */
static struct place place_at(const struct cold_range *range, uint8_t *reach)
{
    struct slice name, stored;
    uint64_t numbers[2];
    if (!cold__range_at(range, &name, &stored) || name.size != range->from_size)
        return (struct place){0};
    memcpy(numbers, (const uint8_t *)name.data + name.size - sizeof(numbers), sizeof(numbers));
    *reach = stored.size == 0 ? 0 : *(const uint8_t *)stored.data;
    return (struct place){~__builtin_bswap64(numbers[0]), ~__builtin_bswap64(numbers[1])};
}

/* The newest comes first, so the way forward in time leads backwards; there filters do not apply. */
static void step(const struct cold_clock *self, const struct cold_range *range)
{
    if (self->forward)
        rocksdb_iter_prev(range->iterator);
    else
        rocksdb_iter_next(range->iterator);
}

static void open_range(struct cold_clock *self, struct cold_range *range, enum cold_clock_kind kind)
{
    cold_key start;
    char *failure = NULL;
    const uint32_t group = self->cursor.group;
    const size_t size = cold__clock_key(start, group, self->key, kind, self->start.time, self->start.number);
    range->from_size = cold__clock_key(range->from, group, self->key, kind, UINT64_MAX, UINT64_MAX);
    range->end_size = cold__clock_key(range->end, group, self->key, kind, 0, 0);
    cold__range_open(range, self->cold, !self->forward);
    /* A run that begins before the start can reach beyond it. */
    if (!self->forward || kind == COLD_CLOCK_RUNS) {
        rocksdb_iter_seek(range->iterator, (const char *)start, size);
        rocksdb_iter_get_error(range->iterator, &failure);
    }
    if (self->forward && failure == NULL && !rocksdb_iter_valid(range->iterator))
        rocksdb_iter_seek_for_prev(range->iterator, (const char *)start, size);
    rocksdb_free(failure);
}

static bool enter_run(struct cold_clock *self)
{
    uint8_t reach = 0;
    self->low = place_at(&self->runs, &reach).number;
    self->high = self->low + reach;
    return self->low != 0;
}

/* NULL: it has been removed since, or `status` says why not. */
static const struct page_row *move_to(struct cold_clock *self, uint64_t number)
{
    struct cursor *cursor = &self->cursor;
    const bool near = cursor_in(cursor, self->key);
    if (near && number == cursor->number + 1)
        cursor_prev(cursor);
    else if (near && number == cursor->number - 1)
        cursor_next(cursor);
    else
        cursor_seek(cursor, self->key, number);
    const bool found = cursor_in(cursor, self->key);
    self->status = found ? cursor->page_status : cursor_status(cursor);
    return found && cursor->number == number && cursor->page.packed ? cursor_row(cursor) : NULL;
}

static void next_in_runs(struct cold_clock *self)
{
    self->in_run.number = 0;
    while (self->status == SLUICE_OK) {
        if (self->low > self->high) {
            step(self, &self->runs);
            if (!enter_run(self))
                return;
        }
        const uint64_t number = self->forward ? self->low++ : self->high--;
        const struct page_row *row = move_to(self, number);
        if (row != NULL && page_in_run(row->record.flags) &&
            !comes_before(self, (struct place){row->record.object_time, number}, self->start)) {
            self->in_run = (struct place){row->record.object_time, number};
            return;
        }
    }
}

enum sluice_status cold_clock_open(const struct cold *self, uint32_t group, struct slice key, enum clock_index index,
                                   uint64_t object_time, uint64_t version, bool forward, struct cold_clock **out)
{
    uint8_t reach = 0;
    struct cold_clock *walk = memory__allocate_zeroed(1, sizeof(*walk));
    if (walk == NULL)
        return SLUICE_MEMORY;
    walk->cold = self;
    walk->key = key;
    walk->forward = forward;
    walk->start = (struct place){object_time, version};
    cursor_init(&walk->cursor, self, group, forward ? self->walk : self->point);
    open_range(walk, &walk->singles, cold__clock_kind(index));
    walk->single = place_at(&walk->singles, &reach);
    if (index == CLOCK_ON_TIME)
        open_range(walk, &walk->runs, COLD_CLOCK_RUNS);
    if (enter_run(walk))
        next_in_runs(walk);
    *out = walk;
    return SLUICE_OK;
}

static bool run_is_next(const struct cold_clock *self)
{
    return self->in_run.number != 0 && (self->single.number == 0 || comes_before(self, self->in_run, self->single));
}

bool cold_clock_current(const struct cold_clock *self, uint64_t *object_time, uint64_t *version)
{
    const struct place *place = run_is_next(self) ? &self->in_run : &self->single;
    *object_time = place->time;
    *version = place->number;
    return self->status == SLUICE_OK && place->number != 0;
}

static const struct page_row *row_at_hand(const struct cold_clock *self, const struct cursor *cursor, uint64_t version)
{
    if (cursor == NULL || !cursor_in(cursor, self->key) || cursor->page_status != SLUICE_OK ||
        version - cursor->page.first >= cursor->page.count)
        return NULL;
    return &cursor->page.rows[version - cursor->page.first];
}

enum sluice_status cold_clock_version(struct cold_clock *self, uint64_t version, bool with_value,
                                      struct versions_member *member, struct version *out)
{
    struct cursor *cursor = row_at_hand(self, &self->cursor, version) != NULL ? &self->cursor : self->late;
    const struct page_row *row = row_at_hand(self, cursor, version);
    if (row != NULL && self->status == SLUICE_OK && cursor_member(cursor, row, member, out))
        return SLUICE_OK;
    if (row != NULL && with_value && !cursor_load_row(cursor, row))
        return SLUICE_AGAIN;
    if (row == NULL || self->status != SLUICE_OK || (with_value && row->value == NULL))
        return SLUICE_NOT_FOUND;
    return cold__copied_version(self->key, version, &row->record, row->type, with_value ? row->value : NULL, out);
}

/* If this fails, the caller's own lookup of the version meets the error. */
static void follow_single(struct cold_clock *self)
{
    if (++self->singles_passed == LONG_WALK) {
        self->late = memory__allocate_zeroed(1, sizeof(*self->late));
        if (self->late != NULL)
            cursor_init(self->late, self->cold, self->cursor.group, self->cold->point);
    }
    if (self->late != NULL && self->single.number != 0 && row_at_hand(self, &self->cursor, self->single.number) == NULL)
        cursor_seek(self->late, self->key, self->single.number);
}

void cold_clock_next(struct cold_clock *self)
{
    uint8_t reach = 0;
    if (run_is_next(self)) {
        next_in_runs(self);
        return;
    }
    step(self, &self->singles);
    self->single = place_at(&self->singles, &reach);
    follow_single(self);
}

/* False: a read has failed. */
static bool advance_in_run(struct cold_clock *self, const struct page_row *row)
{
    const struct page *page = &self->cursor.page;
    if (self->low <= self->high && row + 1 < page->rows + page->count && page_in_run(row[1].record.flags)) {
        self->cursor.number = self->low++;
        self->in_run = (struct place){row[1].record.object_time, self->cursor.number};
        return true;
    }
    next_in_runs(self);
    return self->status == SLUICE_OK && !nowait_missed();
}

bool cold_clock_visit_run(struct cold_clock *self, const struct versions_span *span, uint64_t before,
                          versions_visit visit, void *arg)
{
    while (run_is_next(self) && self->in_run.time < before && self->in_run.number >= span->version_from &&
           self->in_run.number <= span->version_to) {
        const struct page_row *row = cursor_row(&self->cursor);
        struct version version;
        if (!cursor_member(&self->cursor, row, span->member, &version)) {
            if (span->values && (!cursor_load_row(&self->cursor, row) || row->value == NULL))
                break;
            version = cursor_describe(&self->cursor, row);
            version.value = span->values ? row->value : NULL;
        }
        if (!visit(arg, &version))
            return false;
        if (!advance_in_run(self, row))
            break;
    }
    return true;
}

enum sluice_status cold_clock_close(struct cold_clock *self)
{
    if (self == NULL)
        return SLUICE_OK;
    const enum sluice_status singles = cold__range_close(&self->singles, self->cold);
    const enum sluice_status runs = cold__range_close(&self->runs, self->cold), pages = self->status;
    cursor_deinit(&self->cursor);
    if (self->late != NULL)
        cursor_deinit(self->late);
    free(self->late);
    free(self);
    return singles != SLUICE_OK ? singles : runs != SLUICE_OK ? runs : pages;
}
