#include "core/shard/machine/machine_lookahead.h"

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_precedence.h"
#include "core/versions/step.h"
#include "protocol/close_prefix.h"
#include "protocol/retained.h"

static void ignore(enum sluice_status status)
{
    (void)status;
}

static void read_version(struct versions *versions, struct slice key, uint64_t number)
{
    struct version version;
    if (versions_by_version(versions, key, number, false, &version) == SLUICE_OK)
        version_release(&version);
}

/* With the version before it, from which a response tells whether the object was created. */
static void read_at(struct versions *versions, struct slice key, uint64_t time)
{
    struct version version;
    if (versions_by_time(versions, key, time, false, &version) != SLUICE_OK)
        return;
    version_release(&version);
    read_version(versions, key, version.version - 1);
}

static void read_order(struct versions *versions, struct slice key, uint64_t time)
{
    struct version latest,
        next = {.key = key.data, .key_size = (uint32_t)key.size, .flags = VERSION_OBJECT_TIME, .object_time = time};
    if (versions_peek(versions, key, &latest) != SLUICE_OK)
        return;
    version_release(&latest);
    ignore(versions_mark_order(versions, &latest, &next));
}

/* `replayed`: the time of the write's first attempt, or 0. */
static void read_operation(const struct machine *self, const struct wire_command *command,
                           const struct wire_operation_view *view, uint64_t replayed)
{
    const struct slice key = {view->key, view->operation->key_size};
    if (!versions_load_key(self->versions, key))
        return;
    if (replayed != 0)
        read_at(self->versions, key, replayed);
    if (command->kind == WIRE_COMMAND_RESTORE)
        read_version(self->versions, key, view->operation->if_version);
    if ((view->operation->flags & WIRE_OBJECT_TIME) != 0 && self->order != ORDER_UNTRACKED)
        read_order(self->versions, key, wire_is_bulk(view->operation) ? view->operation->object_time : UINT64_MAX);
    ignore(machine__precedence(self, command, view, &(enum precedence){}));
    if (wire_is_bulk(view->operation))
        machine__bulk_look_ahead(self, view);
    if ((view->operation->flags & WIRE_IF_VERSION) != 0)
        ignore(machine__current_number(self, key, &(uint64_t){0}));
    if ((view->operation->flags & WIRE_PURGE) == 0)
        return;
    read_version(self->versions, key, 1);
    for (uint32_t i = 0; i < self->retention.state.hold_count; i++)
        read_at(self->versions, key, self->retention.state.holds[i]);
}

/* The revision at which retention's latest cutoff will lie. */
static void read_cutoff(const struct machine *self, const struct wire_operation_view *view)
{
    const struct slice prefix = {view->key, view->operation->key_size};
    struct wire_retain retain;
    struct wire_retain_rule rules[WIRE_RETAIN_RULES_MAX];
    uint64_t holds[WIRE_RETAIN_HOLDS_MAX], revision = 0;
    const char *why = NULL;
    if (wire_retain_read(view->value, view->operation->value_size, &retain, rules, holds, &why) != SLUICE_OK)
        return;
    const uint32_t scope = retain.kind == WIRE_RETAIN_SCOPE ? versions_scope_named(self->versions, prefix) : 0;
    uint64_t cutoff = versions_cutoffs(self->versions, scope_bit(scope)).time;
    for (uint32_t i = 0; i < retain.rule_count; i++)
        cutoff = rules[i].time > cutoff ? rules[i].time : cutoff;
    if (cutoff != 0)
        ignore(versions_cutoff_revision(self->versions, cutoff, &revision));
}

void machine_look_ahead(const struct machine *self, const struct buf *body)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    struct machine_outcome first;
    size_t offset = 0;
    uint64_t count = 0;
    if (wire_command_read(body->data, body->size, &command, &why) != SLUICE_OK)
        return;
    const bool replayed = answers__keyed(command) && (answers__replay(self, command, &first) ||
                                                      idempotency__replay(self, command, &first) == SLUICE_OK);
    const struct wire_run *run = wire_run_of(command);
    const struct wire_check *check = run == NULL ? NULL : wire_run_checks(run);
    for (uint32_t i = 0; run != NULL && i < run->check_count; i++, check = wire_check_next(check))
        (void)versions_load_key(self->versions, (struct slice){wire_check_key(check), check->key_size});
    while (wire_operation_next(command, &offset, &view))
        if (machine_makes_versions(command))
            read_operation(self, command, &view, replayed && first.status == SLUICE_OK ? first.time : 0);
        else if (command->kind == WIRE_COMMAND_RETAIN)
            read_cutoff(self, &view);
        else if (command->kind == WIRE_COMMAND_CLOSE_PREFIX)
            ignore(machine_count_blockers(self->versions, &view, WIRE_PREFIX_COUNT_MAX, &count));
}
