/* One memory budget for all volatile replicas of a node.
 *
 * A follower cannot refuse a committed entry, so nodes report their usage to each other and a leader admits a write
 * only if it fits on the fullest voter. History gives way first: retention trims it once half of the budget is used. */
#include <string.h>

#include "core/shard/background.h"
#include "core/shard/common/common__.h"
#include "core/shard/retention/retention__.h"
#include "protocol/reservation.h"

#define TELL_EVERY_NS NS_PER_S
#define TELL_SHARE    64u /* a change by this part of the budget is reported at once */
#define HEARD_NS      (3 * TELL_EVERY_NS)
#define SLACK_SHARE   16u /* requests that add no value may exceed the budget by this part */

static void tell(struct host *self, bool at_once)
{
    struct host__budget *budget = &self->budget;
    uint64_t now = host__turn(self), bytes = budget->own.bytes;
    uint64_t change = bytes > budget->told_bytes ? bytes - budget->told_bytes : budget->told_bytes - bytes;
    if (!at_once && change <= self->options.volatile_bytes_max / TELL_SHARE && now < budget->told_ns + TELL_EVERY_NS)
        return;
    budget->told_bytes = bytes;
    budget->told_ns = now;
    budget->own.bytes_max = self->options.volatile_bytes_max;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct peer_header header = {.kind = PEER_MEMORY};
        struct slice parts[2] = {[1] = {&budget->own, sizeof(budget->own)}};
        if (self->peer_added[node])
            peers__send(self, node, &header, parts, 2);
    }
}

void budget__heard(struct host *self, uint16_t from, const void *data, size_t size)
{
    if (size != sizeof(struct peer_memory)) {
        LOG_WARN("shard", "node %u sent a malformed memory report", from);
        return;
    }
    memcpy(&self->budget.peers[from], data, size);
    self->budget.heard_ns[from] = host__turn(self);
}

void budget__account(struct replica *self)
{
    if (!self->memory_only)
        return;
    uint64_t bytes =
        versions_hot_bytes(self->versions) + (self->machine != NULL ? machine_answer_bytes(self->machine) : 0);
    self->host->budget.own.bytes += bytes - self->budget_bytes;
    self->budget_bytes = bytes;
    tell(self->host, false);
}

void budget__set_needed(struct host *self, uint64_t time)
{
    bool changed = time != self->budget.own.needed_from;
    self->budget.own.needed_from = time;
    tell(self, changed);
}

uint64_t budget__needed(const struct host *self)
{
    const struct host__budget *budget = &self->budget;
    uint64_t least = budget->own.needed_from == 0 ? UINT64_MAX : budget->own.needed_from;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        uint64_t time = budget->peers[node].needed_from;
        if (time != 0 && time < least && host__turn(self) < budget->heard_ns[node] + HEARD_NS)
            least = time;
    }
    return least;
}

bool budget__adds_up(const struct host *self)
{
    uint64_t bytes = 0;
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        bytes += replica->budget_bytes;
    return bytes == self->budget.own.bytes;
}

void budget__release(struct replica *self)
{
    ASSERT(self->budget_bytes <= self->host->budget.own.bytes);
    self->host->budget.own.bytes -= self->budget_bytes;
    self->budget_bytes = 0;
}

/* The usage of the voter with the least room, this node included. */
static struct peer_memory fullest(const struct replica *self)
{
    const struct host *host = self->host;
    struct peer_memory worst = {.bytes = host->budget.own.bytes, .bytes_max = host->options.volatile_bytes_max};
    for (uint64_t rest = self->paxos.members.voters; rest != 0; rest &= rest - 1) {
        int node = __builtin_ctzll(rest);
        const struct peer_memory *peer = &host->budget.peers[node];
        if (peer->bytes_max != 0 && host__turn(host) < host->budget.heard_ns[node] + HEARD_NS &&
            peer->bytes_max + worst.bytes < worst.bytes_max + peer->bytes)
            worst = *peer;
    }
    return worst;
}

static bool tight(const struct peer_memory *memory)
{
    return memory->bytes > memory->bytes_max / 4 * 3;
}

bool budget__tight(const struct replica *self)
{
    const struct peer_memory memory = fullest(self);
    return tight(&memory);
}

uint64_t budget__share(const struct replica *self)
{
    const struct peer_memory memory = fullest(self);
    uint64_t others = memory.bytes > self->budget_bytes ? memory.bytes - self->budget_bytes : 0;
    uint64_t left = memory.bytes_max > 2 * others ? memory.bytes_max - 2 * others : 0;
    uint64_t shards = self->host->volatile_count > 0 ? self->host->volatile_count : 1;
    uint64_t least = memory.bytes_max / shards / (tight(&memory) ? SLACK_SHARE : 1);
    return left > least ? left : least;
}

/* A small version takes up to four times its bytes in memory. */
enum sluice_status budget__keeps_history(const struct replica *self, uint64_t bytes)
{
    const struct peer_memory memory = fullest(self);
    const uint64_t most = memory.bytes_max / 2 - memory.bytes_max / SLACK_SHARE / 2;
    if (memory.bytes + bytes > most)
        return SLUICE_STORAGE_FULL;
    return memory.bytes + bytes + 4 * self->host->budget.load_bytes > most ? SLUICE_BUSY : SLUICE_OK;
}

static bool adds_values(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (machine_makes_versions(command) && wire_operation_next(command, &offset, &view))
        if (view.operation->kind != WIRE_DELETE)
            return true;
    return false;
}

static bool is_reservation(const struct wire_command *command)
{
    const size_t size = strlen(RESERVATION_PREFIX);
    struct wire_operation_view view;
    size_t offset = 0;
    return wire_operation_next(command, &offset, &view) && view.operation->key_size > size &&
           memcmp(view.key, RESERVATION_PREFIX, size) == 0;
}

/* Will retention free a good part of the budget soon? Also makes it look at once. */
static bool history_makes_room(struct host *self, const struct peer_memory *memory)
{
    uint64_t history = 0;
    bool sweeps = false;
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        if (replica->memory_only) {
            history += retain__pressed(replica);
            sweeps = sweeps || retain__next_ns(replica) != UINT64_MAX;
        }
    return tight(memory) && (sweeps || history > memory->bytes_max / SLACK_SHARE);
}

enum sluice_status budget__admit(struct replica *self, const struct wire_command *command)
{
    if (!self->memory_only)
        return SLUICE_OK;
    const struct peer_memory memory = fullest(self);
    uint64_t after = memory.bytes + command->size, in_flight = self->host->budget.load_bytes;
    if (after + in_flight <= memory.bytes_max)
        return SLUICE_OK;
    /* Deletes are how a client makes room, and a retry must get its first response. */
    if (memory.bytes + in_flight <= memory.bytes_max + memory.bytes_max / SLACK_SHARE &&
        (!adds_values(command) || machine_answered(self->machine, command)))
        return SLUICE_OK;
    /* A full budget must not stop the creation of files in persistent pools. Half of the slack remains for deletes. */
    if (is_reservation(command)) {
        if (after + in_flight <= memory.bytes_max + memory.bytes_max / SLACK_SHARE / 2)
            return SLUICE_OK;
        if (retain__pressed(self) > 0)
            return SLUICE_BUSY;
    }
    return after <= memory.bytes_max || history_makes_room(self->host, &memory) ? SLUICE_BUSY : SLUICE_STORAGE_FULL;
}
