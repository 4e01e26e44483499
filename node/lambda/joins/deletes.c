/* A delete of a key without a value stores nothing. If a late result then gives the key a value, the events after it
 * must send their deletes again.
 *
 * The first such delete ends the value, but which event has it is unknown. Each round therefore takes a slice of the
 * time after the change, twice as long as the one before, until the key has another version. */
#include <sys/param.h>

#include "node/lambda/joins/follower__.h"

constexpr uint64_t FIRST_SLICE_NS = NS_PER_S;

bool follower__next_slice(struct follower *self, struct change *change, struct span *out, bool *stays)
{
    struct neighbor own, next;
    *out = (struct span){1, 0, change->time};
    *stays = false;
    if (!follower__neighbor(self, change->key, change->from + 1, true, &own))
        return false;
    if (own.time == 0 || own.is_deleted)
        return true;
    if (!follower__neighbor(self, change->key, change->from, false, &next))
        return false;
    const uint64_t end = next.time != 0 ? next.time : follower__present(self, change);
    /* A delete that was retracted may have made that of another event with the same time unnecessary. */
    out->from = change->to == change->from && own.time < change->from ? change->from : change->to + 1;
    out->to = MIN(end, change->to + MAX(FIRST_SLICE_NS, change->to - change->from));
    change->to = MAX(change->to, out->to);
    *stays = out->to < end;
    return true;
}
