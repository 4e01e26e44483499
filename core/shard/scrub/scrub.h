/* The scrub: a node verifies what it stores, repairs corrupt entries, and compares its replicas with their peers.
 * docs/design/scrub.md explains it. */
#ifndef SHARD_SCRUB_SCRUB_H
#define SHARD_SCRUB_SCRUB_H

#include <jansson.h>

#include "core/base/metrics/activity.h"
#include "core/shard/host.h"

struct replica;

struct scrub_options {
    struct store *store;  /* NULL: all replicas are in memory */
    uint64_t interval_ns; /* from the start of one pass to the next; 0: only on request */
    uint64_t start_ns;    /* the time that a node gets to open its replicas, before a pass goes on */
    uint64_t bytes_per_second;
    uint32_t range_versions; /* compared in one message, at most; 0: the default */
};

struct scrub_pass {
    uint64_t number;               /* 0: there is no such pass */
    uint64_t started_ns, ended_ns; /* cluster time */
    uint64_t bytes, versions, shards_done;
    uint64_t repaired_entries, rebuilt_replicas;
    uint64_t corrupt_versions, divergent_versions;
    uint64_t incomplete_shards; /* not read in full, or not compared with every voter */
    uint64_t unreadable_tables; /* for another reason than corruption */
    bool requested, database_corrupt;
};

/* `saved`: an earlier process's scrub_save, or NULL. */
enum sluice_status scrub_enable(struct host *host, const struct scrub_options *options,
                                const json_t *saved) SLUICE_MUST_CHECK;
/* Starts a pass at full pace, unless such a one is running. */
void scrub_request(struct host *host);
const struct scrub_pass *scrub_running(const struct host *host);
const struct scrub_pass *scrub_last(const struct host *host);
/* Has the scrub or a read found a value of this replica corrupt that is not known to be repaired? */
bool scrub_knows_corrupt(const struct host *host, uint32_t group);
/* The caller owns these documents. `findings` adds the keys. */
json_t *scrub_status(const struct host *host, bool findings);
json_t *scrub_save(const struct host *host);

/* ---- Within core/shard. All but scrub__message need host.scrub. ---- */

void scrub__turn(struct host *host, uint64_t now);
uint64_t scrub__next_ns(const struct host *host);
void scrub__message(struct replica *replica, uint16_t from, const void *data, size_t size);
void scrub__forget(struct replica *replica);
void scrub__sample(const struct host *host, struct activities *out);
void scrub__destroy(struct host *host);
/* Rewrites an entry that is corrupt on the disk. False: it is not in memory. */
bool scrub__rewrite(struct replica *replica, uint64_t revision);

#endif
