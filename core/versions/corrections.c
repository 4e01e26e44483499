/* A key's withdrawals are read at once. Its replacements are found through the event-time index, in a window that moves
 * ahead of the reader and grows as long as the reader uses it. */
#include "core/versions/corrections.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/backdated.h"
#include "core/versions/memory.h"

#define WINDOW_TIMES_MAX 512U
#define WINDOW_GROWTH    16U

struct withdrawal {
    struct withdrawn_range range;
    uint64_t number;
};

struct replacement {
    uint64_t time, number; /* the highest number at that time */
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
    uint64_t known;
    enum sluice_status status; /* of add_withdrawal */
    struct bytes withdrawals;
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

bool type_corrects(const char *field, size_t size)
{
    return type_has(field, size, REPLACES_LABEL) || type_has(field, size, WITHDRAWS_LABEL);
}

bool type_withdraws(const char *field, size_t size, struct withdrawn_range *out)
{
    const struct stored_type type = stored_type_read(field, size);
    return labels_withdrawal(type.labels, type.labels_size, out);
}

struct version version_marked_superseded(const struct version *version, char field[WIRE_STORED_TYPE_BYTES_MAX])
{
    struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct sluice_labels labels;
    struct sluice_label label;
    labels.size = 0;
    (void)labels_add_name(&labels, SUPERSEDED_LABEL);
    for (size_t offset = 0; sluice_labels_next(type.labels, type.labels_size, &offset, &label);)
        (void)sluice_labels_add(&labels, &label);
    type.labels = labels.text;
    type.labels_size = labels.size;
    stored_type_put(&type, field);
    struct version marked = *version;
    marked.content_type = field;
    marked.content_type_size = (uint32_t)stored_type_size(&type);
    return marked;
}

/* --- Withdrawals --- */

/* A tombstone at this time ends a withdrawal that has left no reading, and hides only itself. */
static bool add_withdrawal(void *arg, const struct version *version)
{
    struct corrections *self = arg;
    struct withdrawal withdrawal = {.number = version->version};
    if ((version->flags & VERSION_CORRECTED) == 0)
        return false;
    if (version->time <= self->known &&
        ((version->flags & VERSION_TOMBSTONE) != 0 ||
         type_withdraws(version->content_type, version->content_type_size, &withdrawal.range)))
        self->status = bytes_append(&self->withdrawals, &withdrawal, sizeof(withdrawal));
    return self->status == SLUICE_OK;
}

const struct withdrawn_range *corrections__withdrawal(const struct corrections *self, uint64_t time, uint64_t number)
{
    const struct withdrawal *all = (const void *)self->withdrawals.data;
    for (size_t i = 0; i < self->withdrawals.size / sizeof(*all) && all[i].number >= number; i++)
        if (all[i].number == number || withdrawn_range_has(all[i].range, time))
            return &all[i].range;
    return NULL;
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
    if (version->time > self->known || !is_marked(version, REPLACES_LABEL))
        return true;
    if (window->count == 0 || self->replacements[window->count - 1].time != time)
        self->replacements[window->count++] = (struct replacement){.time = time};
    struct replacement *last = &self->replacements[window->count - 1];
    last->number = MAX(last->number, version->version);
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
                                           .retained = true};
    self->window = (struct window){.low = span.from, .high = span.to, .width = width, .descending = descending};
    const enum sluice_status status = versions_object_history(self->versions, self->key, &span, add_replacement, self);
    if (status != SLUICE_OK)
        self->window = (struct window){0};
    return status;
}

/* 0: the time has no replacement. */
static uint64_t replacement_at(const struct corrections *self, uint64_t time)
{
    for (uint32_t low = 0, high = self->window.count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (self->replacements[middle].time == time)
            return self->replacements[middle].number;
        if ((self->replacements[middle].time < time) != self->window.descending)
            low = middle + 1;
        else
            high = middle;
    }
    return 0;
}

static bool note_found(void *arg, const struct version *version)
{
    (void)version;
    *(bool *)arg = true;
    return false;
}

/* A reinstated version copies the last one with its event time, which retention removes after the others. */
static enum sluice_status has_original(const struct corrections *self, const struct version *reinstated, bool *out)
{
    const struct versions_timeline span = {.from = reinstated->object_time,
                                           .to = reinstated->object_time,
                                           .behind = reinstated->version,
                                           .descending = true,
                                           .retained = true};
    return versions_object_history(self->versions, self->key, &span, note_found, out);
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
    *self = (struct corrections){.versions = versions, .key = key, .known = known, .replacements = (void *)(self + 1)};
    const struct versions_timeline span = {.to = WITHDRAWAL_TIME, .descending = true};
    status = versions_object_history(versions, key, &span, add_withdrawal, self);
    status = status != SLUICE_OK ? status : self->status;
    if (status == SLUICE_OK)
        *out = self;
    else
        corrections_destroy(self);
    return status;
}

void corrections_destroy(struct corrections *self)
{
    if (self != NULL)
        bytes_free(&self->withdrawals);
    free(self);
}

enum sluice_status corrections_hide(struct corrections *self, const struct version *version, bool *out)
{
    const uint64_t time = version->object_time;
    *out = self != NULL &&
           (corrections__withdrawal(self, time, version->version) != NULL || version_is_withdrawal(version));
    if (self == NULL || *out)
        return SLUICE_OK;
    if (time < self->window.low || time > self->window.high) {
        const enum sluice_status status = move_window(self, time);
        if (status != SLUICE_OK)
            return status;
    }
    self->window.uses++;
    *out = version->version < replacement_at(self, time);
    return !*out && is_marked(version, REINSTATED_LABEL) ? has_original(self, version, out) : SLUICE_OK;
}

enum sluice_status versions_withdrawn(struct versions *self, const struct version *current, bool *out)
{
    struct corrections *corrections = NULL;
    const enum sluice_status status =
        corrections_create(self, (struct slice){current->key, current->key_size}, UINT64_MAX, &corrections);
    *out = corrections != NULL && corrections__withdrawal(corrections, current->object_time, current->version) != NULL;
    corrections_destroy(corrections);
    return status;
}
