#include "core/versions/readings/backdated.h"

#include <string.h>

#include "core/base/panic.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/retention.h"
#include "core/versions/versions__.h"

const struct version *version_with_mark(const struct version *version, const char *name, uint64_t value,
                                        struct labeled_version *scratch)
{
    struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct stored_labels labels;
    if (stored_labels_read(type.labels, type.labels_size, &labels) != NULL ||
        !labels_add_number(&labels, name, value)) /* it has the label already */
        return version;
    type.labels = labels.text;
    type.labels_size = labels.size;
    stored_type_put(&type, scratch->type);
    scratch->version = *version;
    scratch->version.content_type = scratch->type;
    scratch->version.content_type_size = (uint32_t)stored_type_size(&type);
    return &scratch->version;
}

bool backdated__deletes(const struct version *version)
{
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    return labels_have(type.labels, type.labels_size, DELETES_LABEL) && version_is_backdated(version);
}

/* --- The current value --- */

/* For a version that only a hold keeps. */
static enum sluice_status find_held(struct versions *self, struct slice key, uint64_t number, uint64_t *out)
{
    struct version held;
    struct current_place place = {0};
    enum sluice_status status = versions_by_version(self, key, number, false, &held);
    if (status != SLUICE_OK)
        return status;
    if (version_is_backdated(&held))
        status = current__find(self, key, number, held.time, &place);
    version_release(&held);
    *out = place.number;
    return status;
}

enum sluice_status versions_current(struct versions *self, struct slice key, uint64_t number, bool with_value,
                                    struct version *out)
{
    uint64_t found = 0;
    enum sluice_status status = current__in_history(self, key, number, &found);
    if (status == SLUICE_NOT_FOUND)
        status = find_held(self, key, number, &found);
    if (status != SLUICE_OK)
        return status;
    ASSERT(found <= number);
    status = found != 0 ? versions_by_version(self, key, found, with_value, out) : SLUICE_GONE;
    return status == SLUICE_GONE ? versions_by_version(self, key, number, with_value, out) : status;
}

/* The present stays readable, and so does a key of which a mirror's filter has passed only backdated versions. */
static enum sluice_status check_stand_in(struct versions *self, struct slice key, uint64_t number)
{
    struct version other;
    enum sluice_status status = versions_latest(self, key, false, &other);
    if (status == SLUICE_OK && other.version != number) {
        version_release(&other);
        status = versions_by_version(self, key, 1, false, &other);
    }
    if (status == SLUICE_OK)
        version_release(&other);
    return status;
}

static enum sluice_status find_shown(struct versions *self, struct slice key, const struct version *backdated,
                                     bool with_value, bool backs_up, struct version *out)
{
    enum sluice_status status = versions_current(self, key, backdated->version, false, out);
    if (status != SLUICE_OK)
        return status;
    uint64_t number = out->version;
    if (version_is_backdated(out) && !backs_up)
        status = check_stand_in(self, key, number);
    if (status == SLUICE_OK && (backdated->flags & VERSION_CORRECTED) != 0)
        status = corrections__current(self, key, backdated, out, backs_up, &number);
    version_release(out);
    if (status == SLUICE_GONE && backs_up) { /* a hold has kept no reading, which must not fail every backup */
        status = SLUICE_OK;
        number = 0;
    }
    if (status == SLUICE_OK)
        status =
            versions_by_version(self, key, number != 0 ? number : backdated->version, with_value && number != 0, out);
    if (status == SLUICE_OK && number == 0) {
        out->flags |= VERSION_TOMBSTONE;
        out->value_size = out->content_type_size = 0;
        out->object_time = WITHDRAWAL_TIME;
    }
    return status;
}

enum sluice_status versions_shown(struct versions *self, struct slice key, const struct version *backdated,
                                  bool with_value, struct version *out)
{
    return find_shown(self, key, backdated, with_value, false, out);
}

enum sluice_status versions_to_current(struct versions *self, struct slice key, bool with_value,
                                       struct version *version)
{
    if (!version_is_backdated(version))
        return SLUICE_OK;
    struct version backdated = *version;
    const enum sluice_status status = versions_shown(self, key, &backdated, with_value, version);
    version_release(&backdated);
    if (status != SLUICE_OK)
        *version = backdated;
    return status;
}

