/* The life of an entry, from the walk that finds it to its line in the report. */
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_labels.h"
#include "cli/copy/copy.h"

struct copy_entry *entry_create(struct copy *copy, struct copy_entry *parent, bool in_store, const char *source)
{
    struct copy_entry *self = cli_must(malloc(sizeof(*self)));
    *self = (struct copy_entry){.copy = copy,
                                .parent = parent,
                                .kind = COPY_FOLDER,
                                .in_store = in_store,
                                .source = cli_must(strdup(source)),
                                .references = 1};
    return self;
}

void entry_destroy(struct copy_entry *self)
{
    tdestroy(self->subfolders, free);
    remote_object_free(&self->existing);
    remote_object_free(&self->object);
    free(self->target);
    free(self->segment);
    free(self->source);
    free(self);
}

void entry_take_object(struct copy_entry *self, struct remote_object *object)
{
    const mode_t kind = layout_kind(object);
    struct sluice_label label;
    self->kind = kind == S_IFDIR ? COPY_FOLDER : kind == S_IFLNK ? COPY_LINK : COPY_FILE;
    self->size = kind == S_IFREG ? object->size : 0;
    self->attributes = layout_attributes_of(object);
    /* A file with the default mode has only the label for its mtime. */
    if (!layout_find_label(object, "fs.mode", &label) && !layout_find_label(object, "fs.mtime", &label))
        self->attributes.mode &= ~self->copy->umask;
    remote_object_take(&self->object, object);
}

void entry_moved(struct copy_entry *self, uint64_t bytes)
{
    if (self->kind == COPY_FILE)
        report_moved(self->copy->report, (int64_t)bytes - (int64_t)self->moved);
    self->moved = bytes;
}

static void report_entry(const struct copy_entry *self)
{
    char *source = copy_show(self->in_store, self->source);
    char *target = copy_show(self->copy->target->in_store, self->target);
    report_copied(self->copy->report, self->kind, source, target, self->size);
    free(target);
    free(source);
}

/* Sets the target, and keeps the parent until the entry is finished. False if the entry cannot be copied. */
static bool attach(struct copy_entry *self)
{
    const struct copy_target *target = self->copy->target;
    self->parent->references++;
    self->parent->has_children = true;
    self->target = target->path(self);
    if (self->parent->failed)
        return false;
    const char *error = NULL;
    if (target->in_store && self->own && self->kind == COPY_FOLDER)
        error = "a folder cannot be named " LAYOUT_OWN_OBJECT;
    else if (target->in_store && self->own && self->target[0] == '\0')
        error = "the top of the store cannot have an " LAYOUT_OWN_OBJECT;
    else if (target->in_store && self->target[0] != '\0')
        error = path_key_error(self->target);
    return error == NULL || copy_fail(self->copy, self->in_store, self->source, CLI_ERROR, error);
}

void copy_enter(struct copy_entry *folder)
{
    folder->failed = !attach(folder) || !folder->copy->target->enter(folder);
}

void copy_leave(struct copy_entry *folder)
{
    /* The base outlives all walks, so the loop never reaches its missing parent. */
    while (--folder->references == 0) {
        struct copy_entry *parent = folder->parent;
        const struct copy *copy = folder->copy;
        if (!folder->failed && !report_stopped(copy->report) &&
            (folder->segment == NULL || copy->target->finish(folder)))
            report_entry(folder);
        entry_destroy(folder);
        folder = parent;
    }
}

static void detach(struct copy_entry *self)
{
    struct copy_entry *parent = self->parent;
    entry_destroy(self);
    copy_leave(parent);
}

void copy_add(struct copy_entry *entry)
{
    if (!attach(entry)) {
        detach(entry);
        return;
    }
    report_found(entry->copy->report, entry->size);
    workers_add(entry->copy->workers, entry);
}

void copy_run(void *job)
{
    struct copy_entry *self = job;
    const bool copied = !report_stopped(self->copy->report) && self->copy->target->transfer(self);
    entry_moved(self, copied ? self->size : 0);
    if (copied)
        report_entry(self);
    detach(self);
}
