/* Connects the journal of calls to the lambda host, the feeds and clients. */
#include <stdlib.h>

#include "node/lambda/lambda_env.h"

void lambda_calls__report(void *arg, const struct call_report *report)
{
    struct node__lambdas *self = arg;
    call_journal_add(&self->calls, report);
}

void lambda_calls__missed(const struct node__feed *feed, const struct version *event, const struct run_origin *origin,
                          enum call_report_kind kind)
{
    const struct call_report report = {.kind = kind,
                                       .origin = *origin,
                                       .time = event->time,
                                       .shard = feed->group,
                                       .lambda = lambda_name(feed->lambda),
                                       .key = event->key,
                                       .key_size = event->key_size,
                                       .text = ""};
    if (lambda_placement(feed->lambda) != LAMBDA_ALL)
        call_journal_add(&feed->lambdas->calls, &report);
}

void lambda_calls__offering(const struct node__feed *feed, const struct version *event, const struct run_origin *origin)
{
    if (feed->upcoming == NULL && !wire_key_internal(event->key, event->key_size) &&
        !lambda_feed_accepts(feed->sink, event))
        lambda_calls__missed(feed, event, origin, CALL_FILTERED);
}

void lambda_calls__serve(struct node__lambdas *self, struct fabric_link *link, const struct wire_header *header,
                         const void *body)
{
    const struct map *map = node__map(self->node);
    char *text;
    call_journal_drain(&self->calls, host_time(self->node->host));
    const enum sluice_status status =
        call_journal_read(&self->calls, body, header->body_size, map == NULL ? 0 : map->epoch, &text);
    host_reply(self->node->host, link, header, status, 0, text, text == NULL ? 0 : strlen(text));
    free(text);
}
