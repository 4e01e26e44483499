/* A background backfill that replaces a lambda's results for a range of event times; see docs/design/results.md. Its
 * feeds read the whole log, up to the end of the first phase.
 *
 * WAITING  Earlier stages catch up, and the leader checks that the results can be replaced.
 * CLEARED  The live feeds pass that moment.
 * RUNNING  Each event revises its results. Then the others are taken back, unless their runs have failed.
 * DONE */
#ifndef PROTOCOL_REPLACE_H
#define PROTOCOL_REPLACE_H

#include "protocol/event_time/corrections.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/run.h"
#include "protocol/map/map.h"

#define REPLACE_LEVEL  7U
#define REPLACE_NO_END ((uint64_t)INT64_MAX)
#define REPLACE_MARKS  (RUN_ORIGIN_MARKS & ~RUN_ORIGIN_DATED) /* of its events */

#define REPLACE_CHANGE "lambda_replace" /* adds one to the lambda "name", with "from" and "to" */
/* Ends the "phase" of the one that has "started_ns", perhaps with a "refusal". While it waits, that cancels it,
 * unless "goes_on" is true. */
#define REPLACE_STEP "lambda_replace_step"

/* What such a backfill's activity waits for while a withdrawal is refused. */
#define REPLACE_AWAITS_SPACE "space on a disk, in a quota or in a volatile pool, to withdraw earlier results"

static inline bool replace_is_pending(const struct map_background *self)
{
    return self->replace.phase != REPLACE_NONE && self->replace.phase != REPLACE_DONE && !self->cancelled;
}

/* The event times that a range comes to, given the lambda's windows. */
struct replace_ranges {
    struct withdrawn_range origins; /* a result is superseded if its origin's is here ... */
    struct withdrawn_range results; /* ... or its own here, if the origin is unknown */
    struct withdrawn_range events;  /* these run again */
};
struct replace_ranges replace_ranges_of(const struct map *map, const struct map_lambda *lambda,
                                        struct withdrawn_range range);
static inline struct withdrawn_range replace_range(const struct map_background *self)
{
    return (struct withdrawn_range){self->replace.from_ns, self->replace.to_ns};
}
/* NULL, or why the lambda's results cannot be replaced, as the rest of a sentence that begins with its name. */
const char *replace_obstacle(const struct map *map, const struct map_lambda *lambda);
/* Does `reader` replace its results after `writer` has? The stages of a loop do not wait for each other, and a
 * lambda with `network` runs again only when a user asks for it. */
bool replace_follows(const struct map *map, const struct map_lambda *writer, const struct map_lambda *reader);
/* Sets `out[i]` for the map's lambdas that follow `writer` through any number of stages. */
void replace_followers(const struct map *map, const struct map_lambda *writer, bool out[STAGES_LAMBDAS_MAX]);
/* How many lambdas reach it. A stage has more than those before it. */
size_t replace_depth(const struct map *map, const struct map_lambda *lambda);
/* Does a replacing backfill run the lambda's event of this event time and commit timestamp? One that has not begun
 * will read up to a later timestamp. */
bool replace_covers(const struct map_lambda *lambda, uint64_t event_time, uint64_t time);

#endif
