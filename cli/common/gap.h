/* The gaps that ranges and watches report. */
#ifndef CLI_GAP_H
#define CLI_GAP_H

#include "cli/common/cli.h"

/* Appends a sentence about the gap to `out`, and returns that. */
const char *cli_gap_text(const json_t *gap, struct bytes *out);
void cli_gap_complain(const struct cli_common *common, const json_t *gap);

#endif
