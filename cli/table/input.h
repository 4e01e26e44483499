/* The files of an import or export. A function that returns NULL or false has reported why. */
#ifndef CLI_TABLE_INPUT_H
#define CLI_TABLE_INPUT_H

#include "cli/common/cli.h"

/* A file without a name in $TMPDIR, or else in /var/tmp, which is not in memory. */
FILE *scratch_create(const struct cli_common *common);
/* Reports errno for such a file. */
bool scratch_failed(const struct cli_common *common);
/* The file, or standard input for "-", as a seekable file in UTF-8. `encoding`: NULL detects UTF-16.
 * `has_writer`: a process has it open for writing. Only its owner and root can tell, on a local file system. */
FILE *input_open(const struct cli_common *common, const char *path, const char *encoding, bool *has_writer);

#endif
