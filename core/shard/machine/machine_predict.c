#include "core/shard/machine/machine_predict.h"

#include "core/shard/machine/machine__.h"

/* Mirrors the checks of apply_write in machine.c. */
bool machine_will_evaluate(const struct machine *self, const struct entry *entry, const struct wire_command *command,
                           uint32_t before)
{
    struct machine_outcome outcome;
    if (command->deadline != 0 && entry->time > command->deadline)
        return false;
    if (self->answer_count + before >= MACHINE_ANSWERS_MAX || self->session_count + before >= MACHINE_SESSIONS_MAX ||
        (self->dedup.time == 0 && self->keyed_count + before >= MACHINE_IDEMPOTENCY_MAX))
        return false;
    return !answers__replay(self, command, &outcome) &&
           idempotency__replay(self, command, &outcome) == SLUICE_NOT_FOUND;
}

bool machine_latest_number(const struct machine *self, struct slice key, uint64_t *number, bool *live)
{
    struct version latest;
    enum sluice_status status = versions_latest(self->versions, key, false, &latest);
    if (status != SLUICE_OK) {
        *number = machine__first_number(self, key) - 1;
        *live = false;
        return status == SLUICE_NOT_FOUND;
    }
    *number = latest.version;
    *live = (latest.flags & VERSION_TOMBSTONE) == 0;
    version_release(&latest);
    return true;
}

uint32_t machine_late_flag(const struct machine *self, const struct entry *entry,
                           const struct wire_operation *operation)
{
    static const struct version none;
    return machine__object_time_flags(self, &none, entry, operation) & VERSION_LATE;
}
