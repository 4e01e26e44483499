/* Invariant: the decision follows from the entry and from retained index records, so all replicas agree. */
#include "core/shard/machine/machine_precedence.h"

#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_order.h"
#include "core/versions/readings/backdated.h"
#include "protocol/bulk.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/result_origin.h"

/* A condition builds on the current value. Bulk writes and mirrors have compared their puts with it already. */
static bool is_plain_put(const struct machine *self, const struct wire_command *command,
                         const struct wire_operation_view *view)
{
    const struct wire_operation *put = view->operation;
    const uint32_t ignored = WIRE_TENTATIVE | (wire_is_pipelined(put) ? WIRE_BULK : 0);
    return (put->flags & ~ignored) == WIRE_OBJECT_TIME && put->kind == WIRE_PUT && self->order == ORDER_COUNTS_LATE &&
           wire_run_of(command) == nullptr && put->if_version != WIRE_PUT_CURRENT &&
           !wire_key_internal(view->key, put->key_size) &&
           !type_is_video_frame(view->content_type, put->content_type_size);
}

bool machine_may_backdate(const struct machine *self, const struct wire_command *command,
                          const struct wire_operation_view *view)
{
    return command->kind == WIRE_COMMAND_WRITE && (wire_command_by_time(command) || is_plain_put(self, command, view));
}

static bool is_whole(const struct wire_operation *operation)
{
    return operation->kind != WIRE_PATCH && (operation->flags & ~WIRE_TENTATIVE) == WIRE_OBJECT_TIME;
}

static bool is_deleted(const struct version *version)
{
    return (version->flags & VERSION_TOMBSTONE) != 0;
}

/* A client has written it, or a lambda before level 8. */
static bool is_untimed(const struct version *version)
{
    return version->object_time == version->time;
}

static bool yields_to_untimed(const struct wire_run *run, uint64_t time, bool revises, const struct version *current)
{
    if (is_deleted(current)) /* only a backfill rebuilds what was revised there */
        return revises;
    return current->time > run->origin.time || backdates_put(time, current->object_time, current->time);
}

/* Must a run's write leave the current value in place? */
static bool yields(const struct wire_command *command, const struct wire_operation *write, bool revises,
                   const struct version *current)
{
    const struct wire_run *run = wire_run_of(command);
    const uint64_t time = write->object_time, since = command->request_digest;
    const uint32_t marks = run_origin_marks(&run->origin) & ~RUN_ORIGIN_AMENDS;
    const bool has_overtaken = current->time > MAX(since, run->origin.time);
    if (current->object_time == WITHDRAWAL_TIME || ((run->flags & WIRE_RUN_RACES) != 0 && !has_overtaken))
        return false;
    if (!is_whole(write))
        return current->object_time > since;
    if (time == current->object_time) /* a parked event runs after the later ones of its event time */
        return marks == RUN_ORIGIN_BACKGROUND && since == run->origin.time && has_overtaken && !revises;
    if (is_untimed(current))
        return current->time > since && yields_to_untimed(run, time, revises, current);
    if (revises)
        return true;
    if (time > current->object_time)
        return false;
    if (time < BACKDATED_ABSOLUTE_NS) /* a relative clock can start again */
        return (marks & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED)) == RUN_ORIGIN_BACKGROUND && has_overtaken;
    /* A forecast lies in the future although no clock is wrong, so its event counts too. */
    return MIN(time, run->origin.object_time) < backdated_below(current->object_time, current->time);
}

/* Would a result push a newer one out of the count limit, or out of the extra places? As in an import, a key that is
 * full of newer versions takes no older one. */
static enum sluice_status check_full(const struct machine *self, const struct wire_operation_view *view,
                                     uint64_t latest, bool *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    const uint64_t limit = (uint32_t)view->operation->if_version;
    *out = false;
    for (uint64_t back = limit; back != 0 && back <= MIN(2 * limit, latest) && !*out; back += limit) {
        struct version last;
        const enum sluice_status status = versions_by_version(self->versions, key, latest + 1 - back, false, &last);
        if (status != SLUICE_OK)
            return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        *out = last.object_time > view->operation->object_time;
        version_release(&last);
    }
    return SLUICE_OK;
}

/* What counts at that event time. Without a reading, `*out` stays as it is. */
static enum sluice_status find_reading(const struct machine *self, struct slice key, uint64_t time, struct version *out)
{
    struct version reading;
    const enum sluice_status status = versions_by_object_time(self->versions, key, time, UINT64_MAX, false, &reading);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    version_release(&reading);
    *out = reading;
    return SLUICE_OK;
}

