/* Opening, reading, writing and closing files. */
#include "cli/mount/file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/descriptors.h"
#include "cli/mount/draft.h"
#include "cli/mount/pages.h"
#include "core/base/clock.h"
#include "core/base/crc.h"

#define WRITABLE_NS (10 * NS_PER_S)
#define RETRIES_MAX 512

/* The writable handles with one inode number, which is all that /proc shows of a descriptor. An inode passes its number
 * to its successor, and an open that was under way can still reach it, so the number can belong to several. */
static struct tally {
    uint64_t ino;
    uint64_t opened, closed, released;
    UT_hash_handle hh;
} * tallies;

static struct tally *tally_open(uint64_t ino)
{
    struct tally *self;
    HASH_FIND(hh, tallies, &ino, sizeof(ino), self);
    if (self == NULL) {
        self = cli_must(calloc(1, sizeof(*self)));
        self->ino = ino;
        HASH_ADD(hh, tallies, ino, sizeof(ino), self);
    }
    self->opened++;
    return self;
}

static void tally_release(struct tally *self)
{
    if (++self->released < self->opened)
        return;
    HASH_DEL(tallies, self);
    free(self);
}

/* --- Opening --- */

/* ESTALE makes the kernel look the name up again and repeat the open, but only once. That lookup is recent enough, and
 * checking again could fail for a key that changes all the time. These are the threads between the two opens. */
static struct retry {
    pid_t thread;
    uint32_t key;
    uint64_t until_ns;
} retries[RETRIES_MAX];

static void retry_begin(pid_t thread, const char *key)
{
    struct retry *oldest = retries;
    for (struct retry *retry = retries; retry < retries + RETRIES_MAX; retry++)
        oldest = retry->until_ns < oldest->until_ns ? retry : oldest;
    /* The lookup may have to wait for the store. */
    const uint64_t patience_ns = 2 * fs.remote.common->timeout_ms * NS_PER_MS + 10 * NS_PER_S;
    *oldest = (struct retry){thread, crc32c(key, strlen(key)), clock_monotonic_ns() + patience_ns};
}

bool file_end_retry(pid_t thread, const char *key)
{
    const uint64_t now = clock_monotonic_ns();
    for (struct retry *retry = retries; retry < retries + RETRIES_MAX; retry++) {
        if (retry->until_ns > now && retry->thread == thread &&
            (key == NULL || retry->key == crc32c(key, strlen(key)))) {
            retry->until_ns = 0;
            return true;
        }
    }
    return false;
}

/* A shell never sees the error of a commit, so a missing permission must fail the open. Releasing a reservation that
 * does not exist needs the write role and changes nothing. */
static int check_writable(struct inode *folder, const char *key)
{
    if (folder == NULL || (folder->writable_ns != 0 && clock_monotonic_ns() < folder->writable_ns + WRITABLE_NS))
        return 0;
    folder->references++;
    int error = UNLOCKED(remote_release(&fs.remote, key, "probe"));
    folder->writable_ns = error == 0 ? clock_monotonic_ns() : 0;
    inode_forget(folder, 1);
    return error == ENOENT ? 0 : error;
}

static void add_handle(fuse_req_t request, struct inode *inode, struct fuse_file_info *info, bool changed)
{
    struct handle *handle = cli_must(malloc(sizeof(*handle)));
    *handle = (struct handle){
        .opener = fuse_req_ctx(request)->pid, .writable = (info->flags & O_ACCMODE) != O_RDONLY, .changed = changed};
    inode->references++;
    inode->handles++;
    handle->writable = handle->writable || changed; /* O_RDONLY with O_CREAT or O_TRUNC */
    handle->newest = handle->writable ? descriptors_newest_process() : 0;
    handle->tally = handle->writable ? tally_open(inode->ino) : NULL;
    inode->writers += handle->writable;
    inode->open_writers += handle->writable;
    info->fh = (uintptr_t)handle;
    info->keep_cache = !pages_are_stale(inode);
    info->noflush = !handle->writable;
}

