/* Making and removing folders and links, and removing files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/draft.h"
#include "core/base/clock.h"

struct layout_attributes new_attributes(fuse_req_t request, const struct inode *folder, mode_t mode)
{
    const struct fuse_ctx *caller = fuse_req_ctx(request);
    const bool inherits = (folder->attributes.mode & S_ISGID) != 0;
    return (struct layout_attributes){
        .mode = mode | (inherits && S_ISDIR(mode) ? S_ISGID : 0),
        .uid = caller->uid != fs.uid ? caller->uid : LAYOUT_NO_OWNER,
        .gid = inherits                ? folder->attributes.gid
               : caller->gid != fs.gid ? caller->gid
                                       : LAYOUT_NO_OWNER,
        .mtime = timespec_of(clock_realtime_ns()),
    };
}

static void make(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode, const char *value)
{
    struct fuse_entry_param param = {0};
    struct entry entry = {.name = cli_must(strdup(name)), .kind = mode & S_IFMT};
    struct remote_object facts = {.type = cli_must(strdup(S_ISDIR(mode) ? LAYOUT_FOLDER_TYPE : LAYOUT_LINK_TYPE))};
    struct call call;
    struct inode *folder = call_begin(&call, parent);
    const struct layout_attributes attributes = new_attributes(request, folder, mode);
    int error = folder->entry.view != VIEW_LIVE ? EROFS : lookup_key(folder, name, &entry.key);
    const bool own = strcmp(name, LAYOUT_OWN_OBJECT) == 0;
    if (error == 0 && own && S_ISDIR(mode))
        error = EPERM;
    if (error == 0) {
        const struct remote_write write = {.key = entry.key, .facts = &facts, .if_absent = !own};
        (void)layout_store_attributes(&facts, &attributes, strlen(value));
        error = UNLOCKED(remote_put(&fs.remote, &write, value, strlen(value), &entry.object));
        error = error == ECANCELED ? EEXIST : error == 0 && entry.object.version == 0 ? EOPNOTSUPP : error;
        watch_note(entry.key, false);
    }
    if (error == 0) {
        param = inode_entry(inode_create(folder, &entry, moment_now()));
        folder_touch(folder, false);
        folder->pinned = folder->pinned || own;
    }
    call_end(&call);
    entry_free(&entry);
    remote_object_free(&facts);
    reply_entry(request, error, &param);
}

static void on_mkdir(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode)
{
    make(request, parent, name, S_IFDIR | (mode & ~(mode_t)S_IFMT), "");
}

static void on_symlink(fuse_req_t request, const char *target, fuse_ino_t parent, const char *name)
{
    make(request, parent, name, layout_defaults(S_IFLNK).mode, target);
}

static void on_link(fuse_req_t request, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    (void)ino, (void)parent, (void)name;
    fuse_reply_err(request, EPERM);
}

static void on_readlink(fuse_req_t request, fuse_ino_t ino)
{
    char target[PATH_MAX] = "";
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    int error = 0;
    inode_hold(inode);
    if (inode->entry.object.version == 0) /* a relative time */
        clock_format_rfc3339(inode->entry.at_ns, target);
    else
        error = UNLOCKED(remote_read(&fs.remote, inode_source(inode), &inode->entry.object, 0, inode->size, target));
    error = error == 0 && strlen(target) < inode->size ? EINVAL : error;
    inode_release(inode);
    call_end(&call);
    if (error != 0)
        fuse_reply_err(request, error);
    else
        fuse_reply_readlink(request, target);
}

/* --- Removing --- */

int name_hold(struct inode *folder, const char *name, bool pauses, struct inode **out)
{
    for (;;) {
        struct inode *inode = inode_child(folder, name); /* the kernel has just looked it up */
        int error = inode == NULL ? lookup_child(folder, name, &inode) : 0;
        if (error != 0)
            return error;
        inode->references++;
        if (pauses && inode->entry.kind == S_IFDIR)
            folder_pause(inode);
        inode_hold(inode);
        inode_forget(inode, 1);
        *out = inode;
        if (inode->parent == folder) /* it can lose its name during the wait */
            return 0;
        if (pauses)
            folder_resume(inode);
        inode_release(inode);
    }
}

bool folder_has_local(const struct inode *folder)
{
    for (const struct inode *child = folder->children; child != NULL; child = child->hh.next)
        if (draft_is_dirty(child) || child->pinned || folder_has_local(child))
            return true;
    return false;
}

int folder_check_empty(struct inode *folder, struct remote_object *own)
{
    bool children = folder_has_local(folder);
    *own = (struct remote_object){0};
    int error = children ? 0 : UNLOCKED(lookup_has_children(folder->entry.key, 0, &children));
    if (error != 0 || children)
        return error != 0 ? error : ENOTEMPTY;
    error = UNLOCKED(remote_stat(&fs.remote, folder->entry.key, 0, 0, own));
    if (error == ENOENT)
        remote_object_free(own);
    return error == ENOENT ? 0 : error == 0 && layout_kind(own) != S_IFDIR ? ENOTEMPTY : error;
}

static int remove_file(struct inode *inode)
{
    const bool only_local = inode->entry.object.version == 0 && draft_is_dirty(inode);
    if (inode->entry.kind == S_IFDIR)
        return EISDIR;
    if (only_local && !inode->draft->shadows)
        return 0;
    draft_preserve(inode);
    int error = UNLOCKED(remote_delete(&fs.remote, inode->entry.key, NULL));
    watch_note(inode->entry.key, true);
    return error == ENOENT && draft_is_dirty(inode) ? 0 : error;
}

static int remove_folder(struct inode *inode)
{
    struct remote_object own = {0};
    int error = inode->entry.kind != S_IFDIR ? ENOTDIR : folder_check_empty(inode, &own);
    if (error == 0 && own.version != 0)
        error = UNLOCKED(remote_delete(&fs.remote, inode->entry.key, &own));
    watch_note(inode->entry.key, true);
    remote_object_free(&own);
    return error == ECANCELED ? EBUSY : error;
}

static void remove_name(fuse_req_t request, fuse_ino_t parent, const char *name, int (*remove)(struct inode *inode))
{
    struct call call;
    struct inode *folder = call_begin(&call, parent), *inode;
    int error = folder->entry.view != VIEW_LIVE ? EROFS : name_hold(folder, name, false, &inode);
    if (error == 0) {
        error = inode->entry.view != VIEW_LIVE ? EROFS : remove(inode);
        if (error == 0) {
            folder_touch(folder, true);
            commit_unlink(inode);
        }
        inode_release(inode);
    }
    call_end(&call);
    fuse_reply_err(request, error);
}

static void on_unlink(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    remove_name(request, parent, name, remove_file);
}

static void on_rmdir(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    remove_name(request, parent, name, remove_folder);
}

void names_operations(struct fuse_lowlevel_ops *operations)
{
    operations->mkdir = on_mkdir;
    operations->symlink = on_symlink;
    operations->link = on_link;
    operations->readlink = on_readlink;
    operations->unlink = on_unlink;
    operations->rmdir = on_rmdir;
}
