/* What a change of a pool's replica count must know of the running nodes; core/cluster/healing/resize.c judges it. */
#ifndef CLIENT_POOL_HEALTH_INTERNAL_H
#define CLIENT_POOL_HEALTH_INTERNAL_H

#include <jansson.h>

#include "client/control__.h"

struct pool_health {
    struct job *job;
    struct gather gather;
    struct timer again;
    uint64_t patient_until_ns;
    void (*done)(struct job *job, json_t *found);
};

/* Calls `done`, which takes an object with "targets" and "shards", or fails the job. */
void pool_health__start(struct pool_health *self, struct job *job, void (*done)(struct job *job, json_t *found));
void pool_health__deinit(struct pool_health *self);

#endif