static void mark_closed(struct inode *inode, struct handle *handle)
{
    if (!handle->writable || handle->closed)
        return;
    handle->closed = true;
    handle->tally->closed++;
    inode->open_writers--;
    if (inode->draft != NULL && inode->draft->appender == handle) {
        inode->draft->appender = NULL;
        inode->draft->appended = 0;
    }
}

static void release(fuse_ino_t ino, struct handle *handle);

static void on_open(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    const bool truncates = (info->flags & O_TRUNC) != 0, writes = truncates || (info->flags & O_ACCMODE) != O_RDONLY;
    const pid_t thread = fuse_req_ctx(request)->pid;
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    const bool repeated = file_end_retry(thread, inode->entry.key);
    int error = writes && inode->entry.view != VIEW_LIVE ? EROFS : repeated ? 0 : lookup_refresh(inode);
    if (error == 0 && writes) {
        inode_hold(inode);
        error = inode->abandoned ? ESTALE : check_writable(inode->parent, inode->entry.key);
        error = error == 0 && truncates ? draft_truncate(inode, 0) : error;
        if (error == 0)
            add_handle(request, inode, info, truncates);
        inode_release(inode);
    } else if (error == 0 && inode->abandoned) {
        error = ESTALE;
    } else if (error == 0) {
        add_handle(request, inode, info, false);
    }
    if (error == ESTALE && !repeated) {
        watch_note(inode->entry.key, false); /* a lookup that began earlier is not recent enough */
        retry_begin(thread, inode->entry.key);
    }
    call_end(&call);
    if (error != 0)
        fuse_reply_err(request, error);
    else if (fuse_reply_open(request, info) != 0)
        release(ino, handle_of(info));
}

static int create(fuse_req_t request, struct inode *folder, const char *name, mode_t mode, int flags,
                  struct inode **out)
{
    const bool exclusive = (flags & O_EXCL) != 0;
    struct entry entry = {.kind = S_IFREG};
    int error = folder->entry.view != VIEW_LIVE ? EROFS : lookup_key(folder, name, &entry.key);
    const bool replaces_folder = error == 0 && strcmp(entry.key, folder->entry.key) == 0;
    if (error == 0)
        error =
            exclusive && !replaces_folder ? UNLOCKED(reservation_take(entry.key)) : check_writable(folder, entry.key);
    if (error != 0) {
        entry_free(&entry);
        return error;
    }
    entry.name = cli_must(strdup(name));
    struct inode *inode = *out = inode_create(folder, &entry, moment_now());
    inode_hold(inode);
    inode->attributes = new_attributes(request, folder, S_IFREG | (mode & ~(mode_t)S_IFMT));
    error = draft_open(inode);
    if (error != 0) {
        if (exclusive) {
            pthread_mutex_unlock(&fs.lock);
            reservation_release(inode->entry.key);
            pthread_mutex_lock(&fs.lock);
        }
        inode_detach(inode);
        inode_release(inode);
        return error;
    }
    inode->draft->facts.type = cli_must(strdup(cli_content_type(name)));
    inode->draft->dirty = true;
    inode->draft->exclusive = exclusive && !replaces_folder;
    inode->draft->rewritten = (flags & O_APPEND) == 0 || (flags & O_TRUNC) != 0 || replaces_folder;
    folder_touch(folder, false);
    folder->pinned = folder->pinned || replaces_folder;
    return 0;
}

static void on_create(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *info)
{
    struct fuse_entry_param entry = {0};
    struct call call;
    struct inode *inode;
    int error = create(request, call_begin(&call, parent), name, mode, info->flags, &inode);
    if (error == 0) {
        add_handle(request, inode, info, true);
        entry = inode_entry(inode);
        inode_release(inode);
    }
    call_end(&call);
    if (error != 0)
        fuse_reply_err(request, error);
    else if (fuse_reply_create(request, &entry, info) != 0)
        release(entry.ino, handle_of(info));
}

