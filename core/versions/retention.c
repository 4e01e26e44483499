/* Reads as retention lets them see. Dropping is carried out by and by, and not at the same time by all replicas: so an
 * answer follows from the rules, and from versions that are kept everywhere, never from what still happens to be here.
 */
#include "core/versions/retention.h"

#include <string.h>

#include "core/base/panic.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

static void copy_common(struct versions_retention *to, const struct versions_retention *from)
{
    memcpy(to->holds, from->holds, sizeof(to->holds));
    to->hold_count = from->hold_count;
    to->ahead = from->ahead;
}

enum sluice_status versions_cutoff_revision(struct versions *self, uint64_t time, uint64_t *out)
{
    for (uint32_t i = 0; time != 0 && i < VERSIONS_KNOWN_CUTOFFS; i++)
        if (self->cutoffs.known[i].time == time) {
            *out = self->cutoffs.known[i].revision;
            return SLUICE_OK;
        }
    const enum sluice_status status = versions_revision_after(self, time, out);
    if (status == SLUICE_OK && time < self->time && !versions_deferred(self)) {
        const uint32_t slot = self->cutoffs.next++ % VERSIONS_KNOWN_CUTOFFS;
        self->cutoffs.known[slot].time = time;
        self->cutoffs.known[slot].revision = *out;
    }
    return status;
}

void versions_scope_retain(struct versions *self, uint32_t scope, const struct versions_retention *retention)
{
    struct versions__scopes *scopes = &self->scopes;
    ASSERT(retention->rule_count <= VERSIONS_RULES_MAX && retention->hold_count <= VERSIONS_HOLDS_MAX);
    ASSERT(scope <= scopes->count);
    uint64_t whole_from = 1;
    /* If the log cannot be read there, a reader that resumes from an earlier revision must start again. */
    if (retention->rule_count > 0 &&
        versions_cutoff_revision(self, retention__time(retention), &whole_from) != SLUICE_OK)
        whole_from = self->applied + 1;
    *(scope == 0 ? &self->retention : &scopes->items[scope - 1].retention) = *retention;
    *(scope == 0 ? &scopes->whole_from : &scopes->items[scope - 1].whole_from) = whole_from;
    for (uint32_t i = 0; i < scopes->count; i++)
        copy_common(&scopes->items[i].retention, &self->retention);
    const struct scope_cutoffs latest = versions_cutoffs(self, UINT64_MAX);
    self->whole_from = latest.whole_from;
    scopes->cutoff = latest.time;
    self->retained++;
    self->view.aside = latest.time != 0 || self->floors.newest != NULL;
    self->sweep_wanted = true;
    self->hot.jumps = self->hot.jumps || retention->purged_time > 0;
}

void versions_retain(struct versions *self, const struct versions_retention *retention)
{
    versions_scope_retain(self, 0, retention);
}

void versions_set_ahead(struct versions *self, const struct versions_ahead *ahead)
{
    self->ahead = *ahead;
}

uint64_t versions_retained(const struct versions *self)
{
    return self->retained;
}

void versions_retention_rule(struct versions_retention *self, uint64_t time, uint64_t keep)
{
    struct versions_rule rules[VERSIONS_RULES_MAX + 1];
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->rule_count; i++) {
        if (self->rules[i].time >= time && self->rules[i].keep <= keep)
            return; /* drops all that this one would */
        if (self->rules[i].time > time || self->rules[i].keep < keep)
            rules[count++] = self->rules[i];
    }
    uint32_t at = count++;
    for (; at > 0 && rules[at - 1].time > time; at--)
        rules[at] = rules[at - 1];
    rules[at] = (struct versions_rule){.time = time, .keep = keep};
    if (count > VERSIONS_RULES_MAX) {
        /* A limit was raised again and again, and nothing has outgrown the rules from before: then the latest ones go
         * by the lowest limit that was in force lately. */
        rules[VERSIONS_RULES_MAX - 1].time = rules[VERSIONS_RULES_MAX].time;
        count = VERSIONS_RULES_MAX;
    }
    memcpy(self->rules, rules, count * sizeof(*rules));
    self->rule_count = count;
}

uint64_t versions_whole_from(const struct versions *self)
{
    return self->whole_from;
}

