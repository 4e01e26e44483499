#include "core/shard/machine/machine__.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_cursors.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_precedence.h"
#include "core/shard/machine/machine_timing.h"
#include "protocol/close_prefix.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/progress.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/stored_type.h"

bool machine_prefix_closed(const struct machine *self, const char *key, size_t size)
{
    for (size_t i = 0; i < self->closed_count; i++)
        if (text_prefix_holds(self->closed[i], strlen(self->closed[i]), key, size))
            return true;
    return false;
}

uint64_t machine_began(const struct machine *self)
{
    return self->began;
}

static bool forces_tombstone(const struct wire_command *command, const struct wire_operation *operation,
                             const struct version *latest)
{
    const struct wire_run *run = wire_run_of(command);
    if (operation->kind != WIRE_DELETE || (operation->flags & ~WIRE_OBJECT_TIME) != 0 || run == NULL)
        return false;
    return (run->flags & WIRE_RUN_TOMBSTONE) != 0
               ? operation->if_version == 0 || latest->object_time <= operation->if_version
               : (run->flags & WIRE_RUN_REVISES) != 0 && latest->version != 0;
}

/* A patch that the leader has resolved against a missing key or its tombstone carries the whole value. */
static bool patch_creates(const struct wire_operation *operation, const struct version *latest)
{
    const struct wire_delta *delta =
        (const void *)((const uint8_t *)operation +
                       wire_operation_value_offset(operation->key_size, operation->content_type_size));
    return operation->kind == WIRE_PATCH && delta->state == WIRE_DELTA_WHOLE && delta->base == latest->version;
}

/* A condition that fails leaves its reason in the outcome. */
static bool condition_holds(const struct wire_operation *operation, const struct version *latest, uint64_t current,
                            uint32_t number, struct machine_outcome *outcome)
{
    bool live = latest->version != 0 && (latest->flags & VERSION_TOMBSTONE) == 0;
    const char *why = NULL;
    enum sluice_status status = SLUICE_CONDITION_FAILED;
    const uint64_t named = operation->if_version;
    if ((operation->flags & WIRE_IF_VERSION) &&
        (!live || (named != latest->version && (current == 0 || named != current))))
        why = "If-Match names a version that is not the latest one; read the object again";
    else if ((operation->flags & WIRE_IF_PRESENT) && (!live || current == MACHINE_NO_VALUE))
        why = "If-Match: * requires that the object exists, but it does not";
    else if ((operation->flags & WIRE_IF_ABSENT) && live && current != MACHINE_NO_VALUE)
        why = "If-None-Match: * requires that the object does not exist, but it does";
    else if (operation->kind != WIRE_PUT && !live && !patch_creates(operation, latest) &&
             (latest->version == 0 || !(operation->flags & WIRE_PURGE))) {
        status = latest->version != 0 ? SLUICE_DELETED : SLUICE_NOT_FOUND;
        why = latest->version != 0 ? "the object is deleted already" : "there is no such object";
    }
    if (why == NULL)
        return true;
    outcome->status = status;
    outcome->operation = number;
    outcome->version = latest->version;
    outcome->detail = why;
    return false;
}

static uint64_t source_time(const char *field, size_t size)
{
    const struct stored_type type = stored_type_read(field, size);
    return sluice_labels_source_time(type.labels, type.labels_size);
}

/* Lets a mirror repeat its writes, and have several of one key in flight. */
static bool follows_in_mirror(const struct wire_operation_view *view, const struct version *latest,
                              struct machine_outcome *outcome)
{
    uint64_t reached = source_time(latest->content_type, latest->content_type_size);
    if (reached >= source_time(view->content_type, view->operation->content_type_size)) {
        outcome->status = SLUICE_CONDITION_FAILED;
        outcome->detail = "this version has been mirrored already";
    } else if (reached < (view->operation->if_version & ~MIRRORED_ON_TIME)) {
        outcome->status = SLUICE_UNPROCESSABLE;
        outcome->detail = "the previous version has not been mirrored yet";
    }
    return outcome->status == SLUICE_OK;
}

