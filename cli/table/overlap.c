/* For each batch of rows:
 *
 * 1. Refuse the file if rows whose time is a guess are stored at their other possible time.
 * 2. Find the last row whose time has a reading, where the previous import ended. If that reading is the beginning of
 *    the row, have the row supersede it.
 * 3. Compare the rows that have debatable cells. If a reading is another interpretation of a row, give the row that
 *    value, which the store then skips.
 *
 * A file without guesses thus costs a binary search for each batch. */
#include "cli/table/overlap.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/table/likeness.h"
#include "core/base/clock.h"

#define BATCH_BYTES      (32U << 20)
#define PAGE_FIRST       64U   /* readings; pages then grow as long as they concern the rows */
#define TIES_MAX         1024U /* rows or readings of one key and time, as in the store */
#define OTHER_TIME_TESTS 8U

/* Of the batch's text. */
struct span {
    size_t start, size;
};

struct overlap_row {
    uint64_t time_ns, other_ns, line;
    size_t key;                     /* where it begins; it ends with a zero byte */
    struct span head, value, cells; /* `head` is the record before its value */
    bool debatable, compared;
    bool matched; /* to a reading */
    bool cut;     /* the only reading of its time that matches no row is its beginning */
};

/* The rows of one key and time, as positions in `sorted`. */
struct ties {
    size_t first, end;
};

static struct overlap_row *row_at(const struct overlap *self, size_t index)
{
    return (struct overlap_row *)(void *)self->rows.data + index;
}

static struct json_text text_of(const struct overlap *self, struct span span)
{
    return (struct json_text){(const char *)self->text.data + span.start, span.size};
}

static const char *key_of(const struct overlap *self, const struct overlap_row *row)
{
    return (const char *)self->text.data + row->key;
}

static void append_record(const struct overlap *self, const struct overlap_row *row, struct bytes *out)
{
    append_json(out, text_of(self, row->head));
    append_json(out, text_of(self, row->value));
    append_text(out, "}\n");
}

/* --- The order --- */

static int compare_place(const struct overlap *self, const struct overlap_row *row, const char *key, uint64_t time_ns)
{
    const int order = strcmp(key_of(self, row), key);
    return order != 0 ? order : (row->time_ns < time_ns) - (row->time_ns > time_ns);
}

static int compare_rows(const void *left, const void *right, void *arg)
{
    const struct overlap_row *a = *(struct overlap_row *const *)left, *b = *(struct overlap_row *const *)right;
    const int order = compare_place(arg, a, key_of(arg, b), b->time_ns);
    return order != 0 ? order : (a > b) - (a < b);
}

/* If there is no such row, they are empty, and before the key's older rows. */
static struct ties find_ties(const struct overlap *self, const char *key, uint64_t time_ns)
{
    struct ties ties = {0, self->count};
    while (ties.first < ties.end) {
        const size_t middle = (ties.first + ties.end) / 2;
        if (compare_place(self, self->sorted[middle], key, time_ns) < 0)
            ties.first = middle + 1;
        else
            ties.end = middle;
    }
    while (ties.end < self->count && compare_place(self, self->sorted[ties.end], key, time_ns) == 0)
        ties.end++;
    return ties;
}

static struct ties ties_of(const struct overlap *self, const struct overlap_row *row)
{
    return find_ties(self, key_of(self, row), row->time_ns);
}

/* --- Matching rows and readings --- */

static bool fetch(struct overlap *self, const struct overlap_row *row, uint64_t from_ns, uint64_t to_ns, size_t limit)
{
    self->code =
        readings_fetch(&self->readings, self->conversion->table.common, key_of(self, row), from_ns, to_ns, limit);
    return self->code == CLI_OK;
}

static enum likeness likeness(const struct overlap *self, const struct overlap_row *row, const struct reading *reading)
{
    return likeness_of(self->conversion, text_of(self, row->cells), readings_value(&self->readings, reading));
}