uint64_t versions_whole_after(const struct versions *self)
{
    return versions_cutoffs(self, UINT64_MAX).whole_after;
}

bool versions__purged(const struct versions *self, const struct version *version)
{
    return (version->flags & VERSION_TOMBSTONE) &&
           retention__purges(versions__rules(self, (struct slice){version->key, version->key_size}), version->time,
                             version->flags);
}

enum sluice_status versions_latest(struct versions *self, struct slice key, bool with_value, struct version *out)
{
    enum sluice_status status = versions__latest(self, key, with_value, out);
    if (status != SLUICE_OK || !versions__purged(self, out))
        return versions__whole(self, status, out);
    version_release(out);
    return SLUICE_NOT_FOUND;
}

static bool drops_nothing(const struct versions *self)
{
    return self->scopes.cutoff == 0 && self->floors.newest == NULL;
}

struct object {
    struct versions *versions;
    struct slice key;
};

static enum sluice_status newest_at(void *arg, uint64_t time, struct retention__newest *out)
{
    const struct object *object = arg;
    struct version version;
    enum sluice_status status = versions__by_time(object->versions, object->key, time, false, &version);
    if (status != SLUICE_OK)
        return status;
    *out = retention__newest_of(&version);
    version_release(&version);
    return SLUICE_OK;
}

static enum sluice_status current_of(void *arg, const struct retention__newest *backdated, uint64_t *out)
{
    const struct object *object = arg;
    struct current_place place;
    enum sluice_status status =
        current__find(object->versions, object->key, backdated->number, backdated->time, &place);
    *out = status != SLUICE_OK || place.after_gap ? 0 : place.number;
    return status;
}

static enum sluice_status walk_numbers(void *arg, uint64_t from, uint64_t to, versions_visit visit, void *visit_arg)
{
    const struct object *object = arg;
    const struct versions_span span = {.version_from = from, .version_to = to, .time_to = UINT64_MAX};
    return versions__history(object->versions, object->key, &span, visit, visit_arg);
}

/* What is missing here of the older versions lowers no rule's answer that counts: the version from which the strictest
 * one counts is kept. */
static enum sluice_status first_kept(struct versions *self, struct slice key, uint64_t *first)
{
    struct object object = {self, key};
    const struct counted_key counted = {&self->hot.counted, 0, key, walk_numbers, &object};
    const struct floor *floor = floors_find(self, key);
    struct retention__first found;
    enum sluice_status status =
        retention__first_kept(versions__rules(self, key), newest_at, current_of, &counted, &found);
    *first = found.kept;
    if (floor != NULL && floor->mark.number > *first)
        *first = floor->mark.number;
    return status;
}

static uint64_t later(uint64_t time, uint64_t span)
{
    return time > UINT64_MAX - span ? UINT64_MAX : time + span;
}

uint64_t versions__purged_until(const struct versions_retention *retention)
{
    return retention->purged_time == 0 ? 0 : later(retention->purged_time, retention->ahead);
}

/* Where a tombstone went, numbers go on from a higher one: the first that is there from `*first` on. */
static enum sluice_status first_there(struct versions *self, struct slice key, uint64_t *first, struct version *out)
{
    enum sluice_status status = versions__latest(self, key, false, out);
    uint64_t low = *first - 1, high = status == SLUICE_OK ? out->version : 0; /* low: it is not there */
    while (status == SLUICE_OK && high - low > 1) {
        struct version version;
        uint64_t middle = low + (high - low) / 2;
        status = versions__by_version(self, key, middle, false, &version);
        if (status == SLUICE_OK) {
            version_release(out);
            *out = version;
            high = middle;
        } else if (status == SLUICE_NOT_FOUND) {
            status = SLUICE_OK;
            low = middle;
        } else {
            version_release(out);
        }
    }
    *first = high;
    return status;
}

uint64_t retention__dropped_until(const struct versions *self, const struct version *version, uint64_t until)
{
    uint64_t bound = later(version->time, self->retention.ahead);
    for (uint32_t class = version_ahead_class(version->flags); class > 0; class --) {
        uint64_t last = self->ahead.classes[class].last, own = later(version->time, retention__ahead_max(class));
        if (own < last)
            last = own;
        if (self->ahead.classes[class].first <= until && last > bound)
            bound = last;
    }
    return bound;
}