inline struct version machine_version(const struct wire_operation_view *view, const struct entry *entry,
                                      uint32_t operation, uint64_t version)
{
    const struct wire_operation *asked = view->operation;
    struct version made = {
        .key = view->key,
        .key_size = asked->key_size,
        .content_type = view->content_type,
        .content_type_size = asked->content_type_size,
        .value = view->value,
        .value_size = asked->kind == WIRE_DELETE ? 0 : asked->value_size,
        .flags = asked->kind == WIRE_DELETE ? VERSION_TOMBSTONE : 0,
        .version = version,
        .revision = entry->index,
        .time = entry->time,
        .object_time = (asked->flags & WIRE_OBJECT_TIME) ? asked->object_time : entry->time,
        .operation = operation,
    };
    if (asked->kind == WIRE_PATCH)
        machine__patched(view, &made);
    return made;
}

/* A buffer arrives faster than it was recorded. A sensor whose clock has jumped back keeps its pace. */
static void note_if_behind(const struct version *latest, const struct version *made, struct machine_outcome *outcome)
{
    if ((latest->flags & VERSION_BACKDATED) == 0 || made->object_time <= latest->object_time ||
        made->object_time + BACKDATED_SKEW_NS > made->time ||
        (made->object_time - latest->object_time) / 2 > made->time - latest->time)
        return;
    outcome->behind_key = made->key;
    outcome->behind_key_size = made->key_size;
    outcome->behind_by_ns = made->time - made->object_time;
}

/* Evaluates all operations against the state before the entry; fills `made` where every one of them may happen. */
static enum sluice_status write_prepare(struct machine *self, const struct entry *entry,
                                        const struct wire_command *command, struct version *made, uint32_t *made_count,
                                        struct facts *facts, struct machine_outcome *outcome)
{
    struct wire_operation_view view;
    size_t offset = 0;
    uint32_t count = 0;
    int64_t live_change = 0;
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++) {
        const struct wire_operation *operation = view.operation;
        if (self->closed_count > 0 && machine_prefix_closed(self, view.key, operation->key_size)) {
            outcome->status = SLUICE_STALE_MAP;
            outcome->detail = "the key now belongs to another pool; fetch the cluster map";
            return SLUICE_OK;
        }
        const struct slice key = {view.key, operation->key_size};
        uint64_t current = 0;
        if (wire_is_chained(operation) ||
            (operation->flags & (WIRE_IF_VERSION | WIRE_IF_PRESENT | WIRE_IF_ABSENT)) != 0) {
            enum sluice_status checked = wire_is_chained(operation)
                                             ? machine__bulk_check(self, entry, command, &view, number, facts, outcome)
                                             : machine__current_number(self, key, &current);
            if (checked != SLUICE_OK || outcome->status != SLUICE_OK)
                return checked;
        }
        struct version latest;
        const bool mirrored = (operation->flags & WIRE_MIRRORED) != 0;
        enum precedence precedence = PRECEDENCE_CURRENT;
        enum sluice_status status = (operation->flags & WIRE_OBJECT_TIME) != 0
                                        ? machine__precedence(self, command, &view, &precedence)
                                        : SLUICE_OK;
        if (precedence == PRECEDENCE_REFUSED) {
            outcome->status = SLUICE_CONDITION_FAILED;
            outcome->detail = "the key has a newer result, and its history has no place for this one";
        }
        if (status != SLUICE_OK || precedence == PRECEDENCE_REFUSED)
            return status;
        status = operation->kind == WIRE_PUT && !mirrored ? versions_peek(self->versions, key, &latest)
                                                          : versions_latest(self->versions, key, false, &latest);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
            return status;
        if (status == SLUICE_NOT_FOUND)
            latest = (struct version){0};
        struct machine_outcome unheard,
            *verdict = (operation->flags & WIRE_EXPIRED) && operation->kind == WIRE_DELETE ? &unheard : outcome;
        bool holds = (!mirrored || follows_in_mirror(&view, &latest, outcome)) &&
                     (self->imports > IMPORTS_BACKDATED && machine__withdraws(self, operation)
                          ? machine__withdrawal_holds(operation, &latest, outcome)
                          : (precedence == PRECEDENCE_BACKDATED && operation->kind == WIRE_DELETE) ||
                                forces_tombstone(command, operation, &latest) ||
                                condition_holds(operation, &latest, current, number, verdict)) &&
                     (operation->kind != WIRE_PATCH || machine__patch_holds(&view, &latest, number, outcome));
        made[count] = machine_version(&view, entry, number,
                                      latest.version == 0 ? machine__first_number(self, key) : latest.version + 1);
        if (holds && made[count].version == 0) { /* only a backup can bring so high a number */
            holds = false;
            outcome->status = SLUICE_CONFLICT;
            outcome->detail = "the key's version numbers are used up";
        }
        if (precedence == PRECEDENCE_BACKDATED) {
            made[count].flags = VERSION_BACKDATED; /* a delete is then no tombstone; see DELETES_LABEL */
            machine__note_backdated(self, facts);
            if (wire_run_of(command) == NULL && !mirrored)
                note_if_behind(&latest, &made[count], outcome);
        }
        if ((operation->flags & WIRE_OBJECT_TIME) != 0 || latest.flags != 0) {
            made[count].flags |= machine__object_time_flags(self, &latest, entry, operation);
            if (self->order == ORDER_COUNTS_LATE || (wire_command_marks(command) & RUN_ORIGIN_AMENDS) != 0)
                made[count].flags &= ~VERSION_LATE;
            made[count].flags |= machine__ahead_flags(self, &latest, &made[count]);
            if (self->imports >= IMPORTS_BACKDATED)
                made[count].flags |= machine__import_flags(self, &latest, &made[count]);
        }
        if (holds && command->operation_count == 1 && operation->kind != WIRE_PATCH) {
            outcome->made = made;
            outcome->created =
                operation->kind == WIRE_PUT && (latest.version == 0 || (latest.flags & VERSION_TOMBSTONE) != 0);
        }
        status = holds && (operation->flags & WIRE_PURGE)
                     ? machine__purge_key(self, &latest, &made[count], facts, outcome)
                     : SLUICE_OK;
        if (holds) {
            machine__superseded(self, &latest, &made[count]);
            live_change += self->live == NULL ? 0 : machine__live_change(self, &latest, &made[count]);
            if (status == SLUICE_OK && (made[count].flags & VERSION_OBJECT_TIME) != 0)
                status = machine__mark_order(self, wire_run_of(command), &latest, &made[count]);
            count++;
        }
        buf_unref(latest.owner);
        if (status != SLUICE_OK || outcome->status != SLUICE_OK)
            return status;
    }
    *made_count = count;
    if (live_change != 0)
        machine__live_add(self, live_change);
    return SLUICE_OK;
}

