/* What `sluice cp` prints: progress, results, failures and the summary. Any thread may call these functions. */
#ifndef CLI_COPY_REPORT_H
#define CLI_COPY_REPORT_H

#include "cli/common/cli.h"

enum copy_kind { COPY_FILE, COPY_LINK, COPY_FOLDER, COPY_KINDS };

struct report;

/* `common` is borrowed until report_destroy. */
struct report *report_create(const struct cli_common *common, bool verbose, bool quiet);
/* Prints the summary, and returns the exit code. `at_ns` is the cut that was read, or 0. */
int report_destroy(struct report *self, uint64_t at_ns);

/* The walk has found a file or link of this size; it has found all of them. */
void report_found(struct report *self, uint64_t size);
void report_found_all(struct report *self);
/* Adds to the bytes that the progress shows. */
void report_moved(struct report *self, int64_t bytes);
void report_copied(struct report *self, enum copy_kind kind, const char *source, const char *target, uint64_t size);
void report_failed(struct report *self, enum cli_exit code, const char *path, const char *message);
/* Further attempts are pointless. The report also decides this itself if the store stays unavailable. */
void report_stop(struct report *self);
bool report_stopped(const struct report *self);

#endif
