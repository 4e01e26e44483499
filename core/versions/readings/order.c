#include "core/versions/readings/order.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/readings/ties.h"
#include "core/versions/retention.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

/* An event time that leads by this class, which is over a year, is not worth the history since it was written. */
#define CLASS_OF_WRONG_CLOCK 55U
/* A tail fits into one response, beside a carried reading. */
#define TAIL_VERSIONS_MAX 4096U
#define TAIL_BYTES_MAX    (WIRE_VALUE_BYTES_MAX / 2)

/* --- Orders --- */

static bool is_reading(const struct version *version)
{
    const bool withdrawn = (version->flags & VERSION_TOMBSTONE) != 0 && version->object_time == WITHDRAWAL_TIME;
    return (version->flags & VERSION_LATE) == 0 && !withdrawn;
}

/* Neither missing history nor a corrupt index or value must keep a key's current value out of the backup. */
static bool is_unavailable(enum sluice_status status)
{
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND || status == SLUICE_CORRUPT;
}

static uint32_t class_of(uint64_t lead)
{
    return 63 - (uint32_t)__builtin_clzll(lead | UINT64_C(1) << ORDER_CLASS_MIN);
}

/* A version that only a hold keeps is not on its key's event clock, but its flags still bound the earlier ones. */
static enum sluice_status reach_of(struct versions *self, const struct version *version, uint64_t until, bool in_cut,
                                   struct order_reach *out)
{
    const struct slice key = {version->key, version->key_size};
    const enum sluice_status status = order__reach(self, key, until, version->time, in_cut, out);
    if (!is_unavailable(status))
        return status;
    *out = (struct order_reach){.gone = retention__dropped_until(self, version, until)};
    return SLUICE_OK;
}

static enum sluice_status search(struct versions *self, const struct version *version, bool in_cut, uint32_t *out)
{
    const uint64_t own = MAX(version->time, version->object_time);
    struct order_reach all;
    struct order_reach near;
    enum sluice_status status = reach_of(self, version, UINT64_MAX, in_cut, &all);
    if (status != SLUICE_OK)
        return status;
    const uint64_t highest = MAX(all.time, all.gone);
    /* A restored tombstone can stand for a withdrawal, and is then in the index. */
    if (!is_reading(version) && (highest == 0 || (highest == WITHDRAWAL_TIME && all.number == version->version)))
        *out = ORDER_AFTER;
    else if (is_reading(version) && all.number != 0 && highest == version->object_time)
        *out = ORDER_TIED;
    /* A search that has stopped can stand at a later version, whose lead is not in this one's flags. */
    if (highest <= own || (all.number == 0 && version_ahead_class(version->flags) == 0))
        return SLUICE_OK;
    const uint32_t class = class_of(highest - version->time);
    status = reach_of(self, version, version->time + (UINT64_C(1) << class) - 1, in_cut, &near);
    if (status == SLUICE_OK)
        *out = class | (MAX(near.time, near.gone) > own ? ORDER_NEAR : 0);
    return status;
}

static enum sluice_status order_of(struct versions *self, const struct version *version, bool is_first, bool in_cut,
                                   uint32_t *out)
{
    const bool timed = (version->flags & VERSION_OBJECT_TIME) != 0;
    *out = ORDER_UNKNOWN;
    if (version->version == 1)
        return SLUICE_OK;
    if (!timed &&
        is_reading(version)) { /* its times differ if it stands for a backdated version; see versions_current_as */
        *out = version->object_time != version->time ? ORDER_AFTER : ORDER_UNKNOWN;
        return SLUICE_OK;
    }
    if (version_is_in_order(version->flags) && is_reading(version)) {
        *out = (version->flags & VERSION_TIED) != 0 ? ORDER_TIED : ORDER_AFTER;
        return SLUICE_OK;
    }
    return is_first ? search(self, version, in_cut, out) : SLUICE_OK;
}

enum sluice_status versions_order_of(struct versions *self, const struct version *version, bool is_first, uint32_t *out)
{
    return order_of(self, version, is_first, false, out);
}

/* --- Late versions --- */

