/* Reads by the object clock. What it shows at a time is fixed once only a late write can be put there; the pool's
 * lateness tells when that is. Until then the answer is what is known, and says that it may change. */
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_timing.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/superseded.h"
#include "core/shard/write/lateness.h"

/* The latest object time that the answer depends on; false: on none. */
static bool reaches(const struct query *query, uint64_t *until)
{
    const bool history = query_has_span(query);
    *until = history ? query->time_to : query->at;
    return history || query->timed;
}

static uint64_t as_of(const struct query *query)
{
    if (!query_has_span(query))
        return query->known;
    return query->timed ? query->at : UINT64_MAX;
}

bool object_time__reads_present(const struct query *query)
{
    return query->by_event_time && as_of(query) == UINT64_MAX;
}

static uint64_t fixed_at(const struct replica *self, const struct query *query, uint64_t until)
{
    return machine_fixed_at(self->machine, query->key, query->kind == QUERY_LIST, until);
}

bool object_time__awaits_progress(struct replica *self, const struct wire_header *header, const struct query *query)
{
    uint64_t until;
    return query->by_event_time && (header->flags & WIRE_FLAG_STABLE) == 0 && reaches(query, &until) &&
           fixed_at(self, query, until) > replica__closed_time(self) &&
           lateness__pass(self, query->key, query->kind == QUERY_LIST, until) && as_of(query) == UINT64_MAX;
}

bool object_time__waits(struct replica *self, const struct wire_header *header, const struct query *query,
                        uint64_t *closed)
{
    uint64_t until;
    struct host *host = self->host;
    *closed = as_of(query);
    if (*closed != UINT64_MAX)
        return true;
    if (!reaches(query, &until) || (header->flags & WIRE_FLAG_STABLE) != 0)
        return false;
    *closed = fixed_at(self, query, until);
    return *closed <= hlc_now(&host->clock, host__turn_wall(host));
}

uint32_t object_time__reply_flags(struct replica *self, const struct wire_header *header, const struct query *query)
{
    uint64_t until, known = as_of(query);
    if (!query->by_event_time || !reaches(query, &until))
        return 0;
    if (known == UINT64_MAX)
        known = replica__closed_time(self);
    else if (query->cut.applies && query->cut.time < known)
        known = query->cut.time; /* the origin's cut hides most later versions */
    uint64_t fixed = fixed_at(self, query, until);
    if ((header->flags & WIRE_FLAG_STABLE) != 0 && machine_restorable(self->machine, fixed))
        return 0;
    return fixed != UINT64_MAX && fixed <= known ? WIRE_FLAG_CLOSED : 0;
}

enum sluice_status object_time__history(struct replica *self, const struct query *query, bool values,
                                        versions_visit visit, void *arg)
{
    const struct versions_timeline span = {
        .from = query->time_from,
        .to = query->time_to,
        .behind = query->history.behind,
        .known = superseded__known(query),
        .descending = query->history.descending,
        .values = values,
        /* A lambda's read has a cut, so its result cannot change. Without a lateness, no version is delayed. */
        .delayed = query->cut.applies && machine_may_have_late(self->machine),
    };
    return versions_object_history(self->versions, query->key, &span, visit, arg);
}