static enum sluice_status closed_fact(struct machine *self, struct facts *facts)
{
    for (size_t i = 0; i < self->closed_count; i++) {
        enum sluice_status status = bytes_append(&facts->text, self->closed[i], strlen(self->closed[i]) + 1);
        if (status != SLUICE_OK)
            return status;
    }
    facts__add(facts, "P", 1, facts->text.data, facts->text.size);
    return SLUICE_OK;
}

enum sluice_status machine__closed_add(struct machine *self, const char *prefix, size_t size)
{
    char **grown = realloc(self->closed, (self->closed_count + 1) * sizeof(*grown));
    if (grown == NULL)
        return SLUICE_MEMORY;
    self->closed = grown;
    char *copy = strndup(prefix, size);
    if (copy == NULL)
        return SLUICE_MEMORY;
    self->closed[self->closed_count++] = copy;
    return SLUICE_OK;
}

static size_t closed_find(const struct machine *self, const char *prefix, size_t size)
{
    for (size_t i = 0; i < self->closed_count; i++)
        if (strlen(self->closed[i]) == size && memcmp(self->closed[i], prefix, size) == 0)
            return i;
    return SIZE_MAX;
}

static enum sluice_status apply_prefix(struct machine *self, const struct wire_command *command, struct facts *facts,
                                       struct machine_outcome *outcome)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (!wire_operation_next(command, &offset, &view))
        return SLUICE_OK;
    size_t at = closed_find(self, view.key, view.operation->key_size);
    enum sluice_status status = SLUICE_OK;
    if (command->kind == WIRE_COMMAND_CLOSE_PREFIX &&
        (at == SIZE_MAX || view.operation->if_version == CLOSE_PREFIX_RECOUNT)) {
        uint64_t count = 0;
        status = machine_count_blockers(self->versions, &view, UINT64_MAX, &count);
        if (status != SLUICE_OK)
            return status;
        if (count != 0) {
            outcome->status = SLUICE_CONFLICT;
            outcome->version = count;
            outcome->detail = "the enclosing pool holds versions under that prefix";
            return SLUICE_OK;
        }
        if (at != SIZE_MAX)
            return SLUICE_OK;
        status = machine__closed_add(self, view.key, view.operation->key_size);
    } else if (command->kind == WIRE_COMMAND_OPEN_PREFIX && at != SIZE_MAX) {
        free(self->closed[at]);
        self->closed[at] = self->closed[--self->closed_count];
    } else {
        return SLUICE_OK;
    }
    return status != SLUICE_OK ? status : closed_fact(self, facts);
}

