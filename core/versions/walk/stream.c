/* Reads one key's versions for an index walk, by rising number:
 *
 * 1. Find the first number from the walk's commit time on, and the late versions within its bounds of event time.
 * 2. Skip what retention has removed.
 * 3. Search the event-time index just far enough ahead to know which numbers come next.
 * 4. Read those from memory or from the pages, and keep the wanted ones as rows. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"
#include "core/versions/walk/walk__.h"

#define VERSIONS_PER_CALL 256u
#define VALUE_BYTES_MAX   1024u /* while memory is short */

void *walk__allocate(struct index_walk *self, size_t bytes)
{
    void *memory = memory__allocate_zeroed(1, bytes);
    self->bytes += memory != NULL ? bytes : 0;
    self->options.budget->bytes += memory != NULL ? bytes : 0;
    return memory;
}

void walk__free(struct index_walk *self, void *memory, size_t bytes)
{
    ASSERT(bytes <= self->bytes);
    self->bytes -= bytes;
    self->options.budget->bytes -= bytes;
    free(memory);
}

static struct slice key_of(const struct walk_stream *stream)
{
    return (struct slice){stream->key, stream->key_size};
}

/* ---- Retention ---- */

/* From `kept` on, the key has all of its versions. */
static enum sluice_status update_kept(struct versions *versions, struct walk_stream *stream)
{
    const struct floor *floor = floors_find(versions, key_of(stream));
    uint64_t gone_until = 0, kept = 0;
    if (stream->kept == 0 || stream->kept_as_of != versions->retained) {
        const enum sluice_status status = versions__kept_from(versions, key_of(stream), 0, &kept, &gone_until);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
            return status;
        stream->kept = status == SLUICE_OK ? kept : stream->last + 1;
        stream->kept_as_of = versions->retained;
    }
    if (floor != NULL)
        stream->kept = MAX(stream->kept, floor->mark.number);
    return SLUICE_OK;
}

static bool may_be_gone(const struct versions *versions, const struct walk_stream *stream, uint64_t time)
{
    return time <= versions->scopes.cutoff || floors_find(versions, key_of(stream)) != NULL;
}

enum sluice_status walk__check_kept(struct index_walk *self, const struct walk_row *row)
{
    const struct version *version = &row->version;
    struct version found;
    if (!may_be_gone(self->versions, row->stream, version->time))
        return SLUICE_OK;
    enum sluice_status status = update_kept(self->versions, row->stream);
    if (status != SLUICE_OK || (version->version >= row->stream->kept && (version->flags & VERSION_TOMBSTONE) == 0))
        return status;
    /* The same lookups as for an operation of the log. */
    status = (version->flags & VERSION_RESTORED) != 0 || self->options.behind_holds
                 ? versions_by_version(self->versions, key_of(row->stream), version->version, false, &found)
                 : versions_by_time(self->versions, key_of(row->stream), version->time, false, &found);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    status = found.version == version->version ? SLUICE_OK : SLUICE_GONE;
    version_release(&found);
    return status;
}

/* ---- Which numbers ---- */

/* No version before `*out` was committed at `time` or later. */
static enum sluice_status number_at(struct versions *versions, struct slice key, uint64_t time, uint64_t *out)
{
    struct version before;
    const enum sluice_status status =
        time <= 1 ? SLUICE_NOT_FOUND : versions__by_time(versions, key, time - 1, false, &before);
    *out = 1;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = before.version + 1;
    version_release(&before);
    return SLUICE_OK;
}

static void include(void *arg, uint64_t number)
{
    struct walk_stream *stream = arg;
    stream->low = MIN(stream->low, number);
    stream->high = MAX(stream->high, number <= stream->last ? number : 0);
}

/* Those that the store lacks. It must be searched afterward, because it can get them at any time. */
static void include_recent_late(const struct index_walk *self, struct walk_stream *stream)
{
    const struct hot_object *object = hot_find(&self->versions->hot, key_of(stream));
    const uint64_t indexed = store__indexed(self->versions->stored);
    for (uint64_t number = object == NULL ? 0 : hot_last(object); number > 0 && number >= object->first; number--) {
        const struct hot_version *version = hot_at(object, number);
        if (version->revision <= indexed)
            break;
        if ((version->flags & VERSION_LATE) != 0 && version->object_time >= self->options.object_from &&
            version->object_time <= self->options.object_to)
            include(stream, number);
    }
}

/* BUSY: call again for this stream. */
static enum sluice_status include_late(struct index_walk *self, struct walk_stream *stream)
{
    const struct cold *cold = self->versions->cold;
    const struct versions_timeline span = {.from = self->options.object_from, .to = self->options.object_to};
    if (cold == NULL) { /* a late version may have been committed any time after its event time */
        stream->high = stream->last;
        return number_at(self->versions, key_of(stream), span.from, &stream->low);
    }
    if (self->late.number == 0 && !self->late.in_delayed)
        include_recent_late(self, stream);
    const enum sluice_status status =
        late_search_step(&self->late, cold, self->versions->group, key_of(stream), &span, include, stream);
    if (status != SLUICE_OK || !self->late.done)
        return status != SLUICE_OK ? status : SLUICE_BUSY;
    return SLUICE_OK;
}

