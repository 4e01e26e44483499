/* A lambda's events that retention may remove, as retention/missed.c has counted them. Private to core/shard.
 *
 * Invariant: the spans end at rising revisions between `from` and `upto`. */
#ifndef SHARD_TALLY_H
#define SHARD_TALLY_H

#include "core/shard/host__.h"
#include "protocol/map/map.h"

#define MISSED_SPANS_MAX 32U

struct missed__span {
    uint64_t end; /* its last revision; it begins after the previous span */
    uint64_t events;
};

struct missed__tally {
    struct missed__tally *next;
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t registered_ns; /* earlier versions are no events */
    uint64_t ballot;        /* under another leader the lambda may have run on */
    uint64_t from, upto;    /* these revisions are counted */
    uint32_t operation;     /* of the entry `from`: the lambda had taken those before it */
    struct missed__span spans[MISSED_SPANS_MAX];
    uint32_t span_count;
    struct versions_fetch *fetch; /* the entry that is being read from disk */
    bool wanted;
};

/* NULL: the lambda has no tally under this leader. */
struct missed__tally *missed__find(const struct replica *self, const char *name, uint64_t registered_ns);

/* Gives a new feed the tally that was kept while its lambda was not running. */
void missed__attach(struct host__reader *feed);
/* The feed's lambda has taken this version. */
void missed__offered(struct host__reader *feed, const struct version *version);
/* The feed has advanced: reports what it has passed without being offered. */
void missed__passed(struct host__reader *feed);
/* The reader did not find these entries, or a version that it wants of this one. Reports one possible event for each
 * revision that retention has passed without a tally. */
void missed__uncounted(struct host__reader *feed, uint64_t from, uint64_t upto);

#endif
