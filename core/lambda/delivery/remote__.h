/* Runs on other nodes, for the placement `spread` and for lambdas with a selector. See docs/design/lambdas.md. */
#ifndef LAMBDA_REMOTE_INTERNAL_H
#define LAMBDA_REMOTE_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

struct lambda__batch;

#define LAMBDA__ERRAND_WAIT_NS (60 * NS_PER_S) /* so long an event waits for its turn on a selected node */

/* away.c; under host->lock. */
/* For a lambda that has its threads: is its next event another node's, who ran it or could now? That does not wait for
 * the runs here. */
bool lambda__away_may_run(const struct lambda_host *host, const struct lambda *lambda);
/* Sets event->node: that of the nodes which the key belongs to, of those that have room. May park the event instead. */
void lambda__away_choose(struct lambda__event *event);
/* The event is this node's again: it came back, is overdue, or is dropped. */
void lambda__away_over(struct lambda__event *event);
void lambda__away_overdue(struct lambda__event *event);
/* Is the picked event for lambda__away_go, rather than for this node? */
static inline bool lambda__away_leaves(const struct lambda__event *event)
{
    return event->node != 0 || (event->lambda->absent && !event->sending && !event->lost);
}
/* Called without the lock, comes back with it: asks event->node to run it. Takes `batch`, which may be NULL. */
void lambda__away_go(struct lambda_host *host, struct lambda__event *event, struct lambda__batch *batch);
/* How many events wait because no node that the lambda selects can be reached. `lambda` may be NULL. */
unsigned lambda__away_stranded(const struct lambda *lambda);

/* request.c: what another node is sent. NULL: no memory. */
struct buf *lambda__request_make(const struct lambda__event *event, const struct lambda__batch *batch);

/* guest.c */
bool lambda__guest_late(const struct lambda__guest *self, uint64_t now);
/* A reference to the batch that came with its event; NULL: none did. */
struct lambda__batch *lambda__guest_batch(const struct lambda__guest *self);
void lambda__guest_answer(const struct lambda__guest *self, enum sluice_status status, const void *body, size_t size);
/* Comes and goes with host->lock: the run is over, or (`abandoned`) returned after it had been answered for. */
void lambda__guest_end(struct lambda_host *host, struct lambda__event *event, enum sluice_status status,
                       const char *error, bool abandoned);
/* Under host->lock: those that have not begun will not. */
void lambda__guests_stop(struct lambda_host *host);
/* The workers have left: frees those that had no turn, where runs that do not return held their lambda up. */
void lambda__guests_free(struct lambda_host *host);

#endif
