/* The files of an import or export. A function that returns NULL or false has reported why. */
#ifndef CLI_TABLE_INPUT_H
#define CLI_TABLE_INPUT_H

#include "cli/common/cli.h"

/* Signs that a file still grows. */
struct input_activity {
    bool has_writer; /* a process has it open for writing; only its owner and root can tell, on a local file system */
    uint64_t modified_ns; /* 0: unknown, as for a pipe */
};

/* A file without a name in $TMPDIR, or else in /var/tmp, which is not in memory. */
FILE *scratch_create(const struct cli_common *common);
/* Reports errno for such a file. */
bool scratch_failed(const struct cli_common *common);
/* The file, or standard input for "-", as a seekable file in UTF-8. `encoding`: NULL detects UTF-16. */
FILE *input_open(const struct cli_common *common, const char *path, const char *encoding,
                 struct input_activity *activity);

#endif
