#include "core/shard/read/read_cut.h"

#include "core/shard/read/causes.h"
#include "protocol/lambda/run.h"

/* Is it among the versions of which the query sees only those of one origin? */
static bool origin_decides(const struct query *query, uint64_t time)
{
    return query->cut.applies && time > query->cut.time && time <= query->at && query->cut.origin != 0;
}

enum sluice_status read_cut__sees(const struct query *query, uint64_t time, const struct wire_command *command,
                                  const struct wire_operation_view *view, bool *seen)
{
    if (!origin_decides(query, time)) {
        *seen = !query->cut.applies || time <= query->cut.time;
        return SLUICE_OK;
    }
    if (command->kind == WIRE_COMMAND_RESTORE) {
        const uint64_t tag = restored_tag(wire_restored(view));
        *seen = (tag & ~ORIGIN_TAG_FLAGS) == origin_tag(query->cut.origin);
        return tag == 0 && query->kind == QUERY_RANGE && query->range.needs_tags ? SLUICE_GONE : SLUICE_OK;
    }
    const struct wire_run *run = wire_run_of(command);
    *seen = run != NULL && run->origin.id == query->cut.origin;
    return SLUICE_OK;
}

enum sluice_status read_cut__sees_version(struct versions *versions, const struct query *query,
                                          const struct version *version, bool *seen)
{
    if (!origin_decides(query, version->time))
        return read_cut__sees(query, version->time, NULL, NULL, seen);
    struct entry entry;
    struct wire_operation_view view;
    enum sluice_status status = causes__read(versions, version, &entry, &view);
    if (status != SLUICE_OK)
        return status;
    status = read_cut__sees(query, version->time, (const void *)entry.body->data, &view, seen);
    buf_unref(entry.body);
    return status;
}