/* A version's flags of order ignore the late ones before it. */
static enum sluice_status check_order(struct versions *self, struct version *version)
{
    const struct slice key = {version->key, version->key_size};
    struct order_reach last;
    uint32_t ties = 0;
    enum sluice_status status = order__reach(self, key, UINT64_MAX, version->time, true, &last);
    if (status == SLUICE_OK && last.time > version->object_time)
        version->flags &= ~(VERSION_IN_ORDER | VERSION_TIED);
    else if (status == SLUICE_OK)
        status = ties__walk(self, key, version->object_time, 2, &ties);
    version->flags |= ties > 1 ? VERSION_TIED : 0;
    return status;
}

/* Gives a version the flags that it would have if the late versions that count had never been late. */
static enum sluice_status count_late(struct versions *self, struct version *version)
{
    enum sluice_status status = SLUICE_OK;
    bool is_hidden = (version->flags & VERSION_TOMBSTONE) != 0 && version->object_time == WITHDRAWAL_TIME;
    if (version->object_time >= self->late.until || is_hidden)
        return SLUICE_OK;
    if ((version->flags & VERSION_LATE) != 0) {
        status = versions_imported_again(self, version, UINT64_MAX, &is_hidden);
        version->flags &= is_hidden ? UINT32_MAX : ~(VERSION_LATE | VERSION_IN_ORDER | VERSION_TIED);
    } else if ((version->flags & VERSION_OBJECT_TIME) != 0 && version_is_in_order(version->flags)) {
        status = check_order(self, version);
    }
    if (!is_unavailable(status))
        return status;
    return versions_deferred(self) ? SLUICE_AGAIN : SLUICE_OK;
}

enum sluice_status versions_listed_order(struct versions *self, struct version *version, uint32_t *out)
{
    const enum sluice_status status = count_late(self, version);
    return status == SLUICE_OK ? order_of(self, version, true, true, out) : status;
}

const struct version *versions_label_late(const struct versions *self, const struct version *late,
                                          struct labeled_version *scratch)
{
    return self->late.since != 0 ? version_with_mark(late, LATE_SINCE_LABEL, self->late.since, scratch) : late;
}

uint64_t version_late_since(const struct version *late)
{
    const struct stored_type type = stored_type_read(late->content_type, late->content_type_size);
    return labels_number(type.labels, type.labels_size, LATE_SINCE_LABEL);
}

/* --- Restores --- */

enum sluice_status versions_restore_order(struct versions *self, const struct version *latest, struct version *next,
                                          bool tied)
{
    uint64_t later = 0;
    uint32_t count = 0;
    const bool follows_reading = latest->version != 0 && (latest->flags & VERSION_LATE) == 0;
    if (!is_reading(next) && latest->version == 0 && !version_is_delayed(next->flags))
        next->flags = (next->flags & ~VERSION_IN_ORDER) | VERSION_REIMPORTED;
    if (!is_reading(next) || (follows_reading && next->object_time < latest->object_time))
        return SLUICE_OK;
    if (latest->version != 0 && !version_is_in_order(latest->flags) && !version_is_in_order(next->flags) &&
        next->object_time != UINT64_MAX) {
        const enum sluice_status status = ties__times_from(self, (struct slice){next->key, next->key_size},
                                                           next->object_time + 1, true, 1, &later, &count);
        if (status != SLUICE_OK && status != SLUICE_GONE && status != SLUICE_NOT_FOUND)
            return status;
    }
    tied = tied || (follows_reading && next->object_time == latest->object_time);
    if (count == 0)
        next->flags = (next->flags & ~VERSION_TIED) | VERSION_IN_ORDER | (tied ? VERSION_TIED : 0);
    return SLUICE_OK;
}

/* --- Carried readings --- */

bool version_is_renumbered(const struct version *version)
{
    struct sluice_label label;
    if ((version->flags & VERSION_RESTORED) == 0)
        return false;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    return sluice_labels_find(type.labels, type.labels_size, BACKDATED_LABEL, &label) && label.value_size > 0 &&
           label.value[0] == RENUMBERED_LETTER;
}

/* Gives it the place of `replaced`. False: the labels have no room for the mark. */
static bool renumber(struct carried *self, const struct version *replaced)
{
    struct version *version = &self->version;
    struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct stored_labels labels;
    char value[24];
    (void)snprintf(value, sizeof(value), "%c%" PRIu64, RENUMBERED_LETTER, version->version);
    if (!labels_mark_text(type.labels, type.labels_size, BACKDATED_LABEL, value, &labels) ||
        !labels_fit_with_marks(labels.text, labels.size))
        return false;
    type.labels = labels.text;
    type.labels_size = labels.size;
    stored_type_put(&type, self->field);
    version->content_type = self->field;
    version->content_type_size = (uint32_t)stored_type_size(&type);
    version->version = replaced->version;
    version->time = replaced->time;
    return true;
}

