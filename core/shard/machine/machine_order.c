#include "core/shard/machine/machine_order.h"

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_timing.h"
#include "core/versions/readings/backdated.h"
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

/* A condition builds on the current value. Bulk writes, mirrors and runs have compared their puts with it already. */
bool machine_may_backdate(const struct machine *self, const struct wire_command *command,
                          const struct wire_operation_view *view)
{
    const struct wire_operation *put = view->operation;
    const uint32_t ignored = WIRE_TENTATIVE | (wire_is_pipelined(put) ? WIRE_BULK : 0);
    return (put->flags & ~ignored) == WIRE_OBJECT_TIME && put->kind == WIRE_PUT && self->order == ORDER_COUNTS_LATE &&
           command->kind == WIRE_COMMAND_WRITE &&
           (wire_run_of(command) != NULL ? put->if_version == WINDOW_PUT_BY_TIME
                                         : put->if_version != WIRE_PUT_CURRENT) &&
           !wire_key_internal(view->key, put->key_size) &&
           !type_is_video_frame(view->content_type, put->content_type_size);
}

enum sluice_status machine__check_backdated(const struct machine *self, const struct wire_command *command,
                                            const struct wire_operation_view *view, bool *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    struct version current;
    *out = false;
    if (!machine_may_backdate(self, command, view))
        return SLUICE_OK;
    enum sluice_status status = versions_peek(self->versions, key, &current);
    if (status == SLUICE_OK)
        status = versions_to_current(self->versions, key, false, &current);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    *out = (current.flags & VERSION_TOMBSTONE) == 0 &&
           backdates_put(view->operation->object_time, current.object_time, current.time);
    version_release(&current);
    return SLUICE_OK;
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
