#include "core/shard/reread.h"

#include "core/shard/read/read__.h"
#include "core/shard/replication/repair.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/step.h"
#include "core/versions/trim/body.h"

struct rereading {
    struct host__reader *reader;
    const uint64_t *next, *end;
    uint64_t missed;
};

/* BUSY: the feed has refused it. */
static enum sluice_status offer_operation(struct rereading *self, const struct entry *entry,
                                          const struct wire_command *command, const struct wire_operation_view *view,
                                          uint32_t number)
{
    struct host__reader *reader = self->reader;
    struct version version;
    uint64_t awaits = 0;
    if (trim_is_filler(view))
        return SLUICE_GONE;
    if (!watch__wants(reader, view->key, view->operation->key_size)) /* the lambda was upgraded */
        return SLUICE_OK;
    const enum sluice_status status =
        repair__made(reader->replica, entry, command, view, number, true, &version, &awaits);
    if (status != SLUICE_OK)
        return status == SLUICE_AGAIN || status == SLUICE_MEMORY || awaits != 0 ? SLUICE_AGAIN : SLUICE_GONE;
    const struct run_place place = {reader->replica->group, number, version.time, version.object_time};
    const struct run_origin origin = run_origin_of(command, &place);
    const bool taken = reader->feed.offer(reader->feed.arg, &version, &origin);
    version_release(&version);
    return taken ? SLUICE_OK : SLUICE_BUSY;
}

static bool wants_revision(const struct rereading *self, uint64_t revision)
{
    return self->next < self->end && run_event_revision(*self->next) == revision;
}

static enum sluice_status offer_entry(struct rereading *self, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    size_t offset = 0;
    for (uint32_t number = 0;
         command != NULL && wants_revision(self, entry->index) && wire_operation_next(command, &offset, &view);
         number++) {
        if (run_event(entry->index, number) != *self->next)
            continue;
        const enum sluice_status status = offer_operation(self, entry, command, &view, number);
        if (status != SLUICE_OK && status != SLUICE_GONE)
            return status;
        self->missed += status == SLUICE_GONE;
        self->next++;
    }
    return SLUICE_OK;
}

/* Offers the wanted events of one entry. */
static enum sluice_status step(struct rereading *self)
{
    struct replica *replica = self->reader->replica;
    struct versions_fetch **fetch = &self->reader->gap_fetch; /* otherwise only clients' watches use it */
    const uint64_t revision = run_event_revision(*self->next);
    struct entry entry;
    if (!versions_step_begin(replica->versions, *fetch))
        return SLUICE_AGAIN;
    enum sluice_status status = repair__entry(replica, revision, &entry);
    if (status == SLUICE_OK) {
        status = offer_entry(self, &entry);
        buf_unref(entry.body);
    }
    if (!versions_step_end(replica->versions, fetch))
        return SLUICE_AGAIN;
    if (status != SLUICE_OK && status != SLUICE_GONE)
        return status;
    for (; wants_revision(self, revision); self->next++)
        self->missed++;
    return SLUICE_OK;
}

bool host_feed_reread(struct host_feed *feed, const uint64_t *events, size_t count, size_t *taken)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    struct rereading self = {.reader = reader, .next = events, .end = events + count};
    enum sluice_status status = SLUICE_OK;
    host_feed_check_behind(feed, run_event_revision(events[0]));
    while (status == SLUICE_OK && self.next < self.end)
        status = step(&self);
    if (self.missed > 0 && reader->feed.missed != NULL)
        reader->feed.missed(reader->feed.arg, self.missed, true);
    *taken = (size_t)(self.next - events);
    return status == SLUICE_OK || status == SLUICE_BUSY;
}
