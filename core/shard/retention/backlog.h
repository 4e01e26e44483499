/* How far back each lambda with a backlog may still read, on any node, so that all pools keep that history. Private to
 * core/shard. */
#ifndef SHARD_BACKLOG_H
#define SHARD_BACKLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BACKLOG_LAMBDAS_MAX 64U

struct host;
struct host__reader;

/* A PEER_BACKLOG message is one or more of these. */
struct backlog {
    uint64_t lambda; /* a hash of its cursor's name; 0 stands for all lambdas that did not fit */
    uint64_t origin; /* the earliest of its unfinished events */
};
_Static_assert(sizeof(struct backlog) == 16, "frozen layout");

struct backlog_set {
    struct backlog items[BACKLOG_LAMBDAS_MAX];
    uint32_t count;
};

/* The reports of the current period and of the one before it. All zero at first. */
struct backlogs {
    uint64_t map_epoch; /* whose waiting backfills are in the newer set; 0: none */
    struct backlog_set sets[2];
    struct backlog_set unknown;       /* the lambdas whose backlog the last survey could not determine */
    uint64_t period, age_ns, aged_ns; /* the age of the period, as of a monotonic time */
    uint64_t survey_ns;               /* monotonic: when the next survey is due */
    uint64_t report_ns;               /* monotonic: when this node reports next */
};

/* Once a round: tells the other nodes what history this node's lambdas still need. */
void backlog__turn(struct host *self, uint64_t now);
void backlog__heard(struct host *host, uint16_t from, const void *data, size_t size);
/* The earliest time at which the feed's lambda may read the feed's shard for events of any shard; UINT64_MAX: it has no
 * backlog. */
uint64_t backlog__needed(const struct host__reader *feed);
/* Likewise for the resources of its parked events. */
uint64_t backlog__parked(const struct host__reader *feed);
/* Can joins and windows from before a restore still wait for sources, or have waited until `age_ns` ago? The time since
 * the backup then does not count against a backlog. */
bool backlog__follows_restore(struct host *host, uint64_t age_ns);

#endif
