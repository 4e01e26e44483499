/* A feed subtracts the events that its lambda takes from their tally, and reports the rest as missed. */
#include "core/shard/read/watch/tally.h"

#include <string.h>

#include "core/base/audit.h"
#include "core/shard/read/read__.h"

struct missed__tally *missed__find(const struct replica *self, const char *name, uint64_t registered_ns)
{
    for (struct missed__tally *tally = self->tallies; tally != NULL; tally = tally->next)
        if (strcmp(tally->lambda, name) == 0 && tally->registered_ns == registered_ns &&
            tally->ballot == self->paxos.ballot)
            return tally;
    return NULL;
}

void missed__attach(struct host__reader *feed)
{
    if (feed->feed.lambda != NULL && !feed->feed.unawaited)
        feed->tally = missed__find(feed->replica, feed->feed.lambda, feed->feed.after);
}

void missed__offered(struct host__reader *feed, const struct version *version)
{
    struct missed__tally *tally = feed->tally;
    if (version->revision < tally->from)
        return;
    for (uint32_t i = 0; i < tally->span_count; i++)
        if (version->revision <= tally->spans[i].end) {
            tally->spans[i].events -= tally->spans[i].events > 0;
            return;
        }
}

static bool are_ordered(const struct missed__tally *tally)
{
    uint64_t next = tally->from;
    for (uint32_t i = 0; i < tally->span_count; i++) {
        if (tally->spans[i].end < next)
            return false;
        next = tally->spans[i].end + 1;
    }
    return next <= tally->upto + 1;
}

void missed__passed(struct host__reader *feed)
{
    struct missed__tally *tally = feed->tally;
    uint64_t missed = 0;
    uint32_t passed = 0;
    for (; passed < tally->span_count && tally->spans[passed].end < feed->next_revision; passed++)
        missed += tally->spans[passed].events;
    AUDIT(passed == 0 || are_ordered(tally));
    tally->span_count -= passed;
    memmove(tally->spans, tally->spans + passed, tally->span_count * sizeof(tally->spans[0]));
    if (missed > 0 && feed->feed.missed != NULL)
        feed->feed.missed(feed->feed.arg, missed, true);
}

void missed__uncounted(struct host__reader *feed, uint64_t from, uint64_t upto)
{
    const struct missed__tally *tally = feed->tally;
    upto = upto < feed->behind_upto ? upto : feed->behind_upto;
    if (from > upto)
        return;
    uint64_t revisions = upto - from + 1;
    if (tally != NULL && tally->from <= upto && tally->upto >= from)
        revisions -= (tally->upto < upto ? tally->upto : upto) + 1 - (tally->from > from ? tally->from : from);
    AUDIT(revisions <= upto - from + 1);
    if (revisions > 0 && feed->feed.missed != NULL)
        feed->feed.missed(feed->feed.arg, revisions, false);
}
