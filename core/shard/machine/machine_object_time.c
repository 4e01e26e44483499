/* Which versions are on the object clock. A pool's lateness stands in its shards' logs, put there by their leaders: so
 * every replica judges an object time by what held when its entry was ordered, whichever cluster map it has itself.
 * The same holds for the progress of its sources, and for a shared pool's own lateness. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_timing.h"
#include "protocol/bulk.h"

#define HOST_FACT   "T" /* the host's struct machine_lateness */
#define TIMING_FACT 't' /* followed by the timing's index */

static uint64_t before(uint64_t time, uint64_t span)
{
    return time > span ? time - span : 0;
}

/* Object times below this are late in an entry of that time. What was promised under an earlier lateness is kept: an
 * answer that was fixed stays what it was, however long the new one is. */
static uint64_t bound(const struct machine_timing *self, uint64_t time)
{
    const struct machine_lateness *lateness = &self->fact.lateness;
    const uint64_t own = lateness->lateness == 0 ? 0 : before(time, lateness->lateness);
    return MAX(MAX(own, lateness->floor), self->fact.passed.floor);
}

static uint64_t fixed_by_lateness(const struct machine_lateness *self, uint64_t object_time)
{
    if (object_time < self->floor)
        return self->since;
    if (self->lateness == 0 || object_time > UINT64_MAX - self->lateness)
        return UINT64_MAX;
    return MAX(object_time + self->lateness, self->since);
}

static uint64_t fixed_at(const struct machine_timing *self, uint64_t object_time)
{
    uint64_t time = fixed_by_lateness(&self->fact.lateness, object_time);
    if (object_time >= self->fact.passed.floor)
        return time;
    for (size_t i = 0; i < TIMING_STEPS; i++)
        if (object_time < self->steps[i].floor)
            time = MIN(time, self->steps[i].time);
    return MIN(time, self->fact.passed.time);
}

static const struct machine_timing *timing_at(const struct machine *self, size_t index)
{
    return index == 0 ? &self->timing : &self->shared_timings[index - 1];
}

/* With `is_folder`, a timing for exactly this prefix matches too. */
static const struct machine_timing *innermost(const struct machine *self, struct slice key, bool is_folder)
{
    const struct machine_timing *found = &self->timing;
    for (size_t i = 0; i < self->shared_timing_count; i++) {
        const struct machine_timing *each = &self->shared_timings[i];
        const size_t end = each->prefix_size;
        if (end > found->prefix_size &&
            (key.size > end ? ((const char *)key.data)[end] == '/' : is_folder && key.size == end) &&
            memcmp(key.data, each->fact.prefix, end) == 0)
            found = each;
    }
    return found;
}

uint64_t machine_key_lateness(const struct machine *self, struct slice key)
{
    return innermost(self, key, false)->fact.lateness.lateness;
}

bool machine_timing(const struct machine *self, struct slice prefix, struct wire_passed *out)
{
    const struct machine_timing *timing = innermost(self, prefix, true);
    *out = (struct wire_passed){timing->fact.lateness.lateness, timing->fact.passed.floor, timing->fact.passed.time};
    return timing->prefix_size == prefix.size;
}

bool machine_may_have_late(const struct machine *self)
{
    return self->shared_timing_count > 0 || fixed_at(&self->timing, 0) != UINT64_MAX;
}

uint64_t machine_fixed_at(const struct machine *self, struct slice key, bool is_prefix, uint64_t object_time)
{
    uint64_t time = fixed_at(innermost(self, key, false), object_time);
    for (size_t i = 0; is_prefix && i < self->shared_timing_count; i++) {
        const struct machine_timing *each = &self->shared_timings[i];
        if (each->prefix_size >= key.size && (key.size == 0 || memcmp(each->fact.prefix, key.data, key.size) == 0))
            time = MAX(time, fixed_at(each, object_time));
    }
    return time;
}

uint64_t machine_written(const struct machine *self)
{
    return self->written;
}

bool machine__announces(const struct wire_operation *operation)
{
    return (wire_is_bulk(operation) && bulk_condition_of(operation).backfill) ||
           ((operation->flags & WIRE_MIRRORED) != 0 && (operation->if_version & MIRRORED_ON_TIME) != 0);
}

