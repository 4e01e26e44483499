/* When a leader proposes a WIRE_COMMAND_CLOCK (see machine_clock.c): before the first entry after a gap in the
 * timeline, and before the first write with an event time at its cluster level. A shard that hides late versions does
 * not wait for such a write. */
#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_order.h"
#include "protocol/backup/restored_order.h"

struct clock_command {
    struct wire_command command;
    struct wire_operation operation;
    [[gnu::nonstring]] char key[8];
};

static enum machine_order order_wanted(const struct replica *self)
{
    return self->host->level >= COUNTS_LATE_LEVEL ? ORDER_COUNTS_LATE : ORDER_TRACKED;
}

static bool queue_at(struct replica *self, uint32_t first, uint64_t skipped_ns)
{
    struct clock_command command = {
        .command = {.version = 1, .kind = WIRE_COMMAND_CLOCK, .operation_count = 1, .size = sizeof(command)},
        .operation = {.kind = WIRE_PUT,
                      .key_size = sizeof(command.key),
                      .size = sizeof(command.operation) + sizeof(command.key),
                      .if_version = skipped_ns},
    };
    memcpy(command.key, order_wanted(self) == ORDER_COUNTS_LATE ? MACHINE_COUNT_KEY : MACHINE_ORDER_KEY,
           sizeof(command.key));
    if (!replica__queue_own(self, &command, sizeof(command), ENTRY_COMMAND))
        return false;
    const struct host__queued last = self->queued[self->queued_count - 1];
    memmove(self->queued + first + 1, self->queued + first, (self->queued_count - 1 - first) * sizeof(last));
    self->queued[first] = last;
    return true;
}

void clock__leads(struct replica *self)
{
    if (self->machine == NULL)
        return;
    if (machine_steps_noted(self->machine) > self->clock_said_ns)
        self->clock_said_ns = machine_steps_noted(self->machine);
    self->order_said = MAX(self->order_said, machine_order(self->machine));
    if (order_wanted(self) == ORDER_COUNTS_LATE && machine_may_hide_late(self->machine))
        (void)queue_at(self, self->queued_count, 0); /* else the next write with an event time, or leader, does it */
}

/* The downtime of a restore is a gap too, and lasts until the store runs. */
static uint64_t latest_gap_end(const struct host *host, uint64_t now)
{
    const struct map_image *restore = &host->image.restore;
    if (restore->at_ns != 0 && restore->resumed_ns == 0)
        return now;
    return MAX(timeline_gap_end(&host->clocks.steady.timeline), restore->resumed_ns);
}

void clock__before_proposing(struct replica *self, uint32_t first)
{
    struct host *host = self->host;
    if (self->machine == NULL || self->paxos.role != PAXOS_LEADER)
        return;
    hlc_merge(&host->clock, paxos_time_floor(&self->paxos));
    uint64_t now = host__turn_wall(host), gap_end = latest_gap_end(host, now), skipped = 0;
    bool switches = self->event_time_seen && self->order_said < order_wanted(self);
    self->event_time_seen = false;
    if (gap_end > self->clock_said_ns) {
        struct timeline timeline;
        clock__timeline(host, &timeline);
        uint64_t kept_from = timeline_before(&timeline, now, MACHINE_ANSWER_KEPT_NS);
        skipped = kept_from >= gap_end || now - kept_from < MACHINE_ANSWER_KEPT_NS
                      ? 0
                      : now - kept_from - MACHINE_ANSWER_KEPT_NS;
    }
    if (skipped != 0 || switches) {
        if (!queue_at(self, first, skipped))
            return;
        self->order_said = MAX(self->order_said, order_wanted(self));
    }
    self->clock_said_ns = gap_end > self->clock_said_ns ? gap_end : self->clock_said_ns;
}

static bool needs_command(const struct wire_command *command, const struct wire_operation_view *view)
{
    if (command->kind == WIRE_COMMAND_RESTORE)
        return restored_lead(view->operation) != 0 || view->operation->object_time != wire_restored(view)->time;
    return (view->operation->flags & WIRE_OBJECT_TIME) != 0;
}

void clock__note_write(struct replica *self, const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (self->order_said >= order_wanted(self) || !machine_makes_versions(command))
        return;
    while (!self->event_time_seen && wire_operation_next(command, &offset, &view))
        self->event_time_seen = needs_command(command, &view);
}
