/* Reads the events that feeds have deferred back from their shards. */
#include <utlist.h>

#include "core/lambda/deferred.h"
#include "core/shard/reread.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/checkpoint.h"

void lambda_deferred__allow(struct node__feed *feed)
{
    const struct node *node = feed->lambdas->node;
    if (feed->triggers)
        return;
    const struct slice checkpoint =
        host_checkpoint(node->host, feed->group, author_feed(feed->cursor, feed->group, feed->epoch));
    lambda_feed_allow_deferring(feed->sink, feed->everywhere ? (struct slice){0} : checkpoint);
}

static bool reread(void *arg, struct key_backlog *backlog, size_t *steps)
{
    const struct node__feed *feed = arg;
    return host_feed_reread(feed->source, backlog, steps);
}

void lambda_deferred__wait(struct node__feed *feed)
{
    if (feed->waiting_prev == NULL)
        DL_APPEND2(feed->lambdas->waiting, feed, waiting_prev, waiting_next);
}

void lambda_deferred__refill(struct node__lambdas *self, bool room)
{
    self->refilling = false;
    for (struct node__feed *feed = self->waiting, *next; feed != NULL; feed = next) {
        if (!lambda_feed_refill(feed->sink, reread, feed))
            self->refilling = true;
        next = feed->waiting_next;
        if (room && lambda_feed_deferred_from(feed->sink) == 0) {
            DL_DELETE2(self->waiting, feed, waiting_prev, waiting_next);
            feed->waiting_prev = NULL;
        }
        if (room && !feed->background.read)
            host_feed_kick(feed->source);
    }
}