uint32_t machine__object_time_flags(const struct machine *self, const struct version *latest, const struct entry *entry,
                                    const struct wire_operation *operation)
{
    if ((operation->flags & WIRE_OBJECT_TIME) == 0)
        return latest->flags & VERSION_OBJECT_TIME;
    if (machine__announces(operation))
        return VERSION_OBJECT_TIME;
    const struct slice key = {operation + 1, operation->key_size};
    const uint64_t earliest = bound(innermost(self, key, false), entry->time);
    const bool late = operation->object_time < earliest && machine__affected_time(self, operation) < earliest;
    return VERSION_OBJECT_TIME | (late ? VERSION_LATE : 0u);
}

/* NULL: no memory. */
static struct machine_timing *ensure(struct machine *self, size_t index)
{
    if (index > self->shared_timing_count) {
        struct machine_timing *grown = reallocarray(self->shared_timings, index, sizeof(*grown));
        if (grown == NULL)
            return NULL;
        memset(grown + self->shared_timing_count, 0, (index - self->shared_timing_count) * sizeof(*grown));
        self->shared_timings = grown;
        self->shared_timing_count = index;
    }
    return (struct machine_timing *)(uintptr_t)timing_at(self, index);
}

bool machine__timing_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status)
{
    const uint8_t *bytes = name.data;
    const size_t head = offsetof(struct timing_fact, prefix);
    if (bytes[0] == HOST_FACT[0] && value.size == sizeof(self->timing.fact.lateness))
        memcpy(&self->timing.fact.lateness, value.data, value.size);
    if (bytes[0] != TIMING_FACT || name.size != 2)
        return bytes[0] == HOST_FACT[0];
    if (value.size < head || value.size > head + SHARED_PREFIX_BYTES_MAX || (value.size == head) != (bytes[1] == 0)) {
        *status = SLUICE_CORRUPT;
        return true;
    }
    struct machine_timing *timing = ensure(self, bytes[1]);
    if (timing == NULL) {
        *status = SLUICE_MEMORY;
        return true;
    }
    const struct machine_lateness host = self->timing.fact.lateness;
    memcpy(&timing->fact, value.data, value.size);
    timing->prefix_size = value.size - head;
    self->timing.fact.lateness = host;
    return true;
}

enum sluice_status machine__lateness_apply(struct machine *self, const struct entry *entry,
                                           const struct wire_command *command, struct facts *facts)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (!wire_operation_next(command, &offset, &view) || view.operation->value_size > SHARED_PREFIX_BYTES_MAX)
        return SLUICE_OK;
    const struct slice prefix = {view.value, view.operation->value_size};
    const struct machine_timing *around = innermost(self, prefix, true);
    const bool is_new = around->prefix_size != prefix.size, passes = (view.operation->flags & WIRE_OBJECT_TIME) != 0;
    const uint64_t floor = passes ? MIN(view.operation->object_time, entry->time) : bound(around, entry->time);
    if (is_new   ? passes || self->shared_timing_count == UINT8_MAX
        : passes ? floor <= around->fact.passed.floor
                 : view.operation->if_version == around->fact.lateness.lateness)
        return SLUICE_OK;

    const size_t index = is_new                    ? self->shared_timing_count + 1
                         : around == &self->timing ? 0
                                                   : (size_t)(around - self->shared_timings) + 1;
    struct machine_timing *timing = ensure(self, index);
    if (timing == NULL)
        return SLUICE_MEMORY;
    if (is_new)
        memcpy(timing->fact.prefix, prefix.data, timing->prefix_size = prefix.size);
    if (passes)
        timing->steps[timing->step_count++ % TIMING_STEPS] = timing->fact.passed =
            (struct timing_step){floor, entry->time};
    else
        timing->fact.lateness = (struct machine_lateness){view.operation->if_version, floor, entry->time};
    if (index == 0 && !passes)
        facts__add(facts, HOST_FACT, 1, &timing->fact.lateness, sizeof(timing->fact.lateness));
    else
        facts__add(facts, (uint8_t[]){TIMING_FACT, (uint8_t)index}, 2, &timing->fact,
                   offsetof(struct timing_fact, prefix) + timing->prefix_size);
    return SLUICE_OK;
}
