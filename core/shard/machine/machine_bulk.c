#include "core/shard/machine/machine_bulk.h"

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_predict.h"
#include "core/versions/ties.h"

/* Replicas drop confirmed and expired records a few at a time, in an order that a restart can change. Such a
 * predecessor therefore counts as failed even if its record is still here, and the client sends this put anew. */
static bool is_in_turn(const struct machine *self, const struct wire_command *command, uint64_t follows, uint64_t now)
{
    if (follows == 0)
        return true;
    const uint64_t id[2] = {command->client, command->sequence - follows};
    const struct answer *previous = answer_table_find(&self->answers, ANSWER_OF_CLIENT, id);
    if (previous != NULL &&
        (id[1] < previous->session->watermark || previous->fact.time + MACHINE_ANSWER_KEPT_NS < now))
        return false;
    return previous != NULL && previous->fact.status == SLUICE_OK;
}

enum sluice_status machine__bulk_time_taken(const struct machine *self, const struct wire_operation_view *view,
                                            bool *out)
{
    const struct wire_operation *put = view->operation;
    const struct slice key = {view->key, put->key_size};
    const uint32_t allowed = bulk_condition_of(put).ties;
    uint32_t ties = 0;
    enum sluice_status status = SLUICE_OK;
    if ((put->flags & WIRE_OBJECT_TIME) != 0)
        status = versions_count_ties(self->versions, key, put->object_time, allowed + 1, &ties);
    *out = ties > allowed;
    return status;
}

static enum sluice_status refuse(struct machine_outcome *outcome, enum sluice_status status, uint32_t number)
{
    outcome->status = status;
    outcome->operation = number;
    outcome->version = 1; /* so that the response has a record, which names the operation */
    outcome->detail = sluice_status_text(status);
    return SLUICE_OK;
}

enum sluice_status machine__bulk_check(const struct machine *self, const struct entry *entry,
                                       const struct wire_command *command, const struct wire_operation_view *view,
                                       uint32_t number, struct machine_outcome *outcome)
{
    if (wire_is_pipelined(view->operation))
        return is_in_turn(self, command, (uint32_t)view->operation->if_version, entry->time)
                   ? SLUICE_OK
                   : refuse(outcome, BULK_OUT_OF_TURN, number);
    if (!is_in_turn(self, command, bulk_condition_of(view->operation).follows, entry->time))
        return refuse(outcome, BULK_OUT_OF_TURN, number);
    bool taken = false;
    const enum sluice_status status = machine__bulk_time_taken(self, view, &taken);
    if (status != SLUICE_OK)
        return status;
    if (taken)
        return refuse(outcome, BULK_TIME_TAKEN, number);
    /* A late version is not in the event-time index, so a retry would not find it. */
    return machine_late_flag(self, entry, view->operation) != 0 ? refuse(outcome, BULK_LATE, number) : SLUICE_OK;
}
