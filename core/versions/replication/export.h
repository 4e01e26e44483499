/* Reads runs of stored entries for snapshots, on threads of their own. The reactor makes all calls. */
#ifndef VERSIONS_REPLICATION_EXPORT_H
#define VERSIONS_REPLICATION_EXPORT_H

#include "core/versions/dedup/dedup.h"
#include "core/versions/versions.h"

#define EXPORT_ENTRIES_MAX 1024u /* of a run, and as many deduplication records */

/* What an operation made. */
struct export_made {
    uint64_t version; /* 0: none that is kept */
    uint32_t flags;
};

struct export_entry {
    struct entry entry; /* with a reference */
    uint32_t made_count;
};

/* The replicated state, as the caller encodes it. */
struct export_facts {
    struct bytes bytes;
    enum sluice_status status;
};
typedef void (*export_fact)(void *facts, struct slice name, struct slice value);

/* All that is kept of the revisions in [first, next). */
struct export_run {
    uint64_t first, next;
    bool stuck; /* the reactor must read what follows, and so find out what is wrong with it */
    uint32_t count;
    uint64_t bytes;            /* of the entries, as they are sent */
    struct bytes entries;      /* struct export_entry */
    struct bytes made;         /* struct export_made, entry by entry */
    struct bytes records;      /* struct dedup_record; they may reach beyond `next` */
    struct export_facts facts; /* all that export_start_facts gives */
    struct buf *message;       /* NULL, or what an export_encode has made of the run */
    uint32_t versions;         /* the same */
    bool compressed;           /* the same */
};
void export_run_deinit(struct export_run *self);
/* Adds an entry, whose versions the reactor looks up. A placeholder without any is left out. */
enum sluice_status export_run_add(struct export_run *self, struct versions *versions,
                                  const struct entry *entry) SLUICE_MUST_CHECK;
/* Adds the deduplication records up to `*last`, which is lowered if they fill the run. */
enum sluice_status export_run_add_records(struct export_run *self, struct versions *versions,
                                          uint64_t *last) SLUICE_MUST_CHECK;

/* Called by the thread that has read the run, to spare the reactor that work. */
typedef void (*export_encode)(struct export_run *run);

struct exporter;
struct export_job;
/* Starts to read a run from `first` up to `last` at most, of about `bytes_max`. Creates `*exporter` if that is NULL.
 * `encode` may be NULL. NULL: only memory has `first`, or there is no thread to be had. */
struct export_job *export_start(struct exporter **exporter, struct versions *versions, uint64_t first, uint64_t last,
                                uint32_t bytes_max, export_encode encode);
/* Likewise for versions_facts, as of what is applied now. A thread calls `each`. */
struct export_job *export_start_facts(struct exporter **exporter, struct versions *versions, export_fact each);
/* Where the next run can begin while this one is being encoded; store_fd rings then. 0: nowhere yet. */
uint64_t export_next(const struct export_job *job);
/* Borrowed from the job. NULL until it is done; store_fd rings then. */
struct export_run *export_result(struct export_job *job);
/* Does not wait for the thread. NULL is fine, for the next two as well. */
void export_release(struct export_job *job);
/* Waits until all jobs are done. */
void exporter_drain(struct exporter *self);
/* After all jobs were released, and before the store closes. */
void exporter_destroy(struct exporter *self);

#endif
