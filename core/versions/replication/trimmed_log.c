#include "core/versions/replication/trimmed_log.h"

#include <sys/param.h>

#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"

uint64_t trim_compact_upto(const struct versions *versions)
{
    const uint64_t upto = versions->stored == NULL ? 0 : atomic_load(&versions->stored->trim.compact_upto);
    return MIN(upto, versions->applied);
}

enum sluice_status trim_untrimmed_entry(struct versions *versions, uint64_t revision, struct entry *out)
{
    const enum sluice_status status = versions_entry(versions, revision, out);
    if (status != SLUICE_OK || revision > versions->gaps || !trim_is_trimmed(out))
        return status;
    buf_unref(out->body);
    return SLUICE_GONE;
}

bool trim_may_differ(const struct versions *versions, const struct entry *copy)
{
    const struct wire_command *command = trim_command_of(copy);
    return command != NULL && (command->operation_count > 1 || wire_run_of(command) != NULL) &&
           (copy->index <= versions->gaps || trim_is_trimmed(copy));
}

enum sluice_status trim_admit_repair(struct versions *versions, const struct entry *copy)
{
    bool kept[WIRE_OPERATIONS_MAX];
    if (!trim_is_trimmed(copy) || trim_command_of(copy) == NULL)
        return SLUICE_OK;
    if (copy->index > versions->gaps) {
        trim_ask_compaction(versions->stored, copy->index);
        return SLUICE_BUSY;
    }
    /* A snapshot's sender is the leader, whose reads follow all committed rules. Its sweep waits for the snapshot. */
    if (versions->keeps_tombstones)
        return SLUICE_OK;
    const enum sluice_status status = trim_find_kept(store__cold(versions->stored), copy, kept);
    return status == SLUICE_CONFLICT ? SLUICE_BUSY : status;
}
