/* Uploads, and copies inside the store. */
#include <errno.h>
#include <fcntl.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/copy/copy.h"
#include "core/base/text.h"

#define SMALL_BYTES (1u << 20) /* a file up to this size is read before it is sent */
#define READ_BYTES  (64u << 10)
/* In a folder with more entries, each file is checked by itself, so that a small copy into it stays quick. */
#define LISTED_MAX 10000u

static char *target_key(const struct copy_entry *entry)
{
    const char *folder = entry->parent->target;
    return entry->own || entry->segment == NULL ? cli_must(strdup(folder)) : path_join(folder, entry->segment);
}

static bool fail(const struct copy_entry *entry, const char *message)
{
    return copy_fail(entry->copy, true, entry->target, CLI_ERROR, message);
}

/* --- Writes --- */

static void on_sent(void *arg, uint64_t total)
{
    entry_moved(arg, total);
}

/* The metadata of a local file. The caller frees it. */
static struct remote_object describe(const struct copy_entry *entry, const char *type, uint64_t size)
{
    struct remote_object object = {.type = cli_must(strdup(type))};
    (void)layout_store_attributes(&object, &entry->attributes, size); /* there are no other labels, so they fit */
    return object;
}

/* Reports the result of a write, and frees `written`. */
static bool check_write(const struct copy_entry *entry, int error, struct remote_object *written)
{
    const bool stored = written->version != 0;
    remote_object_free(written);
    if (error != 0)
        return copy_fail_request(entry->copy, entry->target, error);
    return stored || fail(entry, "is in a trigger pool, which delivered the value but does not store it");
}

static bool put(struct copy_entry *entry, const char *type, const void *data, size_t size)
{
    struct remote_object metadata = describe(entry, type, size), written;
    const struct remote_write write = {.key = entry->target, .facts = &metadata};
    const int error = remote_put(copy_remote(entry->copy, NULL), &write, data, size, &written);
    remote_object_free(&metadata);
    return check_write(entry, error, &written);
}

/* --- Folders --- */

static int compare_keys(const void *a, const void *b)
{
    return strcmp(a, b);
}

static int note_existing(void *arg, const char *key, struct remote_object *object)
{
    struct copy_entry *folder = arg;
    folder->fresh = false;
    if ((object == NULL || layout_kind(object) == S_IFDIR) && tfind(key, &folder->subfolders, compare_keys) == NULL)
        (void)cli_must(tsearch(cli_must(strdup(key)), &folder->subfolders, compare_keys));
    return 0;
}

/* A token can lack the permission for these checks, and then its writes report whether that matters. */
static bool enter(struct copy_entry *folder)
{
    struct copy *copy = folder->copy;
    folder->listed = folder->fresh = true;
    if (folder->parent->fresh)
        return true;
    char *prefix = path_join(folder->target, "");
    struct remote_listing listing = {.prefix = prefix, .partial = true, .grouped = true, .limit = LISTED_MAX};
    int error =
        strlen(prefix) < KEY_BYTES_MAX ? remote_list(copy_remote(copy, NULL), &listing, note_existing, folder) : 0;
    free(prefix);
    folder->listed = !listing.more;
    if (error == 0 && folder->segment == NULL)
        return true;
    if (error == 0)
        error = remote_stat(copy_remote(copy, NULL), folder->target, 0, 0, &folder->existing);
    if (error != 0) {
        remote_object_free(&folder->existing);
        return error == ENOENT || copy_forbidden(error) || copy_fail_request(copy, folder->target, error);
    }
    if (folder->fresh && !folder->has_own && layout_kind(&folder->existing) != S_IFDIR)
        return fail(folder, "is a file, and is not replaced with a folder");
    return true;
}

/* Writes the folder's object, unless its key belongs to an @object. */
static bool finish(struct copy_entry *folder)
{
    const struct remote_object *existing = folder->existing.version != 0 ? &folder->existing : NULL;
    if (folder->attributes.mode == 0 || folder->has_own || (existing != NULL && layout_kind(existing) != S_IFDIR))
        return true;
    struct remote_object written,
        metadata = folder->in_store ? remote_object_dup(&folder->object) : describe(folder, LAYOUT_FOLDER_TYPE, 0);
    const struct remote_write write = {
        .key = folder->target, .facts = &metadata, .if_match = existing, .if_absent = existing == NULL};
    const int error = remote_put(copy_remote(folder->copy, NULL), &write, "", 0, &written);
    remote_object_free(&metadata);
    /* Another client's write to the key stays. A token for the prefix "a/" does not cover the key "a". */
    if (error == ECANCELED || (copy_forbidden(error) && folder->has_children && folder->parent->parent == NULL))
        return false;
    return check_write(folder, error, &written);
}

/* --- Files and links --- */

static bool fail_source(const struct copy_entry *entry, const char *message)
{
    return copy_fail(entry->copy, false, entry->source, CLI_ERROR, message);
}