enum sluice_status versions__kept_from(struct versions *self, struct slice key, uint64_t until, uint64_t *first,
                                       uint64_t *gone_until)
{
    struct version version;
    *first = 1;
    *gone_until = 0;
    /* Without rules all is kept; but what came back from a backup may lack the beginning. */
    enum sluice_status status = drops_nothing(self) ? SLUICE_OK : first_kept(self, key, first);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = versions__by_version(self, key, *first, false, &version);
    if (status == SLUICE_NOT_FOUND)
        status = first_there(self, key, first, &version);
    if (status != SLUICE_OK)
        return status;
    /* Whatever went before it came no later. */
    if (*first > 1)
        *gone_until = retention__dropped_until(self, &version, until);
    version_release(&version);
    return SLUICE_OK;
}

/* Is it what a hold keeps? What came after it stays with it, and says until when it was there. */
static enum sluice_status check_held(struct versions *self, struct slice key, const struct version *version, bool *held)
{
    struct version next;
    *held = false;
    if (self->retention.hold_count == 0 || versions__purged(self, version))
        return SLUICE_OK;
    enum sluice_status status = versions__by_version(self, key, version->version + 1, false, &next);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *held = retention__holds_between(&self->retention, version->time, next.time);
    version_release(&next);
    return SLUICE_OK;
}

/* Does it complete a withdrawal that a hold keeps? */
static enum sluice_status check_held_reinstatement(struct versions *self, struct slice key,
                                                   const struct version *version, bool *held)
{
    struct version before;
    if (self->retention.hold_count == 0 || !version_ends_withdrawal(version))
        return SLUICE_OK;
    const enum sluice_status status = versions__by_version(self, key, version->version - 1, false, &before);
    if (status != SLUICE_OK)
        return status;
    *held = retention__holds_between(&self->retention, before.time, version->time);
    version_release(&before);
    return SLUICE_OK;
}

/* Does a hold keep the withdrawal that follows this spare? */
static enum sluice_status check_held_spare(struct versions *self, struct slice key, const struct version *spare,
                                           bool *held)
{
    struct version next;
    enum sluice_status status = versions__by_version(self, key, spare->version + 1, false, &next);
    if (status != SLUICE_OK)
        return status;
    if (version_is_withdrawal(&next) && version_is_backdated(&next))
        status = check_held(self, key, &next, held);
    version_release(&next);
    return status;
}

/* Is it the current value behind a backdated version that a hold keeps? Its successor may have gone, so a read by time
 * must not ask this. */
