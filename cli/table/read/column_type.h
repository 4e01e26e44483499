/* Decides from all cells of a CSV column whether they are numbers, and with which decimal mark. */
#ifndef CLI_TABLE_COLUMN_TYPE_H
#define CLI_TABLE_COLUMN_TYPE_H

#include "cli/table/read/table.h"

/* Takes the column's current cell. */
void column_type_learn(struct column *column, uint64_t line);
/* `mark`: 0, or the decimal mark of all columns. False: it has reported which option is needed. */
bool column_types_decide(const struct table *table, char mark);
/* Could other rows, an option or an earlier release have given the column's current cell another value? */
bool column_type_is_debatable(const struct table *table, const struct column *column);

#endif
