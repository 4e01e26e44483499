/* Keeps the scrub's progress and last result in the data directory. Losing the file only restarts the pass. */
#ifndef NODE_SCRUB_FILE_H
#define NODE_SCRUB_FILE_H

#include <limits.h>
#include <pthread.h>

#include "core/shard/scrub/scrub.h"

struct scrub_file {
    char path[PATH_MAX]; /* empty: not open */
    uint64_t saved_ns;
    uint64_t started_ns, finished; /* of the running pass and the number of the last one, when it was saved */
    char *text;                    /* not NULL: the thread is writing it, or has not been joined */
    pthread_t thread;
};

/* Enables the host's scrub, with what the file holds. */
enum sluice_status scrub_file_open(struct scrub_file *self, const char *data_path, struct host *host,
                                   const struct scrub_options *options) SLUICE_MUST_CHECK;
/* Does not wait for the disk. */
void scrub_file_tick(struct scrub_file *self, const struct host *host, uint64_t now_ns);
void scrub_file_close(struct scrub_file *self, const struct host *host);

#endif