enum sluice_status version_reinstate(struct version *version)
{
    version->flags &= ~VERSION_BACKDATED;
    struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct stored_labels labels;
    if (!labels_mark(type.labels, type.labels_size, REINSTATED_LABEL, 0, &labels))
        return SLUICE_OK;
    type.labels = labels.text;
    type.labels_size = labels.size;
    const size_t type_size = stored_type_size(&type), value_size = version->value != NULL ? version->value_size : 0;
    struct buf *copy = buf_create((uint32_t)(value_size + type_size + version->key_size));
    if (copy != NULL) {
        if (version->value != NULL)
            version->value = memcpy(copy->data, version->value, value_size);
        stored_type_put(&type, copy->data + value_size);
        version->content_type = (const char *)copy->data + value_size;
        version->content_type_size = (uint32_t)type_size;
        version->key = memcpy(copy->data + value_size + type_size, version->key, version->key_size);
    }
    version_release(version);
    version->owner = copy;
    return copy != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

/* Gives what `backdated` shows its place. On failure, `out` is released. */
static enum sluice_status take_place(const struct version *backdated, struct version *out)
{
    if (large_find(out->content_type, out->content_type_size) != NULL)
        return SLUICE_OK;
    const bool remains = out->version != backdated->version && version_is_backdated(out);
    out->version = backdated->version;
    out->time = backdated->time;
    out->revision = backdated->revision;
    out->operation = backdated->operation;
    return remains ? version_reinstate(out) : SLUICE_OK;
}

enum sluice_status versions_current_as(struct versions *self, const struct version *backdated, bool with_value,
                                       struct version *out)
{
    const enum sluice_status status =
        find_shown(self, (struct slice){backdated->key, backdated->key_size}, backdated, with_value, true, out);
    return status == SLUICE_OK ? take_place(backdated, out) : status;
}

/* `*out` is the number of the spare before this withdrawal, unless a hold needs the spare to stay backdated. */
static enum sluice_status find_spare(struct versions *self, const struct version *withdrawal, uint64_t *out)
{
    struct withdrawn_range range;
    struct version spare;
    if (!type_withdraws(withdrawal->content_type, withdrawal->content_type_size, &range))
        return SLUICE_OK;
    const struct slice key = {withdrawal->key, withdrawal->key_size};
    const enum sluice_status status = versions_by_version(self, key, withdrawal->version - 1, false, &spare);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    if (version_is_spare(&spare) && !withdrawn_range_has(range, spare.object_time) &&
        !retention__holds_between(&self->retention, spare.time, withdrawal->time))
        *out = spare.version;
    version_release(&spare);
    return SLUICE_OK;
}

/* A restore closes the gap after a held value with a stand-in, which needs a time between the hold and the key's next
 * version. See RESTORED_STAND_IN_TYPE. */
static enum sluice_status check_room_after_hold(struct versions *self, const struct version *backdated, bool *out)
{
    struct version next;
    *out = true;
    const enum sluice_status status = versions_by_version(self, (struct slice){backdated->key, backdated->key_size},
                                                          backdated->version + 1, false, &next);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = !retention__holds_between(&self->retention, next.time - 1, next.time);
    version_release(&next);
    return SLUICE_OK;
}

enum sluice_status versions_find_held(struct versions *self, const struct version *backdated, uint64_t from,
                                      struct held_value *out)
{
    const struct slice key = {backdated->key, backdated->key_size};
    struct version version;
    bool has_room = true;
    *out = (struct held_value){.number = backdated->version};
    enum sluice_status status = check_room_after_hold(self, backdated, &has_room);
    if (status == SLUICE_OK && has_room)
        status = versions_current(self, key, backdated->version, false, &version);
    if (status != SLUICE_OK || !has_room)
        return status;
    out->number = version.version;
    version_release(&version);
    status = find_shown(self, key, backdated, false, false, &version);
    if (status != SLUICE_OK) { /* a hold has kept no reading, which must not fail every backup */
        out->number = backdated->version;
        return status == SLUICE_GONE ? SLUICE_OK : status;
    }
    out->is_withdrawn = version.version != out->number;
    const bool fits = version.time >= from && version.time <= backdated->time;
    if (out->is_withdrawn)
        out->number = fits ? version.version : backdated->version;
    version_release(&version);
    return out->is_withdrawn && !fits ? find_spare(self, backdated, &out->number) : SLUICE_OK;
}

enum sluice_status versions_held_value(struct versions *self, const struct version *backdated, uint64_t from,
                                       struct version *out)
{
    struct held_value held;
    enum sluice_status status = versions_find_held(self, backdated, from, &held);
    if (status != SLUICE_OK)
        return status;
    if (held.number == backdated->version)
        return versions_current_as(self, backdated, true, out);
    status = versions_by_version(self, (struct slice){backdated->key, backdated->key_size}, held.number, true, out);
    return status == SLUICE_OK && version_is_backdated(out) ? version_reinstate(out) : status;
}

/* --- Repetitions --- */

static bool find_ordinary(void *arg, const struct version *version)
{
    *(uint64_t *)arg = version_is_backdated(version) ? 0 : version->version;
    return *(uint64_t *)arg == 0;
}

/* Retention removes a key's oldest versions, so the reading is retained if any earlier ordinary version is. */
enum sluice_status versions_repeats(struct versions *self, const struct version *restated, bool *out)
{
    const struct versions_span span = {.version_to = restated->version, .time_to = UINT64_MAX};
    uint64_t found = 0;
    const enum sluice_status status =
        versions_history(self, (struct slice){restated->key, restated->key_size}, &span, find_ordinary, &found);
    *out = found != 0 && found < restated->version;
    return status;
}

struct readings {
    struct versions *versions;
    struct corrections *corrections;
    uint64_t time;
    uint32_t count, limit;
    enum sluice_status status;
};

static bool count_reading(void *arg, const struct version *version)
{
    struct readings *self = arg;
    bool repeats = false;
    if (version->object_time != self->time)
        return false;
    if (version_is_restated(version))
        self->status = versions_repeats(self->versions, version, &repeats);
    if (self->status == SLUICE_OK && !repeats)
        self->status = corrections_hide(self->corrections, version, &repeats);
    self->count += !repeats;
    return self->status == SLUICE_OK && self->count < self->limit;
}

enum sluice_status versions_count_readings(struct versions *self, struct slice key, uint64_t time, uint32_t limit,
                                           uint32_t *out)
{
    const struct versions_timeline span = {.to = time, .descending = true};
    struct readings readings = {.versions = self, .time = time, .limit = limit};
    enum sluice_status status = corrections_create(self, key, UINT64_MAX, &readings.corrections);
    if (status == SLUICE_OK)
        status = versions_object_history(self, key, &span, count_reading, &readings);
    corrections_destroy(readings.corrections);
    *out = readings.count;
    return status == SLUICE_OK || status == SLUICE_GONE ? readings.status : status;
}
