/* Walks a source in the store, with one flat listing of the cut. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/copy/copy.h"
#include "core/base/text.h"

/* Pools have their own clocks, so the time of one source's listing can precede a write to another source. */
bool store_advance_cut(struct copy *copy, const char *key)
{
    char *below = path_join(key, "");
    struct remote_listing listing = {.prefix = key, .limit = 1};
    int error = remote_list(copy_remote(copy, NULL), &listing, NULL, NULL);
    if (copy_forbidden(error)) { /* a token for the folder alone */
        listing.prefix = below;
        error = remote_list(copy_remote(copy, NULL), &listing, NULL, NULL);
    }
    free(below);
    if (copy_forbidden(error) && key[0] != '\0') { /* a token for the object alone; store_find reports any other */
        struct remote_object object;
        error = remote_stat(copy_remote(copy, NULL), key, 0, 0, &object);
        listing.at_ns = object.time_ns;
        remote_object_free(&object);
    }
    copy->at_ns = listing.at_ns > copy->at_ns ? listing.at_ns : copy->at_ns;
    return error == 0 || error == ENOENT || copy_forbidden(error) || copy_fail_request(copy, key, error);
}

static void report_missing(struct copy *copy, const char *key, const struct probe *found)
{
    const char *message = "no such object or folder";
    if (found->forbidden)
        message = "the token may not read it";
    else if (found->object.version != 0)
        message = "is not a folder";
    else if (strpbrk(key, "*?[") != NULL)
        message = "no such object or folder; wildcards are not expanded in the store, so copy the folder with -r";
    else if (strpbrk(key, "%\\") != NULL || key[strlen(key) - 1] == ' ')
        message = "no such object or folder; percent signs, backslashes and spaces count as part of the key";
    const bool absent = !found->forbidden && found->object.version == 0;
    (void)copy_fail(copy, true, key, absent ? CLI_NOT_FOUND : CLI_ERROR, message);
}

struct copy_entry *store_find(struct copy *copy, const struct operand *source, bool recursive)
{
    struct probe found;
    struct copy_entry *entry = entry_create(copy, NULL, true, source->path);
    int error = copy_probe(copy, entry->source, copy->at_ns, &found);
    if (error == 0 && !found.is_folder && found.object.version == 0 && strchr(source->path, '/') != NULL &&
        strcmp(path_last(source->path), LAYOUT_OWN_OBJECT) == 0) {
        *strrchr(entry->source, '/') = '\0';
        entry->own = true;
        error = copy_probe(copy, entry->source, copy->at_ns, &found);
        if (found.object.version != 0 && layout_kind(&found.object) == S_IFDIR)
            remote_object_free(&found.object);
        found.is_folder = false;
    }
    if (found.forbidden && entry->source[0] == '\0')
        found.is_folder = false;
    const bool is_object = found.object.version != 0 && !source->slash;
    if (error != 0 || (!found.is_folder && !is_object)) {
        if (error != 0)
            (void)copy_fail_request(copy, source->path, error);
        else
            report_missing(copy, source->path, &found);
        entry_destroy(entry);
        entry = NULL;
    } else if (found.is_folder && (recursive || !is_object)) {
        remote_object_take(&entry->object, &found.object);
    } else {
        entry_take_object(entry, &found.object);
    }
    remote_object_free(&found.object);
    return entry;
}

/* --- The walk --- */

/* A key is a folder if a later one continues it with a slash, but "a.txt" comes between "a" and "a/b". So keys wait on
 * a stack until the listing has passed that point. Each is a prefix of the one above it, which bounds the stack. */
struct walk {
    struct copy *copy;
    struct copy_entry *top, *folder; /* the source, and the innermost folder that is open */
    size_t waiting;
    struct waiting {
        char *key;
        struct remote_object object;
    } stack[KEY_BYTES_MAX];
};

static struct copy_entry *child_create(struct copy_entry *folder, const char *key)
{
    struct copy_entry *entry = entry_create(folder->copy, folder, true, key);
    entry->segment = cli_must(strdup(path_last(key)));
    return entry;
}

