#include "core/shard/machine/machine_order.h"

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_timing.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/window_origin.h"

enum machine_order machine_order(const struct machine *self)
{
    return self->order;
}

/* Would the result have been on time if its pipeline had taken no time at all? */
static bool on_time_at_origin(const struct machine *self, const struct run_origin *origin, const struct version *next)
{
    return run_origin_is_window(origin) || next->object_time >= origin->time ||
           origin->time - next->object_time <= machine_key_lateness(self, (struct slice){next->key, next->key_size});
}

bool machine_came_late(const struct machine *self, const struct wire_command *command,
                       const struct wire_operation *operation, const struct version *made)
{
    if ((operation->flags & WIRE_OBJECT_TIME) == 0 || (made->flags & VERSION_LATE) != 0)
        return (made->flags & VERSION_DELAYED) == VERSION_LATE;
    const struct wire_run *run = wire_run_of(command);
    const struct slice key = {made->key, made->key_size};
    return machine_fixed_at(self, key, false, made->object_time) < made->time && !machine__announces(operation) &&
           machine_fixed_at(self, key, false, machine__affected_time(self, operation)) < made->time &&
           (wire_command_marks(command) & RUN_ORIGIN_AMENDS) == 0 &&
           (run == NULL || !on_time_at_origin(self, &run->origin, made));
}

enum sluice_status machine__mark_order(struct machine *self, const struct wire_run *run, const struct version *latest,
                                       struct version *next)
{
    if (self->order == ORDER_UNTRACKED)
        return SLUICE_OK;
    if ((next->flags & VERSION_LATE) == 0)
        return versions_mark_order(self->versions, latest, next);
    if (run != NULL && on_time_at_origin(self, &run->origin, next))
        next->flags |= VERSION_DELAYED;
    return SLUICE_OK;
}
