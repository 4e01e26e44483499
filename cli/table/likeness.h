/* Can a stored value have come from the cells of a row? */
#ifndef CLI_TABLE_LIKENESS_H
#define CLI_TABLE_LIKENESS_H

#include "cli/table/convert.h"

/* From weak to strong. */
enum likeness {
    LIKENESS_NONE,
    LIKENESS_CUT,   /* from the row while it was half written */
    LIKENESS_CELLS, /* from the whole row, under any guess about its columns */
};

/* Appends the current row's cells to `out`. Returns true if one of them has more than one interpretation. */
bool likeness_save_cells(struct conversion *conversion, struct bytes *out);
enum likeness likeness_of(const struct conversion *conversion, struct json_text saved_cells, struct json_text value);

#endif