/* Equal rows can share a reading: the store decides how many of them count. */
static void keep_stored_value(struct overlap *self, struct overlap_row *row, struct reading *readings, size_t count)
{
    struct reading *best = NULL;
    for (struct reading *each = readings; each < readings + count && (best == NULL || best->taken); each++)
        if (!each->exact && likeness(self, row, each) == LIKENESS_CELLS)
            best = each;
    if (best == NULL)
        return;
    row->matched = best->taken = true;
    row->value.start = self->text.size;
    append_compact(&self->text, readings_value(&self->readings, best));
    row->value.size = self->text.size - row->value.start;
    self->kept_line = self->kept++ == 0 ? row->line : MIN(self->kept_line, row->line);
}

/* Do the equal rows up to this one outnumber their readings? */
static bool is_surplus(const struct overlap *self, struct overlap_row **rows, struct overlap_row **row,
                       const struct reading *readings, size_t count)
{
    const struct json_text value = text_of(self, (*row)->value);
    size_t equal_rows = 1, equal_readings = 0;
    for (; rows < row; rows++)
        equal_rows += json_text_equals(value, text_of(self, (*rows)->value));
    for (size_t i = 0; i < count; i++)
        equal_readings += json_text_equals(value, readings_value(&self->readings, &readings[i]));
    return equal_readings > 0 && equal_rows > equal_readings;
}

/* The readings are all those of the rows' key and time. */
static void match(struct overlap *self, struct ties ties, struct reading *readings, size_t count)
{
    struct overlap_row **rows = self->sorted + ties.first, **end = self->sorted + ties.end;
    if (rows[0]->compared || count > TIES_MAX || ties.end - ties.first > TIES_MAX)
        return;
    for (struct overlap_row **row = rows; row < end; row++) {
        (*row)->compared = true;
        for (struct reading *each = readings; each < readings + count; each++)
            if (json_text_equals(text_of(self, (*row)->value), readings_value(&self->readings, each)))
                (*row)->matched = each->exact = each->taken = true;
    }
    for (struct overlap_row **row = rows; row < end; row++)
        if (!(*row)->matched)
            keep_stored_value(self, *row, readings, count);
    const struct reading *spare = NULL;
    size_t spares = 0;
    for (const struct reading *each = readings; each < readings + count; each++) {
        spare = each->taken ? spare : each;
        spares += !each->taken;
    }
    for (struct overlap_row **row = rows; row < end && spares == 1; row++)
        (*row)->cut = likeness(self, *row, spare) == LIKENESS_CUT &&
                      (!(*row)->matched || is_surplus(self, rows, row, readings, count));
}

static bool compare_time(struct overlap *self, const struct overlap_row *row)
{
    if (!fetch(self, row, row->time_ns, row->time_ns, TIES_MAX + 1))
        return false;
    if (!self->readings.gone)
        match(self, ties_of(self, row), self->readings.items, self->readings.count);
    return true;
}

/* --- Rows at another time --- */

