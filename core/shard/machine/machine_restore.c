/* Versions that come back from a backup, with the numbers and times that they had.
 *
 * What a read at an old time answers then is what it answered where the backup was made, for a key's versions are taken
 * in without a gap, from the first that was kept. Repeating a part of a restore changes nothing. */
#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_order.h"
#include "core/versions/floors.h"
#include "core/versions/readings/order.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/lambda/restored.h"
#include "protocol/retained.h"

_Static_assert(RESTORED_HELD_GAPS_MAX < FLOORS_MAX, "restored holds leave capacity for purges");

struct version machine_version_restored(const struct wire_operation_view *view, const struct entry *entry,
                                        uint32_t operation)
{
    const struct wire_operation *asked = view->operation;
    const struct wire_restored *head = wire_restored(view);
    const bool timed =
        asked->object_time != head->time || (head->flags & WIRE_RESTORED_IN_ORDER) != 0 || restored_lead(asked) != 0;
    return (struct version){
        .key = view->key,
        .key_size = asked->key_size,
        .content_type = view->content_type,
        .content_type_size = asked->content_type_size,
        .value = head + 1,
        .value_size = asked->value_size - (uint32_t)sizeof(*head),
        .flags = VERSION_RESTORED | ((head->flags & WIRE_RESTORED_TOMBSTONE) != 0 ? VERSION_TOMBSTONE : 0) |
                 ((head->flags & WIRE_RESTORED_LATE) != 0 ? VERSION_LATE : 0) |
                 ((head->flags & WIRE_RESTORED_DELAYED) != 0 ? VERSION_DELAYED : 0) | (timed ? VERSION_OBJECT_TIME : 0),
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

/* Has a later part of the restore replaced the version? A purge's floor is later than the restored cut. */
static bool below_gap(const struct machine *self, const struct version *version)
{
    const struct floor *floor = floors_find(self->versions, (struct slice){version->key, version->key_size});
    return floor != NULL && floor->mark.time <= self->restored.cut && version->time < floor->mark.time;
}

/* Is this very version there already? */
static enum sluice_status there_already(struct machine *self, const struct version *wanted, bool *out)
{
    const struct versions_retention *rules = machine__rules(self, (struct slice){wanted->key, wanted->key_size});
    struct version found;
    *out = false;
    enum sluice_status status = versions_by_version(self->versions, (struct slice){wanted->key, wanted->key_size},
                                                    wanted->version, false, &found);
    if (status == SLUICE_GONE && rules->rule_count == 0 && !below_gap(self, wanted))
        return SLUICE_OK; /* it never was here: the key was restored from a later version on */
    if (status == SLUICE_GONE) {
        /* It was there, and retention has passed it. */
        status = versions_latest(self->versions, (struct slice){wanted->key, wanted->key_size}, false, &found);
        *out = status == SLUICE_OK && found.version >= wanted->version;
        if (status == SLUICE_OK)
            version_release(&found);
        else if (status == SLUICE_NOT_FOUND) /* with the object's deletion, which came later */
            *out = wanted->time <= rules->purged_time && wanted->time < self->restored.time;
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

static bool is_stand_in(const struct version *version)
{
    return restored_is_stand_in((version->flags & VERSION_TOMBSTONE) != 0, version->content_type,
                                version->content_type_size);
}

/* A cut has several versions of a key if holds keep them. */
static bool follows_held(const struct machine *self, const struct version *version, const struct wire_restored *head)
{
    return (head->flags & WIRE_RESTORED_FOLLOWS) != 0 && (version->time <= self->restored.cut || is_stand_in(version));
}

/* Did retention remove the versions between these two, or does a cut leave them out? */
static bool follows_gap(const struct version *latest, const struct version *version, const struct wire_restored *head)
{
    return version->time <= head->cut && latest->version != 0 &&
           (version->version > latest->version + 1 || is_stand_in(latest));
}

static bool opens_gap(const struct version *version, const struct wire_restored *head)
{
    const uint32_t both = WIRE_RESTORED_ORDERED | WIRE_RESTORED_FOLLOWS;
    return (head->flags & both) == both && is_stand_in(version);
}

/* One operation of a restore. */
struct taking {
    const struct wire_restored *head;
    uint32_t lead;    /* see restored_lead */
    bool level_7;     /* the client has seen that cluster level; see WIRE_RESTORED_SPARES */
    bool alone;       /* in its command */
    bool there;       /* already */
    bool after_gap;   /* the version before it is missing */
    bool lacks_floor; /* it is the tombstone of a purge, and the shard has no room for the floor */
    bool crowded;     /* it must come again in a command of its own */
    bool held;        /* it must wait for a stand-in, or for the removal of a hold */
    const char *why;  /* not NULL: it is refused */
};

/* NULL, or why the version can't follow the key's latest one (number 0: there is none). */
static const char *refusal(const struct machine *self, const struct entry *entry, const struct version *version,
                           const struct taking *taking, const struct version *latest)
{
    const struct wire_restored *head = taking->head;
    /* A purge without a floor has set the cut to its own time, which versions of other keys can share. */
    const bool in_gap =
        version->time <= self->restored.cut && !(taking->level_7 && version->time == self->restored.time);
    const bool ordered = wire_restored_in_order(head);
    const bool follows = latest->version + 1 == version->version || follows_gap(latest, version, head);
    if (version->time >= entry->time)
        return "the backup's time is ahead of this cluster's clocks; correct the clocks";
    const struct floor *floor = floors_find(self->versions, (struct slice){version->key, version->key_size});
    if (latest->version >= version->version || (floor != NULL && floor->mark.number >= version->version))
        return "the key holds another version of that number; restore into an empty cluster";
    if (latest->version != 0 && (latest->flags & VERSION_RESTORED) == 0)
        return "the key was written since it was restored; restore into an empty cluster";
    if (latest->version != 0 &&
        (!(ordered || follows_held(self, version, head)) || !follows || latest->time >= version->time))
        return "versions between the store's latest and the backup are missing; restore the backups of a chain in "
               "their order";
    if (ordered && (version->time < self->restored.time || (head->cut == 0 && in_gap)))
        return "this cluster holds a later backup already; restore the earlier one first, into an empty cluster";
    return NULL;
}

/* The object was deleted, retention forgot of it, and it came again: then its numbers went on from a higher one. */
static bool came_again(const struct version *latest, const struct version *version, const struct wire_restored *head)
{
    const uint32_t deleted = VERSION_RESTORED | VERSION_TOMBSTONE;
    return version->time > head->cut && (latest->flags & deleted) == deleted &&
           version->version > latest->version + 1 && version->time > latest->time;
}

/* Before cluster level 7, a history that begins with a delete counts as complete, like that of a purged key. */
static bool lacks_beginning(const struct version *latest, const struct version *version, const struct taking *taking)
{
    return latest->version == 0 && version->version > 1 &&
           (taking->level_7 || (version->flags & VERSION_TOMBSTONE) == 0);
}

/* A key's history has no gaps, so its earlier versions go, as they did where the backup was made. If the shard has no
 * room for another floor, a rule takes its place. So it does in a cut, which has no history to lose. */
static enum sluice_status drop_earlier(struct machine *self, const struct version *latest,
                                       const struct version *version, struct taking *taking, struct facts *facts)
{
    struct machine_outcome outcome = {.status = SLUICE_OK};
    taking->held = !is_stand_in(latest) && machine_restored_hold(self, latest->time, version->time);
    if (taking->held)
        return SLUICE_OK;
    if (!wire_restored_in_order(taking->head) ||
        (machine_restored_hold(self, 0, version->time) && floors_count(self->versions) >= RESTORED_HELD_GAPS_MAX)) {
        machine__drop_history(self, machine__scope_of(self, version), version->time, taking->level_7, facts);
        return SLUICE_OK;
    }
    taking->crowded = !taking->alone;
    if (taking->crowded)
        return SLUICE_OK;
    enum sluice_status status = machine__purge_key(self, latest, version, facts, &outcome);
    if (status == SLUICE_OK && outcome.status != SLUICE_OK)
        machine__purge(self, machine__scope_of(self, version), version->time, facts);
    return status;
}

/* A cut can lack a held version's successors although it skips no number. A renumbered copy takes the place of one.
 * So does a current value that stands for a withdrawal, whose order the held version then contradicts. */
static enum sluice_status close_hidden_gap(struct machine *self, const struct version *latest, struct version *version,
                                           const struct taking *taking, struct facts *facts)
{
    const uint32_t flags = taking->head->flags;
    const bool contradicted = (flags & WIRE_RESTORED_IN_ORDER) != 0 && !version_is_in_order(version->flags);
    if (!taking->level_7 || latest->version == 0 || wire_restored_in_order(taking->head) ||
        !machine_restored_hold(self, 0, version->time))
        return SLUICE_OK;
    if (contradicted || version_is_renumbered(latest))
        machine__drop_history(self, machine__scope_of(self, version), version->time, true, facts);
    return contradicted ? versions_restore_order(self->versions, &(struct version){0}, version,
                                                 (flags & WIRE_RESTORED_TIED) != 0)
                        : SLUICE_OK;
}

/* The version is the first of its key. If a purge wrote it, earlier times get the results that the source gave, as
 * far as the backup tells. */
static enum sluice_status take_first(struct machine *self, const struct version *version, struct taking *taking,
                                     struct facts *facts)
{
    uint64_t from_time = version->time;
    if (!taking->level_7 || (version->flags & VERSION_TOMBSTONE) == 0 || !wire_restored_in_order(taking->head))
        return SLUICE_OK;
    const bool is_marked = purge_type_read(version->content_type, version->content_type_size, &from_time);
    const bool by_lambda = (restored_tag(taking->head) & ORIGIN_TAG_RUN) != 0; /* which cannot purge */
    if (is_marked ? from_time == PURGE_TYPE_NONE
                  : version->version == 1 || by_lambda || version->time <= taking->head->cut || is_stand_in(version))
        return SLUICE_OK;
    taking->after_gap = taking->after_gap && !is_marked;
    taking->crowded = !taking->alone;
    taking->lacks_floor = floors_count(self->versions) >= RESTORED_PURGES_MAX;
    return taking->crowded || taking->lacks_floor ? SLUICE_OK : machine__restore_purge(self, version, from_time, facts);
}

static enum sluice_status take(struct machine *self, const struct entry *entry, struct version *version,
                               struct taking *taking, struct facts *facts, int64_t *live_change)
{
    struct version latest = {0};
    const struct slice key = {version->key, version->key_size};
    enum sluice_status status = there_already(self, version, &taking->there);
    if (status != SLUICE_OK || taking->there)
        return status;
    status = versions_latest(self->versions, key, false, &latest);
    if (status == SLUICE_OK && came_again(&latest, version, taking->head)) {
        machine__purge(self, machine__scope_of(self, version), latest.time, facts);
        version_release(&latest);
        status = versions_latest(self->versions, key, false, &latest);
        taking->held = status == SLUICE_OK && machine_restored_hold(self, 0, latest.time);
    }
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        return status;
    if (status == SLUICE_NOT_FOUND)
        latest = (struct version){0};
    taking->why = refusal(self, entry, version, taking, &latest);
    const bool skips = taking->why == NULL && follows_gap(&latest, version, taking->head);
    taking->after_gap = skips || opens_gap(version, taking->head) || lacks_beginning(&latest, version, taking);
    status = skips ? drop_earlier(self, &latest, version, taking, facts) : SLUICE_OK;
    if (latest.version == 0 && taking->why == NULL && !taking->held)
        status = take_first(self, version, taking, facts);
    version->flags |= latest.flags & VERSION_OBJECT_TIME;
    version->flags |= machine__ahead_flags(self, &latest, version);
    if (self->tracks_ahead && (taking->lead & ORDER_CLASS) > version_ahead_class(version->flags))
        version->flags = (version->flags & ~VERSION_AHEAD) | (taking->lead & ORDER_CLASS) << VERSION_AHEAD_SHIFT;
    version->flags |= machine__import_flags(self, &latest, version);
    if (taking->why == NULL && !taking->crowded && !taking->held)
        machine__superseded(self, &latest, version);
    *live_change += machine__live_change(self, &latest, version);
    if (status == SLUICE_OK && !skips) /* the missing versions may have had any event time */
        status = machine__mark_order(self, NULL, &latest, version);
    if (status == SLUICE_OK && (taking->head->flags & WIRE_RESTORED_IN_ORDER) != 0)
        status = versions_restore_order(self->versions, skips ? &(struct version){0} : &latest, version,
                                        (taking->head->flags & WIRE_RESTORED_TIED) != 0);
    if (status == SLUICE_OK && !skips && taking->why == NULL)
        status = close_hidden_gap(self, &latest, version, taking, facts);
    version_release(&latest);
    return status;
}

static void note(struct machine *self, const struct machine_restored *restored, struct facts *facts)
{
    self->restored = facts->restored = *restored;
    facts__add(facts, "B", 1, &facts->restored, sizeof(facts->restored));
}

void restore__note_gap(struct machine *self, uint32_t scope, uint64_t time, struct facts *facts)
{
    struct machine_restored restored = self->restored;
    restored.cut = MAX(restored.cut, time);
    scopes__note_cut(self, scope_bit(scope), time);
    note(self, &restored, facts);
}

static void note_keyed_cut(struct machine *self, uint64_t cut, struct facts *facts)
{
    if (cut == self->keyed_cut)
        return;
    self->keyed_cut = cut;
    facts__add(facts, KEYED_CUT_FACT, 1, &self->keyed_cut, sizeof(self->keyed_cut));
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
    uint64_t cut_scopes = 0, keyed_cut = self->keyed_cut;
    if (wire_restore_read(command, &outcome->detail) != SLUICE_OK) {
        outcome->status = SLUICE_INVALID;
        return SLUICE_OK;
    }
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++) {
        struct version version = machine_version_restored(&view, entry, number);
        struct taking taking = {.head = wire_restored(&view),
                                .lead = restored_lead(view.operation),
                                .level_7 = (view.operation->reserved & WIRE_RESTORED_SPARES) != 0,
                                .alone = command->operation_count == 1};
        const bool ordered = wire_restored_in_order(taking.head);
        if (machine_prefix_closed(self, view.key, view.operation->key_size)) {
            outcome->status = SLUICE_STALE_MAP;
            outcome->detail = "the key now belongs to another pool; fetch the cluster map";
            return SLUICE_OK;
        }
        enum sluice_status status = take(self, entry, &version, &taking, facts, &live_change);
        if (status != SLUICE_OK)
            return status;
        if (taking.held) {
            outcome->status = SLUICE_RANGE;
            outcome->detail = "a hold keeps the key's previous version; run the restore again";
            return SLUICE_OK;
        }
        if (taking.crowded) {
            outcome->status = SLUICE_UNPROCESSABLE;
            outcome->detail = "a version that follows a gap needs a command of its own";
            return SLUICE_OK;
        }
        if (taking.why != NULL || (!taking.there && ordered && version.time < restored.time)) {
            outcome->status = SLUICE_CONFLICT;
            outcome->operation = number;
            outcome->detail = taking.why != NULL ? taking.why : "restored versions must be in timestamp order";
            return SLUICE_OK;
        }
        if (taking.there)
            continue;
        made[count++] = version;
        if (taking.head->cut > restored.cut && (!ordered || taking.after_gap))
            restored.cut = taking.head->cut;
        if (taking.head->cut != 0 && (!ordered || taking.after_gap))
            cut_scopes |= ordered ? scope_bit(machine__scope_of(self, &version)) : UINT64_MAX;
        if (taking.lacks_floor) {
            restored.cut = MAX(restored.cut, version.time);
            cut_scopes |= scope_bit(machine__scope_of(self, &version));
        }
        if ((taking.head->flags & WIRE_RESTORED_ALL_KEYS) != 0 && taking.head->cut > keyed_cut)
            keyed_cut = taking.head->cut;
        if (ordered) {
            restored.first = restored.first == 0 ? entry->index : restored.first;
            restored.last = entry->index;
            restored.time = version.time;
        }
    }
    *made_count = count;
    scopes__note_cut(self, cut_scopes, restored.cut);
    machine__live_add(self, live_change);
    machine__note_made(self, made, count, facts);
    machine__ahead_restore(self, command, facts);
    machine__late_restore(self, entry, made, count, facts);
    note_keyed_cut(self, keyed_cut, facts);
    if (count > 0)
        note(self, &restored, facts);
    return SLUICE_OK;
}
