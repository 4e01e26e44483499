/* Opening and closing, and the table of files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/log/log.h"
#include "core/versions/memory.h"
#include "core/versions/values/files__.h"

/* A file begins with its number. */
static int by_number(const void *left, const void *right)
{
    const uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

struct value_file *value__file(const struct value_files *self, uint32_t number)
{
    return self->file_count == 0 ? NULL
                                 : bsearch(&number, self->files, self->file_count, sizeof(*self->files), by_number);
}

struct value_file *value__file_add(struct value_files *self, uint32_t number)
{
    struct value_file *grown =
        number <= self->last_number ? NULL : memory__reallocate(self->files, (self->file_count + 1) * sizeof(*grown));
    if (grown == NULL)
        return NULL;
    self->files = grown;
    self->last_number = number;
    grown[self->file_count] = (struct value_file){.number = number};
    return &grown[self->file_count++];
}

static enum sluice_status list_files(struct value_files *self)
{
    const struct value_device *device = &self->options.device;
    struct bytes listed = {0};
    int error = device->list(device->context, &listed);
    uint32_t *numbers = (uint32_t *)(void *)listed.data;
    const size_t count = listed.size / sizeof(*numbers);
    if (count > 0)
        qsort(numbers, count, sizeof(*numbers), by_number);
    for (size_t i = 0; i < count && error == 0; i++) {
        struct value_file *file = value__file_add(self, numbers[i]);
        error = file == NULL ? ENOMEM
                             : device->measure(device->context, file->number, &file->bytes, &file->allocated_bytes);
        self->allocated_bytes += error == 0 ? file->allocated_bytes : 0;
    }
    bytes_free(&listed);
    if (error == 0)
        return SLUICE_OK;
    LOG_ERROR("store", "the value files in %s cannot be listed: %s", device->name, strerror(error));
    return error == ENOMEM ? SLUICE_MEMORY : SLUICE_IO;
}

enum sluice_status value_files_open(const struct value_files_options *options, struct value_files **out)
{
    struct value_files *self = memory__allocate_zeroed(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->options = *options;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_mutex_init(&self->sweep_mutex, NULL);
    pthread_cond_init(&self->progress, NULL);
    TAILQ_INIT(&self->sets);
    self->recent = memory__allocate_zeroed(options->recent_slots, sizeof(*self->recent));
    const enum sluice_status status =
        value__lanes_start(self) && self->recent != NULL ? list_files(self) : SLUICE_MEMORY;
    if (status == SLUICE_OK)
        *out = self;
    else
        value_files_close(self);
    return status;
}

void value_files_close(struct value_files *self)
{
    if (self == NULL)
        return;
    (void)value_files_drain(self);
    value__lanes_stop(self);
    value__pins_free(self->pins);
    ASSERT(TAILQ_EMPTY(&self->sets));
    for (size_t i = 0; i < self->file_count; i++)
        bytes_free(&self->files[i].users);
    free(self->files);
    free(self->recent);
    pthread_cond_destroy(&self->progress);
    pthread_mutex_destroy(&self->sweep_mutex);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

uint32_t value_files_bytes_min(const struct value_files *self)
{
    return MIN(self->options.bytes_min, VALUE_BUNDLE_BYTES_MIN);
}

void value_files_listen(struct value_files *self, void (*done)(void *arg, bool staged), void *arg)
{
    pthread_mutex_lock(&self->mutex);
    self->done = done;
    self->done_arg = arg;
    pthread_mutex_unlock(&self->mutex);
}

void value_files_note_purge(struct value_files *self)
{
    atomic_store(&self->purged, true);
}

bool value_files_take_purge(struct value_files *self)
{
    return atomic_exchange(&self->purged, false);
}

struct value_figures value_files_figures(struct value_files *self)
{
    pthread_mutex_lock(&self->mutex);
    struct value_figures figures = {.allocated_bytes = self->allocated_bytes, .dead_bytes = self->dead_bytes};
    pthread_mutex_unlock(&self->mutex);
    for (size_t i = 0; i < VALUE_LANE_CALLER; i++) {
        const uint64_t since_ns = atomic_load(&self->lanes[i].busy_since_ns);
        if (since_ns != 0 && (figures.busy_since_ns == 0 || since_ns < figures.busy_since_ns))
            figures.busy_since_ns = since_ns;
    }
    return figures;
}