static enum sluice_status check_held_current(struct versions *self, struct slice key, const struct version *version,
                                             bool *held)
{
    const uint64_t hold = retention__next_hold(&self->retention, version->time);
    struct retention__newest newest = {0};
    struct current_place place = {0};
    enum sluice_status status = SLUICE_OK;
    if (hold != UINT64_MAX && !version_is_backdated(version))
        status = newest_at(&(struct object){self, key}, hold, &newest);
    if (status == SLUICE_OK && newest.backdated)
        status = current__find(self, key, newest.number, newest.time, &place);
    *held = status == SLUICE_OK && place.number == version->version;
    if (status == SLUICE_OK && !*held)
        status = version_is_spare(version) ? check_held_spare(self, key, version, held)
                                           : check_held_reinstatement(self, key, version, held);
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

static enum sluice_status check_kept(struct versions *self, struct slice key, const struct version *version, bool *kept)
{
    uint64_t first;
    *kept = true;
    if (version->time > retention__time(versions__rules(self, key)))
        return SLUICE_OK;
    enum sluice_status status = first_kept(self, key, &first);
    if (status == SLUICE_OK && version->version < first)
        status = check_held(self, key, version, kept);
    return status;
}

/* Given again with its value: it is looked at without one first, since that may be going right now. NOT_FOUND:
 * it only seemed kept, because a sweep has just deleted it together with the tombstone that says otherwise. */
static enum sluice_status give_kept(struct versions *self, struct slice key, bool with_value, struct version *version)
{
    if (!with_value && (self->stored == NULL || version->time > versions__rules(self, key)->purged_time))
        return SLUICE_OK;
    uint64_t number = version->version;
    version_release(version);
    return versions__whole(self, versions__by_version(self, key, number, with_value, version), version);
}

/* A number that is not there, or has gone: an object's have no gaps, but the first ones may have stayed behind where it
 * was restored from a backup. */
static enum sluice_status missing_number(struct versions *self, struct slice key, uint64_t number)
{
    struct version latest;
    enum sluice_status status = versions_latest(self, key, false, &latest);
    if (status == SLUICE_NOT_FOUND)
        return number > 0 && number <= versions__rules(self, key)->purged_version ? SLUICE_GONE : SLUICE_NOT_FOUND;
    if (status != SLUICE_OK)
        return status;
    status = number > 0 && number <= latest.version ? SLUICE_GONE : SLUICE_NOT_FOUND;
    version_release(&latest);
    return status;
}

/* Takes the result of a lookup below a floor that spares held versions. NOT_FOUND: no hold keeps it. */
static enum sluice_status give_held(struct versions *self, struct slice key, enum sluice_status status, bool with_value,
                                    struct version *version)
{
    bool held = false;
    if (status != SLUICE_OK)
        return status;
    status = check_held(self, key, version, &held);
    if (status == SLUICE_OK && !held)
        status = check_held_current(self, key, version, &held);
    if (status == SLUICE_OK && held)
        return give_kept(self, key, with_value, version);
    version_release(version);
    return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
}

enum sluice_status versions_by_version(struct versions *self, struct slice key, uint64_t version, bool with_value,
                                       struct version *out)
{
    bool kept = false, rules = versions__rules(self, key)->rule_count > 0;
    const struct floor *floor = floors_find(self, key);
    if (floor != NULL && version > 0 && version < floor->mark.number) {
        if (floor->mark.spares_held == 0)
            return SLUICE_GONE;
        enum sluice_status found =
            give_held(self, key, versions__by_version(self, key, version, false, out), with_value, out);
        return found == SLUICE_NOT_FOUND ? SLUICE_GONE : found;
    }
    enum sluice_status status = versions__by_version(self, key, version, with_value && !rules, out);
    if (status == SLUICE_NOT_FOUND)
        return missing_number(self, key, version);
    if (!rules)
        return versions__whole(self, status, out);
    if (status != SLUICE_OK)
        return status;
    status = check_kept(self, key, out, &kept);
    if (status == SLUICE_OK && !kept)
        status = check_held_current(self, key, out, &kept);
    if (status == SLUICE_OK && kept) {
        status = give_kept(self, key, with_value, out);
        return status == SLUICE_NOT_FOUND ? missing_number(self, key, version) : status;
    }
    version_release(out);
    return status != SLUICE_OK ? status : missing_number(self, key, version);
}

static bool is_old(const struct versions *self, struct slice key, uint64_t time)
{
    return versions__old(self, time) && time < retention__time(versions__rules(self, key));
}

static bool is_hold(const struct versions_retention *retention, uint64_t time)
{
    return retention__holds_between(retention, time, time + 1);
}

/* Nothing is kept of that time: was there nothing, or has it gone? Where that cannot be told, it may have. */
static enum sluice_status missing_time(struct versions *self, struct slice key, uint64_t time)
{
    struct version version;
    uint64_t first;
    if (!is_old(self, key, time) || is_hold(&self->retention, time))
        return SLUICE_NOT_FOUND;
    enum sluice_status status = versions_latest(self, key, false, &version);
    if (status == SLUICE_NOT_FOUND)
        return time < versions__rules(self, key)->purged_time ? SLUICE_GONE : SLUICE_NOT_FOUND;
    if (status != SLUICE_OK)
        return status;
    version_release(&version);
    status = first_kept(self, key, &first);
    if (status != SLUICE_OK || first > 1)
        return status != SLUICE_OK ? status : SLUICE_GONE;
    status = versions__by_version(self, key, 1, false, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status == SLUICE_OK ? SLUICE_NOT_FOUND : status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
}

/* No purge removes a value that a hold keeps, and no hold is made where a purge has removed one. */
enum sluice_status versions__below_floor(const struct versions *self, const struct floor *floor, uint64_t time)
{
    return floor_covers(floor, time, time) && !is_hold(&self->retention, time) ? SLUICE_GONE : SLUICE_NOT_FOUND;
}

enum sluice_status versions_by_time(struct versions *self, struct slice key, uint64_t time, bool with_value,
                                    struct version *out)
{
    bool kept = false;
    const struct floor *floor = versions__floor_after(self, key, time);
    if (floor != NULL && floor->mark.spares_held != 0 && is_hold(&self->retention, time))
        return give_held(self, key, versions__by_time(self, key, time, false, out), with_value, out);
    if (floor != NULL)
        return versions__below_floor(self, floor, time);
    if (!is_old(self, key, time)) {
        /* What was the newest at a time after all rules' is kept, unless it was a tombstone. */
        enum sluice_status status = versions__by_time(self, key, time, with_value, out);
        if (status != SLUICE_OK || !versions__purged(self, out))
            return versions__whole(self, status, out);
        version_release(out);
        return SLUICE_NOT_FOUND;
    }
    enum sluice_status status = versions__by_time(self, key, time, false, out);
    if (status == SLUICE_NOT_FOUND)
        return missing_time(self, key, time);
    if (status != SLUICE_OK)
        return status;
    status = check_kept(self, key, out, &kept);
    if (status == SLUICE_OK && kept) {
        status = give_kept(self, key, with_value, out);
        return status == SLUICE_NOT_FOUND ? missing_time(self, key, time) : status;
    }
    version_release(out);
    return status != SLUICE_OK ? status : missing_time(self, key, time);
}

/* An object that has gone altogether is not met by a list: so the list must know that there may have been some. Where a
 * rule keeps one version, hardly anything of before it is whole. */
static bool list_is_gone(const struct versions_retention *retention, const struct versions_range *range, bool nested)
{
    uint64_t at = range->at;
    if (range->by_object_time)
        return at < versions__purged_until(retention) || range->known < retention->purged_time;
    if (at >= retention__time(retention) || is_hold(retention, at))
        return false;
    return at < retention->purged_time || (!nested && retention->rules[0].keep == 1 && at < retention->rules[0].time);
}

/* A nested scope may be a small part of the list, so its keys decide one by one as long as none has vanished. */
enum sluice_status versions__list_check(const struct versions *self, const struct versions_range *range,
                                        struct scope_losses *losses)
{
    for (uint64_t rest = versions_scopes_under(self, range->prefix) & ~losses->accepted; rest != 0; rest &= rest - 1) {
        const struct slice folder = versions_scope_folder(self, scope_first(rest));
        const bool nested = folder.size > range->prefix.size;
        const size_t common = range->after.size < folder.size ? range->after.size : folder.size;
        if (nested && common > 0 && memcmp(range->after.data, folder.data, common) > 0)
            continue;
        if (list_is_gone(versions_scope_rules(self, scope_first(rest)), range, nested)) {
            losses->scope = scope_first(rest);
            return SLUICE_GONE;
        }
    }
    return SLUICE_OK;
}

/* GONE: the span names a number or a time to begin at, and something from there on may be missing: what was there then
 * is not kept, or nothing was and the first version of all is not there. */
static enum sluice_status begins_kept(struct versions *self, struct slice key, const struct versions_span *span,
                                      uint64_t first, uint64_t latest)
{
    struct version version;
    enum sluice_status status;
    uint64_t from = span->version_from;
    const struct floor *floor = floors_find(self, key);
    if (floor != NULL && (from > 1 ? from < floor->mark.number
                                   : span->time_from > 0 && floor_covers(floor, span->time_from, span->time_to)))
        return SLUICE_GONE;
    if (from > 1 && from <= latest)
        status = versions__by_version(self, key, from, false, &version);
    else if (span->time_from > 0 && is_old(self, key, span->time_from))
        status = versions__by_time(self, key, span->time_from, false, &version);
    else
        return SLUICE_OK;
    if (status == SLUICE_NOT_FOUND && from <= 1 && first == 1)
        status = versions__by_version(self, key, 1, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    bool gone = version.version < first;
    version_release(&version);
    return gone ? SLUICE_GONE : SLUICE_OK;
}

enum sluice_status versions_history(struct versions *self, struct slice key, const struct versions_span *asked,
                                    versions_visit visit, void *arg)
{
    struct versions_span span = *asked;
    struct version version;
    uint64_t first = 1;
    if (versions__rules(self, key)->rule_count == 0 && floors_find(self, key) == NULL)
        return versions__history(self, key, &span, visit, arg);
    enum sluice_status status = versions_latest(self, key, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    uint64_t latest = version.version;
    version_release(&version);
    status = first_kept(self, key, &first);
    if (status != SLUICE_OK)
        return status;
    /* What is held stands alone, and is no history. Whoever names where to begin must hear that it has gone. */
    status = begins_kept(self, key, &span, first, latest);
    if (status != SLUICE_OK)
        return status;
    if (span.version_from < first)
        span.version_from = first;
    return versions__history(self, key, &span, visit, arg);
}

enum sluice_status versions_here(struct versions *self, struct slice key, uint64_t number, uint64_t time,
                                 struct version *out)
{
    return number != 0 ? versions__by_version(self, key, number, false, out)
                       : versions__by_time(self, key, time, false, out);
}

struct counting {
    uint64_t count, limit;
};

static bool count_object(void *arg, const struct version *latest)
{
    struct counting *self = arg;
    (void)latest;
    return ++self->count < self->limit;
}

/* How many versions there are would depend on what has been carried out here; how many objects does not. */
enum sluice_status versions_count(struct versions *self, struct slice prefix, uint64_t limit, uint64_t *out)
{
    char inside[KEY_BYTES_MAX + 1];
    struct counting counting = {.limit = limit};
    if (drops_nothing(self))
        return versions__count(self, prefix, limit, out);
    if (prefix.size > KEY_BYTES_MAX)
        return SLUICE_INVALID;
    if (prefix.size > 0)
        memcpy(inside, prefix.data, prefix.size);
    inside[prefix.size] = '/';
    const struct versions_range range = {
        .prefix = {inside, prefix.size == 0 ? 0 : prefix.size + 1}, .at = UINT64_MAX, .tombstones = true};
    enum sluice_status status = versions_list(self, &range, count_object, &counting);
    *out = counting.count < limit ? counting.count : limit;
    return status;
}

/* The scopes that have rules get a pass each, one after another. False: no pass is due. */
static bool choose_scope(struct versions *self)
{
    struct versions__scopes *scopes = &self->scopes;
    if (scopes->unswept == 0 && self->sweep_wanted && scopes->cutoff != 0) {
        self->sweep_wanted = false;
        for (uint32_t scope = 0; scope <= scopes->count; scope++)
            if (versions_scope_rules(self, scope)->rule_count > 0)
                scopes->unswept |= scope_bit(scope);
    }
    if (scopes->unswept == 0)
        return false;
    scopes->swept = scope_first(scopes->unswept);
    scopes->unswept &= scopes->unswept - 1;
    return true;
}

enum sluice_status versions_sweep(struct versions *self, bool *more)
{
    uint64_t upto = versions_gaps(self);
    *more = self->copying;
    if (self->copying)
        return SLUICE_OK;
    /* A snapshot brings entries that made no version. The next compaction needs writes, which a full pool refuses. */
    if (self->stored == NULL && self->compacted < upto) {
        self->compacted = hot_compact(&self->hot, self->compacted + 1, upto);
        *more = self->compacted < upto;
    }
    enum sluice_status status = floors__sweep(self, more);
    if (status != SLUICE_OK)
        return status;
    if (!self->sweeping && !choose_scope(self))
        return SLUICE_OK;
    const struct versions__scopes *scopes = &self->scopes;
    struct versions_retention retention = *versions_scope_rules(self, scopes->swept);
    const struct scope_rules rules = {&retention, {scopes->folders.data, scopes->folders.size}, scopes->swept};
    if (self->keeps_tombstones)
        retention.purged_time = 0;
    status = self->stored != NULL ? store__sweep(self->stored, &rules, upto, !self->sweeping, &self->sweeping)
                                  : hot_sweep(&self->hot, &rules, upto, &self->sweeping);
    if (self->stored == NULL && status == SLUICE_OK)
        status = hot_settle(&self->hot, upto, HOT_SWEEP_VERSIONS);
    if (status != SLUICE_OK || (self->stored == NULL && self->hot.first <= upto))
        self->sweep_wanted = true;
    *more = *more || self->sweeping || self->sweep_wanted || scopes->unswept != 0;
    return status;
}
