#include "core/shard/cursor.h"

#include <string.h>

#include "core/shard/common/common__.h"

struct cursor_command {
    struct wire_command command;
    struct wire_operation operation;
    char name[MACHINE_LAMBDA_BYTES_MAX];
};

void host_cursor_propose(struct host *self, uint32_t group, const char *name, uint64_t revision)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL || !replica->leading || host_cursor(self, group, name) >= revision)
        return;
    const uint16_t name_size = (uint16_t)strlen(name);
    ASSERT(name_size <= MACHINE_LAMBDA_BYTES_MAX);
    const uint32_t size = (uint32_t)wire_operation_bytes(name_size, 0, 0);
    struct cursor_command body = {
        .command = {.version = 1,
                    .kind = WIRE_COMMAND_CURSOR,
                    .operation_count = 1,
                    .size = (uint32_t)sizeof(body.command) + size},
        .operation = {.kind = WIRE_PUT, .key_size = name_size, .size = size, .if_version = revision},
    };
    memcpy(body.name, name, name_size);
    if (!replica__queue_own(replica, &body, body.command.size, ENTRY_COMMAND))
        LOG_WARN("shard", "group=%u no memory to record the cursor %s", group, name);
    self->next_tick_ns = 0;
}
