/* Reads: the hot part and the cold one, merged exactly. What is in both is the same; what is in neither is not there.
 */
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/versions/packed/copy.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

#define SCAN_VERSIONS_MIN 512u /* for which the seeks in the store pay */
#define UNSTORED_MAX      64u

static void count(struct versions *self, bool hit)
{
    if (self->cache != NULL)
        *(hit ? &self->cache->hits : &self->cache->misses) += 1;
}

/* A version of which the hot part has all but the value: that is read from its entry. */
static enum sluice_status fetch(struct versions *self, const struct hot_object *object, const struct hot_version *bare,
                                uint64_t number, struct version *out)
{
    const struct slice key = {hot_key(object), object->key_size};
    struct hot_bare places;
    if ((hot_flags(bare) & VERSION_TOMBSTONE) != 0) { /* retention may have deleted its entry from the store */
        hot_view_of(object, bare, number, false, out);
        out->value = buf_ref(out->owner)->data;
        return SLUICE_OK;
    }
    memcpy(&places, bare->body->data, sizeof(places));
    if (places.key_offset == 0 || bare->value_size >= COLD_LONG_BYTES) /* only the index knows whether it has pieces */
        return cold_by_version(self->cold, self->group, key, number, true, out);
    const struct cold_record record = {
        .flags = (uint16_t)hot_flags(bare),
        .revision = bare->revision,
        .time = bare->time,
        .object_time = bare->object_time,
        .operation = bare->operation,
        .value_size = bare->value_size,
        .value_offset = bare->value_offset,
        .key_offset = places.key_offset,
        .type_offset = places.type_offset,
        .type_size = hot_type_size(bare),
    };
    const char *type = (const char *)bare->body->data + bare->type_offset;
    return cold__version(self->cold, self->group, key, number, &record, type, true, out);
}

static enum sluice_status give(struct versions *self, struct hot_object *object, uint64_t number, bool with_value,
                               struct version *out)
{
    bool bare = with_value && hot_is_bare(object, number);
    object->referenced = true;
    count(self, !bare);
    if (bare)
        return fetch(self, object, hot_at(object, number), number, out);
    hot_view(object, number, with_value, out);
    buf_ref(out->owner);
    return SLUICE_OK;
}

static enum sluice_status give_aside(struct versions *self, const struct hot_object *object,
                                     const struct hot_aside *aside, bool with_value, struct version *out)
{
    if (with_value && (aside->version.flags & HOT_BARE) != 0) /* it lost its value while it was the latest version */
        return fetch(self, object, &aside->version, aside->number, out);
    hot_view_of(object, &aside->version, aside->number, with_value, out);
    buf_ref(out->owner);
    return SLUICE_OK;
}

/* May the store hold versions of the key that the hot part lacks? */
static bool look_below(struct versions *self, const struct hot_object *object)
{
    bool below = self->cold != NULL && (object != NULL ? object->first > 1 : !self->hot.all_keys);
    count(self, !below);
    return below;
}

enum sluice_status versions__latest(struct versions *self, struct slice key, bool with_value, struct version *out)
{
    struct hot_object *object = hot_find(&self->hot, key);
    if (object != NULL) {
        bool bare = with_value && hot_is_bare(object, hot_last(object));
        enum sluice_status given = give(self, object, hot_last(object), with_value, out);
        if (given == SLUICE_OK && bare && (out->flags & (VERSION_PART | VERSION_TOMBSTONE)) == 0) {
            hot_dress(&self->hot, object, out);
            versions__evict(self, VERSIONS_EVICT_STEPS);
        }
        return given;
    }
    if (!look_below(self, NULL))
        return SLUICE_NOT_FOUND;
    enum sluice_status status = cold_latest(self->cold, self->group, key, with_value, out);
    if (status == SLUICE_OK && with_value && (out->flags & VERSION_PART) == 0) {
        hot_cache(&self->hot, out);
        versions__evict(self, VERSIONS_EVICT_STEPS);
    }
    return status;
}

