/* Versions that come back from a backup, with the numbers and times that they had.
 *
 * What a read at an old time answers then is what it answered where the backup was made, for a key's versions are taken
 * in without a gap, from the first that was kept. Repeating a part of a restore changes nothing. */
#include <string.h>

#include "core/shard/machine__.h"
#include "core/shard/machine_order.h"
#include "core/versions/floors.h"

struct version machine_version_restored(const struct wire_operation_view *view, const struct entry *entry,
                                        uint32_t operation)
{
    const struct wire_operation *asked = view->operation;
    const struct wire_restored *head = wire_restored(view);
    return (struct version){
        .key = view->key,
        .key_size = asked->key_size,
        .content_type = view->content_type,
        .content_type_size = asked->content_type_size,
        .value = head + 1,
        .value_size = asked->value_size - (uint32_t)sizeof(*head),
        .flags = VERSION_RESTORED | ((head->flags & WIRE_RESTORED_TOMBSTONE) != 0 ? VERSION_TOMBSTONE : 0) |
                 ((head->flags & WIRE_RESTORED_LATE) != 0 ? VERSION_LATE : 0) |
                 (asked->object_time != head->time ? VERSION_OBJECT_TIME : 0),
        .version = asked->if_version,
        .revision = entry->index,
        .time = head->time,
        .object_time = asked->object_time,
        .operation = operation,
    };
}

static enum sluice_status only_of(const struct entry *entry, uint32_t operation, enum sluice_status status,
                                  struct version *out)
{
    if (status != SLUICE_OK || (out->revision == entry->index && out->operation == operation))
        return status;
    version_release(out);
    return SLUICE_NOT_FOUND;
}

enum sluice_status machine_made(struct versions *versions, const struct entry *entry,
                                const struct wire_command *command, const struct wire_operation_view *view,
                                uint32_t operation, bool with_value, struct version *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    enum sluice_status status = command->kind == WIRE_COMMAND_RESTORE
                                    ? versions_by_version(versions, key, view->operation->if_version, with_value, out)
                                    : versions_by_time(versions, key, entry->time, with_value, out);
    return only_of(entry, operation, status, out);
}

enum sluice_status machine_made_here(struct versions *versions, const struct entry *entry,
                                     const struct wire_command *command, const struct wire_operation_view *view,
                                     uint32_t operation, struct version *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    uint64_t number = command->kind == WIRE_COMMAND_RESTORE ? view->operation->if_version : 0;
    return only_of(entry, operation, versions_here(versions, key, number, entry->time, out), out);
}

const struct machine_restored *machine_restored(const struct machine *self)
{
    return &self->restored;
}

bool machine_restorable(const struct machine *self, uint64_t time)
{
    return time < self->restorable_until && time >= self->restored.time;
}

void restore__follow(struct machine *self, const struct entry *entry, const struct version *made, uint32_t made_count,
                     struct facts *facts)
{
    if (entry->index == 1 || (made_count > 0 && (made->flags & VERSION_RESTORED) != 0))
        self->restorable_until = entry->time;
    else if (self->restorable_until != 0 && made_count > 0 && !wire_key_internal(made->key, made->key_size))
        self->restorable_until = 0;
    else
        return;
    facts__add(facts, "U", 1, &self->restorable_until, sizeof(self->restorable_until));
}

static bool same(const struct version *a, const struct version *b)
{
    return a->version == b->version && a->time == b->time && a->object_time == b->object_time &&
           a->value_size == b->value_size && ((a->flags ^ b->flags) & VERSION_TOMBSTONE) == 0;
}

/* Is this very version there already? */
static enum sluice_status there_already(struct machine *self, const struct version *wanted, bool *out)
{
    struct version found;
    *out = false;
    enum sluice_status status = versions_by_version(self->versions, (struct slice){wanted->key, wanted->key_size},
                                                    wanted->version, false, &found);
    if (status == SLUICE_GONE && self->retention.state.rule_count == 0)
        return SLUICE_OK; /* it never was here: the key was restored from a later version on */
    if (status == SLUICE_GONE) {
        /* It was there, and retention has passed it. */
        status = versions_latest(self->versions, (struct slice){wanted->key, wanted->key_size}, false, &found);
        *out = status == SLUICE_OK && found.version >= wanted->version;
        if (status == SLUICE_OK)
            version_release(&found);
        else if (status == SLUICE_NOT_FOUND) /* with the object's deletion, which came later */
            *out = wanted->time <= self->retention.state.purged_time && wanted->time < self->restored.time;
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    }
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = same(&found, wanted);
    version_release(&found);
    return SLUICE_OK;
}

enum sluice_status machine_restored_all(struct machine *self, const struct wire_command *command, bool *out)
{
    const struct entry none = {0};
    struct wire_operation_view view;
    size_t offset = 0;
    *out = true;
    while (*out && wire_operation_next(command, &offset, &view)) {
        const struct version wanted = machine_version_restored(&view, &none, 0);
        enum sluice_status status = there_already(self, &wanted, out);
        if (status != SLUICE_OK)
            return status;
    }
    return SLUICE_OK;
}

