#include "core/shard/read/replay.h"

#include <sys/param.h>

#include "core/base/audit.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/graph/joins.h"

#define SHORT_REPLAY 8u /* entries, unless they are long batches */
#define LONG_BATCH   (64u << 10)

void replay__stop(struct host__reader *reader)
{
    index_walk_destroy(reader->walk);
    reader->walk = NULL;
}

static bool wants_key(void *arg, struct slice key)
{
    return watch__wants(arg, key.data, key.size);
}

static bool wants_version(void *arg, const struct version *version)
{
    const struct host__reader *reader = arg;
    return (version->flags & VERSION_RESTORED) == 0 && (reader->is_feed || watch__passes_filter(reader, version));
}

static const struct pattern *pattern_of(const struct host__reader *reader, size_t number)
{
    if (reader->is_feed)
        return reader->feed.pattern(reader->feed.arg, number);
    return number == 0 ? reader->pattern : NULL;
}

/* A feed that retention has passed counts what it has missed from the log. Restored versions are not in the order of
 * their times, which a walk follows. */
static bool needs_log(const struct host__reader *reader)
{
    return reader->next_revision <= reader->behind_upto || reader->feed.backfill.restored;
}

static void start(struct host__reader *reader, uint64_t time)
{
    const struct walk_options options = {.time_from = MAX(time, reader->after_time + 1),
                                         .values = reader->values,
                                         .budget = &reader->replica->host->walk_budget,
                                         .wants_key = wants_key,
                                         .wants = wants_version,
                                         .arg = reader};
    replay__stop(reader);
    reader->walk = index_walk_create(reader->replica->versions, &options);
    for (size_t i = 0; pattern_of(reader, i) != NULL; i++) {
        struct slice prefix;
        prefix.data = pattern_prefix(pattern_of(reader, i), &prefix.size);
        index_walk_add_prefix(reader->walk, prefix);
    }
}

void replay__note_entry(struct host__reader *reader, const struct entry_reader *log)
{
    const struct entry *entry = &log->entry;
    const bool is_long = log->command != NULL && log->command->operation_count > 1 && log->command->size > LONG_BATCH;
    if (needs_log(reader))
        replay__stop(reader);
    else if (entry->index > index_walk_end(reader->walk) && !entry->lost &&
             versions_on_disk_only(reader->replica->versions, entry->index + (is_long ? 1 : SHORT_REPLAY)))
        start(reader, entry->time);
    (void)entry_reader__pay(log, reader->walk);
}

enum sluice_status replay__complete(struct host__reader *reader, struct entry_reader *log, struct version *version)
{
    struct version bare = *version;
    if (version->value != NULL || !watch__needs_value(reader, version))
        return SLUICE_OK;
    const enum sluice_status status = entry_reader__value(log, &bare, version);
    reader->awaits = status == SLUICE_CORRUPT ? log->corrupt : 0;
    version_release(&bare);
    return status;
}

static bool needs_origin(const struct host__reader *reader, const struct version *version)
{
    if (!reader->is_feed)
        return (reader->flags & (WIRE_FLAG_CALL_RESULTS | WIRE_FLAG_FOLLOWS)) != 0;
    return watch__needs_value(reader, version) || reader->feed.needs_origin == NULL ||
           reader->feed.needs_origin(reader->feed.arg, version);
}

enum sluice_status replay__next(struct host__reader *reader, struct entry_reader *log, struct version *out,
                                const struct wire_command **command)
{
    static const struct wire_command unread = {0};
    struct walk_place at = {.revision = reader->next_revision, .operation = reader->next_operation};
    enum sluice_status status = needs_log(reader) ? SLUICE_NOT_FOUND : index_walk_next(reader->walk, &at, out);
    AUDIT(at.revision > reader->next_revision ||
          (at.revision == reader->next_revision && at.operation >= reader->next_operation));
    AUDIT(status != SLUICE_OK || (out->revision == at.revision && out->operation == at.operation));
    if (status == SLUICE_NOT_FOUND && at.revision > reader->next_revision)
        status = SLUICE_BUSY; /* the log may end there */
    reader->next_revision = at.revision;
    reader->next_operation = at.operation;
    if (status != SLUICE_OK)
        return status;
    *command = &unread;
    if (needs_origin(reader, out))
        status = entry_reader__head(log, out, command);
    if (status == SLUICE_OK)
        status = replay__complete(reader, log, out);
    reader->awaits = 0;
    /* The read of the log meets any other error again, and handles it. */
    return status == SLUICE_OK || status == SLUICE_AGAIN ? status : SLUICE_NOT_FOUND;
}
