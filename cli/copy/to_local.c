/* Downloads. Every path is opened name by name from the base, without following links. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "cli/copy/copy.h"
#include "cli/copy/temporary.h"

#define FOLDER_FLAGS (O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

static char *target_path(const struct copy_entry *entry)
{
    char name[NAME_MAX + 1];
    if (entry->segment == NULL)
        return cli_must(strdup(entry->parent->target));
    if (entry->verbatim || entry->own)
        return path_join(entry->parent->target, entry->verbatim ? entry->segment : LAYOUT_OWN_OBJECT);
    layout_name(entry->segment, strlen(entry->segment), strchr(entry->source, '/') == NULL, name);
    return path_join(entry->parent->target, name);
}

/* Folders keep no descriptor, because thousands of them can be waiting for their files. Returns -1 and sets errno. */
static int open_folder(const struct copy_entry *folder, int access)
{
    if (folder->segment == NULL)
        return openat(folder->copy->base_fd, ".", access | FOLDER_FLAGS);
    const int parent = open_folder(folder->parent, O_PATH);
    if (parent < 0)
        return -1;
    const int fd = openat(parent, path_last(folder->target), access | FOLDER_FLAGS), error = errno;
    (void)close(parent);
    errno = error;
    return fd;
}

static bool fail_errno(const struct copy_entry *entry, int error)
{
    return copy_fail_errno(entry->copy, entry->target, error);
}

static bool fail_in_the_way(const struct copy_entry *entry, mode_t found)
{
    char message[128];
    const mode_t kind = entry->kind == COPY_FOLDER ? S_IFDIR : entry->kind == COPY_LINK ? S_IFLNK : S_IFREG;
    (void)snprintf(message, sizeof(message), "is %s, and is not replaced with %s", copy_type_name(found),
                   copy_type_name(kind));
    return copy_fail(entry->copy, false, entry->target, CLI_ERROR, message);
}

/* Without extended attributes, an upload keeps the alias as the name. */
static void remember_key(const struct copy_entry *entry, int fd)
{
    if (!entry->own && !entry->verbatim && strcmp(path_last(entry->target), entry->segment) != 0)
        (void)fsetxattr(fd, COPY_KEY_ATTRIBUTE, entry->source, strlen(entry->source), 0);
}

/* Returns 0 or an errno value. */
static int set_attributes(const struct copy_entry *entry, int fd)
{
    /* The file belongs to whoever downloads it, so these bits would lend out that user's rights. */
    const mode_t dropped = entry->kind == COPY_FILE ? S_ISUID | S_ISGID : 0;
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, entry->attributes.mtime};
    return fchmod(fd, entry->attributes.mode & ALLPERMS & ~dropped) != 0 || futimens(fd, times) != 0 ? errno : 0;
}

/* --- Folders --- */

static bool enter_in(struct copy_entry *folder, int parent)
{
    const char *name = path_last(folder->target);
    const bool has_mode = folder->attributes.mode != 0;
    struct stat about;
    const bool created = mkdirat(parent, name, has_mode ? S_IRWXU : layout_defaults(S_IFDIR).mode & ALLPERMS) == 0;
    if ((!created && errno != EEXIST) || fstatat(parent, name, &about, AT_SYMLINK_NOFOLLOW) != 0)
        return fail_errno(folder, errno);
    if (!S_ISDIR(about.st_mode))
        return fail_in_the_way(folder, about.st_mode);
    const int fd = openat(parent, name, O_RDONLY | FOLDER_FLAGS);
    if (fd < 0)
        return true;                                      /* its entries report it if this matters */
    if (has_mode && (about.st_mode & S_IRWXU) != S_IRWXU) /* read-only since an earlier download */
        (void)fchmod(fd, (about.st_mode & ALLPERMS) | S_IRWXU);
    remember_key(folder, fd);
    (void)close(fd);
    return true;
}

static bool in_parent(struct copy_entry *entry, bool (*step)(struct copy_entry *entry, int parent))
{
    const int parent = open_folder(entry->parent, O_PATH);
    if (parent < 0)
        return fail_errno(entry, errno);
    const bool done = step(entry, parent);
    (void)close(parent);
    return done;
}

static bool enter(struct copy_entry *folder)
{
    return folder->segment == NULL || in_parent(folder, enter_in);
}

static bool finish(struct copy_entry *folder)
{
    if (folder->attributes.mode == 0)
        return true;
    const int fd = open_folder(folder, O_RDONLY);
    if (fd < 0)
        return fail_errno(folder, errno);
    const int error = set_attributes(folder, fd);
    (void)close(fd);
    return error == 0 || fail_errno(folder, error);
}

/* --- Files and links --- */

/* Renames the temporary file, or deletes it if `error` is set. */
static bool publish(struct copy_entry *entry, struct temporary *temporary, int error)
{
    const int closing = temporary_deinit(temporary, error == 0 ? path_last(entry->target) : NULL);
    return (error == 0 && closing == 0) || fail_errno(entry, error != 0 ? error : closing);
}

static bool download_link(struct copy_entry *entry, int parent)
{
    char text[PATH_MAX] = ""; /* layout_kind has checked that it fits */
    struct temporary temporary;
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, entry->attributes.mtime};
    int error = remote_read(copy_remote(entry->copy, NULL), entry->source, &entry->object, 0, entry->object.size, text);
    if (error != 0)
        return copy_fail_request(entry->copy, entry->source, error);
    if (strlen(text) != entry->object.size)
        return copy_fail(entry->copy, true, entry->source, CLI_ERROR, "is a link whose target has a zero byte");
    error = temporary_init(&temporary, parent, text);
    if (error != 0)
        return fail_errno(entry, error);
    return publish(entry, &temporary, utimensat(parent, temporary.name, times, AT_SYMLINK_NOFOLLOW) != 0 ? errno : 0);
}

static bool download_file(struct copy_entry *entry, int parent)
{
    struct temporary temporary;
    int error = temporary_init(&temporary, parent, NULL);
    if (error != 0)
        return fail_errno(entry, error);
    error =
        remote_download(copy_remote(entry->copy, entry), entry->source, &entry->object, 0, entry->size, temporary.file);
    if (error != 0) {
        (void)temporary_deinit(&temporary, NULL);
        return copy_fail_request(entry->copy, entry->source, error);
    }
    remember_key(entry, temporary.file);
    return publish(entry, &temporary, set_attributes(entry, temporary.file));
}

static bool transfer_in(struct copy_entry *entry, int parent)
{
    struct stat about;
    /* A link that the user names could be /dev/stdout, or one that an earlier download made. */
    if (fstatat(parent, path_last(entry->target), &about, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISREG(about.st_mode) &&
        (!S_ISLNK(about.st_mode) || entry->verbatim))
        return fail_in_the_way(entry, about.st_mode);
    return entry->kind == COPY_LINK ? download_link(entry, parent) : download_file(entry, parent);
}

static bool transfer(struct copy_entry *entry)
{
    return in_parent(entry, transfer_in);
}

const struct copy_target copy_to_local = {.path = target_path, .enter = enter, .finish = finish, .transfer = transfer};
