/* Heartbeats, by which the gateways notice that an input has stopped; see docs/operations/inputs.md. */
#ifndef CLI_COMMON_HEARTBEAT_H
#define CLI_COMMON_HEARTBEAT_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "cli/common/cli.h"

#define HEARTBEAT_PERIOD_S 10

/* These two block for at most 3 s, do not retry and print nothing. Any thread. False: the request failed. */

/* `name` is a key or a prefix that the token may write. `error` says why the input does not work; NULL: it works. */
bool heartbeat_send(const struct cli_common *common, const char *name, const char *kind, const char *error);
/* Also succeeds for an unknown name. */
bool heartbeat_dismiss(const struct cli_common *common, const char *name);

/* A thread that calls `report` once a second, which calls heartbeat_report for each of the program's inputs. */
struct heartbeat_thread {
    const struct cli_common *common;
    void (*report)(struct heartbeat_thread *self);
    void *arg;
    /* Private; start with zeros. */
    pthread_t thread;
    sem_t wake;
    atomic_bool stopping;
    bool running, store_failed;
};

struct heartbeat {
    const char *name, *kind;
    uint64_t good_due_ns, error_due_ns; /* private; start with zeros */
};

/* Returns 0 or the error number. */
int heartbeat_start(struct heartbeat_thread *self);
void heartbeat_stop(struct heartbeat_thread *self);
/* Sends a heartbeat if one is due. An error is first due after a period, which gives the input time to start. */
void heartbeat_report(struct heartbeat_thread *thread, struct heartbeat *self, const char *error);

#endif
