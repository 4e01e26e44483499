/* Purges: a delete that also removes all earlier versions of its key. Each leaves a floor (core/versions/floors.h),
 * kept as a fact until retention has dropped the same versions. */
#include <string.h>

#include "core/shard/machine/machine__.h"
#include "core/versions/floors.h"
#include "protocol/close_prefix.h"

#define FLOOR_FACT 'X' /* followed by the revision of the purge */

_Static_assert(FLOORS_MAX == 32768, "an error message names the limit");

static void floor_fact(struct facts *facts, uint64_t revision, const void *value, size_t size)
{
    uint8_t name[1 + sizeof(revision)] = {FLOOR_FACT};
    memcpy(name + 1, &revision, sizeof(revision));
    facts__add(facts, name, sizeof(name), value, size);
}

bool machine__purge_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status)
{
    struct floor_mark mark;
    if (name.size != 1 + sizeof(uint64_t) || *(const char *)name.data != FLOOR_FACT)
        return false;
    if (value.size <= sizeof(mark) || value.size > sizeof(mark) + WIRE_KEY_BYTES_MAX) {
        *status = SLUICE_CORRUPT;
        return true;
    }
    memcpy(&mark, value.data, sizeof(mark));
    const struct slice key = {(const char *)value.data + sizeof(mark), value.size - sizeof(mark)};
    *status = floors_put(self->versions, key, &mark);
    return true;
}

bool machine__purged_at(const struct machine *self, uint64_t time, bool pin)
{
    for (const struct floor *floor = floors_newest(self->versions); floor != NULL && floor->mark.time > time;
         floor = floor->older)
        if (floor_covers(floor, time, time) && (!pin || floor->mark.spares_held != 0))
            return true;
    return false;
}

/* The oldest floor, if retention's rules by now remove everything that it does. */
static const struct floor *obsolete_floor(const struct machine *self)
{
    const struct versions_retention *state = &self->retention.state;
    const struct floor *floor = floors_oldest(self->versions);
    const struct versions_retention *own = floor == NULL ? NULL : machine__rules(self, floor->key);
    if (own == NULL || own->rule_count == 0 || own->rules[0].keep != 1 || own->rules[0].time < floor->mark.time)
        return NULL;
    return state->hold_count == 0 || state->holds[0] >= floor->mark.time ? floor : NULL;
}

static enum sluice_status is_held(struct machine *self, struct slice key, bool *out)
{
    const struct versions_retention *state = &self->retention.state;
    *out = false;
    for (uint32_t i = 0; i < state->hold_count && !*out; i++) {
        struct version version;
        if ((self->retention.since[i] & (SINCE_PIN | SINCE_MAP)) == SINCE_PIN)
            continue; /* a backup does not delay a purge */
        enum sluice_status status = versions_by_time(self->versions, key, state->holds[i], false, &version);
        if (status == SLUICE_NOT_FOUND || status == SLUICE_GONE)
            continue;
        if (status != SLUICE_OK)
            return status;
        *out = (version.flags & VERSION_TOMBSTONE) == 0;
        version_release(&version);
    }
    return SLUICE_OK;
}

/* The time of the key's very first version; 0 if that is no longer known. */
static enum sluice_status first_time(struct machine *self, struct slice key, uint64_t *out)
{
    struct version first;
    const struct floor *floor = floors_find(self->versions, key);
    *out = floor == NULL || floor_lacks_start(floor) ? 0 : floor->mark.from_time;
    enum sluice_status status = versions_by_version(self->versions, key, 1, false, &first);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = first.time;
    version_release(&first);
    return SLUICE_OK;
}

