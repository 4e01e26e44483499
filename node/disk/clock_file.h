/* The file `timeline` in the data directory: the host's timeline (core/clock/timeline.h), kept across restarts.
 *
 * A thread syncs each write, and nothing waits for it. The next process treats everything after the stored timeline as
 * a gap, so a lost write only delays retention. Earlier releases ignore the file. */
#ifndef NODE_CLOCK_FILE_H
#define NODE_CLOCK_FILE_H

#include "core/shard/host.h"

struct clock_file {
    char *path; /* NULL: not opened */
    uint64_t sequence;
    uint64_t saved_ns; /* monotonic */
    uint64_t gap_end;  /* of the timeline as it was saved */
    uint32_t count;    /* likewise */
    bool failing;
    struct clock_file_write *writing; /* NULL, or a thread that owns `sequence` and `failing` until it is joined */
};

/* Before host_start: gives the stored timeline to the host. MEMORY. */
enum sluice_status clock_file_open(struct clock_file *self, const char *data_path, struct host *host) SLUICE_MUST_CHECK;
/* Saves the timeline when it has a new gap, and once a minute. */
void clock_file_tick(struct clock_file *self, const struct host *host, uint64_t now_ns);
/* Saves it a last time. `self` may be zeroed. */
void clock_file_close(struct clock_file *self, const struct host *host);

#endif
