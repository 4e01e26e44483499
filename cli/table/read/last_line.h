/* A last line without a line ending is complete in many exports, but half written in a logger's growing file. */
#ifndef CLI_TABLE_LAST_LINE_H
#define CLI_TABLE_LAST_LINE_H

#include "cli/table/read/table.h"

#define LAST_LINE_SAMPLES 20
#define LAST_LINE_LABEL   "sluice/last-line" /* see cut_row.h */

enum last_line_state {
    LAST_LINE_UNKNOWN,
    LAST_LINE_COMPLETE,
    LAST_LINE_PARTIAL,
    /* These two matter only while the file may still grow. */
    LAST_LINE_BROKEN_OFF, /* it lacks cells, or ends where a write buffer does */
    LAST_LINE_AMBIGUOUS,  /* a longer last cell would fit the earlier rows at least as well */
};

/* How the earlier rows end. */
struct last_line {
    size_t cells_min, cells_max; /* 0: there was no row */
    bool has_empty;
    /* Of their last cells that have a value. */
    size_t count, size_min, size_max, decimals_min, decimals_max;
    double magnitude_max;
    char samples[LAST_LINE_SAMPLES][CELL_NUMBER_BYTES];
};

/* These take the table's current row. */
void last_line_learn(struct last_line *self, const struct table *table);
enum last_line_state last_line_judge(const struct last_line *self, const struct table *table);
/* Does it end in or before a column of the time or the key? If it is cut there, it is stored in another place. */
bool last_line_ends_in_time_or_key(const struct table *table);
/* Continues the checksum of the earlier rows. It is stored in labels, and so is frozen. */
uint32_t last_line_checksum(uint32_t checksum, const struct table *table);
/* Is the last column one of the time or the key? */
bool last_line_can_move(const struct table *table);

#endif