enum sluice_status versions_peek(struct versions *self, struct slice key, struct version *out)
{
    struct hot_object *object = hot_find(&self->hot, key);
    const struct hot_version *newest = object == NULL ? NULL : hot_at(object, hot_last(object));
    if (newest == NULL || (newest->flags & VERSION_TOMBSTONE) != 0)
        return versions_latest(self, key, false, out);
    count(self, true);
    object->referenced = true;
    hot_view_of(object, newest, hot_last(object), false, out);
    out->owner = NULL;
    return SLUICE_OK;
}

enum sluice_status versions__by_version(struct versions *self, struct slice key, uint64_t version, bool with_value,
                                        struct version *out)
{
    struct hot_object *object = hot_find(&self->hot, key);
    if (version == 0 || (object != NULL && version > hot_last(object)))
        return SLUICE_NOT_FOUND;
    if (object != NULL && version >= object->first)
        return give(self, object, version, with_value, out);
    const struct hot_aside *aside = object == NULL ? NULL : hot_aside_find(object, version);
    if (aside != NULL)
        return give_aside(self, object, aside, with_value, out);
    if (!look_below(self, object))
        return SLUICE_NOT_FOUND;
    return cold_by_version(self->cold, self->group, key, version, with_value, out);
}

enum sluice_status versions__by_time(struct versions *self, struct slice key, uint64_t time, bool with_value,
                                     struct version *out)
{
    struct hot_object *object = hot_find(&self->hot, key);
    uint32_t until = object == NULL ? 0 : hot_count_until(object, time);
    if (until > 0)
        return give(self, object, object->first + until - 1, with_value, out);
    const struct hot_aside *aside = object == NULL ? NULL : hot_aside_at(object, time);
    if (aside != NULL)
        return give_aside(self, object, aside, with_value, out);
    if (!look_below(self, object))
        return SLUICE_NOT_FOUND;
    if (object == NULL)
        return cold_by_time(self->cold, self->group, key, time, UINT64_MAX, with_value, out);
    return cold_before(self->cold, self->group, key, time, object->first, hot_at(object, object->first)->time,
                       with_value, out);
}

const struct versions_manner versions_patient = {0};

void versions_read_as(struct versions *self, const struct versions_manner *manner)
{
    if (self->stored == NULL)
        return;
    fetches__step(&self->fetches, manner == NULL ? NULL : self->cold);
    self->view.fetches = manner == NULL ? NULL : &self->fetches;
    self->view.part_offset = manner == NULL ? 0 : manner->offset;
    self->view.part_size = manner == NULL ? 0 : manner->size;
}

struct versions_fetch *versions_awaited(struct versions *self)
{
    return fetches__take(&self->fetches);
}

bool versions_deferred(const struct versions *self)
{
    return self->fetches.deferred;
}

void versions_await(struct versions *self, struct versions_fetch **at, bool done)
{
    struct versions_fetch *before = *at;
    *at = done ? NULL : versions_awaited(self);
    versions_fetch_release(before);
}

enum sluice_status versions__whole(struct versions *self, enum sluice_status status, struct version *out)
{
    struct version built;
    if (status != SLUICE_OK || out->value == NULL || (out->flags & VERSION_DELTA) == 0)
        return status;
    status = versions__rebuild(self, out, &built);
    version_release(out);
    if (status == SLUICE_OK)
        *out = built;
    return status;
}

enum sluice_status versions_tip(struct versions *self, struct slice key, bool with_value, struct version *out,
                                struct wire_delta *delta)
{
    enum sluice_status status = versions__latest(self, key, true, out);
    if (status != SLUICE_OK)
        return status;
    if (out->flags & VERSION_DELTA)
        memcpy(delta, out->value, sizeof(*delta));
    else
        *delta = (struct wire_delta){.size = out->value_size};
    if (!with_value && (out->flags & VERSION_DELTA) != 0)
        out->value = NULL;
    return versions__whole(self, SLUICE_OK, out);
}

/* A visitor that sees whole values. */
struct seer {
    struct versions *versions;
    versions_visit visit;
    void *arg;
    enum sluice_status status;
};

static bool see(void *arg, const struct version *version)
{
    struct seer *self = arg;
    struct version built;
    if (version->value == NULL || (version->flags & VERSION_DELTA) == 0)
        return self->visit(self->arg, version);
    self->status = versions__rebuild(self->versions, version, &built);
    if (self->status != SLUICE_OK)
        return false;
    bool more = self->visit(self->arg, &built);
    version_release(&built);
    return more;
}

