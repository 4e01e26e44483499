/* What a shard's log says about wrong clocks: steps of the cluster time, which must not expire idempotency records, and
 * object times in the future, which must not affect other keys. Both begin with the first WIRE_COMMAND_CLOCK, so that
 * earlier entries give the same state as in earlier releases. */
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_timing.h"
#include "core/versions/readings/order.h"

#define CLOCK_FACT 'K'
#define AHEAD_FACT 'A'
#define ORDER_FACT 'Q'
#define LATE_FACT  'q'
/* A class's range is extended by this much, so that a sensor whose clock is ahead does not change the fact with each
 * put. */
#define AHEAD_SLACK_NS NS_PER_S

_Static_assert(sizeof(struct versions_ahead) == 1024 && sizeof(struct versions_late) == 16, "frozen layout");
_Static_assert(WIRE_OPERATIONS_MAX <= 1024, "a version in memory has ten bits for its operation, beside its class");

uint64_t machine_steps_noted(const struct machine *self)
{
    return self->clock.time;
}

static enum machine_order order_named(const struct wire_operation_view *view)
{
    if (view->operation->key_size != strlen(MACHINE_ORDER_KEY))
        return ORDER_UNTRACKED;
    return memcmp(view->key, MACHINE_COUNT_KEY, view->operation->key_size) == 0   ? ORDER_COUNTS_LATE
           : memcmp(view->key, MACHINE_ORDER_KEY, view->operation->key_size) == 0 ? ORDER_TRACKED
                                                                                  : ORDER_UNTRACKED;
}

bool machine_may_hide_late(const struct machine *self)
{
    const bool is_in_use = self->restorable_until == 0;
    return self->order != ORDER_COUNTS_LATE &&
           ((is_in_use && machine_may_have_late(self)) || self->restored.first != 0 || self->restored.cut != 0);
}

static void count_late(struct machine *self, const struct entry *entry, uint64_t since, struct facts *facts)
{
    self->late = (struct versions_late){.since = MIN(self->late.since ?: since, since), .until = entry->time};
    facts__add(facts, &(char){LATE_FACT}, 1, &self->late, sizeof(self->late));
    versions_set_late(self->versions, self->late);
}

void machine__late_restore(struct machine *self, const struct entry *entry, const struct version *made, uint32_t count,
                           struct facts *facts)
{
    uint64_t since = UINT64_MAX;
    for (uint32_t i = 0; i < count; i++)
        if ((made[i].flags & VERSION_LATE) != 0)
            since = MIN(since, MIN(version_late_since(&made[i]) ?: entry->time, entry->time));
    if (self->order == ORDER_COUNTS_LATE && since != UINT64_MAX)
        count_late(self, entry, since, facts);
}

void machine__clock_apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                          struct facts *facts)
{
    struct wire_operation_view view;
    size_t offset = 0;
    bool valid = wire_operation_next(command, &offset, &view);
    const enum machine_order order = valid ? order_named(&view) : ORDER_UNTRACKED;
    if (order == ORDER_COUNTS_LATE && machine_may_hide_late(self))
        count_late(self, entry, entry->time, facts);
    if (order != ORDER_UNTRACKED) {
        self->order = MAX(self->order, order);
        facts__add(facts, &(char){ORDER_FACT}, 1, &self->order, sizeof(self->order));
    }
    if (valid && view.operation->if_version != 0)
        self->clock = (struct clock_fact){.time = entry->time, .skipped = view.operation->if_version};
    self->tracks_ahead = true;
    facts__add(facts, &(char){CLOCK_FACT}, 1, &self->clock, sizeof(self->clock));
}

bool machine__clock_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status)
{
    char letter = *(const char *)name.data;
    if (name.size != 1 || (letter != CLOCK_FACT && letter != AHEAD_FACT && letter != ORDER_FACT && letter != LATE_FACT))
        return false;
    self->tracks_ahead = true;
    if (letter == CLOCK_FACT && value.size == sizeof(self->clock))
        memcpy(&self->clock, value.data, value.size);
    else if (letter == AHEAD_FACT && value.size == sizeof(self->ahead))
        memcpy(&self->ahead, value.data, value.size);
    else if (letter == LATE_FACT && value.size == sizeof(self->late))
        memcpy(&self->late, value.data, value.size);
    else if (letter == ORDER_FACT && value.size == 1)
        self->order = *(const uint8_t *)value.data;
    else
        *status = SLUICE_CORRUPT;
    return true;
}