static void note_late(const struct machine *self, const struct wire_command *command, const struct version *made,
                      uint32_t count, struct machine_outcome *outcome)
{
    const struct version *end = made + count;
    struct wire_operation_view view;
    size_t offset = 0;
    for (uint32_t number = 0; made < end && wire_operation_next(command, &offset, &view); number++) {
        if (made->operation != number)
            continue;
        if (machine_came_late(self, command, view.operation, made) && outcome->late++ == 0) {
            outcome->late_key = made->key;
            outcome->late_key_size = made->key_size;
            outcome->late_by_ns = made->time > made->object_time ? made->time - made->object_time : 0;
        }
        made++;
    }
}

static enum sluice_status apply_write(struct machine *self, const struct entry *entry,
                                      const struct wire_command *command, struct version **made, uint32_t *made_count,
                                      struct facts *facts, struct machine_outcome *outcome)
{
    bool of_run = wire_run_of(command) != NULL;
    /* Before the replay: all runs of an event share one identity, so a deposed leader would take the commit of its
     * successor's run for that of its own. */
    if (of_run && runs__fenced_off(self, command, outcome))
        return SLUICE_OK;
    if (answers__replay(self, command, outcome))
        return SLUICE_OK;
    enum sluice_status replayed =
        answers__keyed(command) ? idempotency__replay(self, command, outcome) : SLUICE_NOT_FOUND;
    if (replayed != SLUICE_NOT_FOUND)
        return replayed;
    if (command->kind == WIRE_COMMAND_DEDUP)
        return idempotency__start(self, entry, facts);
    if (command->deadline != 0 && entry->time > command->deadline) {
        outcome->status = SLUICE_DEADLINE;
        outcome->detail = "the deadline passed before the write was ordered; it was not applied";
        return SLUICE_OK;
    }
    if (answers__full(self, command)) {
        outcome->status = SLUICE_BUSY;
        outcome->detail =
            answers__keyed(command) && self->dedup.time == 0 && self->keyed_count >= MACHINE_IDEMPOTENCY_MAX
                ? "the shard has reached its limit of 131072 idempotency keys; nothing was applied, try again later"
                : "the shard has reached its limit of 262144 unacknowledged responses or 65536 clients; nothing was "
                  "applied, try again later";
        return SLUICE_OK;
    }
    if (of_run) {
        enum sluice_status status = runs__admit(self, command, outcome);
        if (status != SLUICE_OK || outcome->status != SLUICE_OK)
            return status;
    }
    if (command->kind == WIRE_COMMAND_WRITE) {
        *made = command->operation_count == 1 ? &self->made : calloc(command->operation_count, sizeof(**made));
        if (*made == NULL)
            return SLUICE_MEMORY;
        enum sluice_status status = write_prepare(self, entry, command, *made, made_count, facts, outcome);
        if (status != SLUICE_OK)
            return status;
        if (outcome->status == SLUICE_OK) {
            outcome->version = *made_count == 1 ? (*made)[0].version : 0;
            machine__note_made(self, *made, *made_count, facts);
            if (machine_may_have_late(self))
                note_late(self, command, *made, *made_count, outcome);
        }
    } else if (command->kind == WIRE_COMMAND_RESTORE) {
        *made = calloc(command->operation_count, sizeof(**made));
        enum sluice_status status =
            *made == NULL ? SLUICE_MEMORY : restore__apply(self, entry, command, *made, made_count, facts, outcome);
        if (status != SLUICE_OK)
            return status;
    } else if (command->kind == WIRE_COMMAND_LATENESS) {
        enum sluice_status status = machine__lateness_apply(self, entry, command, facts);
        if (status != SLUICE_OK)
            return status;
    } else if (command->kind == WIRE_COMMAND_CLOCK) {
        machine__clock_apply(self, entry, command, facts);
    } else if (command->kind == WIRE_COMMAND_CURSOR) {
        enum sluice_status status = cursors__apply(self, command, facts, outcome);
        if (status != SLUICE_OK)
            return status;
    } else if (command->kind == WIRE_COMMAND_RETAIN) {
        enum sluice_status status = machine__apply_retain(self, entry, command, facts, outcome);
        if (status != SLUICE_OK)
            return status;
    } else if (command->kind == WIRE_COMMAND_FORGET) {
        return ledger__forget(self, entry, command, &facts->runs);
    } else if (command->kind == WIRE_COMMAND_COMMIT) {
        runs__take_refusal(command, outcome);
    } else if (!of_run) {
        enum sluice_status status = apply_prefix(self, command, facts, outcome);
        if (status != SLUICE_OK)
            return status;
    }
    /* The leader settles the patch anew: this was no answer. */
    if (outcome->status == SLUICE_AGAIN)
        return SLUICE_OK;
    if (of_run && outcome->status != SLUICE_STALE_MAP) {
        enum sluice_status status = runs__apply(self, entry, command, &facts->runs);
        if (status != SLUICE_OK)
            return status;
    }
    return answers__keep(self, command, facts, outcome);
}

