#include "core/shard/read/read_cut.h"

#include "core/shard/read/causes.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/run.h"

/* Is it among the versions of which the query sees only those of one origin? */
static bool origin_decides(const struct wire_query *query, uint64_t time)
{
    return (query->flags & WIRE_QUERY_CUT) != 0 && time > query->offset && time <= query->at && query->epoch != 0;
}

static enum sluice_status sees_restored(struct versions *versions, const struct wire_query *query,
                                        const struct version *version, bool *seen)
{
    bool listed;
    const enum sluice_status status = causes__has(versions, causes_digest("", 0, 0, query->epoch), &listed);
    if (listed)
        return causes__has(versions, causes_digest(version->key, version->key_size, version->time, query->epoch), seen);
    /* By default, a pipeline with this cut passes on its origin's event time. */
    *seen = version->object_time == ((query->flags & WIRE_QUERY_RANGE) != 0 ? query->to : query->length);
    return status;
}

enum sluice_status read_cut__sees(struct versions *versions, const struct wire_query *query,
                                  const struct version *version, const struct wire_command *command, bool *seen)
{
    if (!origin_decides(query, version->time)) {
        *seen = (query->flags & WIRE_QUERY_CUT) == 0 || version->time <= query->offset;
        return SLUICE_OK;
    }
    if (command->kind == WIRE_COMMAND_RESTORE)
        return sees_restored(versions, query, version, seen);
    const struct wire_run *run = wire_run_of(command);
    *seen = run != NULL && run->origin.id == query->epoch;
    return SLUICE_OK;
}

enum sluice_status read_cut__sees_version(struct versions *versions, const struct wire_query *query,
                                          const struct version *version, bool *seen)
{
    if (!origin_decides(query, version->time))
        return read_cut__sees(versions, query, version, NULL, seen);
    struct entry entry;
    const struct wire_command *command;
    const char *why;
    enum sluice_status status = versions_outline(versions, version->revision, &entry);
    if (status != SLUICE_OK)
        return status;
    if (entry.body != NULL && wire_command_read(entry.body->data, entry.body->size, &command, &why) == SLUICE_OK)
        status = read_cut__sees(versions, query, version, command, seen);
    else
        status = SLUICE_CORRUPT;
    buf_unref(entry.body);
    return status;
}