static bool refuse_other_time(const struct overlap *self, const struct overlap_row *row)
{
    char own[CLOCK_TEXT_BYTES], other[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(row->time_ns, own);
    clock_format_rfc3339(row->other_ns, other);
    const bool is_hour = MAX(row->time_ns, row->other_ns) - MIN(row->time_ns, row->other_ns) < DATE_DAY_NS / 2;
    return table_complain(&self->conversion->table, row->line,
                          "the row seems to be of %.19sZ, but %s has it at %.19sZ; if an earlier import misread the "
                          "times, remove its rows with sluice withdraw, or else give %s",
                          own, key_of(self, row), other, is_hour ? "--repeated-hour first or second" : "--date-order");
}

/* One equal value can be chance, so the next rows must not contradict it. The earlier import may have lacked them. */
static bool check_other_times(struct overlap *self)
{
    const struct overlap_row *first = NULL;
    for (size_t i = 0, tests = 0; i < self->count && tests < OTHER_TIME_TESTS; i++) {
        const struct overlap_row *row = row_at(self, i);
        if (row->other_ns == 0)
            continue;
        const struct ties owners = find_ties(self, key_of(self, row), row->other_ns);
        if (owners.first < owners.end)
            continue;
        if (!fetch(self, row, row->other_ns, row->other_ns, TIES_MAX))
            return false;
        bool found = false;
        for (size_t j = 0; j < self->readings.count; j++)
            found |= likeness(self, row, &self->readings.items[j]) != LIKENESS_NONE;
        if (!found && (first == NULL || self->readings.count > 0))
            return true;
        first = tests++ == 0 ? row : first;
    }
    if (first == NULL)
        return true;
    return fetch(self, first, first->time_ns, first->time_ns, 1) &&
           (self->readings.count > 0 || refuse_other_time(self, first));
}

/* --- The end of the previous import --- */

/* The number of rows up to the last one whose time has a reading, or had one that retention has removed. */
static bool count_imported(struct overlap *self, size_t *out)
{
    *out = 0;
    for (size_t end = self->count; *out < end;) {
        const size_t middle = end == self->count && *out == 0 ? end - 1 : (*out + end) / 2;
        const struct overlap_row *row = row_at(self, middle);
        if (!fetch(self, row, row->time_ns, row->time_ns, 1))
            return false;
        if (self->readings.count > 0 || self->readings.gone)
            *out = middle + 1;
        else
            end = middle;
    }
    return true;
}

/* 1 may also be another reading than 15. It is the same row only if the row before it in the file is stored too. */
static bool complete_cut_row(struct overlap *self, struct ties ties)
{
    size_t at = ties.first;
    while (at < ties.end && !self->sorted[at]->cut)
        at++;
    if (at == ties.end)
        return true;
    const struct overlap_row *row = self->sorted[at];
    const bool has_previous = row != row_at(self, 0);
    if (has_previous && !compare_time(self, row - 1))
        return false;
    if (has_previous ? !row[-1].matched : self->spool->size == 0)
        return true;
    for (size_t i = ties.first; i < ties.end; i++)
        append_record(self, self->sorted[i], &self->completions);
    self->completed_line = row->line;
    return true;
}

/* A row with a cut time or key is the first one that is not stored. Other rows of its time can hide that. */
static void note_resumed(struct overlap *self, size_t imported)
{
    size_t first = imported;
    for (size_t i = imported;
         !self->replaces && i-- > 0 && row_at(self, i)->time_ns == row_at(self, imported - 1)->time_ns;)
        first = row_at(self, i)->compared && !row_at(self, i)->matched ? i : first;
    if (first < imported)
        cli_must_status(bytes_append(&self->resumed, &row_at(self, first)->line, sizeof(uint64_t)));
    if (imported < self->count && (imported > 0 || self->follows_imported))
        cli_must_status(bytes_append(&self->resumed, &row_at(self, imported)->line, sizeof(uint64_t)));
    self->follows_imported = imported == self->count;
}

/* --- Rows with debatable cells --- */

/* Matches the rows from `first` on with a page that begins at their time. Returns the first row beyond the page. */
static size_t match_page(struct overlap *self, size_t first, size_t end, bool is_last)
{
    struct reading *at = self->readings.items, *stop = at + self->readings.count;
    while (first < end && (is_last || self->sorted[first]->time_ns > stop[-1].time_ns)) {
        const uint64_t time_ns = self->sorted[first]->time_ns;
        struct ties ties = {first, first + 1};
        size_t count = 0;
        while (ties.end < end && self->sorted[ties.end]->time_ns == time_ns)
            ties.end++;
        while (at < stop && at->time_ns > time_ns)
            at++;
        while (at + count < stop && at[count].time_ns == time_ns)
            count++;
        match(self, ties, at, count);
        first = ties.end;
    }
    return first;
}

/* Reads backward and without a lower bound, because retention makes a read with one fail. */
static bool compare_key(struct overlap *self, size_t first, size_t end, bool all)
{
    for (size_t limit = PAGE_FIRST; first < end;) {
        const struct overlap_row *row = self->sorted[first];
        if (row->compared || !(all || row->debatable)) {
            first++;
            continue;
        }
        if (!fetch(self, row, 0, row->time_ns, limit))
            return false;
        const struct ties ties = ties_of(self, row);
        const size_t next = match_page(self, ties.first, end, self->readings.count < limit);
        const bool stuck = next == ties.first; /* the whole page has one time */
        first = stuck && limit > TIES_MAX ? ties.end : next;
        limit = MIN(stuck ? 4 * limit : MIN(4 * (next - ties.first), end - next) + PAGE_FIRST / 8, READINGS_MAX);
    }
    return true;
}

static bool compare_values(struct overlap *self, size_t imported)
{
    bool all = false, any = false;
    if (imported > 0) {
        const struct overlap_row *last = row_at(self, imported - 1);
        const uint64_t kept = self->kept;
        if (!compare_time(self, last) || !complete_cut_row(self, ties_of(self, last)))
            return false;
        all = self->kept > kept && !last->debatable; /* the earlier guess came from rows that this file lacks */
    }
    for (size_t i = 0; i < self->count; i++)
        any |= row_at(self, i)->debatable;
    for (size_t first = 0, end = 0; (all || any) && first < self->count; first = end) {
        end = find_ties(self, key_of(self, self->sorted[first]), 0).end;
        if (!compare_key(self, first, end, all))
            return false;
    }
    return true;
}

/* --- Batches --- */

bool overlap_flush(struct overlap *self)
{
    struct bytes record = {0};
    if (self->count == 0)
        return true;
    self->sorted = cli_must(calloc(self->count, sizeof(struct overlap_row *)));
    for (size_t i = 0; i < self->count; i++)
        self->sorted[i] = row_at(self, i);
    qsort_r((void *)self->sorted, self->count, sizeof(struct overlap_row *), compare_rows, self);
    const bool can_move = last_line_can_move(&self->conversion->table);
    size_t imported = 0;
    bool good = check_other_times(self) && ((self->replaces && !can_move) || count_imported(self, &imported)) &&
                (self->replaces || compare_values(self, imported));
    if (good && can_move)
        note_resumed(self, imported);
    for (size_t i = 0; good && i < self->count; i++) {
        record.size = 0;
        append_record(self, row_at(self, i), &record);
        good = spool_add(self->spool, (struct json_text){(const char *)record.data, record.size},
                         row_at(self, i)->time_ns);
    }
    bytes_free(&record);
    free((void *)self->sorted);
    self->sorted = NULL;
    self->count = self->rows.size = self->text.size = 0;
    return good;
}

bool overlap_add(struct overlap *self, struct json_text record, uint64_t time_ns)
{
    struct conversion *conversion = self->conversion;
    const size_t size = self->text.size + self->rows.size;
    const bool is_tie = self->count > 0 && row_at(self, self->count - 1)->time_ns == time_ns;
    if (size >= (is_tie ? 2 * (size_t)BATCH_BYTES : BATCH_BYTES) && !overlap_flush(self))
        return false;
    struct overlap_row row = {
        .time_ns = time_ns,
        .other_ns = conversion__other_time(conversion, time_ns),
        .line = conversion->table.line,
        .head = {self->text.size, conversion->value_start},
        .value = {self->text.size + conversion->value_start, record.size - conversion->value_start - strlen("}\n")},
        .key = self->text.size + record.size};
    append_json(&self->text, record);
    const char *key = cli_text(&conversion->key);
    append_json(&self->text, (struct json_text){key, conversion->key.size + 1});
    row.cells.start = self->text.size;
    row.debatable = likeness_save_cells(conversion, &self->text);
    row.cells.size = self->text.size - row.cells.start;
    cli_must_status(bytes_append(&self->rows, &row, sizeof(row)));
    self->count++;
    return true;
}

void overlap_deinit(struct overlap *self)
{
    readings_deinit(&self->readings);
    bytes_free(&self->text);
    bytes_free(&self->rows);
    bytes_free(&self->completions);
    bytes_free(&self->resumed);
}