/* The folder's object, if it has one, is either its attributes or its @object. */
static void enter(struct walk *self, struct copy_entry *folder)
{
    struct remote_object object = {0};
    remote_object_take(&object, &folder->object);
    folder->has_own = object.version != 0 && layout_kind(&object) != S_IFDIR;
    if (object.version != 0 && !folder->has_own)
        entry_take_object(folder, &object);
    copy_enter(folder);
    if (folder->has_own) {
        struct copy_entry *own = child_create(folder, folder->source);
        own->own = true;
        entry_take_object(own, &object);
        copy_add(own);
    }
    self->folder = folder;
}

static void leave(struct walk *self)
{
    struct copy_entry *folder = self->folder;
    self->folder = folder->parent;
    copy_leave(folder);
}

static bool is_below(const struct copy_entry *folder, const char *key)
{
    return text_prefix_holds(folder->source, strlen(folder->source), key, strlen(key));
}

static void move_to_parent_of(struct walk *self, const char *key)
{
    while (!is_below(self->folder, key))
        leave(self);
    for (const char *slash = key + strlen(self->folder->source); (slash = strchr(slash + 1, '/')) != NULL;) {
        char *prefix = cli_must(strndup(key, (size_t)(slash - key)));
        enter(self, child_create(self->folder, prefix));
        free(prefix);
    }
}

static void pop(struct walk *self, bool has_children)
{
    struct waiting *last = &self->stack[--self->waiting];
    move_to_parent_of(self, last->key);
    struct copy_entry *entry = child_create(self->folder, last->key);
    if (has_children || layout_kind(&last->object) == S_IFDIR) {
        remote_object_take(&entry->object, &last->object);
        enter(self, entry);
    } else {
        entry_take_object(entry, &last->object);
        copy_add(entry);
    }
    free(last->key);
}

static int on_key(void *arg, const char *key, struct remote_object *object)
{
    struct walk *self = arg;
    if (report_stopped(self->copy->report))
        return ECANCELED;
    /* Keys become local paths, so the gateway is not trusted to have checked them. */
    if (object == NULL || text_key_error(key, strlen(key)) != NULL || !is_below(self->top, key) ||
        (self->waiting > 0 && strcmp(key, self->stack[self->waiting - 1].key) <= 0)) {
        (void)copy_fail(self->copy, true, key, CLI_ERROR, "the gateway listed a key that is invalid or out of place");
        return 0;
    }
    while (self->waiting > 0) {
        const char *last = self->stack[self->waiting - 1].key;
        const size_t length = strlen(last);
        const bool continues = strncmp(key, last, length) == 0;
        if (continues && (unsigned char)key[length] < '/')
            break;
        pop(self, continues && key[length] == '/');
    }
    self->stack[self->waiting] = (struct waiting){.key = cli_must(strdup(key))};
    remote_object_take(&self->stack[self->waiting++].object, object);
    return 0;
}

static int on_lost(void *arg, const char *pool)
{
    const struct walk *self = arg;
    (void)copy_fail(self->copy, true, pool, CLI_NOT_FOUND,
                    "this pool no longer has the copy's time, so its files may be missing");
    return 0;
}

void store_walk(struct copy_entry *folder)
{
    struct walk *self = cli_must(calloc(1, sizeof(*self)));
    char *prefix = path_join(folder->source, "");
    struct remote_listing listing = {.prefix = prefix, .partial = true, .lost = on_lost, .at_ns = folder->copy->at_ns};
    self->copy = folder->copy;
    self->top = folder;
    enter(self, folder);
    const bool lists = !folder->failed && strlen(prefix) < KEY_BYTES_MAX;
    const int error = lists ? remote_list(copy_remote(self->copy, NULL), &listing, on_key, self) : 0;
    if (error != 0 && error != ECANCELED)
        (void)copy_fail_request(self->copy, prefix, error);
    while (error == 0 && self->waiting > 0)
        pop(self, false);
    for (size_t i = 0; i < self->waiting; i++) {
        remote_object_free(&self->stack[i].object);
        free(self->stack[i].key);
    }
    while (self->folder != folder)
        leave(self);
    leave(self);
    free(prefix);
    free(self);
}
