/* withdrawals.c has a key's withdrawals. Its replacements are found through the event-time index, in a window that
 * moves ahead of the reader and grows as long as the reader uses it. Where replaced.c rules them out, nothing is read.
 *
 * Invariants: a window has no more replacements than its width, and answers only for the times that it covers. */
#include "core/versions/readings/corrections.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/versions/memory.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/replaced.h"
#include "core/versions/readings/withdrawals.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

#define WINDOW_TIMES_MAX 512U
#define WINDOW_GROWTH    16U
#define SPANS_PACE       16U /* versions that replaced.c may read for each time of a window */
#define REMAINING_STEPS  1024U
#define RECENT_VERSIONS  1024U

/* Those of one event time. */
struct replacement {
    uint64_t time;
    uint64_t number;           /* the highest that supersedes all earlier versions; 0: none does */
    uint64_t revision, target; /* the highest number of a revision, or 0, and its target */
    bool has_other_revisions;
};

struct window {
    uint64_t low, high;   /* the event times that it covers */
    uint32_t width, uses; /* distinct event times to read; lookups since then */
    uint32_t times, count;
    uint64_t reached;
    bool descending;
};

struct corrections {
    struct versions *versions;
    struct slice key;
    uint64_t known, latest;
    bool has_spans, ignores_relabels;
    struct replaced_spans spans;
    struct replaced_span gap;  /* around a recent lookup: it has no replacement and no withdrawal */
    enum sluice_status status; /* of a visitor */
    struct withdrawals *withdrawals;
    struct window window;
    struct replacement *replacements; /* in the window's order */
};

/* --- Labels --- */

static bool type_has(const char *field, size_t size, const char *name)
{
    if (!stored_type_may_have_labels(field, size))
        return false;
    const struct stored_type type = stored_type_read(field, size);
    return labels_have(type.labels, type.labels_size, name);
}

static bool is_marked(const struct version *version, const char *name)
{
    return (version->flags & VERSION_CORRECTED) != 0 &&
           type_has(version->content_type, version->content_type_size, name);
}

bool version_is_replacement(const struct version *version)
{
    return is_marked(version, REPLACES_LABEL);
}

static struct stored_type type_of(const struct version *version)
{
    return stored_type_read(version->content_type, version->content_type_size);
}

uint64_t version_target(const struct version *version)
{
    if (!version_is_replacement(version))
        return 0;
    const struct stored_type type = type_of(version);
    return labels_target(type.labels, type.labels_size);
}

static bool is_target(const struct version *version, uint64_t target)
{
    const struct stored_type type = type_of(version);
    return target != 0 && labels_are_of_target(type.labels, type.labels_size, version->time, target);
}

static bool is_copy(const struct version *version)
{
    return version_is_restated(version) || is_marked(version, REINSTATED_LABEL);
}

bool version_is_spare(const struct version *version)
{
    return version_is_backdated(version) &&
           type_has(version->content_type, version->content_type_size, REINSTATED_LABEL);
}

bool version_ends_withdrawal(const struct version *version)
{
    const uint32_t deleted = VERSION_TOMBSTONE | VERSION_CORRECTED;
    return (version->flags & deleted) == deleted
               ? version->object_time == WITHDRAWAL_TIME
               : is_marked(version, REINSTATED_LABEL) && !version_is_backdated(version);
}

bool type_corrects(const char *field, size_t size)
{
    return type_has(field, size, REPLACES_LABEL) || type_has(field, size, WITHDRAWS_LABEL) ||
           type_has(field, size, REINSTATED_LABEL);
}

struct version version_marked_superseded(const struct version *version, char field[WIRE_STORED_TYPE_BYTES_MAX])
{
    struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct stored_labels labels;
    struct sluice_label label;
    labels.size = 0;
    (void)labels_add_name(&labels, SUPERSEDED_LABEL);
    for (size_t offset = 0; sluice_labels_next(type.labels, type.labels_size, &offset, &label);)
        (void)stored_labels_add(&labels, &label);
    type.labels = labels.text;
    type.labels_size = labels.size;
    stored_type_put(&type, field);
    struct version marked = *version;
    marked.content_type = field;
    marked.content_type_size = (uint32_t)stored_type_size(&type);
    return marked;
}

/* --- Withdrawals --- */

const struct withdrawn_range *corrections__withdrawal(const struct corrections *self, uint64_t time, uint64_t number)
{
    return withdrawals_find(self->withdrawals, time, number, self->known);
}

/* --- Replacements --- */

