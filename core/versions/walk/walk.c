/* An index walk (docs/design/walks.md):
 *
 * 1. List the keys under the prefixes, as the reader pays for them. Prune them when they fill the memory (heap.c).
 * 2. Merge their histories by revision, reading ahead for the key that comes first (stream.c).
 * 3. Check each version against retention, and hand it out.
 * 4. If pruning has left keys out, begin the next lap at the horizon.
 *
 * Invariant: `bytes` is the size of all streams and rows, and is part of the budget's count. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/memory.h"
#include "core/versions/step.h"
#include "core/versions/walk/walk__.h"

#define FREE_KEYS        64u /* are listed before anything is paid */
#define BYTES_PER_KEY    512u
#define KEYS_PER_CALL    32u
#define IDLE_LAPS        8 /* their price is read from the log after a lap that has spared nothing */
#define OWN_BUDGET_BYTES (8u << 20)

struct index_walk *index_walk_create(struct versions *versions, const struct walk_options *options)
{
    struct index_walk *self = memory__allocate(sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct index_walk){.versions = versions,
                                .options = *options,
                                .end = versions_applied(versions, NULL),
                                .own_budget.bytes_max = OWN_BUDGET_BYTES,
                                .credit = FREE_KEYS,
                                .horizon.revision = UINT64_MAX,
                                .resume_time = UINT64_MAX};
    if (options->budget == NULL)
        self->options.budget = &self->own_budget;
    STAILQ_INIT(&self->merged);
    return self;
}

static struct walk_row *take_first(struct walk_rows *rows)
{
    struct walk_row *row = STAILQ_FIRST(rows);
    STAILQ_REMOVE_HEAD(rows, link);
    return row;
}

static void forget_first(struct index_walk *self)
{
    struct walk_row *row = take_first(&self->merged);
    walk__forget(self, walk__place_of(&row->version));
    walk__free(self, row, row->bytes);
}

static void free_streams(struct index_walk *self)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < self->count; i++) {
        if (self->streams[i] == NULL)
            continue;
        STAILQ_CONCAT(&self->merged, &self->streams[i]->rows);
        bytes += sizeof(struct walk_stream) + self->streams[i]->key_size;
        free(self->streams[i]);
    }
    while (!STAILQ_EMPTY(&self->merged)) {
        struct walk_row *row = take_first(&self->merged);
        bytes += row->bytes;
        free(row);
    }
    ASSERT(bytes == self->bytes && bytes <= self->options.budget->bytes);
    self->options.budget->bytes -= self->bytes;
    self->bytes = self->live = self->count = self->merged_count = 0;
}

static void give_up(struct index_walk *self)
{
    free_streams(self);
    free((void *)self->streams);
    bytes_free(&self->prefixes);
    bytes_free(&self->listed);
    *self = (struct index_walk){.options = self->options, .end = self->end, .state = WALK_FAILED};
}

void index_walk_destroy(struct index_walk *self)
{
    if (self != NULL)
        give_up(self);
    free(self);
}

void index_walk_pay(struct index_walk *self, uint32_t operations, uint64_t bytes)
{
    if (self != NULL)
        self->credit += (int64_t)(operations + bytes / BYTES_PER_KEY);
}

bool index_walk_is_ready(const struct index_walk *self)
{
    return self != NULL && self->state == WALK_MERGING;
}

uint64_t index_walk_end(const struct index_walk *self)
{
    return self == NULL ? 0 : self->end;
}

/* ---- Listing ---- */

static struct slice prefix_at(const struct index_walk *self, size_t at)
{
    const char *text = (const char *)self->prefixes.data + at;
    return (struct slice){text, strlen(text)};
}

static void remove_prefix(struct index_walk *self, size_t at)
{
    const size_t size = prefix_at(self, at).size + 1;
    self->prefixes.size -= size;
    memmove(self->prefixes.data + at, self->prefixes.data + at + size, self->prefixes.size - at);
}

static bool starts_with(struct slice text, struct slice start)
{
    return text.size >= start.size && (start.size == 0 || memcmp(text.data, start.data, start.size) == 0);
}

void index_walk_add_prefix(struct index_walk *self, struct slice prefix)
{
    /* No key has a zero byte. */
    if (self == NULL || self->state == WALK_FAILED || (prefix.size > 0 && memchr(prefix.data, 0, prefix.size) != NULL))
        return;
    for (size_t at = 0; !self->options.exact && at < self->prefixes.size;) {
        const struct slice other = prefix_at(self, at);
        if (starts_with(prefix, other))
            return;
        if (starts_with(other, prefix))
            remove_prefix(self, at);
        else
            at += other.size + 1;
    }
    if (bytes_append(&self->prefixes, prefix.data, prefix.size) != SLUICE_OK ||
        bytes_append(&self->prefixes, "", 1) != SLUICE_OK)
        give_up(self);
}

