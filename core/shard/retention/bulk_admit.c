/* Limits in bytes, and the memory budget, remove the oldest commits of all keys. Only the leader can tell whether old
 * records would push newer readings out that way. The client checks the limit on each key's count. */
#include <sys/param.h>

#include "core/shard/background.h"
#include "core/shard/retention/retention__.h"
#include "core/shard/retention/scoped.h"
#include "core/versions/rules/scopes.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/stored_type.h"

/* Do versions of so many bytes fit without displacing any? */
struct room {
    enum sluice_status status; /* OK, STORAGE_FULL, or BUSY if that depends on the writes in flight */
    bool shared;               /* the limit is the memory budget */
    uint64_t since;            /* the commit timestamp of the oldest history */
    uint64_t newest;           /* the highest event time that could be displaced */
};

static struct room room_for(const struct replica *self, uint32_t owner, uint64_t bytes)
{
    const struct scope_size used = self->retain == NULL ? (struct scope_size){0} : retain__size(self, owner);
    if (self->retain == NULL || (!self->memory_only && used.bytes == 0 && used.max_bytes == 0))
        return (struct room){.status = SLUICE_OK};
    const uint64_t size = used.max_bytes, live = used.live;
    struct room room = {.status = used.counting ? SLUICE_BUSY : SLUICE_OK,
                        .since = used.since,
                        .newest = retain__newest_superseded(self)};
    uint64_t most = used.bytes == 0 ? UINT64_MAX : used.bytes;
    if (size != 0) {
        most = MIN(most, size - MIN(size, live));
        room.newest = live + bytes > size ? UINT64_MAX : room.newest; /* expiry would delete current values */
    }
    most -= most / 32; /* for the restatements that follow */
    const uint64_t needed = used.history + bytes;
    if (needed + 3 * (self->load_bytes - self->read_bytes) > most)
        room.status = needed > most ? SLUICE_STORAGE_FULL : SLUICE_BUSY;
    room.shared = room.status == SLUICE_OK && self->memory_only;
    if (room.shared)
        room.status = budget__keeps_history(self, bytes);
    return room;
}

/* The history of any volatile replica may have to make room for another's. */
static uint64_t newest_at_risk(const struct replica *self, const struct room *room)
{
    uint64_t newest = room->newest;
    for (const struct replica *other = self->host->replicas; room->shared && other != NULL; other = other->next)
        if (other->memory_only && other->machine != NULL && machine_newest_superseded(other->machine) > newest)
            newest = machine_newest_superseded(other->machine);
    return newest;
}

static uint32_t owner_of(const struct replica *self, const struct wire_operation_view *view)
{
    return retain__owner(self, (struct slice){view->key, view->operation->key_size});
}

/* May the command go into a full shard? */
static bool may_displace(struct replica *self, const struct wire_command *command, uint32_t owner,
                         const struct room *room)
{
    const uint64_t newest = newest_at_risk(self, room), now = host_time(self->host);
    struct wire_operation_view view;
    for (size_t offset = 0; wire_operation_next(command, &offset, &view);) {
        const struct bulk_condition condition = bulk_condition_of(view.operation);
        const uint64_t time = view.operation->object_time;
        if (!condition.guarded || condition.restates || condition.room >= BULK_ROOM_ANY ||
            owner_of(self, &view) != owner)
            continue;
        const struct stored_type type = stored_type_read(view.content_type, view.operation->content_type_size);
        if (labels_coverage(type.labels, type.labels_size).span_end != 0)
            return false; /* it is older than its own key's history */
        const bool past = time >= BACKDATED_ABSOLUTE_NS && time < room->since && time + BACKDATED_LIVE_NS < now;
        if (past && (condition.room == BULK_ROOM_FREE || time + BACKDATED_LIVE_NS < newest))
            return false;
    }
    return true;
}

const char *bulk_admit__refusal(struct replica *self, const struct wire_command *command, enum sluice_status *status)
{
    struct wire_operation_view view;
    bool guarded = false;
    uint64_t bytes[SCOPES_MAX] = {0};
    for (size_t offset = 0; wire_operation_next(command, &offset, &view);) {
        if (!wire_is_bulk(view.operation))
            continue;
        guarded = guarded || bulk_condition_of(view.operation).guarded;
        bytes[owner_of(self, &view)] += view.operation->value_size + MACHINE_VERSION_COST;
    }
    if (!guarded)
        return NULL;
    for (uint32_t owner = 0; owner < SCOPES_MAX; owner++) {
        if (bytes[owner] == 0)
            continue;
        const struct room room = room_for(self, owner, bytes[owner]);
        if (room.status == SLUICE_OK || may_displace(self, command, owner, &room) ||
            machine_answered(self->machine, command))
            continue;
        *status = room.status == SLUICE_BUSY ? BULK_OUT_OF_TURN : BULK_NO_ROOM;
        return room.shared ? "the volatile pools' memory for history (half of --volatile-bytes) is used up"
                           : "the shard has reached its share of the pool's limit in bytes";
    }
    return NULL;
}
