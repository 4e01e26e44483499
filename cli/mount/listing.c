/* Reading folders. An open folder keeps one consistent listing, and hands the kernel each entry with its attributes. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/draft.h"
#include "cli/mount/pages.h"
#include "core/base/text.h"

#define UNKNOWN_INO UINT32_MAX /* libfuse's convention; 0 would hide the entry */
#define DOTS        2

void entries_add(struct entries *self, struct entry entry)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity != 0 ? 2 * self->capacity : 16;
        self->items = cli_must(reallocarray(self->items, self->capacity, sizeof(entry)));
    }
    self->items[self->count++] = entry;
}

void entries_add_name(struct entries *self, const char *name, mode_t kind)
{
    entries_add(self, (struct entry){.name = cli_must(strdup(name)), .kind = kind});
}

void entries_free(struct entries *self)
{
    for (size_t i = 0; i < self->count; i++)
        entry_free(&self->items[i]);
    free(self->items);
    *self = (struct entries){0};
}

struct collector {
    struct entries *entries;
    const struct entry *folder;
    size_t skipped;
    bool top;
};

static int on_listed(void *arg, const char *key, struct remote_object *object)
{
    const struct collector *self = arg;
    char name[NAME_MAX + 1];
    layout_name(key + self->skipped, strlen(key + self->skipped), self->top, name);
    struct entry entry = {.name = cli_must(strdup(name)),
                          .key = cli_must(strdup(key)),
                          .kind = object != NULL ? layout_kind(object) : S_IFDIR,
                          .view = self->folder->view,
                          .at_ns = self->folder->at_ns};
    if (object != NULL)
        remote_object_take(&entry.object, object);
    entries_add(self->entries, entry);
    return 0;
}

/* The folder that leads to the pool stays visible. */
static int on_lost(void *arg, const char *pool)
{
    const struct collector *self = arg;
    char *key = cli_must(strndup(pool, self->skipped + strcspn(pool + self->skipped, "/")));
    int error = on_listed(arg, key, NULL);
    free(key);
    return error;
}

/* A key's object comes before its prefix. */
static int compare(const void *first, const void *second)
{
    const struct entry *a = first, *b = second;
    int order = strcmp(a->name, b->name);
    return order != 0 ? order : (a->object.version == 0) - (b->object.version == 0);
}

static int compare_name(const void *name, const void *entry)
{
    return strcmp(name, ((const struct entry *)entry)->name);
}

int entries_list(struct entries *self, const struct entry *folder, bool top)
{
    char *prefix = path_join(folder->key, "");
    struct collector collector = {.entries = self, .folder = folder, .skipped = strlen(prefix), .top = top};
    struct remote_listing listing = {
        .prefix = prefix, .partial = true, .lost = on_lost, .grouped = true, .at_ns = folder->at_ns};
    int error = strlen(prefix) < KEY_BYTES_MAX ? remote_list(&fs.remote, &listing, on_listed, &collector) : 0;
    free(prefix);
    if (self->count > 0)
        qsort(self->items, self->count, sizeof(self->items[0]), compare);
    size_t kept = 0;
    for (size_t i = 0; i < self->count; i++) {
        if (kept > 0 && strcmp(self->items[kept - 1].name, self->items[i].name) == 0) {
            self->items[kept - 1].kind = S_IFDIR;
            entry_free(&self->items[i]);
        } else {
            self->items[kept++] = self->items[i];
        }
    }
    self->count = kept;
    return error;
}

/* --- Open folders --- */

struct open_folder {
    struct entries entries; /* one without a key is only a name, which the kernel looks up when it needs more */
    struct moment listed;
    bool read;
};

static struct entries local_names(const struct inode *folder)
{
    struct entries names = {0};
    for (const struct inode *child = folder->children; child != NULL; child = child->hh.next)
        if (draft_is_dirty(child) || child->pinned || folder_has_local(child))
            entries_add_name(&names, child->entry.name, child->entry.kind);
    return names;
}

static void add_local(struct entries *entries, const struct inode *folder, const struct entries *local)
{
    const size_t listed = entries->count;
    bool own = inode_has_own_object(folder);
    for (size_t i = 0; i < local->count; i++) {
        const char *name = local->items[i].name;
        struct entry *entry = listed > 0 ? bsearch(name, entries->items, listed, sizeof(*entry), compare_name) : NULL;
        own = own && strcmp(name, LAYOUT_OWN_OBJECT) != 0;
        if (entry != NULL)
            entry->kind = local->items[i].kind;
        else
            entries_add_name(entries, name, local->items[i].kind);
    }
    if (own)
        entries_add_name(entries, LAYOUT_OWN_OBJECT, layout_kind(&folder->entry.object));
}