static void on_mknod(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    struct fuse_entry_param entry = {0};
    struct call call;
    struct inode *folder = call_begin(&call, parent), *inode;
    int error = S_ISREG(mode) ? create(request, folder, name, mode, O_EXCL, &inode) : EPERM;
    (void)device;
    if (error == 0) {
        error = file_commit_unless_open(inode);
        entry = error == 0 ? inode_entry(inode) : entry;
        inode_release(inode);
    }
    call_end(&call);
    reply_entry(request, error, &entry);
}

/* --- Reading and writing --- */

static void on_read(fuse_req_t request, fuse_ino_t ino, size_t size, off_t position, struct fuse_file_info *info)
{
    const uint64_t offset = (uint64_t)position;
    struct remote_object object = {0};
    char *buffer = NULL, *key = NULL;
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    int error = 0;
    inode_hold(inode);
    size = offset >= inode->size ? 0 : inode->size - offset < size ? inode->size - offset : size;
    if (size > 0 && inode->draft != NULL && offset + size > inode->draft->from) {
        buffer = cli_must(malloc(size));
        error = draft_read(inode, buffer, size, offset);
    } else if (size > 0) {
        key = cli_must(strdup(inode_source(inode)));
        object = remote_object_dup(&inode->entry.object);
    }
    inode_release(inode);
    call_end(&call);
    if (key != NULL)
        cache_reply(request, &handle_of(info)->reading, key, &object, offset, size);
    else if (error != 0)
        fuse_reply_err(request, error);
    else
        fuse_reply_buf(request, buffer, size);
    remote_object_free(&object);
    free(key);
    free(buffer);
}

static void on_write(fuse_req_t request, fuse_ino_t ino, const char *data, size_t size, off_t offset,
                     struct fuse_file_info *info)
{
    struct handle *handle = handle_of(info);
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    inode_hold(inode);
    const bool appends = (info->flags & O_APPEND) != 0 && !info->writepage;
    const bool displaced = appends && (uint64_t)offset != inode->size;
    int error = draft_write(inode, data, size, (uint64_t)offset, appends);
    inode->generation += displaced || pages_are_stale(inode); /* pages.c may be storing an older byte */
    if (error == 0 && appends && !handle->closed) {
        inode->draft->appended = (inode->draft->appender == handle ? inode->draft->appended : 0) + size;
        inode->draft->appender = handle;
    } else if (error == 0) {
        inode->draft->appended = 0;
    }
    handle->changed = handle->written = true;
    handle->writer = info->writepage ? handle->writer : fuse_req_ctx(request)->pid;
    inode_release(inode);
    call_end(&call);
    if (error != 0)
        fuse_reply_err(request, error);
    else
        fuse_reply_write(request, size);
}

static void on_fallocate(fuse_req_t request, fuse_ino_t ino, int mode, off_t offset, off_t length,
                         struct fuse_file_info *info)
{
    const uint64_t end = (uint64_t)offset + (uint64_t)length;
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    inode_hold(inode);
    const bool extends = mode == 0 && end > inode->size;
    int error = mode != 0 ? EOPNOTSUPP : extends ? draft_truncate(inode, end) : 0;
    handle_of(info)->changed = handle_of(info)->changed || extends;
    inode_release(inode);
    call_end(&call);
    fuse_reply_err(request, error);
}

/* --- Committing --- */

int file_commit_unless_open(struct inode *inode)
{
    int error = inode->open_writers == 0 ? commit_draft(inode) : 0;
    if (error != 0 && inode->writers == 0)
        commit_abandon(inode);
    return error;
}

