/* Expires pins. The leader:
 *
 * 1. grants a full lease to each pin that it sees for the first time;
 * 2. renews the lease whenever it applies that pin again;
 * 3. proposes to remove a pin whose lease has ended, until the pin is gone. */
#include "core/shard/retention/pins.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "protocol/retained.h"

/* Between these bounds, a lease lasts as long as the minimum history. */
#define LEASE_MIN_NS (10 * NS_PER_S)
#define LEASE_MAX_NS (30 * NS_PER_S)

static struct pin_lease *find_lease(struct pins *self, uint64_t time)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (self->leases[i].time == time)
            return &self->leases[i];
    return NULL;
}

void pins__applied(struct pins *self, const struct entry *entry, const struct replica *replica)
{
    const struct wire_command *command;
    const char *why;
    struct wire_retain retain;
    struct wire_retain_rule rules[WIRE_RETAIN_RULES_MAX];
    uint64_t times[WIRE_RETAIN_HOLDS_MAX];
    if (self->count == 0 || entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->kind != WIRE_COMMAND_RETAIN)
        return;
    const struct wire_operation_view view = wire_operation_first(command);
    if (wire_retain_read(view.value, view.operation->value_size, &retain, rules, times, &why) != SLUICE_OK ||
        retain.kind != WIRE_RETAIN_PIN)
        return;
    struct pin_lease *lease = find_lease(self, times[0]);
    if (lease != NULL)
        lease->renewed_ns = host__now(replica->host);
}

static void unpin(struct replica *replica, uint64_t time)
{
    const struct wire_retain head = {.version = 1, .kind = WIRE_RETAIN_UNPIN, .hold_count = 1};
    struct wire_command *command = wire_retain_command(&head, NULL, &time);
    if (command != NULL)
        (void)replica__queue_own(replica, command, command->size, ENTRY_COMMAND); /* or else at the next look */
    free(command);
    replica->host->next_tick_ns = 0;
}

void pins__expire(struct pins *self, struct replica *replica, uint64_t now)
{
    struct machine_pin pins[VERSIONS_HOLDS_MAX];
    /* A new leader grants full leases, because no pin can be renewed during an election. */
    struct pins next = {.count = replica->leading ? machine_pins(replica->machine, pins) : 0};
    uint64_t lease_ns = MIN(MAX(replica->host->options.retain_kept_ns, LEASE_MIN_NS), LEASE_MAX_NS);
    for (uint32_t i = 0; i < next.count; i++) {
        const struct pin_lease *known = find_lease(self, pins[i].time);
        next.leases[i] = known != NULL ? *known : (struct pin_lease){pins[i].time, now};
        if (now >= next.leases[i].renewed_ns + lease_ns && replica__takes_writes(replica))
            unpin(replica, pins[i].time);
    }
    *self = next;
}

uint64_t pins__cutoff(const struct replica *replica, uint64_t limit)
{
    struct machine_pin pins[VERSIONS_HOLDS_MAX];
    uint64_t cutoff = UINT64_MAX;
    for (uint32_t i = machine_pins(replica->machine, pins); i-- > 0;) {
        if (!pins[i].history)
            continue;
        if (replica->memory_only) /* the limit is on all history in memory */
            cutoff = limit;
        else if (limit <= pins[i].time) /* on a disk, it is on what was superseded since the pin */
            cutoff = 0;
    }
    return cutoff;
}

void pins__serve(struct replica *replica, void *link, const struct wire_header *header)
{
    struct machine_pin pins[VERSIONS_HOLDS_MAX];
    uint64_t times[VERSIONS_HOLDS_MAX];
    if (!replica->leading) {
        serve__elsewhere(replica, link, header->request_id);
        return;
    }
    const uint32_t count = machine_pins(replica->machine, pins);
    for (uint32_t i = 0; i < count; i++)
        times[i] = pins[i].time;
    host_reply(replica->host, link, header, SLUICE_OK, 0, times, count * sizeof(*times));
}
