/* A backfill without "to" is split if new events can continue beside it. The map then has it as a cancelled backfill in
 * order, which gives the live feed a new cursor at the upload, and as a background backfill up to there. */
#ifndef PROTOCOL_BACKFILL_H
#define PROTOCOL_BACKFILL_H

#include "protocol/lambda/backfill/replace.h"
#include "protocol/map/map.h"

#define BACKFILL_FORMER_LEVEL 7U /* see struct map_former, and map_lambda.pins_until_ns */

/* From this level on, a backfill without "to" keeps the earlier waiting events, unless its upload has this member. */
#define BACKFILL_KEEPS_LEVEL 8U
#define BACKFILL_SKIPS       "skip_backlog"

/* In a cursor of a status: the progress of a backfill in order, while "backfill" has that of a background one. */
#define BACKFILL_BESIDE "backfill_in_order"

/* The cursor of a finished background backfill. The log cannot tell its end once retention has passed that. */
#define BACKFILL_FINISHED (UINT64_C(1) << 43)

/* Its start differs from the upload's time, because the two cursors are named after those. */
static inline struct map_background backfill_split(uint64_t from_ns, uint64_t registered_ns)
{
    return (struct map_background){.from_ns = from_ns, .to_ns = registered_ns, .started_ns = registered_ns + 1};
}

static inline bool backfill_is_split(const struct map_background *self, uint64_t registered_ns)
{
    return self->to_ns == registered_ns && self->started_ns == registered_ns + 1;
}

/* Is it the backfill that has replaced the lambda's cursors, and has that been cancelled? */
static inline bool backfill_is_narrowed(const struct map_lambda *lambda, bool background)
{
    return lambda->former.narrowed &&
           (background ? backfill_is_split(&lambda->background, lambda->registered_ns) : !lambda->from_cancelled);
}

/* The marks of the events of a backfill in order, whose runs may build on each other. */
static inline uint32_t in_order_marks(const struct map_lambda *lambda)
{
    return RUN_ORIGIN_DATED | (lambda->former.registered_ns != 0 ? RUN_ORIGIN_BACKGROUND : 0);
}

/* As its user has given it: event times if it replaces, and else commit timestamps. */
static inline struct withdrawn_range backfill_shown_range(const struct map_background *self)
{
    return self->replace.phase != REPLACE_NONE ? replace_range(self)
                                               : (struct withdrawn_range){self->from_ns, self->to_ns};
}

#endif
