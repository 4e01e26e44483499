/* A client of the cluster inside the node, for code on other threads (lambdas): blocking calls, carried out by a thread
 * of its own. */
#ifndef NODE_INNER_H
#define NODE_INNER_H

#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>

#include "api/sluice.h"

struct inner;

/* One call: started on the client's thread, waited for on the caller's. */
struct inner_call {
    void (*start)(struct sluice_client *client, struct inner_call *call);
    void *arg;
    sem_t done; /* not a mutex: the client's thread must not wait for a caller of lower priority */
};

/* Called on the client's thread before and after it processes responses. True: it has started a request. */
typedef bool (*inner_round)(struct sluice_client *client, void *arg);

enum sluice_status inner_create(const struct sluice_options *options, inner_round round, void *arg,
                                struct inner **out) SLUICE_MUST_CHECK;
/* Calls under way are answered; no new ones may come. */
void inner_destroy(struct inner *self);
/* Runs `start` on the client's thread and waits until inner_done(call). Any thread but that one. False: the client is
 * stopping, nothing was started. */
bool inner_run(struct inner *self, void (*start)(struct sluice_client *client, struct inner_call *call), void *arg);
/* Runs `call->start` there without waiting; the call stays the caller's, who needs no inner_done. False: nothing was
 * started. */
bool inner_post(struct inner *self, struct inner_call *call);
/* Any thread: the client's thread has another round. */
void inner_wake(struct inner *self);
/* From a callback on the client's thread. */
void inner_done(struct inner_call *call);

#endif
