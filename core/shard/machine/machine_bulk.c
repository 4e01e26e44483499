#include "core/shard/machine/machine_bulk.h"

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_predict.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/readings/ties.h"

#define BACKDATES_FACT "D"
/* The value of that fact from the first correction on. It implies IMPORTS_BACKDATED. */
#define IMPORTS_CORRECTED (IMPORTS_BACKDATED + 1)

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

static bool is_withdrawal(const struct machine *self, const struct wire_operation *put, struct withdrawn_range *out)
{
    return put->object_time == WITHDRAWAL_TIME && machine_has_corrections(self) &&
           type_withdraws((const char *)(put + 1) + put->key_size, put->content_type_size, out);
}

bool machine__withdraws(const struct machine *self, const struct wire_operation *operation)
{
    return is_withdrawal(self, operation, &(struct withdrawn_range){0});
}

bool machine__withdrawal_holds(const struct wire_operation *operation, const struct version *latest,
                               struct machine_outcome *outcome)
{
    if (latest->version != 0 && (operation->kind == WIRE_DELETE) == ((latest->flags & VERSION_TOMBSTONE) != 0))
        return true;
    outcome->status = latest->version == 0 ? SLUICE_CONDITION_FAILED : BULK_NOT_CURRENT;
    outcome->detail = "the key was deleted or created during the withdrawal";
    return false;
}

/* Does it come after all of its key's readings? Late ones would not show in the order. */
static bool appends(const struct machine *self, const struct version *latest, const struct version *next)
{
    const bool is_newest = version_is_in_order(latest->flags) || version_is_reimported(latest->flags);
    return self->timing.fact.lateness.since == 0 && self->shared_timing_count == 0 && self->late.since == 0 &&
           next->object_time > latest->object_time && next->object_time != WITHDRAWAL_TIME &&
           (latest->version == 0 || (next->version == latest->version + 1 && is_newest));
}

/* A correction has passed the lateness before it comes from a mirror, or as a delete. */
uint64_t machine__affected_time(const struct machine *self, const struct wire_operation *operation)
{
    struct withdrawn_range range;
    if (machine_has_corrections(self) && ((operation->flags & WIRE_MIRRORED) != 0 || operation->kind == WIRE_DELETE) &&
        type_corrects((const char *)(operation + 1) + operation->key_size, operation->content_type_size))
        return UINT64_MAX;
    return is_withdrawal(self, operation, &range) ? range.from : operation->object_time;
}

uint32_t machine__import_flags(const struct machine *self, const struct version *latest, const struct version *next)
{
    const bool corrected = (latest->flags & VERSION_CORRECTED) != 0 ||
                           (machine_has_corrections(self) &&
                            type_corrects(next->content_type, next->content_type_size) && !appends(self, latest, next));
    const bool imported = corrected || (latest->flags & VERSION_IMPORTED) != 0 ||
                          (self->imports >= IMPORTS_BACKDATED && version_is_backdated(next));
    return (corrected ? VERSION_CORRECTED : 0) | (imported ? VERSION_IMPORTED : 0);
}

static bool find_original(void *arg, const struct version *version)
{
    if (version_is_restated(version) || version_is_spare(version) || version_ends_withdrawal(version))
        return true;
    *(uint64_t *)arg = version->version;
    return false;
}

/* The number of the last reading with the put's event time, not counting copies; 0: there is none. */
static enum sluice_status find_last_tie(const struct machine *self, const struct wire_operation_view *view,
                                        uint64_t *out)
{
    const struct wire_operation *put = view->operation;
    const struct versions_timeline ties = {
        .from = put->object_time, .to = put->object_time, .descending = true, .retained = true};
    *out = 0;
    return versions_object_history(self->versions, (struct slice){view->key, put->key_size}, &ties, find_original, out);
}

