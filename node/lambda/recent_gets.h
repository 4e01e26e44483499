/* The objects that runs have just read, so that a further get needs no request and none of its four thread switches.
 *
 * An object answers only the cuts for which the reactor has seen, in a shard that this node leads, that it is still its
 * key's last version. After a purge or the loss of a leadership, the reactor must look again. An object lasts only for
 * a moment after the request that fetched it, because retention also changes the past. Permissions and evidence are the
 * runtime's, which asks here as it would ask a shard. */
#ifndef NODE_RECENT_GETS_H
#define NODE_RECENT_GETS_H

#include <pthread.h>
#include <stdatomic.h>

#include "core/lambda/resources/resources.h"

#define RECENT_GETS 16U

struct node;

struct recent_gets {
    pthread_mutex_t lock;
    atomic_uint count; /* of objects; the reactor takes no lock while it is 0 */
    _Atomic uint64_t depositions;
    struct recent_get {
        struct lambda_object object; /* without an owner, the place is free */
        uint64_t read_ns;            /* monotonic: when its request began */
        struct resource_span span;   /* what the reactor has seen of its key */
        uint64_t stamp;              /* the number of purges and depositions at that time */
        uint64_t wanted;             /* the latest cut that it could not answer; 0: it was read only once */
        bool ended;                  /* the reactor has found another version, or cannot tell */
    } each[RECENT_GETS];
};

void recent_gets_init(struct recent_gets *self);
void recent_gets_deinit(struct recent_gets *self);

/* Any thread. True: `out` is the key's version at all timestamps from `first` to `last`, and has an owner of its own.
 */
bool recent_gets_find(struct recent_gets *self, struct slice key, uint64_t first, uint64_t last, uint64_t now_ns,
                      struct lambda_object *out);
/* Any thread. Borrows what a request that began at `began_ns` has found at the timestamp `at`, with its value. */
void recent_gets_add(struct recent_gets *self, const struct lambda_object *object, uint64_t at, uint64_t began_ns);

/* Reactor: before it offers an event with this timestamp, and with 0 in each round. Never waits for the lock. */
void recent_gets_follow(struct recent_gets *self, const struct node *node, uint64_t time);
/* Reactor: this node no longer leads some shard, so it may miss a purge there. */
void recent_gets_deposed(struct recent_gets *self);

#endif