static enum sluice_status open_stream(struct index_walk *self, struct walk_stream *stream)
{
    const bool bounded = walk__is_bounded(self);
    stream->low_is_final = stream->searched = !bounded;
    if (bounded && stream->low == 0) {
        stream->low = stream->last + 1;
        stream->high = 0;
        self->late = (struct late_search){.done = !self->options.late};
    }
    enum sluice_status status = bounded && !self->late.done ? include_late(self, stream) : SLUICE_OK;
    if (status == SLUICE_OK)
        status = number_at(self->versions, key_of(stream), self->options.time_from, &stream->next);
    stream->opened = status == SLUICE_OK;
    return status;
}

struct reading {
    struct index_walk *walk;
    struct walk_stream *stream;
    uint32_t left;        /* versions */
    uint64_t until_bytes; /* of the walk */
};

static bool note_number(void *arg, const struct version *version)
{
    struct reading *self = arg;
    struct walk_stream *stream = self->stream;
    include(stream, version->version);
    stream->seen_time = version->object_time;
    stream->seen_number = version->version;
    /* Whatever follows such a version by event time has a higher number. */
    stream->low_is_final |= version_is_in_order(version->flags) || (version->flags & VERSION_OBJECT_TIME) == 0;
    return --self->left > 0;
}

static enum sluice_status search_event_times(struct index_walk *self, struct walk_stream *stream)
{
    struct reading reading = {.stream = stream, .left = VERSIONS_PER_CALL};
    const struct versions_timeline span = {.from = MAX(stream->seen_time, self->options.object_from),
                                           .to = self->options.object_to,
                                           .behind = stream->seen_number,
                                           .on_time = true,
                                           .retained = true};
    const enum sluice_status status =
        versions_object_history(self->versions, key_of(stream), &span, note_number, &reading);
    if (status != SLUICE_OK)
        return status;
    stream->searched = reading.left > 0;
    stream->low_is_final |= stream->searched;
    return SLUICE_OK;
}

/* ---- Reading ---- */

static bool is_wanted(const struct index_walk *self, const struct version *version)
{
    const struct walk_options *options = &self->options;
    if (version->time < options->time_from || (walk__is_bounded(self) && (version->object_time < options->object_from ||
                                                                          version->object_time > options->object_to)))
        return false;
    return options->wants == NULL || options->wants(options->arg, version);
}

/* A value that the walk leaves out costs its reader a section of a batch. */
static uint32_t value_bytes_max(const struct index_walk *self)
{
    const struct walk_budget *budget = self->options.budget;
    return budget->bytes < budget->bytes_max / 3 ? COPY_ANY_BYTES_MAX : VALUE_BYTES_MAX;
}

static enum sluice_status add_row(struct index_walk *self, struct walk_stream *stream, const struct version *version)
{
    const bool with_value = self->options.values && version->value != NULL && (version->flags & VERSION_DELTA) == 0 &&
                            version->value_size <= value_bytes_max(self);
    const size_t value_size = with_value ? version->value_size : 0;
    const size_t bytes = sizeof(struct walk_row) + value_size + version->content_type_size;
    struct walk_row *row = walk__allocate(self, bytes);
    if (row == NULL)
        return SLUICE_MEMORY;
    *row = (struct walk_row){.stream = stream, .bytes = bytes, .version = *version};
    row->version.owner = NULL;
    row->version.key = stream->key;
    row->version.value = with_value ? memcpy(row->text, version->value, value_size) : NULL;
    row->version.content_type = row->text + value_size;
    if (version->content_type_size > 0)
        memcpy(row->text + value_size, version->content_type, version->content_type_size);
    STAILQ_INSERT_TAIL(&stream->rows, row, link);
    return SLUICE_OK;
}

/* True: the stream stays at this version. */
static bool place_at(struct index_walk *self, struct walk_stream *stream, const struct version *version)
{
    const struct walk_place place = walk__place_of(version);
    if (walk__excludes(self->reader, place)) {
        walk__forget(self, place);
    } else if (is_wanted(self, version) || !walk__precedes(place, self->horizon)) {
        stream->next = version->version;
        stream->place = place;
        stream->placed = true;
    }
    return stream->placed;
}

/* BUSY: that is enough for now. */
static enum sluice_status take(struct reading *self, const struct version *version)
{
    struct walk_stream *stream = self->stream;
    if (version->revision > self->walk->end) {
        stream->next = stream->last + 1;
        return SLUICE_BUSY;
    }
    const bool prunes = self->walk->state == WALK_PRUNING;
    if (prunes && place_at(self->walk, stream, version))
        return SLUICE_BUSY;
    if (!prunes && is_wanted(self->walk, version) && add_row(self->walk, stream, version) != SLUICE_OK)
        return SLUICE_MEMORY;
    stream->next = version->version + 1;
    stream->place = walk__place_of(version);
    return --self->left > 0 && self->walk->bytes <= self->until_bytes ? SLUICE_OK : SLUICE_BUSY;
}