static bool may_have_versions(const struct index_walk *self, const struct version *latest)
{
    const struct walk_options *options = &self->options;
    if (latest->time < options->time_from || (options->latest && (latest->flags & VERSION_TOMBSTONE) != 0) ||
        ((options->latest || latest->version == 1) && latest->revision > self->end))
        return false;
    if (latest->version == 1 && walk__is_bounded(self) &&
        (latest->object_time < options->object_from || latest->object_time > options->object_to))
        return false;
    if (latest->version == 1 && options->wants != NULL && !options->wants(options->arg, latest))
        return false;
    return options->wants_key == NULL ||
           options->wants_key(options->arg, (struct slice){latest->key, latest->key_size});
}

static bool add_stream(struct index_walk *self, const struct version *latest)
{
    if (self->count == self->capacity) {
        const size_t capacity = MAX(KEYS_PER_CALL, 2 * self->capacity);
        void *grown = memory__reallocate((void *)self->streams, capacity * sizeof(struct walk_stream *));
        if (grown == NULL)
            return false;
        self->streams = (struct walk_stream **)grown;
        self->capacity = capacity;
    }
    struct walk_stream *stream = walk__allocate(self, sizeof(*stream) + latest->key_size);
    if (stream == NULL)
        return false;
    STAILQ_INIT(&stream->rows);
    stream->next = 1;
    stream->last = stream->high = latest->version;
    stream->key_size = (uint16_t)latest->key_size;
    memcpy(stream->key, latest->key, latest->key_size);
    if (self->options.latest || latest->version == 1) {
        stream->next = latest->version;
        stream->place = walk__place_of(latest);
        stream->opened = stream->low_is_final = stream->searched = stream->placed = true;
    }
    ASSERT(self->live == self->count);
    self->count++;
    walk__push(self, stream);
    return true;
}

static bool is_full(const struct index_walk *self)
{
    const struct walk_budget *budget = self->options.budget;
    return self->bytes > budget->bytes_max / 4 || (self->count > 0 && budget->bytes > budget->bytes_max);
}

static bool pass_key(void *arg, struct slice key)
{
    struct index_walk *self = arg;
    self->listed.size = 0;
    if (bytes_append(&self->listed, key.data, key.size) != SLUICE_OK)
        self->state = WALK_FAILED;
    self->credit--;
    self->lap_keys++;
    self->keys_left = is_full(self) ? 0 : self->keys_left - 1;
    return self->keys_left > 0 && self->state != WALK_FAILED;
}

static bool take_key(void *arg, const struct version *latest)
{
    struct index_walk *self = arg;
    if (may_have_versions(self, latest) && !add_stream(self, latest))
        self->state = WALK_FAILED;
    return pass_key(self, (struct slice){latest->key, latest->key_size});
}