static bool has_prefix(struct slice key, struct slice prefix)
{
    return key.size >= prefix.size && (prefix.size == 0 || memcmp(key.data, prefix.data, prefix.size) == 0);
}

static struct slice object_key(const struct hot_object *object)
{
    return (struct slice){hot_key(object), object->key_size};
}

/* Two sorted runs of keys, walked together. */
struct merge {
    struct versions *versions;
    struct slice prefix;
    struct hot_object *hot; /* NULL: at the end */
    struct cold_keys *cold; /* NULL: nothing to look for there */
    struct slice cold_key;  /* valid while cold_here */
    bool cold_here;
};

static void merge_settle(struct merge *self)
{
    if (self->hot != NULL && !has_prefix(object_key(self->hot), self->prefix))
        self->hot = NULL;
    self->cold_here = self->cold != NULL && cold_keys_current(self->cold, &self->cold_key);
}

static enum sluice_status merge_begin(struct merge *self, struct versions *versions, struct slice prefix,
                                      struct slice after)
{
    *self = (struct merge){.versions = versions, .prefix = prefix};
    bool past = after.size > 0 && hot__compare(after.data, after.size, prefix.data, prefix.size) >= 0;
    self->hot = hot_seek(&versions->hot, past ? after : prefix, past);
    if (versions->cold != NULL && !versions->hot.whole) {
        enum sluice_status status =
            cold_keys_open(versions->cold, versions->group, prefix, past ? after : (struct slice){0}, &self->cold);
        if (status != SLUICE_OK)
            return status;
    }
    merge_settle(self);
    return SLUICE_OK;
}

/* Which of the two runs stands at the smallest key? False at the end. */
static bool merge_current(const struct merge *self, bool *in_hot, bool *in_cold)
{
    int order = 0;
    if ((self->hot == NULL && !self->cold_here) || (self->cold != NULL && cold_keys_status(self->cold) != SLUICE_OK))
        return false;
    if (self->hot == NULL)
        order = 1;
    else if (!self->cold_here)
        order = -1;
    else
        order = hot__compare(hot_key(self->hot), self->hot->key_size, self->cold_key.data, self->cold_key.size);
    *in_hot = order <= 0;
    *in_cold = order >= 0;
    return true;
}

static void merge_advance(struct merge *self, bool hot, bool cold)
{
    if (hot)
        self->hot = hot_next(self->hot);
    if (cold)
        cold_keys_skip(self->cold);
    merge_settle(self);
}

static enum sluice_status merge_end(struct merge *self, enum sluice_status status)
{
    if (self->cold != NULL) {
        if (status == SLUICE_OK)
            status = cold_keys_status(self->cold);
        cold_keys_close(self->cold);
    }
    return status;
}

