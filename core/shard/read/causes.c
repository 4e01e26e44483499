#include "core/shard/read/causes.h"

#include "core/versions/rules/trimmed.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/run.h"

uint64_t causes__tag(uint32_t shard, const struct wire_command *command, const struct wire_operation_view *view,
                     const struct version *version)
{
    if (command->kind == WIRE_COMMAND_RESTORE)
        return restored_tag(wire_restored(view));
    const struct run_place place = {shard, version->operation, version->time, version->object_time};
    const struct run_origin origin = run_origin_of(command, &place);
    return origin_tag(origin.id) | (wire_run_of(command) != NULL ? ORIGIN_TAG_RUN : 0);
}

enum sluice_status causes__read(struct versions *versions, const struct version *version, struct entry *entry,
                                struct wire_operation_view *view)
{
    const enum sluice_status status = versions_outline(versions, version->revision, entry);
    if (status != SLUICE_OK)
        return status;
    const struct wire_command *command = trim_command_of(entry);
    for (size_t offset = 0, i = 0; command != NULL && wire_operation_next(command, &offset, view); i++)
        if (i == version->operation)
            return SLUICE_OK;
    buf_unref(entry->body);
    return SLUICE_CORRUPT;
}

/* A missing list is empty. After OK, the caller releases it. */
static enum sluice_status read_list(struct versions *versions, const char *key, struct version *out)
{
    const enum sluice_status status = versions_latest(versions, (struct slice){key, strlen(key)}, true, out);
    if (status != SLUICE_NOT_FOUND && status != SLUICE_GONE)
        return status;
    *out = (struct version){0};
    return SLUICE_OK;
}

enum sluice_status causes__backfill_end(struct versions *versions, uint64_t least, uint64_t *out)
{
    struct version list;
    const enum sluice_status status = read_list(versions, BACKFILL_ENDS_KEY, &list);
    *out = UINT64_MAX;
    if (status != SLUICE_OK)
        return status;
    for (size_t at = 0; at + sizeof(*out) <= list.value_size; at += sizeof(*out)) {
        uint64_t end;
        memcpy(&end, (const uint8_t *)list.value + at, sizeof(end));
        if (end >= least && end < *out)
            *out = end;
    }
    version_release(&list);
    return SLUICE_OK;
}