static enum sluice_status take_stored(struct reading *self, struct cursor *cursor)
{
    const struct page_row *row = cursor_row(cursor);
    if (row == NULL)
        return cursor->page_status;
    struct version version = {.key = self->stream->key,
                              .key_size = self->stream->key_size,
                              .content_type = row->type,
                              .content_type_size = row->record.type_size,
                              .value_size = row->record.value_size,
                              .flags = row->record.flags,
                              .version = cursor->number,
                              .revision = row->record.revision,
                              .operation = row->record.operation,
                              .time = row->record.time,
                              .object_time = row->record.object_time};
    if (self->walk->state == WALK_MERGING && self->walk->options.values && row->value == NULL &&
        version.value_size <= value_bytes_max(self->walk) && is_wanted(self->walk, &version) &&
        !cursor_load_row(cursor, row))
        return SLUICE_AGAIN;
    version.value = row->value;
    return take(self, &version);
}

static enum sluice_status read_stored(struct reading *self, uint64_t last)
{
    const struct versions *versions = self->walk->versions;
    const struct slice key = key_of(self->stream);
    enum sluice_status status = SLUICE_OK;
    struct cursor cursor;
    cursor_init(&cursor, versions->cold, versions->group, versions->cold->walk);
    cursor_seek_from(&cursor, key, self->stream->next);
    for (; cursor_in(&cursor, key) && cursor.number <= last; cursor_prev(&cursor)) {
        status = take_stored(self, &cursor);
        if (status != SLUICE_OK || cursor.number == last) /* one more step could cross many deleted records */
            break;
    }
    if (status == SLUICE_OK)
        status = cursor_status(&cursor);
    cursor_deinit(&cursor);
    return status;
}

/* The first version in memory from `*number` on. NULL: there is none. */
static const struct hot_version *next_in_memory(const struct hot_object *object, uint64_t *number)
{
    if (object == NULL || *number > hot_last(object))
        return NULL;
    for (uint32_t i = 0; *number < object->first && i < object->aside_count; i++)
        if (object->aside[i].number >= *number) {
            *number = object->aside[i].number;
            return &object->aside[i].version;
        }
    *number = MAX(*number, object->first);
    return hot_at(object, *number);
}

static enum sluice_status read_up_to(struct index_walk *self, struct walk_stream *stream, uint64_t last)
{
    const struct walk_budget *budget = self->options.budget;
    const uint64_t spare = budget->bytes < budget->bytes_max ? budget->bytes_max / 8 : 0;
    struct reading reading = {self, stream, VERSIONS_PER_CALL, self->bytes + spare / MAX(self->live, 1)};
    const struct hot_object *object = hot_find(&self->versions->hot, key_of(stream));
    enum sluice_status status = SLUICE_OK;
    while (status == SLUICE_OK && stream->next <= last) {
        uint64_t number = stream->next;
        const struct hot_version *hot = next_in_memory(object, &number);
        if (hot != NULL && number == stream->next) {
            struct version version;
            hot_view_of(object, hot, number, (hot->flags & HOT_BARE) == 0, &version);
            status = take(&reading, &version);
            continue;
        }
        const uint64_t stored = hot == NULL ? last : MIN(last, number - 1);
        status = self->versions->cold == NULL ? SLUICE_OK : read_stored(&reading, stored);
        if (status == SLUICE_OK)
            stream->next = stored + 1;
    }
    return status == SLUICE_BUSY ? SLUICE_OK : status;
}

enum sluice_status walk__read_ahead(struct index_walk *self, struct walk_stream *stream)
{
    ASSERT(STAILQ_EMPTY(&stream->rows));
    enum sluice_status status = stream->opened ? SLUICE_OK : open_stream(self, stream);
    if (status == SLUICE_OK && stream->last > 1 && may_be_gone(self->versions, stream, 1))
        status = update_kept(self->versions, stream);
    if (status != SLUICE_OK || stream->next > stream->last)
        return status;
    /* A search by event time does not find what only a hold keeps. */
    if (stream->next < stream->kept && self->versions->retention.hold_count > 0)
        return read_up_to(self, stream, MIN(stream->kept - 1, stream->last));
    if (!stream->searched && (!stream->low_is_final || stream->next > stream->high))
        return search_event_times(self, stream);
    stream->next = MAX(stream->next, MAX(stream->kept, stream->low));
    status = read_up_to(self, stream, stream->high);
    if (status == SLUICE_OK && stream->searched && stream->next > stream->high)
        stream->next = stream->last + 1;
    return status;
}
