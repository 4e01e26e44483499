/* A node's source of cluster time, which feeds its hybrid logical clock in place of the wall clock.
 *
 * It equals the wall clock while that agrees with the wall clocks of a majority of the nodes and runs evenly. Otherwise
 * it runs on the monotonic clock and follows the majority. It never goes back: it slows down until the wall clocks have
 * caught up. It steps forward only to a time that a majority's clocks have reached, because a timestamp cannot be taken
 * back. Pure: the caller passes both clocks. One thread. */
#ifndef CLOCK_STEADY_H
#define CLOCK_STEADY_H

#include "core/clock/timeline.h"

#define STEADY_NODES_MAX    64
#define STEADY_TOLERANCE_NS HLC_AHEAD_MAX_NS  /* two clocks agree while they differ by no more */
#define STEADY_SETTLE_NS    (5 * NS_PER_S)    /* a forward step is followed once it has lasted so long */
#define STEADY_VERDICT_NS   (500 * NS_PER_MS) /* a node changes between OK and SKEWED after so long */

/* Sent to peers. */
enum steady_state {
    STEADY_UNCONFIRMED = 0, /* since its start the node has heard neither a majority nor a node that knows the time */
    STEADY_OK = 1,
    STEADY_SKEWED = 2, /* its wall clock disagrees with the clock that the cluster follows */
};

/* A peer's wall clock minus this node's monotonic clock lies between `low` and `high` (Cristian, 1989). */
struct steady_reading {
    int64_t low, high;
    uint64_t asked_ns, heard_ns; /* monotonic; heard_ns 0: there is no reading */
};

struct steady {
    enum steady_state state;
    uint64_t time, read_ns; /* the latest result, and the monotonic clock then */
    bool inherited;         /* `time` goes back to stored data or to a peer */
    uint64_t peers;         /* mask of the other nodes whose clocks count */
    bool leads; /* set by the caller: the node leads a shard, so its time counts as age without a majority */
    struct steady_reading readings[STEADY_NODES_MAX];
    /* The latest comparison of the clocks. Offsets are wall minus monotonic. */
    uint64_t compare_ns;  /* monotonic: when the next one is due */
    int64_t own;          /* this node's offset */
    int64_t reference;    /* the offset to follow, unless `own_agrees` */
    int64_t reached;      /* a majority's clocks are at this offset or later; valid with `majority_heard` */
    bool majority_heard;  /* there are recent readings of a majority, this node included */
    bool own_agrees;      /* the node's own wall clock is the one to follow */
    uint64_t disputed_ns; /* since when `state` contradicts `own_agrees`; 0: it does not */
    uint64_t stepping_ns; /* since when the majority is ahead by more than the tolerance; 0: it is not */
    bool settled;         /* `time` is the wall clock, and stays so until the next comparison unless that steps */
    struct timeline timeline;
};

/* A zeroed struct is ready for use. Before the first read: restores the timeline of a former process. */
void steady_restore(struct steady *self, const struct timeline_span *spans, uint32_t count);
void steady_set_peers(struct steady *self, uint64_t peers);
/* The cluster time. `seen` is the highest timestamp that the node has stored or heard of: the result is at most the
 * tolerance below it. */
uint64_t steady_read(struct steady *self, uint64_t now_ns, uint64_t wall, uint64_t seen);
/* A peer read `wall` (at most INT64_MAX) between the monotonic times `asked_ns` and `now_ns`. */
void steady_hear(struct steady *self, uint16_t node, uint64_t wall, uint64_t asked_ns, uint64_t now_ns);
/* The cluster time of a peer that is not UNCONFIRMED. Call it directly after steady_read. */
void steady_adopt(struct steady *self, uint64_t time);

/* As of the latest read: by how much the node's wall clock, and the cluster time, lead the clock that is followed. */
int64_t steady_skew_ns(const struct steady *self);
int64_t steady_lead_ns(const struct steady *self);

#endif
