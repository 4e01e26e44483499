/* Runs on other nodes, for the placements `auto` and `spread` and for selectors. See docs/design/lambdas.md. */
#ifndef LAMBDA_REMOTE_INTERNAL_H
#define LAMBDA_REMOTE_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

struct lambda__batch;

#define LAMBDA__ERRAND_WAIT_NS (60 * NS_PER_S) /* so long an event waits for its turn on a selected node */

/* Do its requests carry their events, so that any run can be another node's? */
static inline bool lambda__sends_events(const struct lambda *lambda)
{
    return lambda->selects || lambda->placement == LAMBDA_AUTO;
}

/* away.c; under host->lock. */
/* For a picked event of an absent lambda: parks it if no node has its version any more. */
void lambda__away_park_orphan(struct lambda__event *event);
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

/* request.c: what another node is sent, and `spare` more bytes. NULL: no memory. */
struct buf *lambda__request_make(const struct lambda__event *event, const struct lambda__batch *batch, size_t spare);

/* guest.c */
bool lambda__guest_late(const struct lambda__guest *self, uint64_t now);
/* Under host->lock: the handler has returned. */
void lambda__guest_ran(struct lambda__event *event, uint32_t took_us);
/* Under host->lock: those that have waited too long go back to their leaders, which may know a better node or a newer
 * event by now. Lowers `until` to when the next one does. */
void lambda__guests_return(struct lambda_host *host, uint64_t now, uint64_t *until);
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