static bool add_replacement(void *arg, const struct version *version)
{
    struct corrections *self = arg;
    struct window *window = &self->window;
    const uint64_t time = version->object_time;
    if (time != window->reached && window->times++ == window->width) {
        *(window->descending ? &window->low : &window->high) = window->descending ? time + 1 : time - 1;
        return false;
    }
    window->reached = time;
    if (version->time > self->known || !version_is_replacement(version) ||
        (self->ignores_relabels && version_is_relabel(version)))
        return true;
    if (window->count == 0 || self->replacements[window->count - 1].time != time)
        self->replacements[window->count++] = (struct replacement){.time = time};
    AUDIT(window->count <= window->width && window->width <= WINDOW_TIMES_MAX);
    struct replacement *last = &self->replacements[window->count - 1];
    const uint64_t target = version_target(version);
    last->has_other_revisions |= target != 0 && last->revision != 0;
    if (target == 0) {
        last->number = MAX(last->number, version->version);
    } else if (version->version > last->revision) {
        last->revision = version->version;
        last->target = target;
    }
    return true;
}

/* A single time is read backward, which is the order of the storage engine. */
static enum sluice_status move_window(struct corrections *self, uint64_t time)
{
    const struct window old = self->window;
    const uint32_t width =
        old.width > 0 && 2 * old.uses > old.width ? MIN(WINDOW_GROWTH * old.width, WINDOW_TIMES_MAX) : 1;
    const bool descending = width == 1 || time < old.low;
    const struct versions_timeline span = {.from = descending ? 0 : time,
                                           .to = descending ? time : UINT64_MAX,
                                           .descending = descending,
                                           .on_time = true,
                                           .retained = true};
    self->window = (struct window){.low = span.from, .high = span.to, .width = width, .descending = descending};
    const enum sluice_status status = versions_object_history(self->versions, self->key, &span, add_replacement, self);
    if (status != SLUICE_OK)
        self->window = (struct window){0};
    return status;
}

