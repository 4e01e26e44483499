/* The requests and responses for runs on other nodes. The engine's side is in delivery/remote__.h. */
#ifndef LAMBDA_NODES_INTERNAL_H
#define LAMBDA_NODES_INTERNAL_H

#include "core/lambda/delivery/remote__.h"

/* request.c. With `spare` bytes at its end. NULL: no memory. */
struct buf *lambda__request_make(const struct lambda__event *event, const struct lambda__batch *batch, size_t spare);

/* ask.c. As lambda__run_work, for LAMBDA__JOB_ASK. */
void lambda__ask(struct lambda_host *host, struct lambda__run *run);

/* respond.c. Any thread: gives the guest's leader the response that the engine has decided. */
void lambda__guest_respond(const struct lambda__guest *self);
/* Accepts NULL. */
void lambda__guest_free(struct lambda__guest *self);

#endif