/* A large value has chunks between the records of a backup, and both records must fit into one response. */
static bool fits(const struct version *carried, const struct version *listed)
{
    return large_find(carried->content_type, carried->content_type_size) == NULL &&
           large_find(listed->content_type, listed->content_type_size) == NULL &&
           (uint64_t)carried->value_size + listed->value_size <= WIRE_VALUE_BYTES_MAX;
}

static enum sluice_status find_carried(struct versions *self, const struct version *listed, uint64_t at,
                                       struct carried *out)
{
    const struct slice key = {listed->key, listed->key_size};
    struct order_reach last;
    enum sluice_status status = order__reach(self, key, UINT64_MAX, listed->time, true, &last);
    if (status != SLUICE_OK)
        return status;
    /* A reading in the future says nothing about the present. The listed version's order covers that case. */
    if (last.number == 0 || last.number >= listed->version || last.time < last.gone || last.time > at)
        return SLUICE_NOT_FOUND;
    struct version before;
    status = versions_by_version(self, key, listed->version - 1, false, &before);
    if (status != SLUICE_OK)
        return status;
    const struct version replaced = {.version = before.version, .time = before.time};
    version_release(&before);
    status = versions_by_version(self, key, last.number, true, &out->version);
    if (status != SLUICE_OK)
        return status;
    status = count_late(self, &out->version);
    const uint32_t flags = out->version.flags;
    const bool is_alone =
        (flags & VERSION_OBJECT_TIME) == 0 || (version_is_in_order(flags) && (flags & VERSION_TIED) == 0);
    out->order = is_alone ? ORDER_AFTER : ORDER_TIED;
    if (status == SLUICE_OK && fits(&out->version, listed) &&
        (last.number == replaced.version || renumber(out, &replaced)))
        return SLUICE_OK;
    version_release(&out->version);
    return status == SLUICE_OK ? SLUICE_NOT_FOUND : status;
}

enum sluice_status versions_find_carried(struct versions *self, const struct version *listed, uint64_t at,
                                         struct carried *out)
{
    if ((listed->flags & VERSION_OBJECT_TIME) == 0 || listed->version == 1)
        return SLUICE_NOT_FOUND;
    const enum sluice_status status = find_carried(self, listed, at, out);
    if (!is_unavailable(status))
        return status;
    return versions_deferred(self) ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
}

/* --- Tails --- */

static enum sluice_status check_tail(struct versions *self, const struct version *current, uint64_t last)
{
    const struct slice key = {current->key, current->key_size};
    size_t bytes = current->value_size;
    for (uint64_t number = current->version + 1; number <= last; number++) {
        struct version version;
        const enum sluice_status status = versions_by_version(self, key, number, false, &version);
        if (status != SLUICE_OK)
            return status;
        const bool good =
            version_is_backdated(&version) && large_find(version.content_type, version.content_type_size) == NULL;
        bytes += wire_record_bytes(key.size, version.content_type_size, version.value_size);
        version_release(&version);
        if (!good || bytes > TAIL_BYTES_MAX)
            return SLUICE_NOT_FOUND;
    }
    return SLUICE_OK;
}

enum sluice_status versions_find_tail(struct versions *self, const struct version *backdated, uint64_t *out)
{
    struct version current;
    enum sluice_status status =
        versions_shown(self, (struct slice){backdated->key, backdated->key_size}, backdated, false, &current);
    if (status == SLUICE_OK) {
        *out = current.version;
        const bool good = !version_is_backdated(&current) && current.version < backdated->version &&
                          backdated->version - current.version <= TAIL_VERSIONS_MAX &&
                          !retention__holds_between(&self->retention, current.time, backdated->time);
        status = good ? check_tail(self, &current, backdated->version) : SLUICE_NOT_FOUND;
        version_release(&current);
    }
    if (!is_unavailable(status))
        return status;
    return versions_deferred(self) ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
}

/* --- Cuts --- */