static int load(struct open_folder *self, struct inode *folder)
{
    const enum view view = folder->entry.view;
    const bool top = inode_is_top(folder);
    const struct timespec touched = folder->ctime;
    entries_free(&self->entries);
    self->listed = moment_now();
    if (view != VIEW_LIVE && view != VIEW_CUT)
        return UNLOCKED(past_list(&folder->entry, &self->entries));
    struct entries local = local_names(folder); /* first, because a commit can come too late for the listing */
    int error = UNLOCKED(entries_list(&self->entries, &folder->entry, top));
    if (error == 0 && self->entries.count > 0 && memcmp(&touched, &folder->ctime, sizeof(touched)) == 0)
        folder->pinned = false;
    if (error == 0)
        error = lookup_refresh(folder);
    if (error == 0)
        add_local(&self->entries, folder, &local);
    entries_free(&local);
    return error;
}

static void on_opendir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    /* Programs open folders for many reasons other than reading them, so the listing waits for the first read. */
    struct open_folder *self = cli_must(calloc(1, sizeof(*self)));
    (void)ino;
    info->fh = (uintptr_t)self;
    if (fuse_reply_open(request, info) != 0)
        free(self);
}

/* The entry's inode, if the listing is still good for one. */
static struct inode *inode_for(const struct open_folder *self, struct inode *folder, struct entry *entry)
{
    struct inode *child = inode_child(folder, entry->name);
    const size_t size = strlen(folder->entry.key);
    if (entry->key == NULL || strncmp(entry->key, folder->entry.key, size) != 0 ||
        (size > 0 && entry->key[size] != '/'))
        return NULL; /* the folder has been renamed since */
    if (entry->view == VIEW_LIVE && !watch_unchanged(entry->key, self->listed))
        return NULL;
    if (child == NULL) {
        struct entry copy = *entry;
        copy.name = cli_must(strdup(entry->name));
        copy.key = cli_must(strdup(entry->key));
        copy.object = remote_object_dup(&entry->object);
        return inode_create(folder, &copy, self->listed);
    }
    if (inode_is_local(child) || child->checked.sequence > self->listed.sequence)
        return child;
    if (child->entry.kind != entry->kind || !remote_object_same(&child->entry.object, &entry->object)) {
        child->checked = (struct moment){0};
        return NULL;
    }
    child->checked = self->listed;
    return child;
}

static size_t fill(fuse_req_t request, struct open_folder *self, struct inode *folder, size_t position, char *buffer,
                   size_t size)
{
    size_t used = 0;
    for (; position < self->entries.count + DOTS; position++) {
        struct entry *entry = position >= DOTS ? &self->entries.items[position - DOTS] : NULL;
        const char *name = entry != NULL ? entry->name : position == 0 ? "." : "..";
        if (fuse_add_direntry_plus(request, NULL, 0, name, NULL, 0) > size - used)
            break;
        struct inode *child = entry != NULL ? inode_for(self, folder, entry) : NULL;
        const struct inode *known = entry != NULL ? inode_child(folder, name) : position == 0 ? folder : folder->parent;
        struct fuse_entry_param param = {.attr = {.st_ino = known != NULL ? known->ino : UNKNOWN_INO,
                                                  .st_mode = entry != NULL ? entry->kind : S_IFDIR}};
        if (child != NULL && !pages_are_stale(child))
            param = inode_entry(child);
        used += fuse_add_direntry_plus(request, buffer + used, size - used, name, &param, (off_t)position + 1);
    }
    return used;
}

static void on_readdirplus(fuse_req_t request, fuse_ino_t ino, size_t size, off_t offset, struct fuse_file_info *info)
{
    struct open_folder *self = (struct open_folder *)(uintptr_t)info->fh;
    char *buffer = cli_must(malloc(size));
    struct call call;
    struct inode *folder = call_begin(&call, ino);
    int error = offset == 0 || !self->read ? load(self, folder) : 0;
    self->read = error == 0;
    const size_t used = error == 0 ? fill(request, self, folder, (size_t)offset, buffer, size) : 0;
    /* Another client has removed the folder. */
    error = error == ESTALE && folder->entry.view == VIEW_LIVE ? ENOENT : error;
    call_end(&call);
    if (error == 0)
        fuse_reply_buf(request, buffer, used);
    else
        fuse_reply_err(request, error);
    free(buffer);
}

static void on_releasedir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct open_folder *self = (struct open_folder *)(uintptr_t)info->fh;
    (void)ino;
    entries_free(&self->entries);
    free(self);
    fuse_reply_err(request, 0);
}

void listing_operations(struct fuse_lowlevel_ops *operations)
{
    operations->opendir = on_opendir;
    operations->readdirplus = on_readdirplus;
    operations->releasedir = on_releasedir;
}