/* Descriptors belong to this handle if the file's other handles cannot account for them. */
static bool has_other_descriptors(const struct inode *inode, const struct handle *handle, pid_t closer)
{
    const pid_t threads[] = {handle->opener, closer, handle->writer};
    const struct tally *tally = handle->tally;
    const uint64_t excluded = tally->closed + !handle->closed; /* handles that open during a search count too */
    if (closer == 0) /* The likely cases are a redirection before the first write, and the last close after it. */
        return !handle->written && !handle->shared;
    for (size_t i = 0; i < sizeof(threads) / sizeof(threads[0]); i++) {
        const bool seen = (i > 0 && threads[i] == threads[0]) || (i > 1 && threads[i] == threads[1]);
        const unsigned found = seen ? 0 : UNLOCKED(descriptors_writing(threads[i], inode->ino));
        if (found > tally->opened - excluded)
            return true;
    }
    const unsigned found = closer != handle->opener ? UNLOCKED(descriptors_writing_in_parent(closer, inode->ino)) : 0;
    if (found > tally->opened - excluded)
        return true;
    /* A parent often closes the output file that it has opened for a child, which has yet to write. If the file has
     * other handles, a later process's descriptor could be one of theirs. */
    return tally->opened == excluded && draft_is_dirty(inode) &&
           UNLOCKED(descriptors_inherited(handle->newest, inode->ino)) && tally->opened == excluded;
}

static void on_flush(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct handle *handle = handle_of(info);
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    int error = 0;
    if (handle->writable) {
        inode_hold(inode);
        if (has_other_descriptors(inode, handle, fuse_req_ctx(request)->pid)) {
            handle->shared = true;
        } else {
            mark_closed(inode, handle);
            if (draft_is_dirty(inode) && (handle->changed || inode->open_writers == 0))
                error = commit_all_but(inode, inode->draft->appended);
            handle->changed = false;
            if (error != 0)
                inode->draft->unnoticed = handle->shared;
        }
        inode_release(inode);
    }
    call_end(&call);
    fuse_reply_err(request, error);
}

static void on_fsync(fuse_req_t request, fuse_ino_t ino, int only_data, struct fuse_file_info *info)
{
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    (void)only_data, (void)info;
    inode_hold(inode);
    int error = commit_draft(inode);
    inode_release(inode);
    call_end(&call);
    fuse_reply_err(request, error);
}

/* No program waits for this commit. Returns whether nothing was lost unnoticed. */
static bool settle(struct inode *inode, bool commits)
{
    if (!draft_is_dirty(inode))
        return true;
    if (!inode->draft->failed && (!commits || commit_draft(inode) != 0))
        inode->draft->unnoticed = true;
    if (!draft_is_dirty(inode))
        return true;
    const bool unnoticed = inode->draft->unnoticed;
    if (unnoticed)
        draft_rescue(inode);
    commit_abandon(inode);
    return !unnoticed;
}

static void release(fuse_ino_t ino, struct handle *handle)
{
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    inode_hold(inode);
    inode->writers -= handle->writable;
    mark_closed(inode, handle);
    if (handle->writable)
        tally_release(handle->tally);
    if (handle->changed && draft_is_dirty(inode)) /* no close has told this handle's program of a failure */
        inode->draft->unnoticed = true;
    if (inode->writers == 0)
        (void)settle(inode, true);
    else if (handle->changed && inode->open_writers == 0)
        (void)commit_draft(inode);
    inode->handles--;
    draft_retire(inode);
    inode_forget(inode, 1);
    inode_release(inode);
    call_end(&call);
    free(handle);
}

static void on_release(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    release(ino, handle_of(info));
    fuse_reply_err(request, 0);
}

bool files_finish(bool closed)
{
    bool complete = true;
    for (struct inode *inode; (inode = draft_any_dirty()) != NULL;) {
        inode_hold(inode);
        complete = settle(inode, closed) && complete;
        inode_release(inode);
    }
    return complete;
}

void file_operations(struct fuse_lowlevel_ops *operations)
{
    operations->open = on_open;
    operations->create = on_create;
    operations->mknod = on_mknod;
    operations->read = on_read;
    operations->write = on_write;
    operations->fallocate = on_fallocate;
    operations->flush = on_flush;
    operations->fsync = on_fsync;
    operations->release = on_release;
}