enum sluice_status machine_apply(struct machine *self, const struct entry *entry, struct machine_outcome *outcome)
{
    *outcome = (struct machine_outcome){
        .status = SLUICE_OK, .revision = entry->index, .time = entry->time, .detail = "success"};
    struct facts facts; /* too large to clear for every entry */
    facts.count = 0;
    facts.text = (struct bytes){0};
    facts.runs = (struct runs_facts){0};
    struct version *made = NULL;
    uint32_t made_count = 0;
    enum sluice_status status = self->dedup.time == 0 ? SLUICE_OK : idempotency__advance(self, entry, &facts);
    if (status != SLUICE_OK)
        return status;
    uint64_t superseded = self->superseded;
    if (entry->index == 1 && entry->epoch > 1) {
        self->began = entry->time;
        facts__add(&facts, "E", 1, &self->began, sizeof(self->began));
    }
    if (entry->kind == ENTRY_COMMAND) {
        const struct wire_command *command = NULL;
        const char *why = NULL;
        ASSERT(entry->body != NULL);
        /* The leader checked it before it proposed; damage since then would have failed the checksum. */
        status = wire_command_read(entry->body->data, entry->body->size, &command, &why);
        if (status == SLUICE_OK) {
            status = apply_write(self, entry, command, &made, &made_count, &facts, outcome);
            if (status == SLUICE_OK && wire_command_in_ledger(command))
                status = ledger__advance(self, command, entry->time, &facts.runs);
            else if (status == SLUICE_OK && command->client != 0)
                status = answers__advance(self, &facts, command, entry->time);
            if (status == SLUICE_OK)
                answers__expire(self, &facts, machine__expiry_time(self, entry->time));
            if (status == SLUICE_OK && self->runs.outboxes != NULL)
                status = runs__expire(&self->runs, machine__expiry_time(self, entry->time), &facts.runs);
        } else {
            outcome->status = SLUICE_INVALID;
            outcome->detail = why;
            status = SLUICE_OK;
        }
    }
    restore__follow(self, entry, made, made_count, &facts);
    if (made_count == 0) /* the rest of a batch that was refused */
        self->superseded = superseded;
    else
        self->written = entry->time;
    if (self->superseded != superseded)
        machine__grown(self, entry->time, &facts);
    if (self->scopes.count > 0)
        scopes__save(self, entry->time, made_count > 0, &facts);
    const struct versions_fact *items = facts.items;
    bool more_facts = facts.runs.changes.size > 0;
    if (status == SLUICE_OK && more_facts)
        status = runs__facts_merge(&facts.runs, &items, &facts.count);
    if (status == SLUICE_OK)
        status = versions_apply(self->versions, entry, made, made_count, items, facts.count);
    if (more_facts)
        runs__facts_free(&facts.runs);
    if (status == SLUICE_OK && self->retention_changed)
        machine__retain(self);
    if (status == SLUICE_OK && self->scopes.unpublished != 0)
        scopes__publish(self);
    if (facts.text.data != NULL)
        bytes_free(&facts.text);
    if (made != &self->made)
        free(made);
    return status;
}
