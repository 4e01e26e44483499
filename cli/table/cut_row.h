/* A row that was stored while the file ended inside its time or key is a reading of another time or key.
 *
 * Its value cannot show that: another sensor may have the same one. So the row has the label LAST_LINE_LABEL, with a
 * checksum of the file's rows up to the cut. A later import removes a reading only if its own file has that checksum
 * in the middle of a cell. */
#ifndef CLI_TABLE_CUT_ROW_H
#define CLI_TABLE_CUT_ROW_H

#include "cli/table/convert.h"

/* Reads the table once more, and removes the readings that are a beginning of one of these lines, which are in
 * ascending order. Returns an exit code. */
int cut_rows_remove(struct conversion *conversion, const uint64_t *lines, size_t count);

#endif
