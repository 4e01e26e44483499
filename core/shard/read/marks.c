#include "core/shard/read/marks.h"

#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_timing.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/readings/ties.h"
#include "core/versions/step.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/graph/stages.h"

#define IMPORT_AGE_NS (60 * NS_PER_S) /* younger rows of a bulk write count as live readings */

/* After any other error, the event runs as an ordinary one. */
static enum sluice_status temporary(const struct replica *replica, enum sluice_status status)
{
    return status == SLUICE_AGAIN || versions_deferred(replica->versions) ? SLUICE_AGAIN : SLUICE_OK;
}

static enum sluice_status skip_superseded(const struct replica *replica, const struct version *version, uint64_t known)
{
    struct corrections *corrections = NULL;
    bool hidden = false;
    if (!machine_has_corrections(replica->machine))
        return SLUICE_OK;
    enum sluice_status status =
        corrections_create(replica->versions, (struct slice){version->key, version->key_size}, known, &corrections);
    corrections_ignore_relabels(corrections);
    if (status == SLUICE_OK)
        status = corrections_hide(corrections, version, &hidden);
    corrections_destroy(corrections);
    status = temporary(replica, status);
    return status == SLUICE_OK && hidden ? SLUICE_NOT_FOUND : status;
}

/* Has its shard accepted it although its event time was final? */
static bool is_late_import(const struct replica *replica, const struct version *version)
{
    return (version->flags & (VERSION_OBJECT_TIME | VERSION_LATE | VERSION_TOMBSTONE)) == VERSION_OBJECT_TIME &&
           machine_fixed_at(replica->machine, (struct slice){version->key, version->key_size}, false,
                            version->object_time) < version->time;
}

static bool is_late_arrival(const struct replica *replica, const struct wire_command *command,
                            const struct version *version)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (command->kind != WIRE_COMMAND_WRITE || !is_late_import(replica, version))
        return false;
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++)
        if (number == version->operation)
            return machine_came_late(replica->machine, command, view.operation, version);
    return false;
}

static bool is_imported(const struct wire_command *command, const struct version *version)
{
    return version->object_time >= BACKDATED_ABSOLUTE_NS && version->time > IMPORT_AGE_NS &&
           version->object_time < version->time - IMPORT_AGE_NS && command->kind == WIRE_COMMAND_WRITE &&
           wire_is_bulk(wire_operation_first(command).operation);
}

/* A reinstatement is older than the withdrawn reading, but takes its place as the current one. */
static enum sluice_status mark_correction(const struct replica *replica, const struct version *version, uint32_t *marks)
{
    uint32_t ties = 0;
    if (version_ends_withdrawal(version) && (version->flags & VERSION_TOMBSTONE) == 0)
        *marks |= RUN_ORIGIN_REPLACES;
    if (!version_is_replacement(version))
        return SLUICE_OK;
    const enum sluice_status status = versions_count_ties(
        replica->versions, (struct slice){version->key, version->key_size}, version->object_time, 2, &ties);
    *marks |= ties > 1 ? RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_REPLACES : 0;
    return temporary(replica, status);
}

enum sluice_status marks__origin(const struct replica *replica, const struct host_backfill *backfill,
                                 const struct wire_command *command, const struct version *version,
                                 struct run_origin *out)
{
    const struct run_place place = {replica->group, version->operation, version->time, version->object_time};
    *out = run_origin_of(command, &place);
    if (replica->triggers || wire_key_internal(version->key, version->key_size) || version_is_withdrawal(version))
        return SLUICE_OK;
    const bool is_result = wire_run_of(command) != NULL;
    const uint32_t old = version_is_backdated(version) ? RUN_ORIGIN_BACKGROUND : 0;
    const bool came_late = is_late_arrival(replica, command, version);
    if (!is_result || !run_origin_is_old(out))
        out->cycle_hops |= old;
    if (came_late || (!is_result && is_late_import(replica, version)))
        out->cycle_hops |= RUN_ORIGIN_AMENDS;
    if (!is_result && old == 0 && !came_late && is_imported(command, version))
        out->cycle_hops |= RUN_ORIGIN_DATED;
    if (version->time <= backfill->to)
        out->cycle_hops = (out->cycle_hops & (RUN_ORIGIN_AMENDS | ~RUN_ORIGIN_MARKS)) | backfill->marks | old;
    if (old != 0 && (out->cycle_hops & RUN_ORIGIN_DATED) != 0) /* it never was current, so no result of it may be */
        out->cycle_hops = (out->cycle_hops & ~RUN_ORIGIN_DATED) | old;
    if (version->time <= backfill->to) {
        if ((version->flags & VERSION_DELAYED) == VERSION_LATE) /* the results of a late reading stay late */
            out->cycle_hops &= ~RUN_ORIGIN_AMENDS;
        return skip_superseded(replica, version, backfill->known);
    }
    if (is_result && (out->cycle_hops & RUN_ORIGIN_RECOMPUTES) == 0 && version_target(version) != 0)
        out->cycle_hops |= RUN_ORIGIN_REPLACES;
    return !is_result && (version->flags & VERSION_CORRECTED) != 0 ? mark_correction(replica, version, &out->cycle_hops)
                                                                   : SLUICE_OK;
}

/* Can a join have gone on without this result, although its stage was only behind? A join waits neither for a replay,
 * nor for long for a stage that does not run, nor for a stage of which the map did not know that it writes there. */
static bool was_unawaited(const struct replica *replica, const struct version *version, const struct run_origin *origin)
{
    const struct host_env *env = &replica->host->env;
    const struct map *map = env->map != NULL ? env->map(env->arg) : NULL;
    bool is_known = false;
    if (run_origin_is_old(origin) || origin->time + STAGES_STOPPED_WAIT_NS < version->time)
        return true;
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        if (!outputs_cover(map->lambdas[i].outputs, version->key, version->key_size))
            continue;
        if (origin->time <= output_times_last(&map->lambdas[i]) + STAGES_MAP_LAG_NS)
            return true;
        is_known = true;
    }
    return !is_known;
}

enum sluice_status marks__changes_final(const struct replica *replica, const struct wire_command *command,
                                        const struct version *version, bool *out)
{
    struct run_origin origin;
    const enum sluice_status status = marks__origin(replica, &(struct host_backfill){0}, command, version, &origin);
    *out =
        (run_origin_marks(&origin) & (RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES)) != 0 ||
        (wire_run_of(command) != NULL && is_late_import(replica, version) && was_unawaited(replica, version, &origin));
    return status;
}

enum sluice_status marks__is_out_of_order(const struct replica *replica, const struct wire_command *command,
                                          const struct version *version, bool *out)
{
    struct run_origin origin;
    const enum sluice_status status = marks__origin(replica, &(struct host_backfill){0}, command, version, &origin);
    *out = (run_origin_marks(&origin) & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_REPLACES)) != 0;
    return status;
}
