/* The follower of one lambda's joins. Its functions block, and return false once it is to stop. */
#ifndef NODE_FOLLOWER_INTERNAL_H
#define NODE_FOLLOWER_INTERNAL_H

#include <stdatomic.h>

#include "core/base/clock.h"
#include "core/base/memory/buf.h"
#include "node/lambda/inner.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/timing.h"

#define FOLLOWER_CALL ((struct sluice_call){.timeout_ms = 5000, .admin = true})

constexpr uint64_t FOLLOWER_CLOSE_NS = NS_PER_S; /* so short a span is not worth a request for its exact end */

static inline uint64_t follower__sum(uint64_t time, uint64_t duration)
{
    return duration < UINT64_MAX - time ? time + duration : UINT64_MAX;
}

struct follower {
    struct inner *inner;
    atomic_bool stop;           /* what it has taken from the map has changed, or another node leads */
    _Atomic uint64_t map_epoch; /* the latest map for which that has not happened */
    sem_t wake;
    struct map *map; /* its own copy */
    const struct map_lambda *lambda;
    struct joins joins;      /* with the keys that it follows */
    struct json_t *reached;  /* as follower__reached gives it */
    struct json_t *own_keys; /* an object with some of the keys that the lambda's results are known to lead to */
};

/* The readings of a key have changed in a span of event times. */
struct change {
    char *key;
    uint64_t from, to; /* inclusive */
    uint64_t time;     /* the commit timestamp */
    uint64_t version;  /* 0: its causes have been checked */
    bool of_deletes;   /* the lambda deletes the key, which has changed at `from`; its events up to `to` are done */
};

/* The events with these event times are affected if they were committed before `time`. */
struct span {
    uint64_t from, to, time;
};

/* A version that counts. */
struct neighbor {
    uint64_t time; /* its event time; 0: there is none */
    bool is_deleted;
};

/* --- calls.c --- */

/* Starts a call with the callback follower__answered and this argument. */
typedef void (*follower_start)(struct sluice_client *client, const void *request, void *arg);
void follower__answered(void *arg, const struct sluice_answer *answer);
/* Repeats the call while it may succeed later. The caller frees the answer. NULL: it is to stop. */
struct sluice_answer *follower__call(struct follower *self, follower_start start, const void *request);
bool follower__pause(struct follower *self, uint64_t duration_ns);
/* Waits until the lambda has finished its events up to that commit timestamp. */
bool follower__await_events(struct follower *self, uint64_t time);
/* Waits until the map has all that the lambda's results have reached so far. */
bool follower__await_outputs(struct follower *self);
bool follower__has_state(struct follower *self, bool *out);
/* The commit timestamp up to which the changes have been followed. */
bool follower__read_position(struct follower *self, uint64_t *out);
bool follower__write_position(struct follower *self, uint64_t position);

/* --- causes.c --- */

/* A new object with the lambdas that may get the lambda's results, and itself. Their values list the joined keys that
 * they may write. NULL: no memory. */
struct json_t *follower__reached(const struct map *map, const struct map_lambda *lambda);
/* Takes those changes out of the array that the lambda's own results have caused, or that it has waited for. */
bool follower__sift(struct follower *self, struct bytes *changes);
/* A new list of the keys that a repeat reads anew. */
bool follower__keys(struct follower *self, struct json_t **out);

/* --- deletes.c --- */

/* The events whose deletes are next. `*stays`: the change needs another round, once those have run. */
bool follower__next_slice(struct follower *self, struct change *change, struct span *out, bool *stays);

/* --- spans.c --- */

/* By which an event's time may be ahead of its commit. */
uint64_t follower__lead(const struct follower *self);
/* The latest time of an event that was committed before the change. */
uint64_t follower__present(const struct follower *self, const struct change *change);
/* The key's nearest version beyond that event time. */
bool follower__neighbor(struct follower *self, const char *key, uint64_t time, bool earlier, struct neighbor *out);
/* Moves the changes to two arrays of spans, the second for deletes. Those with open spans stay unless `*opens`, which
 * then says whether there were any. */
bool follower__take_spans(struct follower *self, struct bytes *changes, bool *opens, struct bytes spans[2]);

/* --- repeats.c --- */

/* The least lateness of the lambda's windows, and any of their sources. */
struct map_timing follower__timing(const struct map *map, const struct map_lambda *lambda);
/* Runs the events again whose reads these changes may alter. It takes those out of `changes`, an array of struct
 * change. The ones that are left must wait until `*due_ns`, by the monotonic clock. */
bool follower__repeat(struct follower *self, struct bytes *changes, uint64_t *due_ns);

/* --- follower.c --- */

void follower__run(struct follower *self);

#endif
