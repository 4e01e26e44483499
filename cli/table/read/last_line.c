#include "cli/table/read/last_line.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"

#define WRITE_BUFFER_BYTES 4096

static size_t count_decimals(const char *cell, size_t size)
{
    size_t start = size;
    while (start > 0 && isdigit((unsigned char)cell[start - 1]))
        start--;
    return start > 0 && (cell[start - 1] == '.' || cell[start - 1] == ',') ? size - start : 0;
}

static double magnitude_of(const char *cell, const char **end)
{
    return cell_leading_digits(cell + (cell[0] == '-' || cell[0] == '+'), end);
}

void last_line_learn(struct last_line *self, const struct table *table)
{
    const char *cell = table->row[table->row_size - 1]->cell;
    const size_t size = strlen(cell), decimals = count_decimals(cell, size);
    self->cells_min = self->cells_min == 0 ? table->row_size : MIN(self->cells_min, table->row_size);
    self->cells_max = MAX(self->cells_max, table->row_size);
    self->has_empty |= size == 0;
    if (size == 0 || cell_is_missing(cell))
        return;
    const char *end;
    const double magnitude = magnitude_of(cell, &end);
    self->magnitude_max = MAX(self->magnitude_max, magnitude);
    self->size_max = MAX(self->size_max, size);
    self->size_min = self->count == 0 ? size : MIN(self->size_min, size);
    self->decimals_min = self->count == 0 ? decimals : MIN(self->decimals_min, decimals);
    self->decimals_max = MAX(self->decimals_max, decimals);
    if (self->count < LAST_LINE_SAMPLES)
        (void)snprintf(self->samples[self->count], CELL_NUMBER_BYTES, "%s", cell);
    self->count++;
}

/* Among a few rows, the last one is often the shortest by chance. It must then also begin like another one. */
static bool is_fragment(const struct last_line *self, const char *cell)
{
    const size_t size = strlen(cell);
    if (size == 0)
        return !self->has_empty && self->count > 2;
    if (cell_is_missing(cell) && cell[0] != '-')
        return false;
    if (self->decimals_min > 0 ? count_decimals(cell, size) >= self->decimals_min : size >= self->size_min)
        return false;
    for (size_t i = 0; i < MIN(self->count, LAST_LINE_SAMPLES); i++)
        if (strncmp(self->samples[i], cell, size) == 0)
            return true;
    return self->count >= LAST_LINE_SAMPLES;
}

/* Would the cell still fit its column with more characters? A number may reach twice the largest so far. */
static bool can_continue(const struct last_line *self, const char *cell)
{
    const char *end;
    const size_t size = strlen(cell), decimals = count_decimals(cell, size);
    const double magnitude = magnitude_of(cell, &end);
    if (size == 0)
        return self->count > 0;
    if (self->count == 0 || strchr(".,-+", cell[size - 1]) != NULL)
        return true;
    if (decimals > 0)
        return decimals < self->decimals_max;
    if (*end == '\0')
        return self->decimals_max > 0 || (magnitude > 0 && 10 * magnitude <= 2 * self->magnitude_max);
    bool known = cell_is_missing(cell);
    for (size_t i = 0; i < MIN(self->count, LAST_LINE_SAMPLES); i++) {
        if (strncmp(self->samples[i], cell, size) != 0)
            continue;
        if (self->samples[i][size] != '\0')
            return true;
        known = true;
    }
    return !known && size < self->size_max;
}

bool last_line_ends_in_time_or_key(const struct table *table)
{
    for (size_t i = table->row_size - 1; table->format == TABLE_CSV && i < table->column_count; i++)
        if ((table->columns[i]->roles & (ROLE_TIME | ROLE_KEY)) != 0)
            return true;
    return false;
}

uint32_t last_line_checksum(uint32_t checksum, const struct table *table)
{
    for (size_t i = 0; i < table->row_size; i++)
        checksum = crc32c_extend(checksum, table->row[i]->cell, strlen(table->row[i]->cell) + 1);
    return checksum;
}

bool last_line_can_move(const struct table *table)
{
    return table->format == TABLE_CSV && (table->columns[table->column_count - 1]->roles & (ROLE_TIME | ROLE_KEY)) != 0;
}

enum last_line_state last_line_judge(const struct last_line *self, const struct table *table)
{
    if (table->format == TABLE_LINES)
        return table->defect != NULL ? LAST_LINE_PARTIAL : LAST_LINE_COMPLETE;
    const bool lacks_cells = table->row_size < (self->cells_min > 0 ? self->cells_min : table->column_count);
    if (table->row_end == ROW_IN_QUOTES || (lacks_cells && last_line_ends_in_time_or_key(table)))
        return LAST_LINE_PARTIAL;
    const char *cell = table->row[table->row_size - 1]->cell;
    const bool full = table->row_size == table->column_count;
    const bool fixed = self->decimals_min > 0 && self->decimals_min == self->decimals_max;
    if (full &&
        (table->row_end == ROW_AFTER_CELL || (fixed && count_decimals(cell, strlen(cell)) == self->decimals_max)))
        return LAST_LINE_COMPLETE;
    if (table->activity.has_writer)
        return LAST_LINE_PARTIAL;
    if (table->row_size < self->cells_min || table->size % WRITE_BUFFER_BYTES == 0)
        return LAST_LINE_BROKEN_OFF;
    const bool ambiguous =
        lacks_cells || table->row_size < self->cells_max || is_fragment(self, cell) || can_continue(self, cell);
    return ambiguous ? LAST_LINE_AMBIGUOUS : LAST_LINE_UNKNOWN;
}
