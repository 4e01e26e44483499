/* Users of the real libsluice: it routes by the map, follows leaders, repeats, reads along cuts, resumes watches. */
#ifndef TESTS_SIM_USERS_H
#define TESTS_SIM_USERS_H

#include <stdbool.h>
#include <stdint.h>

#include "api/sluice.h"

#define SIM_GROUPS_MAX   24
#define SIM_USERS_MAX    3
#define SIM_KEYS         6
#define SIM_PROGRESS_MAX 64
#define SIM_CUTS_MAX     4096

/* A watch of all keys, carried on over breaks and from user to user by its cursor. */
struct sim_watch {
    struct sluice_watch *watch;
    char cursor[513];
    bool resumes; /* cursor holds where it goes on */
    bool ready;
    uint64_t ready_at;       /* when it was subscribed everywhere for the first time */
    uint64_t last[SIM_KEYS]; /* the newest version seen of each key; 0: none yet */
    uint64_t first[SIM_KEYS];
    uint64_t revision[SIM_GROUPS_MAX + 1], operation[SIM_GROUPS_MAX + 1]; /* by shard: of the latest event */
    uint64_t closed;
    struct {
        uint64_t closed, last[SIM_KEYS];
    } progress[SIM_PROGRESS_MAX];
    size_t progress_count;
};

/* What a snapshot read: it must be the same for ever, on any replica. */
#define SIM_CUT_DELETED UINT64_MAX
struct sim_state {
    uint64_t time, version; /* 0: none; SIM_CUT_DELETED */
    uint32_t crc;           /* of the value */
};
struct sim_cut {
    uint64_t at;
    bool by_prefix;
    struct sim_state keys[SIM_KEYS];
};

/* All that a key ever was, by the log. */
struct sim_model {
    struct sim_state *states;
    size_t count, capacity;
};

struct sim_operation;
struct sim_user {
    uint32_t id;
    struct sluice_client *client;
    int64_t skew_ns;  /* of its wall clock, which nobody trusts */
    uint64_t wake_at; /* 0: none */
    bool in_turn, again;
    bool by_prefix;                   /* the snapshot under way names no keys */
    struct sim_operation *now, *pair; /* pair: the other put of a batch */
    char idempotency[32];             /* the operation's key; empty: libsluice's own identity will do */
    uint64_t patience_until;
    struct sim_watch watch;
};

/* object_time.c: sensors. Draws whether there are any, and the lateness that their pool begins with. */
struct sim_sight;
#define SIM_SIGHTS_MAX 512
uint64_t sim_sensors_begin(void);
/* The object time of a put; 0: it has none. */
uint64_t sim_sensor_time(void);
/* The user may read by object time, beside what else it does. */
void sim_sensors_turn(struct sim_user *user);
void sim_check_sensors(void);

/* Give the user a client that knows all nodes, and take it away. */
void sim_user_open(struct sim_user *user);
void sim_user_close(struct sim_user *user);
void sim_users_start(void);
void sim_user_turn(struct sim_user *user);
void sim_watch_start(struct sim_user *user);
void sim_users_free(void);
/* All is quiet: watches saw everything, and cuts are what they were. */
void sim_check_users(void);

#endif
