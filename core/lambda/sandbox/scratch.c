/* Scratch folders. User code controls their contents, so nothing here follows a symbolic link or trusts the depth. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/random.h"
#include "core/lambda/sandbox/sandbox__.h"

#define PREFIX_BYTES 32u

/* The sandbox of a root node has a user of its own, who cannot enter the data directory. */
static const char *parent_of(const struct lambda_host_options *host)
{
    if (host->scratch_directory != NULL)
        return host->scratch_directory;
    return geteuid() == 0 && access("/tmp", W_OK) == 0 ? "/tmp" : host->directory;
}

/* Nodes can share the parent folder, so the name tells whose it is. */
static void prefix_of(const struct lambda_host_options *host, char out[PREFIX_BYTES])
{
    struct stat facts = {0};
    (void)stat(host->directory, &facts);
    const uint64_t identity[] = {facts.st_dev, facts.st_ino};
    (void)snprintf(out, PREFIX_BYTES, "sluice-scratch-%08x-", crc32c(identity, sizeof(identity)));
}

char *sandbox_folder_create(const struct lambda_host_options *host, char *error, size_t error_size)
{
    char parent[PATH_MAX], prefix[PREFIX_BYTES], *path = NULL;
    prefix_of(host, prefix);
    if (realpath(parent_of(host), parent) == NULL || asprintf(&path, "%s/%sXXXXXX", parent, prefix) < 0)
        path = NULL;
    if (path != NULL && mkdtemp(path) != NULL)
        return path;
    (void)snprintf(error, error_size, "cannot create a scratch folder in %s (--lambda-scratch-dir): %s",
                   parent_of(host), strerror(errno));
    free(path);
    return NULL;
}

/* NOLINTBEGIN(clang-analyzer-unix.StdCLibraryFunctions): dirfd does not fail for an open folder */

static DIR *folder_open(int parent, const char *name)
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    if (folder == NULL && fd >= 0)
        close(fd);
    return folder;
}

static const char *next_name(DIR *folder)
{
    for (const struct dirent *entry = readdir(folder); entry != NULL; entry = readdir(folder))
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return entry->d_name;
    return NULL;
}

/* A depth-first walk: the open folders from the top down. */
struct walk {
    DIR *folders[SANDBOX_SCRATCH_DEPTH_MAX + 1];
    unsigned depth;
};

/* The next entry, which lies in the folder `*parent`; NULL at the end. */
static const char *walk_next(struct walk *self, int *parent)
{
    for (; self->depth > 0; self->depth--) {
        DIR *folder = self->folders[self->depth - 1];
        const char *name = next_name(folder);
        *parent = dirfd(folder);
        if (name != NULL)
            return name;
        closedir(folder);
    }
    return NULL;
}

/* False: it lies too deep. A folder that has vanished is skipped. */
static bool walk_enter(struct walk *self, int parent, const char *name)
{
    if (self->depth > SANDBOX_SCRATCH_DEPTH_MAX)
        return false;
    self->folders[self->depth] = folder_open(parent, name);
    self->depth += self->folders[self->depth] != NULL;
    return true;
}

uint64_t sandbox__scratch_bytes(const char *path)
{
    struct walk walk = {0};
    uint64_t bytes = 0;
    unsigned entries = 0;
    int parent = AT_FDCWD;
    bool good = walk_enter(&walk, parent, path);
    for (const char *name; good && (name = walk_next(&walk, &parent)) != NULL;) {
        struct stat facts = {0};
        (void)fstatat(parent, name, &facts, AT_SYMLINK_NOFOLLOW);
        bytes += (uint64_t)facts.st_blocks * 512;
        good = ++entries <= SANDBOX_SCRATCH_ENTRIES_MAX && (!S_ISDIR(facts.st_mode) || walk_enter(&walk, parent, name));
    }
    while (walk.depth > 0)
        closedir(walk.folders[--walk.depth]);
    return good ? bytes : UINT64_MAX;
}

/* Removes the files and empty folders of one folder, and moves its other folders up into `top`. */
static bool flatten(int top, const char *name)
{
    bool changed = false;
    DIR *folder = folder_open(top, name);
    if (folder == NULL)
        return false;
    for (const char *inner = next_name(folder); inner != NULL; inner = next_name(folder)) {
        char fresh[24];
        if (unlinkat(dirfd(folder), inner, 0) == 0 || unlinkat(dirfd(folder), inner, AT_REMOVEDIR) == 0) {
            changed = true;
            continue;
        }
        (void)snprintf(fresh, sizeof(fresh), "%016llx", (unsigned long long)random_os());
        changed = renameat(dirfd(folder), inner, top, fresh) == 0 || changed;
    }
    closedir(folder);
    return changed;
}

/* Works at any depth with two descriptors. */
static void remove_at(int parent, const char *path)
{
    if (unlinkat(parent, path, AT_REMOVEDIR) == 0) /* needs no descriptor, and the node may have run out of them */
        return;
    DIR *top = folder_open(parent, path);
    if (top == NULL)
        return;
    for (bool changed = true; changed; rewinddir(top)) {
        changed = false;
        for (const char *name = next_name(top); name != NULL; name = next_name(top)) {
            changed = flatten(dirfd(top), name) || changed;
            changed = unlinkat(dirfd(top), name, 0) == 0 || unlinkat(dirfd(top), name, AT_REMOVEDIR) == 0 || changed;
        }
    }
    closedir(top);
    (void)unlinkat(parent, path, AT_REMOVEDIR);
}

void sandbox__scratch_remove(const char *path)
{
    remove_at(AT_FDCWD, path);
}

void sandbox_clean_up(const struct lambda_host_options *host)
{
    char prefix[PREFIX_BYTES];
    DIR *parent = opendir(parent_of(host));
    if (parent == NULL)
        return;
    prefix_of(host, prefix);
    for (const char *name = next_name(parent); name != NULL; name = next_name(parent))
        if (strncmp(name, prefix, strlen(prefix)) == 0)
            remove_at(dirfd(parent), name);
    closedir(parent);
}

/* NOLINTEND(clang-analyzer-unix.StdCLibraryFunctions) */