static bool has_changed(int fd, const struct stat *before)
{
    struct stat now;
    return fstat(fd, &now) != 0 || now.st_size != before->st_size || now.st_mtim.tv_sec != before->st_mtim.tv_sec ||
           now.st_mtim.tv_nsec != before->st_mtim.tv_nsec;
}

/* Reads to the end, because files such as those in /proc do not have the size that they report. */
static bool upload_small(struct copy_entry *entry, int fd, const struct stat *about)
{
    struct bytes value = {0};
    ssize_t count;
    bool done;
    do {
        cli_must_status(bytes_reserve(&value, READ_BYTES));
        count = read(fd, value.data + value.size, value.capacity - value.size);
        value.size += count > 0 ? (size_t)count : 0;
    } while (count > 0 && value.size <= REMOTE_PLAIN_BYTES);
    entry->size = value.size;
    if (count < 0)
        done = copy_fail_errno(entry->copy, entry->source, errno);
    else if (count > 0 || (about->st_size > 0 && has_changed(fd, about)))
        done = fail_source(entry, "changed while it was read, and was not copied");
    else
        done = put(entry, cli_content_type(entry->target), value.data, value.size);
    bytes_free(&value);
    return done;
}

static bool upload_streamed(struct copy_entry *entry, int fd, const struct stat *about)
{
    struct remote *remote = copy_remote(entry->copy, NULL);
    struct remote_object metadata = describe(entry, cli_content_type(entry->target), entry->size), written = {0};
    const struct remote_write write = {.key = entry->target, .facts = &metadata, .sent = on_sent, .arg = entry};
    struct remote_upload upload = {0};
    bool done;
    int error = entry->size > REMOTE_PLAIN_BYTES ? remote_upload_send(remote, &write, &upload, fd, entry->size) : 0;
    if (error == 0 && !has_changed(fd, about))
        error = remote_put_file(remote, &write, &upload, fd, entry->size, &written);
    if (!has_changed(fd, about))
        done = check_write(entry, error, &written);
    else if (written.version == 0)
        done = fail_source(entry, "changed while it was read, and was not copied");
    else
        done = fail_source(entry, "changed while it was read, so its copy may mix old and new bytes");
    remote_upload_abort(remote, entry->target, &upload);
    remote_object_free(&written);
    remote_object_free(&metadata);
    return done;
}

static bool upload_file(struct copy_entry *entry)
{
    struct stat about;
    bool done;
    /* It may have become a FIFO or a link since the walk saw it. */
    const int fd = open(entry->source, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC | (entry->follow ? 0 : O_NOFOLLOW));
    if (fd < 0)
        return copy_fail_errno(entry->copy, entry->source, errno);
    if (fstat(fd, &about) != 0 || !S_ISREG(about.st_mode)) {
        done = fail_source(entry, "is no longer a regular file");
    } else if ((uint64_t)about.st_size > SLUICE_LARGE_BYTES_MAX) {
        done = fail_source(entry, "is over the limit of 16 GiB for a value");
    } else {
        entry->size = (uint64_t)about.st_size;
        entry->attributes.mode = about.st_mode;
        entry->attributes.mtime = about.st_mtim;
        done = entry->size <= SMALL_BYTES ? upload_small(entry, fd, &about) : upload_streamed(entry, fd, &about);
    }
    (void)close(fd);
    return done;
}

static bool upload_link(struct copy_entry *entry)
{
    char text[PATH_MAX];
    const ssize_t size = readlink(entry->source, text, sizeof(text));
    return size < 0 ? copy_fail_errno(entry->copy, entry->source, errno)
                    : put(entry, LAYOUT_LINK_TYPE, text, (size_t)size);
}

static bool copy_inside(struct copy_entry *entry)
{
    struct remote_object written;
    /* Without a content type, the gateway keeps the source's, also one that no HTTP header can carry. */
    const struct remote_object metadata = {.labels = entry->object.labels};
    const struct remote_write write = {.key = entry->target, .facts = &metadata};
    const int error = remote_copy(copy_remote(entry->copy, NULL), &write, entry->source, &entry->object, &written);
    if (error == ENOENT)
        return copy_fail(entry->copy, true, entry->source, CLI_NOT_FOUND, "the store no longer has this version");
    return check_write(entry, error, &written);
}

static bool no_folder_in_the_way(const struct copy_entry *entry)
{
    struct probe found = {.is_folder = tfind(entry->target, &entry->parent->subfolders, compare_keys) != NULL};
    const int error = entry->parent->listed ? 0 : copy_probe(entry->copy, entry->target, 0, &found);
    remote_object_free(&found.object);
    if (error != 0)
        return copy_fail_request(entry->copy, entry->target, error);
    return !found.is_folder || fail(entry, "is a folder, and is not replaced with a file");
}

static bool transfer(struct copy_entry *entry)
{
    if (!entry->own && !no_folder_in_the_way(entry))
        return false;
    return entry->in_store ? copy_inside(entry) : entry->kind == COPY_LINK ? upload_link(entry) : upload_file(entry);
}

const struct copy_target copy_to_store = {
    .in_store = true, .path = target_key, .enter = enter, .finish = finish, .transfer = transfer};
