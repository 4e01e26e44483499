/* The run of --images: a cluster is backed up under faults, and restored into another one. */
#ifndef TESTS_SIM_IMAGES_H
#define TESTS_SIM_IMAGES_H

#include "tests/sim/sim.h"

constexpr uint32_t SIM_CHAIN_MAX = 4;

/* A full image and the incremental ones that follow it. */
struct sim_chain {
    struct bytes blocks;
    struct sim_image {
        size_t begin, end; /* in `blocks` */
        uint64_t at_ns;
    } images[SIM_CHAIN_MAX];
    uint32_t count;
};

/* images.c */
void sim_images_run(uint64_t seed, uint64_t steps);
/* Whether a call may fail like this because of a fault, and should be repeated. */
bool sim_is_transient(enum sluice_status status);

/* backups.c */
/* Adds images to the empty chain at random times, and checks each one's time and map. */
void sim_backups_start(struct sim_chain *chain);
void sim_backups_stop(void);

/* restore.c */
/* Replaces the cluster with an empty one, and restores the chain's last image there. Then clients may start. */
void sim_restore(const struct sim_chain *chain);
/* The cluster's newest map has changed during a restore. */
void sim_restore_follow(void);
/* Whether the restore must start over if this node crashes now, so that no volatile pool has a quorum to lose. */
bool sim_restore_depends_on(const struct sim_node *node);
/* The time between two timestamps, without the downtime of a restore. */
uint64_t sim_restore_age(uint64_t from_ns, uint64_t to_ns);

/* reference.c: the state that a group's chosen log leads to, in a replica that is never swept, sent or restored. */
/* The number of the group's entries up to this time. */
uint64_t sim_revision_at(uint32_t group, uint64_t time);
/* The map as of this time; heap. */
char *sim_reference_map(uint64_t time);
/* The replica must have the state and the responses of the reference at its revision. */
void sim_reference_check(const struct replica *replica);
/* Builds the workloads' models and the clients' history again from the logs. */
void sim_reference_to_models(void);
/* Before a log changes other than at its end. */
void sim_reference_free(void);

/* twin.c: a client that gives both clusters the same further input, in 6 of 13 runs. */
void sim_twin_start(void);
/* Runs the original on for some calls, and stops the client. */
void sim_twin_go_on(void);
/* Starts it in the cluster that was restored to this time. */
void sim_twin_repeat(uint64_t at_ns);
void sim_twin_stop(void);

/* churn.c: keys that come and go for good, so that an incremental image can lack their tombstones. */
void sim_churn_start(void);

#endif