enum sluice_status versions_cut_for_numbers(struct versions *self, const struct version *latest, uint64_t cut,
                                            uint64_t *out)
{
    struct version current;
    uint64_t first = 0;
    *out = cut;
    enum sluice_status status = version_is_backdated(latest) ? versions_find_tail(self, latest, &first) : SLUICE_OK;
    if (status != SLUICE_NOT_FOUND)
        return status;
    const struct slice key = {latest->key, latest->key_size};
    status = versions_shown(self, key, latest, false, &current);
    /* Once retention has removed the remaining reading, its reinstatement stands for it. */
    if (status == SLUICE_OK && current.version > latest->version) {
        version_release(&current);
        status = versions_current(self, key, latest->version, false, &current);
    }
    if (status == SLUICE_OK) {
        *out = current.version != latest->version ? current.time : cut;
        version_release(&current);
    }
    if (!is_unavailable(status))
        return status;
    return versions_deferred(self) ? SLUICE_AGAIN : SLUICE_OK;
}

/* A held version before the listed one has to carry the reading itself. If it has the same event time, a restore cannot
 * tell whether the listed one stands for a withdrawal. */
static bool survives_hold(const struct version *carried, const struct version *before, const struct version *listed)
{
    return !version_is_backdated(before) && before->object_time != listed->object_time && fits(carried, before);
}

/* The latest event time that a restored store must presume for the versions that the backup lacks. */
static enum sluice_status find_bound(struct versions *self, const struct version *before, const struct version *listed,
                                     uint64_t cut, uint64_t *out)
{
    struct carried carried;
    uint32_t order;
    enum sluice_status status = order_of(self, listed, true, true, &order);
    if (status != SLUICE_OK || order == ORDER_AFTER || order == ORDER_TIED) {
        *out = is_reading(listed) ? listed->object_time : 0;
        return status;
    }
    const bool leads = order != ORDER_UNKNOWN && ((order & ORDER_NEAR) != 0 || order < CLASS_OF_WRONG_CLOCK);
    *out = leads ? UINT64_MAX : listed->time;
    status = versions_find_carried(self, listed, cut, &carried);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    if (!retention__holds_between(&self->retention, before->time, listed->time) ||
        survives_hold(&carried.version, before, listed))
        *out = carried.version.object_time;
    version_release(&carried.version);
    return SLUICE_OK;
}

static enum sluice_status find_cut(struct versions *self, const struct version *listed, uint64_t at, uint64_t *cut)
{
    const struct slice key = {listed->key, listed->key_size};
    struct order_reach present;
    struct version other;
    uint64_t bound;
    enum sluice_status status = order__reach(self, key, at, at, true, &present);
    if (status != SLUICE_OK || present.time < present.gone || (present.number == 0 && present.time != 0))
        return status;
    status = versions_by_version(self, key, listed->version - 1, false, &other);
    if (status != SLUICE_OK)
        return status;
    status = find_bound(self, &other, listed, *cut, &bound);
    version_release(&other);
    if (status != SLUICE_OK || bound <= present.time)
        return status;
    *cut = listed->time - 1;
    if (present.number == 0)
        return SLUICE_OK;
    status = versions_by_version(self, key, present.number, false, &other);
    if (status == SLUICE_OK) {
        *cut = MIN(*cut, other.time);
        version_release(&other);
    }
    return status;
}

enum sluice_status versions_cut_for_readings(struct versions *self, const struct version *latest, uint64_t cut,
                                             uint64_t at, uint64_t *out)
{
    struct version listed = *latest;
    const bool is_backdated = version_is_backdated(latest);
    *out = cut;
    if (latest->version == 1)
        return SLUICE_OK;
    enum sluice_status status = is_backdated ? versions_current_as(self, latest, false, &listed) : SLUICE_OK;
    if (status == SLUICE_OK) {
        status = count_late(self, &listed);
        const bool in_order = (listed.flags & VERSION_OBJECT_TIME) == 0 || version_is_in_order(listed.flags);
        if (status == SLUICE_OK &&
            (cut != at || !in_order || !is_reading(&listed) || is_backdated || listed.object_time > at))
            status = find_cut(self, &listed, at, out);
        if (is_backdated)
            version_release(&listed);
    }
    if (!is_unavailable(status))
        return status;
    return versions_deferred(self) ? SLUICE_AGAIN : SLUICE_OK;
}
