/* Tells retention the oldest parked event of a feed, so that a replay finds its version.
 *
 * The records of parked events lie in other shards, and their keys have the revision. A feed lists them when retention
 * first asks, and again from time to time while it has any. It learns at once of the events that it parks itself. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "node/lambda/lambda_env.h"
#include "protocol/lambda/parked.h"

#define PAUSE_NS     (2 * NS_PER_S)
#define PAUSE_FACTOR 100U /* a listing of several pages takes at most this part of the time */

struct parked_listing {
    struct inner_call call;
    struct sluice_client *client;
    atomic_bool released; /* by the feed or by the client's thread; the second one frees it */
    char prefix[sizeof(PARKED_PREFIX) + LAMBDA_NAME_BYTES_MAX + 40];
    uint64_t from;   /* earlier revisions are beyond saving */
    uint64_t oldest; /* the result; 0: the listing has failed */
    uint64_t started_ns, paging_ns;
};

static void release(struct parked_listing *self)
{
    if (self != NULL && atomic_exchange(&self->released, true))
        free(self);
}

static void list_page(struct parked_listing *self, const char *cursor);

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct parked_listing *self = arg;
    const size_t skipped = strlen(self->prefix);
    for (size_t i = 0; answer->status == SLUICE_OK && i < answer->object_count; i++) {
        const struct sluice_object *record = &answer->objects[i];
        char rest[24];
        (void)snprintf(rest, sizeof(rest), "%.*s", (int)(record->key_size - skipped), record->key + skipped);
        const uint64_t revision = strtoull(rest, NULL, 10);
        if (revision >= self->from)
            self->oldest = MIN(self->oldest, revision);
    }
    if (answer->status == SLUICE_OK && answer->cursor != NULL) {
        self->paging_ns = clock_monotonic_ns() - self->started_ns;
        list_page(self, answer->cursor);
        return;
    }
    if (answer->status != SLUICE_OK)
        self->oldest = 0;
    release(self);
}

static void list_page(struct parked_listing *self, const char *cursor)
{
    const struct sluice_list list = {
        .call.admin = true, .prefix = self->prefix, .prefix_size = strlen(self->prefix), .cursor = cursor};
    sluice_list(self->client, &list, on_page, self);
}

static void start(struct sluice_client *client, struct inner_call *call)
{
    struct parked_listing *self = call->arg;
    self->client = client;
    list_page(self, NULL);
}

static void begin_listing(struct node__feed *feed, uint64_t from)
{
    struct parked_listing *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return;
    self->call = (struct inner_call){.start = start, .arg = self};
    self->from = MAX(from, 1);
    self->oldest = UINT64_MAX;
    self->started_ns = clock_monotonic_ns();
    (void)snprintf(self->prefix, sizeof(self->prefix), PARKED_PREFIX "%s/%u.%llu.", lambda_name(feed->lambda),
                   feed->group, (unsigned long long)feed->epoch);
    if (!inner_post(feed->lambdas->inner, &self->call)) {
        free(self);
        return;
    }
    feed->parked.listing = self;
    feed->parked.unlisted = UINT64_MAX;
}

static void finish_listing(struct node__feed *feed)
{
    const struct parked_listing *listing = feed->parked.listing;
    if (listing->oldest != 0)
        feed->parked.oldest = MIN(listing->oldest, feed->parked.unlisted);
    feed->parked.due_ns = clock_monotonic_ns() + MAX(PAUSE_NS, PAUSE_FACTOR * listing->paging_ns);
    release(feed->parked.listing);
    feed->parked.listing = NULL;
}

/* The live feed also holds what a background backfill has parked, because it outlasts that. */
static struct node__feed *collect(struct node__feed *feed)
{
    const uint64_t revision = lambda_feed_take_parked(feed->sink);
    struct node__feed *live = feed->background.started_ns == 0 ? feed : feed->lambdas->feeds;
    while (live != NULL && (live->background.started_ns != 0 || live->group != feed->group ||
                            lambda_name(live->lambda) != lambda_name(feed->lambda)))
        live = live->next;
    if (live != NULL && revision != 0) {
        live->parked.oldest = MIN(live->parked.oldest, revision);
        live->parked.unlisted = MIN(live->parked.unlisted, revision);
    }
    return live;
}

uint64_t lambda_parked__oldest(void *arg, uint64_t from)
{
    struct node__feed *feed = collect(arg);
    if (feed == NULL)
        return 0;
    if (feed->parked.listing != NULL && atomic_load(&feed->parked.listing->released))
        finish_listing(feed);
    if (feed->parked.listing == NULL && feed->parked.oldest != UINT64_MAX &&
        clock_monotonic_ns() >= feed->parked.due_ns)
        begin_listing(feed, from);
    return feed->parked.oldest;
}

void lambda_parked__stop(struct node__feed *feed)
{
    (void)collect(feed);
    release(feed->parked.listing);
    feed->parked.listing = NULL;
}
