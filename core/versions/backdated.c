#include "core/versions/backdated.h"

#include "core/base/panic.h"
#include "core/versions/corrections.h"
#include "core/versions/versions__.h"

#define SPANS_MAX  4096U /* of imports that one range may cross */
#define SEAM_STEPS 4U    /* a pause of so many sampling intervals between two spans is no gap */
#define LEAD_NS    (24 * BACKDATED_LIVE_NS)

/* --- The current value --- */

struct finding {
    uint64_t number; /* 0: none */
    bool deleted;
    bool in_history; /* the walk has met a version */
};

static bool find_ordinary(void *arg, const struct version *version)
{
    struct finding *self = arg;
    self->in_history = true;
    if (version_is_backdated(version))
        return true;
    self->number = version->version;
    self->deleted = (version->flags & VERSION_TOMBSTONE) != 0;
    return false;
}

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
    const struct versions_span span = {.version_to = number, .time_to = UINT64_MAX, .descending = true};
    struct finding found = {0};
    enum sluice_status status = versions_history(self, key, &span, find_ordinary, &found);
    if (status == SLUICE_OK && !found.in_history)
        status = find_held(self, key, number, &found.number);
    if (status != SLUICE_OK)
        return status;
    ASSERT(found.number <= number);
    return versions_by_version(self, key, found.number == 0 || found.deleted ? number : found.number, with_value, out);
}

enum sluice_status versions_to_current(struct versions *self, struct slice key, bool with_value,
                                       struct version *version)
{
    if (!version_is_backdated(version))
        return SLUICE_OK;
    const uint64_t number = version->version;
    version_release(version);
    return versions_current(self, key, number, with_value, version);
}

enum sluice_status versions_current_as(struct versions *self, const struct version *backdated, bool with_value,
                                       struct version *out)
{
    const enum sluice_status status = versions_current(self, (struct slice){backdated->key, backdated->key_size},
                                                       backdated->version, with_value, out);
    if (status != SLUICE_OK || large_find(out->content_type, out->content_type_size) != NULL)
        return status;
    out->version = backdated->version;
    out->time = backdated->time;
    out->revision = backdated->revision;
    out->operation = backdated->operation;
    return SLUICE_OK;
}

enum sluice_status versions_check_current(struct versions *self, struct version *current)
{
    const struct slice key = {current->key, current->key_size};
    struct version other;
    if (!version_is_backdated(current))
        return SLUICE_OK;
    enum sluice_status status = versions_latest(self, key, false, &other);
    /* The present stays readable, and so does a key of which a mirror's filter has passed only backdated versions. */
    if (status == SLUICE_OK && other.version != current->version) {
        version_release(&other);
        status = versions_by_version(self, key, 1, false, &other);
    }
    version_release(status == SLUICE_OK ? &other : current);
    return status;
}

/* --- Repetitions --- */

/* Retention removes a key's oldest versions, so the reading is retained if any earlier ordinary version is. */
enum sluice_status versions_repeats(struct versions *self, const struct version *restated, bool *out)
{
    const struct versions_span span = {.version_to = restated->version, .time_to = UINT64_MAX};
    struct finding found = {0};
    const enum sluice_status status =
        versions_history(self, (struct slice){restated->key, restated->key_size}, &span, find_ordinary, &found);
    *out = found.number != 0 && found.number < restated->version;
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

/* --- The event times that imports cover --- */

struct row {
    uint64_t number, time;
    uint64_t until; /* it covers the times before this one; 0: none */
};

static enum sluice_status find_row(struct versions *self, struct slice key, uint64_t time, enum nearest side,
                                   uint64_t known, struct row *out)
{
    struct version version;
    *out = (struct row){0};
    const enum sluice_status status = backdated__nearest(self, key, time, side, known, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    const struct stored_type type = stored_type_read(version.content_type, version.content_type_size);
    *out = (struct row){version.version, version.object_time, labels_backdated_until(type.labels, type.labels_size)};
    version_release(&version);
    return SLUICE_OK;
}

/* GONE while retention is in the middle of an import, whose rows may have come in any order. */
static enum sluice_status check_intact(struct versions *self, struct slice key)
{
    struct version oldest;
    uint64_t first = 0, gone_until = 0;
    enum sluice_status status = versions__kept_from(self, key, UINT64_MAX, &first, &gone_until);
    if (status == SLUICE_OK)
        status = versions_by_version(self, key, first, false, &oldest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    status = version_is_backdated(&oldest) ? SLUICE_GONE : SLUICE_OK;
    version_release(&oldest);
    return status;
}

enum sluice_status backdated__at(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                 bool with_value, struct version *out)
{
    struct row row;
    enum sluice_status status = find_row(self, key, time, NEAREST_READING, known, &row);
    if (status == SLUICE_OK)
        status = time < row.until ? check_intact(self, key) : SLUICE_GONE;
    return status == SLUICE_OK ? versions_by_version(self, key, row.number, with_value, out) : status;
}

/* No row covers `time`, and `*row` is the last one before it. Moves on to the next row, if that one continues the span
 * or is less than one of its sampling intervals away. */
static enum sluice_status cross_seam(struct versions *self, struct slice key, uint64_t time, struct row *row)
{
    const struct row last = *row;
    struct row second;
    enum sluice_status status = find_row(self, key, time, NEAREST_AFTER, UINT64_MAX, row);
    if (status != SLUICE_OK || row->until <= row->time)
        return status != SLUICE_OK ? status : SLUICE_GONE;
    if (last.until > last.time && (row->time - last.time) / SEAM_STEPS <= last.until - last.time)
        return SLUICE_OK;
    status = find_row(self, key, row->time + 1, NEAREST_AFTER, UINT64_MAX, &second);
    const uint64_t lead = row->time - time;
    const bool near = second.until == row->until && lead < second.time - row->time && lead < LEAD_NS;
    return status != SLUICE_OK || near ? status : SLUICE_GONE;
}

enum sluice_status backdated__covers(struct versions *self, struct slice key, uint64_t from, uint64_t to)
{
    for (uint32_t spans = 0; spans < SPANS_MAX; spans++) {
        struct row row;
        enum sluice_status status = find_row(self, key, from, NEAREST_BEFORE, UINT64_MAX, &row);
        if (status == SLUICE_OK && row.until <= from)
            status = cross_seam(self, key, from, &row);
        if (status != SLUICE_OK)
            return status;
        ASSERT(row.until > from);
        if (row.until > to)
            return check_intact(self, key);
        from = row.until;
    }
    return SLUICE_GONE;
}
