/* The large values of a body, and how long they stay pinned. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/versions/memory.h"
#include "core/versions/values/files__.h"
#include "protocol/lambda/run.h"

struct value_set *value__set_create(struct value_files *files, struct buf *body, uint32_t count)
{
    const size_t crcs = (size_t)value__pieces(body->size) + count;
    struct value_set *self =
        memory__allocate_zeroed(1, sizeof(*self) + count * sizeof(struct value_part) + crcs * sizeof(uint32_t));
    if (self == NULL)
        return NULL;
    self->files = files;
    self->body = buf_ref(body);
    self->refs = 1;
    self->parts[0].crcs = (uint32_t *)(void *)&self->parts[count];
    return self;
}

struct value_part *value__set_add(struct value_set *self, uint32_t at, uint32_t size)
{
    struct value_part *part = &self->parts[self->count++];
    part->at = at;
    part->span.size = size;
    if (part > self->parts)
        part->crcs = part[-1].crcs + value__pieces(part[-1].span.size);
    return part;
}

struct value_set *value__set_enlist(struct value_set *self)
{
    pthread_mutex_lock(&self->files->mutex);
    TAILQ_INSERT_TAIL(&self->files->sets, self, by_age);
    pthread_mutex_unlock(&self->files->mutex);
    return self;
}

static uint32_t alone_bytes_min(const struct value_files *files)
{
    return MIN(files->options.bytes_min, VALUE_ALONE_BYTES_MIN);
}

bool value_is_bundled(const struct value_set *set, const struct value_part *part)
{
    return part->span.size < alone_bytes_min(set->files) && part->at > 0;
}

static uint32_t head_bytes(const struct wire_command *command)
{
    return command->kind == WIRE_COMMAND_RESTORE ? sizeof(struct wire_restored) : 0;
}

/* The size from which the command's values go to a file. A bundle's padding may add a quarter. */
static uint32_t bytes_min_of(const struct value_files *files, const struct wire_command *command)
{
    const uint32_t alone = alone_bytes_min(files);
    struct wire_operation_view view;
    uint32_t bundle = 0;
    for (size_t offset = 0; wire_operation_next(command, &offset, &view);) {
        const uint32_t size = view.operation->value_size - MIN(view.operation->value_size, head_bytes(command));
        bundle += view.operation->kind == WIRE_PUT && size >= VALUE_BUNDLED_BYTES_MIN && size < alone ? size : 0;
    }
    const bool pays = bundle >= VALUE_BUNDLE_BYTES_MIN && roundup(bundle, VALUE_BLOCK_BYTES) <= bundle + bundle / 4;
    return pays ? VALUE_BUNDLED_BYTES_MIN : alone;
}

/* Counts the large values, and adds them to `set` unless that is NULL. It takes only bytes that the state machine does
 * not read, so that an entry can still be applied after they are lost. */
static uint32_t find_values(const struct wire_command *command, uint32_t bytes_min, struct value_set *set)
{
    const uint32_t head = head_bytes(command);
    struct wire_operation_view view;
    uint32_t count = 0;
    for (size_t offset = 0; wire_operation_next(command, &offset, &view);) {
        if (view.operation->kind != WIRE_PUT || view.operation->value_size < head + bytes_min)
            continue;
        count++;
        if (set != NULL)
            (void)value__set_add(set, (uint32_t)((const uint8_t *)view.value - set->body->data) + head,
                                 view.operation->value_size - head);
    }
    return count;
}

struct value_set *value_set_of_command(struct value_files *files, struct buf *body)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (wire_command_read(body->data, body->size, &command, &why) != SLUICE_OK ||
        (command->kind != WIRE_COMMAND_WRITE && command->kind != WIRE_COMMAND_RESTORE))
        return NULL;
    const uint32_t bytes_min = bytes_min_of(files, command), count = find_values(command, bytes_min, NULL);
    struct value_set *self = count == 0 ? NULL : value__set_create(files, body, count);
    if (self == NULL)
        return NULL;
    /* A backup does not say which of its versions lambdas wrote. */
    self->derived = wire_run_of(command) != NULL || command->kind == WIRE_COMMAND_RESTORE;
    (void)find_values(command, bytes_min, self);
    return value__set_enlist(self);
}

struct value_set *value_set_of_body(struct value_files *files, struct buf *body)
{
    struct value_set *self = value__set_create(files, body, 1);
    if (self == NULL)
        return NULL;
    (void)value__set_add(self, 0, body->size);
    return value__set_enlist(self);
}

static size_t bucket_of(const struct buf *body)
{
    return (uintptr_t)body % VALUE_BUCKETS;
}