/* For a write that yields. As at the present, a delete needs a value, unless it revises an earlier delete. */
static enum sluice_status check_place(const struct machine *self, const struct wire_command *command,
                                      const struct wire_operation_view *view, uint64_t latest, bool *lacks)
{
    const struct wire_operation *write = view->operation;
    struct version before = {.flags = VERSION_TOMBSTONE};
    enum sluice_status status = SLUICE_OK;
    *lacks = !is_whole(write);
    if (!*lacks && write->kind == WIRE_DELETE && (wire_run_of(command)->flags & WIRE_RUN_REVISES) == 0) {
        status = find_reading(self, (struct slice){view->key, write->key_size}, write->object_time, &before);
        *lacks = is_deleted(&before);
    }
    return status != SLUICE_OK || *lacks ? status : check_full(self, view, latest, lacks);
}

/* Finds the version that a result must be compared with, instead of a current value that has no time of its own. */
static enum sluice_status find_rival(const struct machine *self, struct slice key, bool is_restated,
                                     struct version *rival)
{
    struct version original;
    if (rival->object_time == WITHDRAWAL_TIME) /* it stands for the newest remaining delete, if there is one */
        return find_reading(self, key, UINT64_MAX, rival);
    if (!is_restated)
        return SLUICE_OK;
    const enum sluice_status status = versions_by_time(self->versions, key, rival->object_time, false, &original);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    version_release(&original);
    rival->time = original.time == rival->object_time ? original.time : rival->time;
    return SLUICE_OK;
}

static enum sluice_status place_result(const struct machine *self, const struct wire_command *command,
                                       const struct wire_operation_view *view, uint64_t latest, struct version rival,
                                       enum precedence *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    const uint64_t time = view->operation->object_time;
    enum sluice_status status = SLUICE_OK;
    bool revises = (wire_run_of(command)->flags & WIRE_RUN_REVISES) != 0;
    if (revises && time > rival.object_time) { /* another run may have retracted its target meanwhile */
        struct version target = {};
        if ((status = find_reading(self, key, time, &target)) != SLUICE_OK)
            return status;
        revises = target.object_time == time;
    }
    bool stays = yields(command, view->operation, revises, &rival), lacks_place = false;
    /* Only the newest result takes the place of what a client has written or deleted. */
    if (!stays && is_untimed(&rival) && is_whole(view->operation)) {
        status = find_reading(self, key, rival.time - 1, &rival);
        stays = !is_untimed(&rival) && yields(command, view->operation, revises, &rival);
    }
    if (status != SLUICE_OK || !stays)
        return status;
    status = check_place(self, command, view, latest, &lacks_place);
    *out = lacks_place ? PRECEDENCE_REFUSED : PRECEDENCE_BACKDATED;
    return status;
}

/* A retraction has the label, and so has what a mirror's source has backdated. Below a tombstone, they need the flag.
 */
static bool is_labeled(const struct machine *self, const struct wire_command *command,
                       const struct wire_operation_view *view)
{
    return self->order == ORDER_COUNTS_LATE && view->operation->kind == WIRE_PUT &&
           (wire_command_by_time(command) || (view->operation->flags & WIRE_MIRRORED) != 0) &&
           machine_is_backdated(view);
}

enum sluice_status machine__precedence(const struct machine *self, const struct wire_command *command,
                                       const struct wire_operation_view *view, enum precedence *out)
{
    const struct wire_operation *write = view->operation;
    const struct slice key = {view->key, write->key_size};
    const bool has_label = is_labeled(self, command, view), is_result = wire_run_of(command) != nullptr;
    struct version current;
    *out = PRECEDENCE_CURRENT;
    if (!has_label && !machine_may_backdate(self, command, view))
        return SLUICE_OK;
    enum sluice_status status = versions_peek(self->versions, key, &current);
    const uint64_t latest = status == SLUICE_OK ? current.version : 0;
    if (status == SLUICE_OK)
        status = versions_to_current(self->versions, key, false, &current);
    if (status == SLUICE_NOT_FOUND && has_label && is_result)
        *out = PRECEDENCE_REFUSED;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    const bool is_restated = is_result && version_is_restated(&current);
    struct result_origin origin;
    if (is_result && result_origin_read(current.content_type, current.content_type_size, &origin))
        current.object_time = origin.object_time;
    version_release(&current);
    if (is_result && !has_label) {
        status = find_rival(self, key, is_restated, &current);
        return status != SLUICE_OK ? status : place_result(self, command, view, latest, current, out);
    }
    if (has_label ? is_deleted(&current)
                  : !is_deleted(&current) && backdates_put(write->object_time, current.object_time, current.time))
        *out = PRECEDENCE_BACKDATED;
    return SLUICE_OK;
}
