/* A read by event time makes a run a join: the node notes such reads for the cluster map, and a later run of the event
 * makes them anew. See protocol/lambda/graph/joins.h. */
#ifndef LAMBDA_JOINED_INTERNAL_H
#define LAMBDA_JOINED_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "protocol/lambda/graph/joins.h"

/* Has a change of a joined reading caused it? */
bool joined__is_repeat(const struct lambda__event *event);
/* Is it such an event whose deletes alone count? */
bool joined__only_deletes(const struct lambda__event *event);
/* Is it such an event of a lambda that must not repeat its runs? */
bool joined__is_notice(const struct lambda__event *event);
/* When the backfill or replay that runs the event was requested; 0: this is its first run. */
uint64_t joined__again_at(const struct lambda__event *event);
/* Sets context->followed, and the cut of those reads. */
void joined__begin(struct sluice_context *context, const struct lambda__event *event);
/* Does the read see the versions up to the join's cut, although the lambda does not wait for the key? */
bool joined__reads_anew(const struct sluice_context *context, const struct lambda_query *query);
/* After a read that has succeeded. Takes host->lock. */
void joined__note(struct sluice_context *context, const struct lambda_query *query);
/* For each of the run's writes, so that a later run finds those that have another time than their event. */
void joined__note_result(struct sluice_context *context, const struct sluice_event *event, uint64_t time);
/* For each of its deletes without a condition, which stores nothing if the key has no value. */
void joined__note_delete(struct sluice_context *context, const struct sluice_event *event, const char *key);
/* Only `early_ns` and `late_ns`, as far as this node knows them. */
struct joins joined__offsets(const struct sluice_context *context);

#endif