void value__set_make_findable(struct value_set *self)
{
    ASSERT(!self->findable);
    LIST_INSERT_HEAD(&self->files->buckets[bucket_of(self->body)], self, by_body);
    self->findable = true;
}

struct value_set *value_set_find(struct value_files *files, const struct buf *body)
{
    pthread_mutex_lock(&files->mutex);
    struct value_set *set = LIST_FIRST(&files->buckets[bucket_of(body)]);
    while (set != NULL && set->body != body)
        set = LIST_NEXT(set, by_body);
    if (set != NULL)
        set->refs++;
    pthread_mutex_unlock(&files->mutex);
    return set;
}

/* Even recorded blocks can be dead now: their record may have gone while they were pinned. */
void value__unplace(struct value_files *files, struct value_part *part)
{
    struct value_file *file = value__file(files, part->span.place.file);
    if (file != NULL)
        file->dirty = true;
    part->span.place = (struct value_place){0};
}

uint32_t value_set_bytes(const struct value_set *self)
{
    uint32_t bytes = 0;
    for (uint32_t i = 0; i < self->count; i++)
        bytes += self->parts[i].span.place.file != 0 ? self->parts[i].span.size : 0;
    return bytes;
}

void value_set_release(struct value_set *self)
{
    if (self == NULL)
        return;
    struct value_files *files = self->files;
    pthread_mutex_lock(&files->mutex);
    ASSERT(self->refs > 0);
    if (--self->refs > 0) {
        pthread_mutex_unlock(&files->mutex);
        return;
    }
    files->dead_bytes += self->recorded ? 0 : value_set_bytes(self);
    for (uint32_t i = 0; i < self->count; i++)
        value__unplace(files, &self->parts[i]);
    TAILQ_REMOVE(&files->sets, self, by_age);
    if (self->findable)
        LIST_REMOVE(self, by_body);
    pthread_mutex_unlock(&files->mutex);
    buf_unref(self->body);
    free(self);
}

/* ---- Entries that only the WAL knows ---- */

enum sluice_status value_files_pin(struct value_set *set, const struct entry *entry)
{
    struct value_files *self = set->files;
    struct value_pin *pin = memory__allocate(sizeof(*pin));
    if (pin == NULL)
        return SLUICE_MEMORY;
    pthread_mutex_lock(&self->mutex);
    *pin = (struct value_pin){
        .next = self->pins, .set = set, .group = entry->group, .epoch = entry->epoch, .revision = entry->index};
    self->pins = pin;
    set->refs++;
    pthread_mutex_unlock(&self->mutex);
    return SLUICE_OK;
}

void value__pins_free(struct value_pin *pins)
{
    while (pins != NULL) {
        struct value_pin *next = pins->next;
        value_set_release(pins->set);
        free(pins);
        pins = next;
    }
}

static bool ends_with(const struct value_pin *pin, const struct value_pin *last)
{
    if (last->void_at != 0)
        return pin->void_at != 0 && pin->void_at <= last->void_at;
    return pin->group == last->group &&
           (pin->epoch < last->epoch || (pin->epoch == last->epoch && pin->revision <= last->revision));
}

static void unpin_up_to(struct value_files *self, const struct value_pin *last)
{
    struct value_pin *ended = NULL;
    pthread_mutex_lock(&self->mutex);
    for (struct value_pin **link = &self->pins; *link != NULL;) {
        struct value_pin *pin = *link;
        if (!ends_with(pin, last)) {
            link = &pin->next;
            continue;
        }
        self->void_pins -= pin->void_at != 0;
        *link = pin->next;
        pin->next = ended;
        ended = pin;
    }
    pthread_mutex_unlock(&self->mutex);
    value__pins_free(ended);
}

void value_files_unpin(struct value_files *self, uint32_t group, uint64_t epoch, uint64_t revision)
{
    unpin_up_to(self, &(struct value_pin){.group = group, .epoch = epoch, .revision = revision});
}

void value_files_forget(struct value_files *self, uint32_t group, uint64_t epoch, uint64_t ticket)
{
    pthread_mutex_lock(&self->mutex);
    for (struct value_pin *pin = self->pins; pin != NULL; pin = pin->next)
        if (pin->group == group && pin->epoch <= epoch && pin->void_at == 0) {
            pin->void_at = ticket;
            self->void_pins++;
        }
    pthread_mutex_unlock(&self->mutex);
}

void value_files_forgotten(struct value_files *self, uint64_t ticket)
{
    if (ticket != 0 && atomic_load(&self->void_pins) > 0)
        unpin_up_to(self, &(struct value_pin){.void_at = ticket});
}
