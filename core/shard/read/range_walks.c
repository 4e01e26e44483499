#include "core/shard/read/range_walks.h"
#include "core/shard/read/read__.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/shard/machine/machine_timing.h"
#include "core/versions/step.h"

#define WALKS_MAX     16u
#define IDLE_NS       (5 * NS_PER_S)
#define DISPLACED_NS  (50 * NS_PER_MS) /* a walk that is idle for so long makes way for a new one */
#define SHORT_LOG     4096u            /* entries in memory */
#define SHORT_BOUNDED 16u              /* the same with bounds of event time */

bool range_walks__wants_key(const struct query *query, bool internal, struct slice key)
{
    const struct range_filter filter = query->range.filter;
    if (!internal && wire_key_internal(key.data, key.size))
        return false;
    return (range_filter_is_exact(&filter) ? key.size == query->key.size : key.size >= query->key.size) &&
           memcmp(key.data, query->key.data, query->key.size) == 0;
}

bool range_walks__backs_up(const struct query *query)
{
    return query->range.with_held || (query->skips_purged && !query->range.skips_purged_later && !query->cut.applies);
}

static bool wants_key(void *arg, struct slice key)
{
    const struct range_walk *self = arg;
    return range_walks__wants_key(&self->query, self->internal, key);
}

static bool wants(void *arg, const struct version *version)
{
    const struct range_walk *self = arg;
    return ((version->flags & VERSION_RESTORED) != 0) == (self->query.range.restored) &&
           read__labels_match(&self->query, version);
}

static bool is_same_text(struct slice a, struct slice b)
{
    return a.size == b.size && memcmp(a.data, b.data, a.size) == 0;
}

static bool selects_the_same(const struct query *a, const struct query *b)
{
    return a->values == b->values && a->range.restored == b->range.restored && is_same_text(a->key, b->key) &&
           is_same_text(a->labels, b->labels) && range_walks__backs_up(a) == range_walks__backs_up(b) &&
           memcmp(&a->range.filter, &b->range.filter, sizeof(a->range.filter)) == 0;
}

struct range_walk *range_walks__find(struct replica *replica, const struct query *query, bool internal)
{
    const struct walk_place from = {query->range.revision, query->range.operation, query->time_from};
    struct range_walk *best = NULL;
    for (struct range_walk *walk = replica->range_walks; walk != NULL; walk = walk->next)
        if (walk->internal == internal && selects_the_same(&walk->query, query) && from.time >= walk->query.time_from &&
            from.time <= walk->reached && from.revision <= index_walk_end(walk->index) &&
            index_walk_has(walk->index, from) && (best == NULL || walk->reached > best->reached))
            best = walk;
    if (best != NULL) {
        best->used_ns = host__turn(replica->host);
        index_walk_rewind(best->index);
    }
    return best;
}

static void drop(struct range_walk **at)
{
    struct range_walk *walk = *at;
    *at = walk->next;
    index_walk_destroy(walk->index);
    free(walk);
}

/* A walk that is in use stays, or none might ever get far enough to answer. */
static bool make_room(struct replica *replica)
{
    const struct host *host = replica->host;
    struct range_walk **oldest = &replica->range_walks;
    uint32_t count = 0;
    for (struct range_walk **at = oldest; *at != NULL; at = &(*at)->next, count++)
        if ((*at)->used_ns <= (*oldest)->used_ns)
            oldest = at;
    ASSERT(count <= WALKS_MAX);
    const bool crowded = count == WALKS_MAX || (count > 0 && host->walk_budget.bytes > host->walk_budget.bytes_max / 2);
    if (!crowded || (*oldest)->used_ns + DISPLACED_NS > host__turn(host))
        return count < WALKS_MAX;
    drop(oldest);
    return true;
}

/* Restored versions are older than the log, which spares the other run a look at each of them. */
static uint64_t log_begins(struct versions *versions)
{
    struct entry first;
    uint64_t revision = 0;
    if (versions_next(versions, 1, &revision) != SLUICE_OK || versions_header(versions, revision, &first) != SLUICE_OK)
        return 0;
    return first.time;
}

static struct walk_options options_of(struct replica *replica, struct range_walk *walk)
{
    const struct query *query = &walk->query;
    const struct range_filter filter = query->range.filter;
    const bool restored = query->range.restored;
    const uint64_t begins =
        !restored && machine_restored(replica->machine)->first != 0 ? log_begins(replica->versions) : 0;
    /* A client starts each of its own pages by time, so it goes back by at most one page and one entry. */
    return (struct walk_options){.time_from = MAX(query->time_from, begins),
                                 .object_from = filter.object_from,
                                 .object_to =
                                     filter.object_to == 0 && filter.object_from != 0 ? UINT64_MAX : filter.object_to,
                                 .late = restored || machine_may_have_late(replica->machine),
                                 .exact = range_filter_is_exact(&filter),
                                 .values = query->values,
                                 .behind_holds = range_walks__backs_up(query),
                                 .rewind_max = RANGE_WALK_STEPS_MAX + WIRE_OPERATIONS_MAX,
                                 .budget = &replica->host->walk_budget,
                                 .wants_key = wants_key,
                                 .wants = wants,
                                 .arg = walk};
}

struct range_walk *range_walks__start(struct replica *replica, const struct query *query, bool internal,
                                      uint64_t revision)
{
    const struct range_filter filter = query->range.filter;
    const uint32_t most = range_filter_is_bounded(&filter) ? SHORT_BOUNDED : SHORT_LOG;
    if (!versions_on_disk_only(replica->versions, revision) &&
        revision + MIN(most, replica->host->options.scan_keys_max) > versions_applied(replica->versions, NULL))
        return NULL;
    struct range_walk *self = make_room(replica) ? malloc(sizeof(*self) + query_texts_size(query)) : NULL;
    if (self == NULL)
        return NULL;
    *self = (struct range_walk){.next = replica->range_walks,
                                .first = query->range.revision == 0 && !query->range.restored ? revision : 1,
                                .reached = query->time_from,
                                .used_ns = host__turn(replica->host),
                                .internal = internal};
    self->query = query_copy(query, self->texts);
    (void)versions_applied(replica->versions, &self->end_time);
    const struct walk_options options = options_of(replica, self);
    self->index = versions_deferred(replica->versions) ? NULL : index_walk_create(replica->versions, &options);
    if (self->index == NULL) {
        free(self);
        return NULL;
    }
    index_walk_add_prefix(self->index, query->key);
    replica->range_walks = self;
    return self;
}

void range_walks__expire(struct replica *replica, uint64_t now)
{
    for (struct range_walk **at = &replica->range_walks; *at != NULL;)
        if ((*at)->used_ns + IDLE_NS <= now)
            drop(at);
        else
            at = &(*at)->next;
}
