/* When a shard's leader proposes WIRE_COMMAND_DEDUP: see idempotency.h. */
#include "core/shard/common/common__.h"
#include "core/shard/machine/idempotency.h"
#include "core/versions/dedup/dedup.h"

#define ASK_AGAIN_NS NS_PER_S

struct dedup_command {
    struct wire_command command;
    struct wire_operation operation;
    char key[8]; /* every operation has one */
};

/* Only entries move the table's clock, and a volatile shard's keys take memory from all others until they expire. */
static bool idle_with_keys(struct replica *self)
{
    uint64_t time = 0;
    (void)versions_applied(self->versions, &time);
    return self->memory_only && self->host->clock.last > time + IDEMPOTENCY_STEP_NS && dedup_bytes(self->versions) > 0;
}

void idempotency__lead(struct replica *self)
{
    static const struct dedup_command command = {
        .command = {.version = 1, .kind = WIRE_COMMAND_DEDUP, .operation_count = 1, .size = sizeof(command)},
        .operation = {.kind = WIRE_PUT,
                      .key_size = sizeof(command.key),
                      .size = sizeof(command.operation) + sizeof(command.key)},
        .key = {'d', 'e', 'd', 'u', 'p', '.', 'o', 'n'},
    };
    struct host *host = self->host;
    if (!self->leading || self->machine == NULL ||
        (!idempotency__outgrown(self->machine, host->options.dedup_from) && !idle_with_keys(self)))
        return;
    uint64_t now = host__turn(host);
    if ((self->dedup_asked_ns != 0 && now < self->dedup_asked_ns + ASK_AGAIN_NS) || !replica__takes_writes(self))
        return;
    if (replica__queue_own(self, &command, sizeof(command), ENTRY_COMMAND))
        self->dedup_asked_ns = now;
    host->next_tick_ns = 0;
}
