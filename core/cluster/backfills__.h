/* The changes of the map that start, keep and cancel backfills. */
#ifndef CLUSTER_BACKFILLS_INTERNAL_H
#define CLUSTER_BACKFILLS_INTERNAL_H

#include "core/cluster/changes__.h"

/* For an upload whose watches have been read: with "to", its backfill runs in the background. */
void change__backfill_range(struct edit *edit, struct map_lambda *lambda);
/* For a restore: records the backfills in "backfilled" as cancelled. A lambda that already runs keeps its own. */
void change__backfill_restore(struct edit *edit, struct map_lambda *lambda);
/* A new version continues the backfills of the former one. Its own range follows those that it does not cover. */
enum sluice_status change__backfill_inherit(struct edit *edit, struct map_lambda *fresh,
                                            const struct map_lambda *former) SLUICE_MUST_CHECK;
/* The change "lambda_next_backfill": "finished" has, by lambda, the `started_ns` of a backfill that has ended, and
 * "gaps" why it is incomplete. */
enum sluice_status change__backfill_next(struct edit *edit) SLUICE_MUST_CHECK;
/* The change "lambda_cancel_backfill". */
enum sluice_status change__backfill_cancel(struct edit *edit) SLUICE_MUST_CHECK;
/* Lets a running lambda's new events continue beside the backfill of `fresh`, if its options allow that. */
void change__backfill_split(const struct edit *edit, struct map_lambda *fresh, const struct map_lambda *former);

#endif
