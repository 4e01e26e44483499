/* The changes of the map that start, keep and cancel backfills. */
#ifndef CLUSTER_BACKFILLS_INTERNAL_H
#define CLUSTER_BACKFILLS_INTERNAL_H

#include "core/cluster/changes__.h"
#include "protocol/lambda/backfill/replace.h"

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

/* Removes ended backfills from the front of the list; `finished` names one more, or is 0. */
void change__drop_ended(struct map_background *list, uint64_t finished);
/* Of the first backfill. False: no memory. */
bool change__record_gap(struct map_lambda *lambda, const char *gap) SLUICE_MUST_CHECK;

/* replace.c: see protocol/lambda/backfill/replace.h. Gives a new version that backfill. */
void change__replace_begin(struct edit *edit, struct map_lambda *fresh, struct withdrawn_range range);
/* Queues backfills for the stages that follow the lambda's last one, if this change has added that. */
enum sluice_status change__replace_spread(struct edit *edit, const struct map_lambda *lambda) SLUICE_MUST_CHECK;
/* REPLACE_CHANGE and REPLACE_STEP. */
enum sluice_status change__replace(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__replace_step(struct edit *edit) SLUICE_MUST_CHECK;

#endif
