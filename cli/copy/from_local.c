/* Walks a local source. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "cli/copy/copy.h"
#include "core/base/text.h"

/* --- From names to segments --- */

struct alias {
    const char *name;
    char *segment; /* NULL until it is found */
};

static int try_key(void *arg, const char *key, struct remote_object *object)
{
    struct alias *alias = arg;
    const char *segment = path_last(key);
    char name[NAME_MAX + 1];
    (void)object;
    layout_name(segment, strlen(segment), true, name);
    if (alias->segment == NULL && strcmp(name, alias->name) == 0 && strcmp(segment, name) != 0)
        alias->segment = cli_must(strdup(segment));
    return 0;
}

/* The segment that an alias stands for, or NULL. The alias has its hash, so a wrong candidate cannot match. */
static char *resolve_alias(const struct copy_entry *entry, const char *name, size_t stem)
{
    struct alias alias = {.name = name};
    char key[KEY_BYTES_MAX + 1] = "";
    (void)try_key(&alias, LAYOUT_OWN_OBJECT, NULL);
    (void)try_key(&alias, LAYOUT_PAST, NULL);
    if (lgetxattr(entry->source, COPY_KEY_ATTRIBUTE, key, KEY_BYTES_MAX) > 0)
        (void)try_key(&alias, key, NULL);
    if (alias.segment != NULL || entry->parent->fresh)
        return alias.segment;
    char *start = cli_must(strndup(name, stem)), *prefix = path_join(entry->parent->target, start);
    struct remote_listing listing = {.prefix = prefix, .grouped = true};
    /* After a failure the name stays as it is, and its own request reports what is wrong. */
    (void)remote_list(copy_remote(entry->copy, NULL), &listing, try_key, &alias);
    free(prefix);
    free(start);
    return alias.segment;
}

void local_set_name(struct copy_entry *entry, const char *name)
{
    const size_t stem = layout_alias_stem(name);
    entry->own = strcmp(name, LAYOUT_OWN_OBJECT) == 0;
    entry->segment = stem > 0 ? resolve_alias(entry, name, stem) : NULL;
    if (entry->segment == NULL)
        entry->segment = cli_must(strdup(name));
}

/* --- The walk --- */

/* NULL after a failure. */
static struct copy_entry *inspect(struct copy *copy, struct copy_entry *parent, const char *path, bool follow)
{
    struct stat about;
    char message[128];
    if ((follow ? stat(path, &about) : lstat(path, &about)) != 0) {
        const int error = errno;
        (void)copy_fail(copy, false, path, error == ENOENT ? CLI_NOT_FOUND : CLI_ERROR,
                        strerror_r(error, message, sizeof(message)));
        return NULL;
    }
    if (!S_ISREG(about.st_mode) && !S_ISDIR(about.st_mode) && !S_ISLNK(about.st_mode)) {
        (void)snprintf(message, sizeof(message), "is %s; only files, folders and symbolic links can be copied",
                       copy_type_name(about.st_mode));
        (void)copy_fail(copy, false, path, CLI_ERROR, message);
        return NULL;
    }
    struct copy_entry *entry = entry_create(copy, parent, false, path);
    entry->kind = S_ISDIR(about.st_mode) ? COPY_FOLDER : S_ISLNK(about.st_mode) ? COPY_LINK : COPY_FILE;
    entry->follow = follow;
    entry->size = S_ISREG(about.st_mode) ? (uint64_t)about.st_size : 0;
    entry->attributes = layout_defaults(about.st_mode & S_IFMT);
    entry->attributes.mode = about.st_mode;
    entry->attributes.mtime = about.st_mtim;
    return entry;
}

struct copy_entry *local_find(struct copy *copy, const struct operand *source, bool recursive)
{
    return inspect(copy, NULL, source->path, !recursive);
}

static int is_child(const struct dirent *each)
{
    return strcmp(each->d_name, ".") != 0 && strcmp(each->d_name, "..") != 0;
}

static void visit(struct copy_entry *folder, const char *name)
{
    char *path = path_join(folder->source, name);
    struct copy_entry *entry = inspect(folder->copy, folder, path, false);
    free(path);
    if (entry == NULL)
        return;
    local_set_name(entry, name);
    if (entry->kind == COPY_FOLDER)
        local_walk(entry);
    else
        copy_add(entry);
}

/* The limit on a key's length bounds the recursion. */
void local_walk(struct copy_entry *folder)
{
    struct dirent **children = NULL;
    const int count = scandir(folder->source, &children, is_child, alphasort);
    if (count < 0) {
        (void)copy_fail_errno(folder->copy, folder->source, errno);
        entry_destroy(folder);
        return;
    }
    for (int i = 0; i < count; i++)
        folder->has_own = folder->has_own || strcmp(children[i]->d_name, LAYOUT_OWN_OBJECT) == 0;
    copy_enter(folder);
    for (int i = 0; i < count; i++) {
        if (!folder->failed && !report_stopped(folder->copy->report))
            visit(folder, children[i]->d_name);
        free(children[i]);
    }
    free(children);
    copy_leave(folder);
}