/* Has another writer replaced the reading that this put has merged its fields into? */
static enum sluice_status check_merge_outdated(const struct machine *self, const struct wire_operation_view *view,
                                               bool *out)
{
    const struct stored_type type = stored_type_read(view->content_type, view->operation->content_type_size);
    const uint64_t merged = labels_number(type.labels, type.labels_size, REPLACES_LABEL);
    uint64_t last = 0;
    const enum sluice_status status = merged != 0 ? find_last_tie(self, view, &last) : SLUICE_OK;
    *out = last > merged;
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* A relabel must copy the last reading of its time, which must still count. */
static enum sluice_status check_relabel_outdated(const struct machine *self, const struct wire_operation_view *view,
                                                 uint64_t number, bool *out)
{
    struct version copied;
    uint64_t last = 0;
    enum sluice_status status = versions_by_version(
        self->versions, (struct slice){view->key, view->operation->key_size}, number, false, &copied);
    *out = true;
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = versions_superseded(self->versions, &copied, out);
    version_release(&copied);
    if (status == SLUICE_OK && !*out)
        status = find_last_tie(self, view, &last);
    *out |= last > number;
    return status;
}

static enum sluice_status check_time_taken(const struct machine *self, const struct wire_operation_view *view,
                                           bool *out)
{
    const struct wire_operation *put = view->operation;
    const struct slice key = {view->key, put->key_size};
    const uint32_t allowed = bulk_condition_of(put).ties;
    uint32_t ties = 0;
    enum sluice_status status = SLUICE_OK;
    if ((put->flags & WIRE_OBJECT_TIME) != 0 && !(self->order == ORDER_COUNTS_LATE && machine__withdraws(self, put)))
        status = versions_count_ties(self->versions, key, put->object_time, allowed + 1, &ties);
    /* Withdrawals are no readings. Before ORDER_COUNTS_LATE, this condition limits their number. */
    if (status == SLUICE_OK && ties > allowed &&
        (bulk_condition_of(put).guarded || self->imports >= IMPORTS_BACKDATED) && !machine__withdraws(self, put))
        status = versions_count_readings(self->versions, key, put->object_time, allowed + 1, &ties);
    *out = ties > allowed;
    if (status != SLUICE_OK || *out || allowed == 0)
        return status;
    const struct stored_type type = stored_type_read(view->content_type, put->content_type_size);
    const uint64_t relabeled = labels_relabeled(type.labels, type.labels_size);
    return relabeled != 0 ? check_relabel_outdated(self, view, relabeled, out) : check_merge_outdated(self, view, out);
}

bool machine_is_backdated(const struct wire_operation_view *view)
{
    const struct stored_type type = stored_type_read(view->content_type, view->operation->content_type_size);
    return labels_backdated(type.labels, type.labels_size);
}

/* A mirror continues after the source time of the latest version, so a restatement must not change that. */
static bool keeps_source_time(const struct wire_operation_view *view, const struct version *latest)
{
    const struct stored_type ours = stored_type_read(view->content_type, view->operation->content_type_size);
    const struct stored_type theirs = stored_type_read(latest->content_type, latest->content_type_size);
    return sluice_labels_source_time(ours.labels, ours.labels_size) ==
           sluice_labels_source_time(theirs.labels, theirs.labels_size);
}

/* A spare must copy the last reading of its time, which must still count. One serves all attempts at a withdrawal. */
static enum sluice_status check_spare(const struct machine *self, const struct wire_operation_view *view,
                                      const struct version *latest, bool *holds)
{
    const struct wire_operation *put = view->operation;
    const uint64_t number = bulk_condition_of(put).follows;
    struct version original;
    bool superseded = false;
    *holds = false;
    if (number == 0 || (latest->flags & VERSION_TOMBSTONE) != 0 ||
        (version_is_spare(latest) && latest->object_time == put->object_time))
        return SLUICE_OK;
    enum sluice_status status =
        versions_by_version(self->versions, (struct slice){view->key, put->key_size}, number, false, &original);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = versions_superseded(self->versions, &original, &superseded);
    uint64_t last = 0;
    if (status == SLUICE_OK)
        status = find_last_tie(self, view, &last);
    *holds = !superseded && last <= number && original.object_time == put->object_time;
    version_release(&original);
    return status;
}

/* Reads show the remaining reading in the place of a withdrawn value, so an importer can try to restate that one. Both
 * would count once retention has removed the withdrawn value. */
static bool restates_remaining(const struct machine *self, const struct wire_operation_view *view)
{
    const struct stored_type type = stored_type_read(view->content_type, view->operation->content_type_size);
    return self->order == ORDER_COUNTS_LATE &&
           labels_restated(type.labels, type.labels_size, view->operation->object_time);
}

/* A withdrawal can take the current value back in time while an import is under way. A relabel keeps its place. */
static bool must_be_older(const struct machine *self, const struct wire_operation_view *view,
                          const struct version *latest)
{
    const struct stored_type type = stored_type_read(view->content_type, view->operation->content_type_size);
    return self->order == ORDER_COUNTS_LATE && (latest->flags & VERSION_CORRECTED) != 0 &&
           !machine__withdraws(self, view->operation) && labels_relabeled(type.labels, type.labels_size) == 0;
}

/* Is the key's current value as a guarded put assumes? */
static enum sluice_status check_current(const struct machine *self, const struct wire_operation_view *view, bool *holds)
{
    const struct wire_operation *put = view->operation;
    const struct bulk_condition condition = bulk_condition_of(put);
    const struct slice key = {view->key, put->key_size};
    const bool backdated = !condition.restates && machine_is_backdated(view);
    struct version current;
    *holds = !backdated && !condition.restates;
    enum sluice_status status = versions_peek(self->versions, key, &current);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    const uint64_t latest = current.version;
    if (!bulk_ceiling_admits(condition.ceiling, latest + 1) ||
        (condition.mirrored && !keeps_source_time(view, &current))) {
        *holds = false;
        version_release(&current);
        return SLUICE_OK;
    }
    if (condition.restates && machine_is_backdated(view)) {
        status = check_spare(self, view, &current, holds);
        version_release(&current);
        return status;
    }
    const bool is_compared = !backdated || must_be_older(self, view, &current);
    if (condition.restates) {
        version_release(&current);
        status = versions_current(self->versions, key, latest, false, &current);
    } else if (is_compared) {
        status = versions_to_current(self->versions, key, false, &current);
    }
    if (status != SLUICE_OK)
        return status;
    bool withdrawn = false;
    if (condition.restates && machine_has_corrections(self) && (current.flags & VERSION_TOMBSTONE) == 0)
        status = versions_superseded(self->versions, &current, &withdrawn);
    if (withdrawn) /* a reinstatement names the latest version */
        *holds = condition.follows == latest && !restates_remaining(self, view);
    else if (condition.restates)
        *holds =
            current.version == condition.follows && current.version < latest && current.value_size == put->value_size;
    else if ((current.flags & VERSION_TOMBSTONE) == 0)
        *holds = backdated ? !is_compared || put->object_time <= current.object_time
                           : put->object_time >= backdated_below(current.object_time, current.time);
    version_release(&current);
    return status;
}

/* The current value can go back in time while a client corrects the past. Only a new current value may replace it. */
static enum sluice_status check_spares_current(const struct machine *self, const struct wire_operation_view *view,
                                               bool *holds)
{
    const struct wire_operation *put = view->operation;
    bool hits = false;
    if (!machine_has_corrections(self) || !type_corrects(view->content_type, put->content_type_size) ||
        !machine_is_backdated(view) || machine__withdraws(self, put))
        return SLUICE_OK;
    const enum sluice_status status =
        versions_current_is_at(self->versions, (struct slice){view->key, put->key_size}, put->object_time, &hits);
    *holds = !hits;
    return status;
}

/* A hold on a withdrawal keeps only a spare that directly precedes it. */
static enum sluice_status check_lacks_spare(const struct machine *self, const struct wire_operation_view *view,
                                            bool *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    struct withdrawn_range range;
    struct version version;
    *out = false;
    if (bulk_condition_of(view->operation).room != BULK_ROOM_SPARED ||
        !type_withdraws(view->content_type, view->operation->content_type_size, &range))
        return SLUICE_OK;
    enum sluice_status status = versions_peek(self->versions, key, &version);
    /* Without a ceiling, the client has not looked for the remaining reading, so any spare is another client's. */
    const bool searched = bulk_condition_of(view->operation).ceiling != 0;
    if (status == SLUICE_OK &&
        (!searched || !version_is_spare(&version) || withdrawn_range_has(range, version.object_time)))
        status = versions_to_current(self->versions, key, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = (version.flags & VERSION_TOMBSTONE) == 0 && withdrawn_range_has(range, version.object_time);
    version_release(&version);
    return SLUICE_OK;
}

/* May a newer reading remain than the client has found? A withdrawal's ceiling is BULK_TIES_MAX past the last version
 * that the client knew of. */
static enum sluice_status check_overtaken(const struct machine *self, const struct wire_operation_view *view, bool *out)
{
    const struct bulk_condition condition = bulk_condition_of(view->operation);
    const struct slice key = {view->key, view->operation->key_size};
    struct withdrawn_range range;
    struct version version;
    *out = false;
    if (condition.ceiling == 0 || !is_withdrawal(self, view->operation, &range))
        return SLUICE_OK;
    enum sluice_status status = versions_peek(self->versions, key, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    const uint64_t spared = condition.room == BULK_ROOM_SPARED && version_is_spare(&version) ? version.object_time : 0;
    uint64_t number = version.version;
    version_release(&version);
    *out = !bulk_ceiling_admits(condition.ceiling, number + 1);
    for (; !*out && number > 0 && !bulk_ceiling_admits(condition.ceiling, number + BULK_TIES_MAX); number--) {
        status = versions_by_version(self->versions, key, number, false, &version);
        if (status != SLUICE_OK)
            return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        *out = version.object_time > spared && !withdrawn_range_has(range, version.object_time);
        version_release(&version);
    }
    return SLUICE_OK;
}

void machine__bulk_look_ahead(const struct machine *self, const struct wire_operation_view *view)
{
    const struct bulk_condition condition = bulk_condition_of(view->operation);
    bool unused = false;
    if (!condition.restates)
        (void)check_time_taken(self, view, &unused);
    if (condition.guarded && (condition.restates || !machine_is_backdated(view)))
        (void)check_current(self, view, &unused);
    (void)check_spares_current(self, view, &unused);
    (void)check_lacks_spare(self, view, &unused);
    (void)check_overtaken(self, view, &unused);
}

enum sluice_status machine__current_number(const struct machine *self, struct slice key, uint64_t *out)
{
    struct version current;
    *out = 0;
    enum sluice_status status =
        self->imports != IMPORTS_NONE ? versions_peek(self->versions, key, &current) : SLUICE_NOT_FOUND;
    if (status == SLUICE_OK)
        status = versions_to_current(self->versions, key, false, &current);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = (current.flags & VERSION_TOMBSTONE) != 0 ? MACHINE_NO_VALUE : current.version;
    version_release(&current);
    return SLUICE_OK;
}

enum machine_imports machine_imports(const struct machine *self)
{
    return machine_has_corrections(self) ? IMPORTS_BACKDATED : (enum machine_imports)self->imports;
}

bool machine_has_corrections(const struct machine *self)
{
    return self->imports == IMPORTS_CORRECTED;
}

static void note_imports(struct machine *self, uint8_t kind, struct facts *facts)
{
    if (kind <= self->imports)
        return;
    self->imports = kind;
    for (uint32_t i = 0; i < facts->count; i++)
        if (facts->items[i].value.data == &self->imports)
            return;
    facts__add(facts, BACKDATES_FACT, 1, &self->imports, sizeof(self->imports));
}

static void note_import(struct machine *self, const struct wire_operation_view *view, struct facts *facts)
{
    note_imports(self,
                 type_corrects(view->content_type, view->operation->content_type_size) ? IMPORTS_CORRECTED
                 : machine_is_backdated(view)                                          ? IMPORTS_BACKDATED
                                                                                       : IMPORTS_GUARDED,
                 facts);
}

void machine__note_backdated(struct machine *self, struct facts *facts)
{
    note_imports(self, IMPORTS_BACKDATED, facts);
}

bool machine__bulk_load(struct machine *self, struct slice name, struct slice value)
{
    const bool is_own = name.size == 1 && memcmp(name.data, BACKDATES_FACT, 1) == 0;
    if (is_own && value.size == sizeof(self->imports))
        memcpy(&self->imports, value.data, value.size);
    return is_own;
}

static enum sluice_status refuse(struct machine_outcome *outcome, enum sluice_status status, uint32_t number)
{
    outcome->status = status;
    outcome->operation = number;
    outcome->version = 1; /* so that the response has a record, which names the operation */
    outcome->detail = sluice_status_text(status);
    return SLUICE_OK;
}

enum sluice_status machine__bulk_check(struct machine *self, const struct entry *entry,
                                       const struct wire_command *command, const struct wire_operation_view *view,
                                       uint32_t number, struct facts *facts, struct machine_outcome *outcome)
{
    if (wire_is_pipelined(view->operation))
        return is_in_turn(self, command, (uint32_t)view->operation->if_version, entry->time)
                   ? SLUICE_OK
                   : refuse(outcome, BULK_OUT_OF_TURN, number);
    const struct bulk_condition condition = bulk_condition_of(view->operation);
    if (condition.guarded && self->imports != IMPORTS_CORRECTED)
        note_import(self, view, facts);
    if (!condition.restates && !is_in_turn(self, command, condition.follows, entry->time))
        return refuse(outcome, BULK_OUT_OF_TURN, number);
    bool taken = false, holds = true, lacks_spare = false;
    enum sluice_status status = condition.restates ? SLUICE_OK : check_time_taken(self, view, &taken);
    if (status != SLUICE_OK)
        return status;
    if (taken)
        return refuse(outcome, BULK_TIME_TAKEN, number);
    /* Only an admin may correct a final reading. Before ORDER_COUNTS_LATE, a retry would not find a late version. */
    if (!condition.restates && machine_late_flag(self, entry, view->operation) != 0 &&
        (self->order != ORDER_COUNTS_LATE || type_corrects(view->content_type, view->operation->content_type_size)))
        return refuse(outcome, BULK_LATE, number);
    status = condition.ceiling != 0 ? check_overtaken(self, view, &lacks_spare) : SLUICE_OK;
    if (lacks_spare)
        return refuse(outcome, BULK_OUT_OF_TURN, number);
    if (status == SLUICE_OK && condition.guarded)
        status = check_current(self, view, &holds);
    if (status == SLUICE_OK && holds)
        status = check_spares_current(self, view, &holds);
    if (status == SLUICE_OK && holds)
        status = check_lacks_spare(self, view, &lacks_spare);
    if (lacks_spare)
        return refuse(outcome, BULK_OUT_OF_TURN, number);
    return status != SLUICE_OK || holds ? status : refuse(outcome, BULK_NOT_CURRENT, number);
}
