/* The event of a batch that a handler works for. Its reads have that event's cut, and its writes belong to it. The same
 * code serves the node and a sandboxed process. */
#ifndef LAMBDA_MEMBERS_INTERNAL_H
#define LAMBDA_MEMBERS_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "protocol/lambda/batches.h"

/* `member` is as in protocol/lambda/batches.h. One that the run does not have means the whole batch. */
void lambda__member_select(struct sluice_context *context, uint32_t member);
/* The same before a callback, for which host->for_event then returns to this member. */
static inline void lambda__member_enter(struct sluice_context *context, uint32_t member)
{
    if (context->member == 0)
        return;
    lambda__member_select(context, member);
    context->callback_member = context->member;
}
/* Sets context->join for the selected event, or to the latest cut of all. */
void lambda__member_join(struct sluice_context *context);

/* For struct sluice_host. */
int lambda__for_event(struct sluice_context *context, const struct sluice_event *event);
/* Gives the run's writes that have no event time that of their event. It blocks if one is a delete. */
void lambda__members_date(struct sluice_context *context);

#endif