uint64_t machine__expiry_time(const struct machine *self, uint64_t time)
{
    /* Once the window has passed since the report, every record from before the step is old enough anyway. */
    if (self->clock.time == 0 || time - self->clock.time >= MACHINE_ANSWER_KEPT_NS)
        return time;
    return time > self->clock.skipped ? time - self->clock.skipped : 0;
}

static uint32_t ahead_class(const struct version *version)
{
    if (version->object_time <= version->time)
        return 0;
    return 63 - (uint32_t)__builtin_clzll((version->object_time - version->time) | 2);
}

uint32_t machine__ahead_flags(const struct machine *self, const struct version *latest, const struct version *version)
{
    uint32_t own = self->tracks_ahead ? ahead_class(version) : 0, inherited = version_ahead_class(latest->flags);
    return (own > inherited ? own : inherited) << VERSION_AHEAD_SHIFT;
}

void machine__ahead_note(struct machine *self, const struct version *made, uint32_t count, struct facts *facts)
{
    bool changed = false;
    for (uint32_t i = 0; self->tracks_ahead && i < count; i++) {
        uint32_t class = ahead_class(&made[i]);
        uint64_t time = made[i].object_time;
        uint64_t *first = &self->ahead.classes[class].first, *last = &self->ahead.classes[class].last;
        if (class == 0 || (time >= *first && time <= *last))
            continue;
        if (*last == 0 || time < *first)
            *first = time;
        if (time > *last)
            *last = time > UINT64_MAX - AHEAD_SLACK_NS ? UINT64_MAX : time + AHEAD_SLACK_NS;
        changed = true;
    }
    if (!changed)
        return;
    facts__add(facts, &(char){AHEAD_FACT}, 1, &self->ahead, sizeof(self->ahead));
    versions_set_ahead(self->versions, &self->ahead);
}

static uint64_t after(uint64_t time, uint64_t span)
{
    return time > UINT64_MAX - span ? UINT64_MAX : time + span;
}

/* The versions that a cut lacks may have led their commit timestamps too, up to the event time of one in order. A later
 * version with an earlier event time must not pass for the reading there. */
static bool note_order(struct machine *self, const struct wire_operation_view *view)
{
    const struct wire_restored *head = wire_restored(view);
    const struct version version = {.time = head->time, .object_time = view->operation->object_time};
    const uint32_t class = ahead_class(&version);
    uint64_t *first = &self->ahead.classes[class].first;
    if (class == 0 || (head->flags & WIRE_RESTORED_IN_ORDER) == 0 || version.object_time > head->cut ||
        *first <= head->time)
        return false;
    *first = head->time;
    return true;
}

void machine__ahead_restore(struct machine *self, const struct wire_command *command, struct facts *facts)
{
    struct wire_operation_view view;
    bool changed = false;
    for (size_t offset = 0; self->tracks_ahead && wire_operation_next(command, &offset, &view);) {
        const uint32_t lead = restored_lead(view.operation), class = lead & ORDER_CLASS;
        changed = note_order(self, &view) || changed;
        if (class == 0)
            continue;
        const uint64_t time = wire_restored(&view)->time, least = UINT64_C(1) << class;
        const uint64_t from = (lead & ORDER_NEAR) != 0 ? time : after(time, least);
        uint64_t *first = &self->ahead.classes[class].first, *last = &self->ahead.classes[class].last;
        *first = *last == 0 ? from : MIN(*first, from);
        *last = MAX(*last, after(after(time, least), least));
        changed = true;
    }
    if (!changed)
        return;
    facts__add(facts, &(char){AHEAD_FACT}, 1, &self->ahead, sizeof(self->ahead));
    versions_set_ahead(self->versions, &self->ahead);
}
