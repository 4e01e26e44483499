/* The rows that an earlier import has stored differently. The store skips only equal values, so it would double them.
 * Rows pass through here on their way to the spool. A function that returns false has reported why. */
#ifndef CLI_TABLE_OVERLAP_H
#define CLI_TABLE_OVERLAP_H

#include "cli/table/convert.h"
#include "cli/table/readings.h"
#include "cli/table/spool.h"

struct overlap {
    struct conversion *conversion;
    struct spool *spool;
    bool replaces; /* the rows supersede whatever their times have */

    int code;                 /* the exit code of a request that failed */
    uint64_t kept, kept_line; /* the rows that keep their stored values, and one of them */
    struct bytes completions; /* records that must supersede a half-written row */
    uint64_t completed_line;
    struct bytes resumed;  /* the numbers of the lines in which an earlier import may have ended; see cut_row.h */
    bool follows_imported; /* the previous batch's last row is stored */

    /* The current batch. */
    struct bytes rows, text;
    struct overlap_row **sorted; /* by key, and then from new to old */
    size_t count;
    struct readings readings;
};

/* Takes the conversion's current row. */
bool overlap_add(struct overlap *self, struct json_text record, uint64_t time_ns);
/* Call it after the last row. */
bool overlap_flush(struct overlap *self);
void overlap_deinit(struct overlap *self);

#endif
