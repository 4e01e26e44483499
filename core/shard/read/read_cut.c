#include "core/shard/read/read_cut.h"

#include "core/versions/walk/outline.h"
#include "protocol/lambda/run.h"

/* Is it among the versions of which the query sees only those of one origin? */
static bool origin_decides(const struct wire_query *query, uint64_t time)
{
    return (query->flags & WIRE_QUERY_CUT) != 0 && time > query->offset && time <= query->at && query->epoch != 0;
}

bool read_cut__sees(const struct wire_query *query, uint64_t time, uint64_t event_time,
                    const struct wire_command *command)
{
    if (!origin_decides(query, time))
        return (query->flags & WIRE_QUERY_CUT) == 0 || time <= query->offset;
    /* A restored version has no origin, but a pipeline with this cut passes on its origin's event time. */
    if (command->kind == WIRE_COMMAND_RESTORE)
        return event_time == ((query->flags & WIRE_QUERY_RANGE) != 0 ? query->to : query->length);
    const struct wire_run *run = wire_run_of(command);
    return run != NULL && run->origin.id == query->epoch;
}

enum sluice_status read_cut__sees_version(struct versions *versions, const struct wire_query *query,
                                          const struct version *version, bool *seen)
{
    if (!origin_decides(query, version->time)) {
        *seen = read_cut__sees(query, version->time, version->object_time, NULL);
        return SLUICE_OK;
    }
    struct entry entry;
    const struct wire_command *command;
    const char *why;
    enum sluice_status status = versions_outline(versions, version->revision, &entry);
    if (status != SLUICE_OK)
        return status;
    if (entry.body != NULL && wire_command_read(entry.body->data, entry.body->size, &command, &why) == SLUICE_OK)
        *seen = read_cut__sees(query, version->time, version->object_time, command);
    else
        status = SLUICE_CORRUPT;
    buf_unref(entry.body);
    return status;
}
