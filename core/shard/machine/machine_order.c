#include "core/shard/machine/machine_order.h"

#include "core/shard/machine/machine__.h"
#include "protocol/lambda/window_origin.h"

bool machine_tracks_order(const struct machine *self)
{
    return self->tracks_order;
}

/* Would the result have been on time if its pipeline had taken no time at all? */
static bool on_time_at_origin(const struct machine *self, const struct run_origin *origin, uint64_t object_time)
{
    return run_origin_is_window(origin) || object_time >= origin->time ||
           origin->time - object_time <= self->lateness.lateness;
}

enum sluice_status machine__mark_order(struct machine *self, const struct wire_run *run, const struct version *latest,
                                       struct version *next)
{
    if (!self->tracks_order)
        return SLUICE_OK;
    if ((next->flags & VERSION_LATE) == 0)
        return versions_mark_order(self->versions, latest, next);
    if (run != NULL && on_time_at_origin(self, &run->origin, next->object_time))
        next->flags |= VERSION_DELAYED;
    return SLUICE_OK;
}
