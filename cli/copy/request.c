/* Each thread's connection to the store, and failures as the report shows them. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/copy/copy.h"
#include "core/base/text.h"

#define MESSAGE_BYTES 2048

/* One for each thread, so that `down` tells whether that thread's last request timed out. */
static _Thread_local struct remote remote;
static _Thread_local char kept[MESSAGE_BYTES];

static void on_received(void *arg, size_t size)
{
    struct copy_entry *entry = arg;
    entry_moved(entry, entry->moved + size);
}

struct remote *copy_remote(struct copy *copy, struct copy_entry *entry)
{
    remote.common = &copy->common;
    remote.received = entry != NULL ? on_received : NULL;
    remote.arg = entry;
    remote.unauthenticated = false;
    kept[0] = '\0';
    return &remote;
}

void copy_keep_message(const char *message)
{
    (void)snprintf(kept, sizeof(kept), "%s", message);
}

char *copy_show(bool in_store, const char *path)
{
    return path_join(in_store ? "sluice://" : "", path);
}

bool copy_fail(struct copy *copy, bool in_store, const char *path, enum cli_exit code, const char *message)
{
    char *shown = copy_show(in_store, path);
    report_failed(copy->report, code, shown, message);
    free(shown);
    return false;
}

bool copy_forbidden(int error)
{
    return error == EACCES && !remote.unauthenticated;
}

bool copy_fail_request(struct copy *copy, const char *key, int error)
{
    const size_t length = strlen(key);
    const char *message = kept[0] != '\0' ? kept : error == ENOENT ? "no such object" : strerror(error);
    if (strncmp(message, key, length) == 0) { /* the report names the key itself */
        const char *rest = message + length + (message[length] == '/');
        message = strncmp(rest, ": ", 2) == 0 ? rest + 2 : message;
    }
    if (error == EACCES && !copy_forbidden(error))
        report_stop(copy->report);
    const bool missing = error == ENOENT || error == ESTALE;
    return copy_fail(copy, true, key, remote.down ? CLI_UNAVAILABLE : missing ? CLI_NOT_FOUND : CLI_ERROR, message);
}

bool copy_fail_errno(struct copy *copy, const char *path, int error)
{
    char text[128];
    return copy_fail(copy, false, path, CLI_ERROR, strerror_r(error, text, sizeof(text)));
}

const char *copy_type_name(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return "a file";
    case S_IFDIR:
        return "a folder";
    case S_IFLNK:
        return "a symbolic link";
    case S_IFIFO:
        return "a FIFO";
    case S_IFSOCK:
        return "a socket";
    default:
        return "a device";
    }
}

int copy_probe(struct copy *copy, const char *key, uint64_t at_ns, struct probe *out)
{
    char *prefix = path_join(key, "");
    struct remote_listing listing = {.prefix = prefix, .partial = true, .at_ns = at_ns, .limit = 1};
    *out = (struct probe){0};
    /* The listing comes first because its errors have a message, and those of a HEAD do not. */
    int error = strlen(prefix) < KEY_BYTES_MAX ? remote_list(copy_remote(copy, NULL), &listing, NULL, NULL) : 0;
    out->has_children = listing.count > 0 || listing.lacking;
    free(prefix);
    out->forbidden = copy_forbidden(error);
    if ((error == 0 || out->forbidden) && key[0] != '\0')
        error = remote_stat(copy_remote(copy, NULL), key, at_ns, 0, &out->object);
    if (error != 0)
        remote_object_free(&out->object);
    out->is_folder =
        key[0] == '\0' || out->has_children || (out->object.version != 0 && layout_kind(&out->object) == S_IFDIR);
    out->forbidden = out->forbidden || copy_forbidden(error);
    return error == ENOENT || copy_forbidden(error) ? 0 : error;
}