static enum sluice_status admit(struct machine *self, struct slice key, struct machine_outcome *outcome)
{
    bool held = false;
    enum sluice_status status = is_held(self, key, &held);
    if (status == SLUICE_OK && held) {
        outcome->status = SLUICE_CONFLICT;
        outcome->detail = "a hold keeps a version of this key; nothing was purged. Remove the holds that were made "
                          "while the key existed (sluice hold ls), and try again";
    } else if (floors_count(self->versions) >= FLOORS_MAX && floors_find(self->versions, key) == NULL &&
               obsolete_floor(self) == NULL) {
        outcome->status = SLUICE_CONFLICT;
        outcome->detail = "the shard has reached its limit of 32768 purged keys; nothing was purged. A key stops "
                          "counting once the pool's retention age has passed its purge";
    }
    return status;
}

static enum sluice_status put_floor(struct machine *self, struct slice key, const struct floor_mark *mark,
                                    struct facts *facts)
{
    enum sluice_status status = bytes_append(&facts->text, mark, sizeof(*mark));
    if (status == SLUICE_OK)
        status = bytes_append(&facts->text, key.data, key.size);
    if (status != SLUICE_OK)
        return status;
    const struct floor *replaced = floors_find(self->versions, key);
    if (replaced == NULL)
        replaced = obsolete_floor(self);
    if (replaced != NULL) {
        floor_fact(facts, replaced->mark.revision, NULL, 0);
        floors_remove(self->versions, replaced);
    }
    floor_fact(facts, mark->revision, facts->text.data, facts->text.size);
    return floors_put(self->versions, key, mark);
}

enum sluice_status machine__purge_key(struct machine *self, const struct version *latest,
                                      const struct version *tombstone, struct facts *facts,
                                      struct machine_outcome *outcome)
{
    const struct slice key = {tombstone->key, tombstone->key_size};
    struct floor_mark mark = {.number = tombstone->version,
                              .revision = tombstone->revision,
                              .time = tombstone->time,
                              .last_revision = latest->revision,
                              .last_time = latest->time,
                              .last_operation = latest->operation};
    if ((tombstone->flags & VERSION_RESTORED) != 0 && machine_restored_hold(self, 0, tombstone->time))
        mark.spares_held = 1;
    enum sluice_status status = mark.spares_held != 0 ? SLUICE_OK : admit(self, key, outcome);
    if (status != SLUICE_OK || outcome->status != SLUICE_OK)
        return status;
    status = first_time(self, key, &mark.from_time);
    return status == SLUICE_OK ? put_floor(self, key, &mark, facts) : status;
}

enum sluice_status machine__restore_purge(struct machine *self, const struct version *tombstone, uint64_t from_time,
                                          struct facts *facts)
{
    const struct floor_mark mark = {
        .number = tombstone->version, .revision = tombstone->revision, .time = tombstone->time, .from_time = from_time};
    return put_floor(self, (struct slice){tombstone->key, tombstone->key_size}, &mark, facts);
}

struct blockers {
    const struct versions *versions;
    uint64_t count, limit;
};

static bool count_unpurged(void *arg, const struct version *latest)
{
    struct blockers *self = arg;
    const struct floor *floor = floors_find(self->versions, (struct slice){latest->key, latest->key_size});
    self->count += floor == NULL || floor->mark.revision != latest->revision;
    return self->count < self->limit;
}

enum sluice_status machine_count_blockers(struct versions *versions, const struct wire_operation_view *view,
                                          uint64_t limit, uint64_t *out)
{
    const size_t size = view->operation->key_size;
    if (view->operation->if_version != CLOSE_PREFIX_OVER_PURGED || floors_count(versions) == 0)
        return versions_count(versions, (struct slice){view->key, size}, limit, out);
    char folder[WIRE_KEY_BYTES_MAX + 1];
    memcpy(folder, view->key, size);
    folder[size] = '/';
    struct blockers blockers = {.versions = versions, .limit = limit};
    const struct versions_range range = {.prefix = {folder, size + 1}, .at = UINT64_MAX, .tombstones = true};
    enum sluice_status status = versions_list(versions, &range, count_unpurged, &blockers);
    *out = blockers.count;
    return status;
}