static enum sluice_status list_key(struct index_walk *self, struct slice key)
{
    struct version latest;
    const enum sluice_status status = versions_latest(self->versions, key, false, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    (void)take_key(self, &latest);
    version_release(&latest);
    return SLUICE_OK;
}

static enum sluice_status list_some(struct index_walk *self)
{
    char after[KEY_BYTES_MAX];
    const struct versions_range range = {.prefix = prefix_at(self, self->prefix),
                                         .after = {after, self->listed.size},
                                         .at = UINT64_MAX,
                                         .tombstones = true,
                                         .skipped = pass_key};
    if (self->listed.size > 0)
        memcpy(after, self->listed.data, self->listed.size);
    self->keys_left = (uint32_t)MIN(self->credit, KEYS_PER_CALL);
    const enum sluice_status status =
        self->options.exact ? list_key(self, range.prefix) : versions_list(self->versions, &range, take_key, self);
    if (self->state == WALK_FAILED)
        return SLUICE_MEMORY;
    if (status != SLUICE_OK || versions_deferred(self->versions))
        return status != SLUICE_OK ? status : SLUICE_AGAIN;
    if (self->keys_left > 0 || self->options.exact) {
        self->prefix += range.prefix.size + 1;
        self->listed.size = 0;
    }
    return SLUICE_BUSY;
}

/* ---- Merging ---- */

static void merge_first(struct index_walk *self)
{
    self->current = take_first(&self->streams[0]->rows);
    STAILQ_INSERT_TAIL(&self->merged, self->current, link);
    walk__reorder(self);
    if (self->merged_count <= self->options.rewind_max)
        self->merged_count++;
    else
        forget_first(self);
}

static bool is_lap_over(const struct index_walk *self)
{
    return self->horizon.revision != UINT64_MAX &&
           (self->live == 0 || !walk__precedes(self->streams[0]->place, self->horizon));
}

static void begin_next_lap(struct index_walk *self)
{
    for (size_t i = 0; i < self->live; i++)
        self->resume_time = MIN(self->resume_time, self->streams[i]->place.time);
    while (!STAILQ_EMPTY(&self->merged))
        forget_first(self);
    free_streams(self);
    self->options.time_from = MAX(self->options.time_from, self->resume_time);
    self->horizon.revision = self->resume_time = UINT64_MAX;
    self->state = WALK_LISTING;
    self->prefix = 0;
    self->lap_keys = 0;
}

static enum sluice_status merge_some(struct index_walk *self, struct walk_place *at, struct version *out)
{
    while (self->current != NULL && walk__excludes(*at, walk__place_of(&self->current->version)))
        self->current = STAILQ_NEXT(self->current, link);
    if (self->current == NULL && is_lap_over(self)) {
        walk__move_up(at, self->horizon);
        begin_next_lap(self);
        return SLUICE_BUSY;
    }
    if (self->current == NULL && self->live == 0) {
        walk__move_up(at, (struct walk_place){.revision = self->end + 1});
        return SLUICE_NOT_FOUND;
    }
    if (self->current == NULL && STAILQ_EMPTY(&self->streams[0]->rows)) {
        walk__move_up(at, self->streams[0]->place);
        out->time = self->streams[0]->place.time;
        const enum sluice_status status = walk__read_ahead(self, self->streams[0]);
        walk__reorder(self);
        return status == SLUICE_OK ? SLUICE_BUSY : status;
    }
    if (self->current == NULL)
        merge_first(self);
    *out = self->current->version;
    if (walk__excludes(*at, walk__place_of(out)))
        return SLUICE_BUSY;
    walk__move_up(at, walk__place_of(out));
    const enum sluice_status status = walk__check_kept(self, self->current);
    at->operation += status == SLUICE_GONE;
    return status == SLUICE_GONE ? SLUICE_BUSY : status;
}

static bool has_all_from(const struct index_walk *self, struct walk_place from)
{
    return self->forgotten.revision == 0 || walk__excludes(from, self->forgotten);
}

/* False: the reader has to take the log for now. */
static bool update_state(struct index_walk *self)
{
    if (self->state != WALK_LISTING)
        return true;
    if (self->prefix < self->prefixes.size) {
        if (is_full(self))
            walk__begin_pruning(self);
        return self->state != WALK_LISTING || self->credit > 0;
    }
    if (!has_all_from(self, self->reader))
        return false;
    if (!walk__precedes(self->reader, self->horizon))
        self->credit -= IDLE_LAPS * self->lap_keys;
    self->state = WALK_MERGING;
    return true;
}

static enum sluice_status advance(struct index_walk *self, struct walk_place *at, struct version *out)
{
    switch (self->state) {
    case WALK_LISTING:
        return list_some(self);
    case WALK_PRUNING:
        return walk__prune_some(self);
    case WALK_MERGING:
        return merge_some(self, at, out);
    default:
        return SLUICE_MEMORY;
    }
}

enum sluice_status index_walk_next(struct index_walk *self, struct walk_place *at, struct version *out)
{
    if (self == NULL || self->state == WALK_FAILED || at->revision > self->end)
        return SLUICE_NOT_FOUND;
    self->reader = *at;
    if (!update_state(self))
        return SLUICE_NOT_FOUND;
    out->time = 0;
    const enum sluice_status status = advance(self, at, out);
    if (status == SLUICE_OK || status == SLUICE_BUSY || status == SLUICE_AGAIN || at->revision > self->end)
        return status;
    const bool deferred = versions_deferred(self->versions);
    give_up(self);
    return deferred ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
}

bool index_walk_has(const struct index_walk *self, struct walk_place from)
{
    return self != NULL && (self->prefix < self->prefixes.size || has_all_from(self, from));
}

void index_walk_rewind(struct index_walk *self)
{
    if (self != NULL)
        self->current = STAILQ_FIRST(&self->merged);
}
