/* How a pool's lateness gets into its shards' logs: the leader puts it there when the cluster map says another one than
 * the log does. What is written before that is judged by the one before; every replica does alike. */
#include <string.h>

#include "core/shard/common/common__.h"

struct lateness_command {
    struct wire_command command;
    struct wire_operation operation;
    char key[8]; /* an operation has one */
};

static void say(struct replica *self)
{
    const struct lateness_command command = {
        .command = {.version = 1, .kind = WIRE_COMMAND_LATENESS, .operation_count = 1, .size = sizeof(command)},
        .operation = {.kind = WIRE_PUT,
                      .key_size = sizeof(command.key),
                      .size = sizeof(command.operation) + sizeof(command.key),
                      .if_version = self->lateness},
        .key = "lateness",
    };
    if (replica__queue_own(self, &command, sizeof(command), ENTRY_COMMAND))
        self->lateness_said = self->lateness; /* else the next map, or the next leader, says it */
}

void lateness__leads(struct replica *self)
{
    if (self->machine == NULL)
        return;
    self->lateness_said = machine_lateness(self->machine);
    if (self->lateness_told && self->lateness != self->lateness_said)
        say(self);
}

void host_group_lateness(struct host *self, uint32_t group, uint64_t lateness_ns)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL || replica->machine == NULL)
        return;
    replica->lateness = lateness_ns;
    replica->lateness_told = true;
    if (replica->leading && replica->lateness != replica->lateness_said)
        say(replica);
}
