/* Which versions are on the object clock. A pool's lateness stands in its shards' logs, put there by their leaders: so
 * every replica judges an object time by what held when its entry was ordered, whichever cluster map it has itself. */
#include <string.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "protocol/bulk.h"

static uint64_t before(uint64_t time, uint64_t span)
{
    return time > span ? time - span : 0;
}

/* Object times below this are late in an entry of that time. What was promised under an earlier lateness is kept: an
 * answer that was fixed stays what it was, however long the new one is. */
static uint64_t bound(const struct machine_lateness *self, uint64_t time)
{
    uint64_t own = self->lateness == 0 ? 0 : before(time, self->lateness);
    return own > self->floor ? own : self->floor;
}

uint64_t machine_lateness(const struct machine *self)
{
    return self->lateness.lateness;
}

uint64_t machine_fixed_at(const struct machine *self, uint64_t object_time)
{
    const struct machine_lateness *lateness = &self->lateness;
    if (object_time < lateness->floor)
        return lateness->since;
    if (lateness->lateness == 0 || object_time > UINT64_MAX - lateness->lateness)
        return UINT64_MAX;
    uint64_t at = object_time + lateness->lateness;
    return at > lateness->since ? at : lateness->since;
}

uint32_t machine__object_time_flags(const struct machine *self, const struct version *latest, const struct entry *entry,
                                    const struct wire_operation *operation)
{
    if ((operation->flags & WIRE_OBJECT_TIME) == 0)
        return latest->flags & VERSION_OBJECT_TIME;
    if (wire_is_bulk(operation) && bulk_condition_of(operation).backfill)
        return VERSION_OBJECT_TIME;
    const uint64_t earliest = bound(&self->lateness, entry->time);
    const bool late = operation->object_time < earliest && machine__affected_time(self, operation) < earliest;
    return VERSION_OBJECT_TIME | (late ? VERSION_LATE : 0u);
}

void machine__lateness_load(struct machine *self, struct slice value)
{
    if (value.size == sizeof(self->lateness))
        memcpy(&self->lateness, value.data, sizeof(self->lateness));
}

void machine__lateness_apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                             struct facts *facts)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (!wire_operation_next(command, &offset, &view) || view.operation->if_version == self->lateness.lateness)
        return;
    self->lateness = (struct machine_lateness){
        .lateness = view.operation->if_version, .floor = bound(&self->lateness, entry->time), .since = entry->time};
    facts__add(facts, "T", 1, &self->lateness, sizeof(self->lateness));
}