/* NULL, or why the version can't follow the key's latest one (number 0: there is none). */
static const char *refusal(const struct machine *self, const struct entry *entry, const struct version *version,
                           uint64_t cut, const struct version *latest)
{
    if (version->time >= entry->time)
        return "the backup is of a time that this cluster's clocks have not reached; set them";
    const struct floor *floor = floors_find(self->versions, (struct slice){version->key, version->key_size});
    if (latest->version >= version->version || (floor != NULL && floor->mark.number >= version->version))
        return "the key holds another version of that number; restore into an empty cluster";
    if (latest->version != 0 && (latest->flags & VERSION_RESTORED) == 0)
        return "the key was written since it was restored; restore into an empty cluster";
    if (latest->version != 0 && (cut != 0 || latest->version + 1 != version->version || latest->time >= version->time))
        return "versions between what is here and the backup are missing; restore the backups of a chain in their "
               "order";
    if (cut == 0 && (version->time < self->restored.time || version->time <= self->restored.cut))
        return "this cluster holds a later backup already; restore the earlier one first, into an empty cluster";
    return NULL;
}

/* The object was deleted, retention forgot of it, and it came again: then its numbers went on from a higher one. */
static bool came_again(const struct version *latest, const struct version *version, uint64_t cut)
{
    const uint32_t deleted = VERSION_RESTORED | VERSION_TOMBSTONE;
    return cut == 0 && (latest->flags & deleted) == deleted && version->version > latest->version + 1 &&
           version->time > latest->time;
}

static enum sluice_status take(struct machine *self, const struct entry *entry, struct version *version, uint64_t cut,
                               struct facts *facts, bool *there, const char **why, int64_t *live_change)
{
    struct version latest = {0};
    const struct slice key = {version->key, version->key_size};
    enum sluice_status status = there_already(self, version, there);
    if (status != SLUICE_OK || *there)
        return status;
    status = versions_latest(self->versions, key, false, &latest);
    if (status == SLUICE_OK && came_again(&latest, version, cut)) {
        machine__purge(self, latest.time, facts);
        version_release(&latest);
        status = versions_latest(self->versions, key, false, &latest);
    }
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        return status;
    if (status == SLUICE_NOT_FOUND)
        latest = (struct version){0};
    *why = refusal(self, entry, version, cut, &latest);
    version->flags |= latest.flags & VERSION_OBJECT_TIME;
    version->flags |= machine__ahead_flags(self, &latest, version);
    if (*why == NULL)
        machine__superseded(self, &latest);
    *live_change += machine__live_change(self, &latest, version);
    status = machine__mark_order(self, NULL, &latest, version);
    version_release(&latest);
    return status;
}

static void note(struct machine *self, const struct machine_restored *restored, struct facts *facts)
{
    self->restored = facts->restored = *restored;
    facts__add(facts, "B", 1, &facts->restored, sizeof(facts->restored));
}

enum sluice_status restore__apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                                  struct version *made, uint32_t *made_count, struct facts *facts,
                                  struct machine_outcome *outcome)
{
    struct machine_restored restored = self->restored;
    struct wire_operation_view view;
    size_t offset = 0;
    uint32_t count = 0;
    int64_t live_change = 0;
    if (wire_restore_read(command, &outcome->detail) != SLUICE_OK) {
        outcome->status = SLUICE_INVALID;
        return SLUICE_OK;
    }
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++) {
        struct version version = machine_version_restored(&view, entry, number);
        uint64_t cut = wire_restored(&view)->cut;
        const char *why = NULL;
        bool there = false;
        if (machine_prefix_closed(self, view.key, view.operation->key_size)) {
            outcome->status = SLUICE_STALE_MAP;
            outcome->detail = "the key belongs to another pool by now; fetch the cluster map";
            return SLUICE_OK;
        }
        enum sluice_status status = take(self, entry, &version, cut, facts, &there, &why, &live_change);
        if (status != SLUICE_OK)
            return status;
        if (why != NULL || (!there && cut == 0 && version.time < restored.time)) {
            outcome->status = SLUICE_CONFLICT;
            outcome->operation = number;
            outcome->detail = why != NULL ? why : "versions of a restore come in the order of their times";
            return SLUICE_OK;
        }
        if (there)
            continue;
        made[count++] = version;
        if (cut > restored.cut)
            restored.cut = cut;
        if (cut == 0) {
            restored.first = restored.first == 0 ? entry->index : restored.first;
            restored.last = entry->index;
            restored.time = version.time;
        }
    }
    *made_count = count;
    machine__live_add(self, live_change);
    machine__note_made(self, made, count, facts);
    if (count > 0)
        note(self, &restored, facts);
    return SLUICE_OK;
}