/* One sensor whose clock runs ahead must not fail the listing of all others. */
static enum sluice_status pick_by_object_time(struct versions *self, struct slice key,
                                              const struct versions_range *range, struct version *out)
{
    struct version latest;
    enum sluice_status status = (range->delayed ? versions_joined_at : versions_by_object_time)(
        self, key, range->at, range->known, range->values, out);
    if (status != SLUICE_GONE || !range->provisional)
        return status;
    status = versions_latest(self, key, false, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_AGAIN ? status : SLUICE_GONE;
    bool ahead = version_ahead_class(latest.flags) != 0;
    version_release(&latest);
    return ahead ? SLUICE_NOT_FOUND : SLUICE_GONE;
}

/* The version of the current key at the range's time. `owned` tells whether `out` must be released. */
static enum sluice_status list_pick(struct merge *merge, const struct versions_range *range, bool in_hot, bool in_cold,
                                    struct version *out, bool *owned)
{
    struct versions *self = merge->versions;
    *owned = range->by_object_time;
    if (range->by_object_time)
        return pick_by_object_time(self, in_hot ? object_key(merge->hot) : merge->cold_key, range, out);
    uint32_t until = in_hot ? hot_count_until(merge->hot, range->at) : 0;
    uint64_t number = in_hot ? merge->hot->first + until - 1 : 0;
    if (until > 0 && !(range->values && hot_is_bare(merge->hot, number))) {
        hot_view(merge->hot, number, range->values, out);
        return SLUICE_OK;
    }
    const struct hot_aside *aside = in_hot && until == 0 ? hot_aside_at(merge->hot, range->at) : NULL;
    *owned = true;
    if (aside != NULL)
        return give_aside(self, merge->hot, aside, range->values, out);
    if (until > 0)
        return fetch(self, merge->hot, hot_at(merge->hot, number), number, out);
    if (in_hot) {
        if (!in_cold)
            return SLUICE_NOT_FOUND;
        return cold_before(self->cold, self->group, object_key(merge->hot), range->at, merge->hot->first,
                           hot_at(merge->hot, merge->hot->first)->time, range->values, out);
    }
    ASSERT(in_cold);
    enum sluice_status status = cold_keys_newest(merge->cold, range->at, range->values, out);
    if (status != SLUICE_OK || out->time <= range->at)
        return status;
    uint64_t newest = out->version, newest_time = out->time;
    version_release(out);
    return cold_before(self->cold, self->group, merge->cold_key, range->at, newest, newest_time, range->values, out);
}

/* The key lacks the listing's time. */
static enum sluice_status pick_despite(struct versions *self, struct slice key, bool with_value,
                                       struct scope_losses *losses, struct version *out)
{
    losses->scope = versions_scope_of(self, key);
    if ((losses->accepted & scope_bit(losses->scope)) == 0)
        return SLUICE_GONE;
    return losses->reads_present ? versions_latest(self, key, with_value, out) : SLUICE_NOT_FOUND;
}

enum sluice_status versions_list(struct versions *self, const struct versions_range *range, versions_visit visit,
                                 void *arg)
{
    return versions_list_despite(self, range, &(struct scope_losses){0}, visit, arg);
}

enum sluice_status versions_list_despite(struct versions *self, const struct versions_range *range,
                                         struct scope_losses *losses, versions_visit visit, void *arg)
{
    struct merge merge;
    struct seer seer = {self, visit, arg, SLUICE_OK};
    bool in_hot, in_cold, more = true, old = !range->by_object_time && versions__old(self, range->at);
    enum sluice_status status = versions__list_check(self, range, losses);
    if (status == SLUICE_OK)
        status = merge_begin(&merge, self, range->prefix, range->after);
    if (status != SLUICE_OK)
        return status;
    while (more && merge_current(&merge, &in_hot, &in_cold)) {
        struct version version;
        bool owned = true, visited = false;
        const struct slice key = in_hot ? object_key(merge.hot) : merge.cold_key;
        const struct floor *floor = range->by_object_time ? NULL : versions__floor_after(self, key, range->at);
        if ((range->except.size > 0 && has_prefix(key, range->except)) ||
            (floor != NULL && floor->mark.spares_held == 0 && range->skip_purged))
            status = SLUICE_NOT_FOUND;
        else if (old || floor != NULL) /* whole already */
            status = versions_by_time(self, key, range->at, range->values, &version);
        else
            status = list_pick(&merge, range, in_hot, in_cold, &version, &owned);
        if (status == SLUICE_GONE)
            status = pick_despite(self, key, range->values, losses, &version);
        if (status == SLUICE_OK) {
            visited = !(version.flags & VERSION_TOMBSTONE) || (range->tombstones && !versions__purged(self, &version));
            if (visited)
                more = old || floor != NULL || range->by_object_time ? visit(arg, &version) : see(&seer, &version);
            if (owned)
                version_release(&version);
        } else if (status != SLUICE_NOT_FOUND) {
            break;
        }
        if (!visited && range->skipped != NULL)
            more = range->skipped(arg, key);
        status = seer.status;
        if (more)
            merge_advance(&merge, in_hot, in_cold);
    }
    return merge_end(&merge, status);
}

enum sluice_status versions__count(struct versions *self, struct slice prefix, uint64_t limit, uint64_t *out)
{
    struct merge merge;
    bool in_hot, in_cold;
    uint64_t count = 0;
    char inside[KEY_BYTES_MAX + 1];
    if (prefix.size > KEY_BYTES_MAX)
        return SLUICE_INVALID;
    /* A pool holds what lies below its prefix and a slash; the root holds all. */
    struct slice bytes = {inside, prefix.size == 0 ? 0 : prefix.size + 1};
    if (prefix.size > 0)
        memcpy(inside, prefix.data, prefix.size);
    inside[prefix.size] = '/';
    enum sluice_status status = merge_begin(&merge, self, bytes, (struct slice){0});
    if (status != SLUICE_OK)
        return status;
    while (status == SLUICE_OK && count < limit && merge_current(&merge, &in_hot, &in_cold)) {
        uint64_t below = in_hot ? merge.hot->first : UINT64_MAX;
        if (in_hot)
            count += merge.hot->count;
        if (in_cold) {
            uint64_t cold = 0;
            status = cold_keys_count(merge.cold, below, limit > count ? limit - count : 0, &cold);
            count += cold;
        }
        merge_advance(&merge, in_hot, false);
    }
    *out = count < limit ? count : limit;
    return merge_end(&merge, status);
}

static enum sluice_status hot_history(struct versions *self, const struct hot_object *object,
                                      const struct versions_span *span, versions_visit visit, void *arg, bool *more)
{
    uint64_t first = object->first + (span->time_from == 0 ? 0 : hot_count_until(object, span->time_from - 1));
    uint64_t last = object->first + hot_count_until(object, span->time_to) - 1;
    if (first < span->version_from)
        first = span->version_from;
    if (last > span->version_to)
        last = span->version_to;
    for (uint64_t step = 0; *more && first <= last && step <= last - first; step++) {
        uint64_t number = span->descending ? last - step : first + step;
        bool bare = span->values && hot_is_bare(object, number);
        struct version version;
        enum sluice_status status = bare ? fetch(self, object, hot_at(object, number), number, &version) : SLUICE_OK;
        if (status != SLUICE_OK)
            return status;
        if (!bare)
            hot_view(object, number, span->values, &version);
        *more = visit(arg, &version);
        if (bare)
            version_release(&version);
    }
    return SLUICE_OK;
}

uint64_t versions__scan_stored(const struct versions *self, const struct hot_object *object, uint64_t first,
                               uint64_t last)
{
    if (self->cold == NULL || last < first || last - first < SCAN_VERSIONS_MIN)
        return 0;
    for (uint64_t number = hot_last(object); number >= object->first && hot_last(object) - number <= UNSTORED_MAX;
         number--)
        if (hot_at(object, number)->revision <= self->indexed)
            return hot_at(object, number)->value_size <= COPY_ANY_BYTES_MAX ? number
                                                                            : 0; /* longer ones may lack a copy */
    return 0;
}

/* The first version that a history takes from memory. */
static uint64_t first_from_memory(const struct versions *self, const struct hot_object *object,
                                  const struct versions_span *span)
{
    if (span->member == NULL || span->descending || object->count == 0)
        return object->first;
    const uint64_t first = object->first + (span->time_from == 0 ? 0 : hot_count_until(object, span->time_from - 1));
    const uint64_t last = object->first + hot_count_until(object, span->time_to) - 1;
    const uint64_t stored =
        versions__scan_stored(self, object, MAX(first, span->version_from), MIN(last, span->version_to));
    return stored != 0 ? stored + 1 : object->first;
}

enum sluice_status versions__history(struct versions *self, struct slice key, const struct versions_span *span,
                                     versions_visit visit, void *arg)
{
    struct hot_object *object = hot_find(&self->hot, key);
    const uint64_t border = object != NULL ? first_from_memory(self, object, span) : 0;
    struct versions_span above = *span;
    struct seer seer = {self, visit, arg, SLUICE_OK};
    bool more = true;
    enum sluice_status status = SLUICE_OK;
    if (span->descending && object != NULL)
        status = hot_history(self, object, span, see, &seer, &more);
    bool cold = (look_below(self, object) || (object != NULL && border > object->first)) &&
                (object == NULL || span->version_from < border);
    if (status == SLUICE_OK && more && cold) {
        struct versions_span below = *span;
        if (object != NULL && below.version_to >= border)
            below.version_to = border - 1;
        status = cold_history(self->cold, self->group, key, &below, see, &seer, &more);
    }
    above.version_from = MAX(span->version_from, border);
    if (status == SLUICE_OK && more && !span->descending && object != NULL)
        status = hot_history(self, object, &above, see, &seer, &more);
    return status != SLUICE_OK ? status : seer.status;
}
