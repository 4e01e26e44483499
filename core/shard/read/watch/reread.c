#include "core/shard/reread.h"

#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/machine/machine_cursors.h"
#include "core/shard/read/entry_reader.h"
#include "core/shard/read/marks.h"
#include "core/shard/read/read__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/step.h"

/* BUSY: the feed has refused it. */
static enum sluice_status offer_from(struct host__reader *reader, struct entry_reader *log, const struct version *bare)
{
    const struct wire_command *command = NULL;
    struct version version;
    enum sluice_status status = entry_reader__head(log, bare, &command);
    if (status == SLUICE_OK)
        status = entry_reader__value(log, bare, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || (status == SLUICE_CORRUPT && log->corrupt == 0) ? SLUICE_GONE : status;
    struct run_origin origin;
    status = marks__origin(reader->replica, &reader->feed.backfill, command, &version, &origin);
    if (status == SLUICE_OK && !reader->feed.offer(reader->feed.arg, &version, &origin))
        status = SLUICE_BUSY;
    version_release(&version);
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

static enum sluice_status offer_version(struct host__reader *reader, const struct version *version)
{
    struct entry_reader log = {.replica = reader->replica};
    if (!watch__wants(reader, version->key, version->key_size)) /* the lambda was upgraded */
        return SLUICE_OK;
    const enum sluice_status status = offer_from(reader, &log, version);
    entry_reader__close(&log);
    return status;
}

static void advance(struct key_backlog *backlog, uint64_t versions, uint64_t events)
{
    AUDIT(backlog->count > 0 && versions > 0 && backlog->next_version + versions <= backlog->last_version + 1);
    backlog->next_version += versions;
    backlog->count =
        backlog->next_version > backlog->last_version ? 0 : backlog->count - MIN(events, backlog->count - 1);
}

static void miss(const struct host__reader *reader, struct key_backlog *backlog, uint64_t versions)
{
    if (reader->feed.missed != NULL)
        reader->feed.missed(reader->feed.arg, versions, !backlog->sparse);
    advance(backlog, versions, versions);
}

static bool take_number(void *arg, const struct version *version)
{
    *(uint64_t *)arg = version->version;
    return false;
}

/* The next version is gone, and so is everything up to the start of the key's history. */
static enum sluice_status skip_removed(struct host__reader *reader, struct key_backlog *backlog)
{
    struct versions *versions = reader->replica->versions;
    const struct versions_span span = {.version_to = UINT64_MAX, .time_to = UINT64_MAX};
    uint64_t first = UINT64_MAX;
    const enum sluice_status status = versions_history(versions, backlog->key, &span, take_number, &first);
    if (status != SLUICE_OK || versions_deferred(versions))
        return SLUICE_AGAIN;
    first = MAX(first, backlog->next_version + 1);
    miss(reader, backlog, MIN(first, backlog->last_version + 1) - backlog->next_version);
    return SLUICE_OK;
}

static enum sluice_status offer_next(struct host__reader *reader, struct key_backlog *backlog)
{
    struct versions *versions = reader->replica->versions;
    struct version version;
    enum sluice_status status = versions_by_version(versions, backlog->key, backlog->next_version, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? skip_removed(reader, backlog) : status;
    const uint64_t number = run_event(version.revision, version.operation);
    const bool is_event = ((version.flags & VERSION_RESTORED) == 0 || reader->feed.backfill.restored) &&
                          reader->feed.accepts(reader->feed.arg, &version);
    if (number > backlog->last_event) /* the key was removed, and its numbers have started again */
        status = SLUICE_GONE;
    else if (is_event)
        status = offer_version(reader, &version);
    version_release(&version);
    if (status == SLUICE_OK) {
        backlog->next_event = number + 1;
        advance(backlog, 1, is_event);
    } else if (status == SLUICE_GONE && !versions_deferred(versions)) {
        miss(reader, backlog, 1);
        status = SLUICE_OK;
    }
    return status;
}

bool host_feed_reread(struct host_feed *feed, struct key_backlog *backlog, size_t *steps)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    struct versions *versions = reader->replica->versions;
    struct versions_fetch **fetch = &reader->gap_fetch; /* otherwise only clients' watches use it */
    enum sluice_status status = SLUICE_OK;
    host_feed_check_behind(feed, run_event_revision(backlog->next_event));
    while (status == SLUICE_OK && *steps > 0 && backlog->count > 0) {
        if (!versions_step_begin(versions, *fetch))
            return false;
        status = offer_next(reader, backlog);
        *steps -= status == SLUICE_OK;
        if (!versions_step_end(versions, fetch))
            return false;
    }
    return status == SLUICE_OK || status == SLUICE_BUSY;
}

struct slice host_checkpoint(const struct host *self, uint32_t group, uint64_t feed)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL || replica->machine == NULL ? (struct slice){0} : machine_checkpoint(replica->machine, feed);
}
