/* Progress marks in the write-ahead log. See struct host_mark.
 *
 * A mark is stored as the promise of a group that does not exist. The log carries the highest promise of each group
 * forward when it recycles segments, and releases without marks ignore such a group. */
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"

#define MARK_KIND_SHIFT 8

bool host_mark_before(struct host_mark a, struct host_mark b)
{
    return a.life < b.life || (a.life == b.life && a.count < b.count);
}

bool marks__recover(struct host *self, const struct wal_record *record)
{
    uint32_t slot = record->group ^ WAL_MARK_GROUP, kind = slot >> MARK_KIND_SHIFT, node = slot & UINT8_MAX;
    if (record->type != WAL_PROMISE || kind >= HOST_MARK_KINDS || node >= PAIRS_NODES_MAX)
        return false;
    const struct host_mark mark = {.life = record->epoch, .count = record->ballot};
    if (host_mark_before(self->marks.latest[kind][node], mark))
        self->marks.latest[kind][node] = self->marks.durable[kind][node] = mark;
    return true;
}

struct host_mark host_mark_latest(const struct host *self, enum host_mark_kind kind, uint16_t node)
{
    return self->marks.latest[kind][node];
}

struct host_mark host_mark_durable(const struct host *self, enum host_mark_kind kind, uint16_t node)
{
    return self->marks.durable[kind][node];
}

void host_mark_raise(struct host *self, enum host_mark_kind kind, uint16_t node, struct host_mark mark,
                     uint64_t wait_ns)
{
    if (!host_mark_before(self->marks.latest[kind][node], mark))
        return;
    const struct wal_record record = {.type = WAL_PROMISE,
                                      .group = WAL_MARK_GROUP | (uint32_t)kind << MARK_KIND_SHIFT | node,
                                      .epoch = mark.life,
                                      .ballot = mark.count};
    enum sluice_status status = self->env.persist(self->env.arg, &record);
    if (status != SLUICE_OK) {
        self->env.fatal(self->env.arg, status, "cannot write a progress mark to the WAL");
        return;
    }
    self->marks.latest[kind][node] = mark;
    self->marks.ticket = HOST_MARKS_UNSUBMITTED;
    if (wait_ns == 0)
        self->noted = true;
    else
        host__unhurried(self, wait_ns);
}

void marks__persisted(struct host *self)
{
    memcpy(self->marks.durable, self->marks.latest, sizeof(self->marks.durable));
    self->marks.ticket = 0;
}