/* NULL: the time has no replacement. */
static const struct replacement *replacement_at(const struct corrections *self, uint64_t time)
{
    for (uint32_t low = 0, high = self->window.count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (self->replacements[middle].time == time)
            return &self->replacements[middle];
        if ((self->replacements[middle].time < time) != self->window.descending)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static void remember_gap(struct corrections *self, struct replaced_span gap, uint64_t time)
{
    struct withdrawn_range rest = {MAX(gap.from, WITHDRAWAL_TIME + 1), gap.to};
    if (withdrawals_narrow(self->withdrawals, time, &rest))
        self->gap = (struct replaced_span){rest.from, rest.to};
}

/* A read of a single time does not pay for the spans. */
static bool is_in_gap(struct corrections *self, uint64_t time)
{
    struct replaced_span gap;
    if (!self->has_spans && self->window.width > 0 && (time < self->window.low || time > self->window.high))
        self->has_spans = replaced__find(self->versions, self->key, self->latest,
                                         SPANS_PACE * MAX(self->window.width, WINDOW_GROWTH), &self->spans);
    if (!self->has_spans || !replaced__gap(&self->spans, time, &gap))
        return false;
    remember_gap(self, gap, time);
    return true;
}

struct revision_search {
    const struct version *earlier;
    uint64_t known;
    bool ignores_relabels, found;
};

static bool find_revision(void *arg, const struct version *version)
{
    struct revision_search *self = arg;
    self->found = version->time <= self->known && version->version > self->earlier->version &&
                  is_target(self->earlier, version_target(version)) &&
                  !(self->ignores_relabels && version_is_relabel(version));
    return !self->found && version->version > self->earlier->version;
}

/* A copy does not say which version it repeats, so any later revision of its time supersedes it. */
static enum sluice_status is_revised(const struct corrections *self, const struct replacement *last,
                                     const struct version *version, bool *out)
{
    struct revision_search search = {
        .earlier = version, .known = self->known, .ignores_relabels = self->ignores_relabels};
    const struct versions_timeline span = {.from = last->time, .to = last->time, .descending = true, .retained = true};
    *out = is_target(version, last->target) || is_copy(version);
    if (*out || !last->has_other_revisions)
        return SLUICE_OK;
    const enum sluice_status status = versions_object_history(self->versions, self->key, &span, find_revision, &search);
    *out = search.found;
    return status;
}

static enum sluice_status is_replaced(struct corrections *self, const struct version *version, bool *out)
{
    const uint64_t time = version->object_time;
    *out = false;
    if ((version->flags & VERSION_LATE) == 0 && is_in_gap(self, time))
        return SLUICE_OK;
    if (time < self->window.low || time > self->window.high) {
        const enum sluice_status status = move_window(self, time);
        if (status != SLUICE_OK)
            return status;
    }
    AUDIT(self->window.low <= time && time <= self->window.high);
    self->window.uses++;
    const struct replacement *last = replacement_at(self, time);
    *out = last != NULL && version->version < last->number;
    return *out || last == NULL || version->version >= last->revision ? SLUICE_OK
                                                                      : is_revised(self, last, version, out);
}

/* For a search from the newest reading down. The first error stays in `status`. */
static bool is_retracted(struct corrections *self, const struct version *version)
{
    bool hidden = version_is_retraction(version);
    if (!hidden && self->status == SLUICE_OK)
        self->status = is_replaced(self, version, &hidden);
    return hidden;
}

struct original_search {
    uint64_t number;
    struct bytes retracted; /* the targets of the retractions so far, and of the revisions that those took back */
    enum sluice_status status;
};

static bool note_original(void *arg, const struct version *version)
{
    struct original_search *self = arg;
    const uint64_t *retracted = (const void *)self->retracted.data, target = version_target(version);
    bool passes = version_is_retraction(version) || (retracted != NULL && is_copy(version));
    for (size_t i = 0; retracted != NULL && i < self->retracted.size / sizeof(*retracted); i++)
        passes |= is_target(version, retracted[i]);
    if (!passes)
        self->number = version->version;
    else if (target != 0)
        self->status = bytes_append(&self->retracted, &target, sizeof(target));
    return self->status == SLUICE_OK && (passes || version_is_spare(version));
}

/* A reinstated version copies the last reading with its event time, which retention removes after the others.
 * `*out` is unchanged if that is gone. */
static enum sluice_status find_original(const struct corrections *self, const struct version *reinstated, uint64_t *out)
{
    const struct versions_timeline span = {.from = reinstated->object_time,
                                           .to = reinstated->object_time,
                                           .behind = reinstated->version,
                                           .descending = true,
                                           .retained = true};
    struct original_search search = {.number = *out};
    const enum sluice_status status = versions_object_history(self->versions, self->key, &span, note_original, &search);
    bytes_free(&search.retracted);
    *out = search.number;
    return status != SLUICE_OK ? status : search.status;
}

/* From a relabel to the first version of its reading. */
static enum sluice_status pass_relabel(struct versions *self, struct slice key, uint64_t *number)
{
    struct version version;
    enum sluice_status status = versions_by_version(self, key, *number, false, &version);
    if (status != SLUICE_OK)
        return status;
    const uint64_t target = version_is_relabel(&version) ? version_target(&version) : 0;
    version_release(&version);
    if (target == 0)
        return SLUICE_OK;
    *number = 0;
    if ((status = versions_by_time(self, key, target, false, &version)) == SLUICE_OK) {
        *number = version.time == target ? version.version : 0;
        version_release(&version);
    }
    return status;
}

enum sluice_status versions_copied(struct versions *self, const struct version *version, bool *copies,
                                   uint64_t *original)
{
    const struct slice key = {version->key, version->key_size};
    const bool is_reinstated = is_marked(version, REINSTATED_LABEL);
    struct version current;
    enum sluice_status status = SLUICE_OK;
    *copies = is_copy(version) || version_is_relabel(version);
    *original = 0;
    if (version_is_relabel(version)) {
        *original = version->version;
    } else if (is_reinstated) {
        status = find_original(&(struct corrections){.versions = self, .key = key}, version, original);
    } else if (*copies && version->version > 1 &&
               (status = versions_current(self, key, version->version - 1, false, &current)) == SLUICE_OK) {
        if (!version_is_backdated(&current) && current.object_time == version->object_time)
            *original = current.version;
        version_release(&current);
    }
    if (status == SLUICE_OK && *original != 0)
        status = pass_relabel(self, key, original);
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* --- Reads --- */

enum sluice_status corrections_create(struct versions *versions, struct slice key, uint64_t known,
                                      struct corrections **out)
{
    struct version latest;
    *out = NULL;
    enum sluice_status status = versions_peek(versions, key, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    version_release(&latest);
    if ((latest.flags & VERSION_CORRECTED) == 0)
        return SLUICE_OK;
    struct corrections *self = memory__allocate(sizeof(*self) + WINDOW_TIMES_MAX * sizeof(struct replacement));
    if (self == NULL)
        return SLUICE_MEMORY;
    *self = (struct corrections){
        .versions = versions, .key = key, .known = known, .latest = latest.version, .replacements = (void *)(self + 1)};
    status = withdrawals_open(versions, key, &self->withdrawals);
    if (status == SLUICE_OK)
        *out = self;
    else
        corrections_destroy(self);
    return status;
}

void corrections_destroy(struct corrections *self)
{
    if (self != NULL)
        withdrawals_release(self->withdrawals);
    free(self);
}

void corrections_ignore_relabels(struct corrections *self)
{
    if (self != NULL)
        self->ignores_relabels = true;
}

enum sluice_status corrections_hide(struct corrections *self, const struct version *version, bool *out)
{
    const uint64_t time = version->object_time;
    enum sluice_status status = SLUICE_OK;
    *out = false;
    if (self == NULL)
        return SLUICE_OK;
    if (time < self->gap.from || time > self->gap.to || (version->flags & VERSION_LATE) != 0) {
        *out = corrections__withdrawal(self, time, version->version) != NULL || version_is_withdrawal(version) ||
               version_is_retraction(version);
        status = *out ? SLUICE_OK : is_replaced(self, version, out);
    }
    uint64_t original = 0;
    if (status == SLUICE_OK && !*out && is_marked(version, REINSTATED_LABEL))
        status = find_original(self, version, &original);
    *out |= original != 0;
    return status;
}

/* --- The current value --- */

static enum sluice_status is_superseded(struct corrections *self, const struct version *current, bool *out)
{
    *out = corrections__withdrawal(self, current->object_time, current->version) != NULL;
    return *out ? SLUICE_OK : is_replaced(self, current, out);
}

enum sluice_status versions_superseded(struct versions *self, const struct version *current, bool *out)
{
    struct corrections *corrections = NULL;
    enum sluice_status status =
        corrections_create(self, (struct slice){current->key, current->key_size}, UINT64_MAX, &corrections);
    *out = false;
    if (corrections != NULL)
        status = is_superseded(corrections, current, out);
    corrections_destroy(corrections);
    return status;
}

struct remaining {
    struct corrections *corrections;
    struct remaining_search at;
    uint64_t found;
    uint32_t steps;
};

static bool pass_withdrawn(void *arg, const struct version *version)
{
    struct remaining *self = arg;
    if (corrections__withdrawal(self->corrections, version->object_time, version->version) == NULL &&
        !is_retracted(self->corrections, version)) {
        self->found = (version->flags & VERSION_TOMBSTONE) == 0 ? version->version : 0;
        return false;
    }
    self->at.time = version->object_time;
    self->at.behind = version->version;
    return ++self->steps < REMAINING_STEPS;
}

enum sluice_status versions_remaining(struct versions *self, struct slice key, struct remaining_search *search,
                                      uint64_t *out)
{
    struct remaining walk = {.at = *search};
    enum sluice_status status = corrections_create(self, key, UINT64_MAX, &walk.corrections);
    if (walk.corrections == NULL)
        return status == SLUICE_OK ? SLUICE_NOT_FOUND : status;
    if (walk.at.latest != walk.corrections->latest)
        walk.at = (struct remaining_search){.latest = walk.corrections->latest, .time = UINT64_MAX};
    const struct versions_timeline span = {
        .to = walk.at.time, .behind = walk.at.behind, .descending = true, .retained = true};
    status = versions_object_history(self, key, &span, pass_withdrawn, &walk);
    status = status != SLUICE_OK ? status : walk.corrections->status;
    corrections_destroy(walk.corrections);
    if (status != SLUICE_OK || versions_deferred(self))
        return status != SLUICE_OK ? status : SLUICE_AGAIN;
    *search = walk.at;
    *out = walk.found;
    return walk.steps == REMAINING_STEPS ? SLUICE_AGAIN : SLUICE_OK;
}

/* --- Between a withdrawal and its reinstatement --- */

/* The versions from `recent` on are read by number, so the walk by event time can jump over their withdrawals. */
struct newest {
    struct corrections *corrections;
    uint64_t recent;
    uint64_t time, number; /* the best so far */
    bool deleted, spare;
    uint64_t below; /* not 0: the walk continues below this time */
};

static bool consider(void *arg, const struct version *version)
{
    struct newest *self = arg;
    const bool counts = (version->flags & VERSION_LATE) == 0 ||
                        versions__counts_late(self->corrections->versions, self->corrections->known);
    if (counts && version->object_time > self->time &&
        corrections__withdrawal(self->corrections, version->object_time, version->version) == NULL &&
        !is_retracted(self->corrections, version)) {
        self->time = version->object_time;
        self->number = version->version;
        self->deleted = (version->flags & VERSION_TOMBSTONE) != 0 || version_is_late_delete(version);
        self->spare = version_is_spare(version);
    }
    return version->version > self->recent;
}

static bool consider_older(void *arg, const struct version *version)
{
    struct newest *self = arg;
    const struct withdrawn_range *range =
        corrections__withdrawal(self->corrections, version->object_time, self->recent - 1);
    if (range != NULL && withdrawn_range_has(*range, version->object_time)) {
        self->below = range->from;
        return false;
    }
    if (version->version < self->recent)
        (void)consider(self, version);
    return version->object_time > self->time;
}

/* Among the versions up to number `latest`. */
static enum sluice_status find_newest(struct corrections *self, uint64_t latest, uint64_t *out)
{
    struct newest walk = {
        .corrections = self, .recent = latest - MIN(latest, RECENT_VERSIONS) + 1, .below = UINT64_MAX};
    const struct versions_span recent = {.version_to = latest, .time_to = UINT64_MAX, .descending = true};
    enum sluice_status status = versions_history(self->versions, self->key, &recent, consider, &walk);
    while (status == SLUICE_OK && walk.below > walk.time) {
        const struct versions_timeline span = {
            .to = walk.below - 1, .known = self->known, .descending = true, .retained = true};
        walk.below = 0;
        status = versions_object_history(self->versions, self->key, &span, consider_older, &walk);
    }
    status = status != SLUICE_OK ? status : self->status;
    *out = walk.deleted ? 0 : walk.number;
    if (status == SLUICE_OK && walk.spare)
        status = find_original(self, &(struct version){.version = walk.number, .object_time = walk.time}, out);
    return status;
}

/* Takes the result from the next version. NOT_FOUND: that is no reinstatement or deletion after a withdrawal. */
static enum sluice_status find_reinstated(const struct corrections *self, uint64_t latest, bool prefers_copy,
                                          uint64_t *out)
{
    struct version next;
    enum sluice_status status = versions_by_version(self->versions, self->key, latest + 1, false, &next);
    if (status != SLUICE_OK)
        return status;
    *out = (next.flags & VERSION_TOMBSTONE) == 0 ? next.version : 0;
    if (!version_ends_withdrawal(&next))
        status = SLUICE_NOT_FOUND;
    else if (*out != 0 && !prefers_copy)
        status = find_original(self, &next, out);
    version_release(&next);
    return status;
}

/* For a version that may be outside the history, where a hold keeps it with its spare. GONE: it has none. A spare
 * within `withdrawn` is left over from a refused withdrawal. */
static enum sluice_status find_remaining(struct corrections *self, uint64_t latest, struct withdrawn_range withdrawn,
                                         uint64_t *out)
{
    struct version before;
    uint64_t first = 0, gone_until = 0;
    enum sluice_status status = versions__kept_from(self->versions, self->key, UINT64_MAX, &first, &gone_until);
    if (status != SLUICE_OK || latest >= first)
        return status != SLUICE_OK ? status : find_newest(self, latest, out);
    status = versions_by_version(self->versions, self->key, latest - 1, false, &before);
    if (status != SLUICE_OK)
        return status;
    *out = before.version;
    status = version_is_spare(&before) && !withdrawn_range_has(withdrawn, before.object_time) ? SLUICE_OK : SLUICE_GONE;
    version_release(&before);
    return status;
}

enum sluice_status corrections__current(struct versions *self, struct slice key, const struct version *latest,
                                        const struct version *current, bool prefers_copy, uint64_t *out)
{
    struct corrections *corrections = NULL;
    struct withdrawn_range range = {0};
    enum sluice_status status = corrections_create(self, key, latest->time, &corrections);
    /* A withdrawal that only a hold keeps is not among the corrections. */
    bool superseded = type_withdraws(latest->content_type, latest->content_type_size, &range) &&
                      withdrawn_range_has(range, current->object_time);
    *out = current->version;
    if (corrections == NULL)
        return status;
    if (!superseded)
        status = is_superseded(corrections, current, &superseded);
    if (status == SLUICE_OK && superseded)
        status = find_reinstated(corrections, latest->version, prefers_copy, out);
    if (status == SLUICE_NOT_FOUND || status == SLUICE_GONE)
        status = find_remaining(corrections, latest->version, range, out);
    corrections_destroy(corrections);
    return status;
}
