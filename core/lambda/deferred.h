/* Keeps one key's backlog from delaying the other keys of its shard; see docs/design/lambdas.md. The reactor calls all
 * of these. */
#ifndef LAMBDA_DEFERRED_H
#define LAMBDA_DEFERRED_H

#include "core/lambda/lambda.h"
#include "core/shard/key_backlog.h"

/* As host_feed_reread. */
typedef bool (*lambda_reread)(void *arg, struct key_backlog *backlog, size_t *steps);

/* Before lambda_feed_serve: the caller will call lambda_feed_refill after each env.room. `checkpoint` is the one
 * that the shard has stored, if any. */
void lambda_feed_allow_deferring(struct lambda_feed *feed, struct slice checkpoint);
/* Queues the deferred events that have room. Returns false if it must be called again in the next round. */
bool lambda_feed_refill(struct lambda_feed *feed, lambda_reread reread, void *arg) SLUICE_MUST_CHECK;
/* No deferred event is before this revision. 0: there is none. */
uint64_t lambda_feed_deferred_from(const struct lambda_feed *feed);
/* A feed that has deferred events cannot change its order, so such a version needs a new feed. */
bool lambda_feed_can_serve(const struct lambda_feed *feed, const struct lambda *lambda);

#endif
