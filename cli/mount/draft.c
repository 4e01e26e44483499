/* The spool of a changed file: in memory while it is small, then a file without a name. */
#include "cli/mount/draft.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <utlist.h>

#include "core/base/clock.h"

#define MEMORY_BYTES (1u << 20)
#define COPY_BYTES   (256u << 10)

static struct draft *drafts;

static int errno_of(long result)
{
    return result < 0 ? errno : 0;
}

static int write_all(int fd, const char *data, size_t size, uint64_t offset)
{
    for (size_t done = 0; done < size;) {
        ssize_t written = pwrite(fd, data + done, size - done, (off_t)(offset + done));
        if (written < 0)
            return errno;
        done += (size_t)written;
    }
    return 0;
}

static int read_all(int fd, char *out, size_t size, uint64_t offset)
{
    for (size_t done = 0; done < size;) {
        ssize_t got = pread(fd, out + done, size - done, (off_t)(offset + done));
        if (got <= 0)
            return got < 0 ? errno : EIO;
        done += (size_t)got;
    }
    return 0;
}

static int copy_bytes(int from, uint64_t offset, uint64_t end, int to, uint64_t to_offset)
{
    char *buffer = cli_must(malloc(COPY_BYTES));
    int error = errno_of(ftruncate(to, (off_t)(to_offset + end - offset)));
    for (size_t size; error == 0 && offset < end; offset += size, to_offset += size) {
        size = end - offset < COPY_BYTES ? end - offset : COPY_BYTES;
        error = read_all(from, buffer, size, offset);
        error = error != 0 ? error : write_all(to, buffer, size, to_offset);
    }
    free(buffer);
    return error;
}

static int open_named(char path[PATH_MAX], const char *stem)
{
    (void)snprintf(path, PATH_MAX, "%s/%s-XXXXXX", fs.spool, stem);
    return mkostemp(path, O_CLOEXEC);
}

static int report(const struct inode *inode, int error)
{
    if (error != 0)
        cli_complain(fs.remote.common, "%s: the spool in %s failed: %s", inode->entry.key, fs.spool, strerror(error));
    return error;
}

/* Copies the spool's bytes from `offset` on into a new spool, where they begin at `to_offset`. */
static int respool(struct draft *self, uint64_t size, uint64_t offset, uint64_t to_offset, bool on_disk)
{
    char path[PATH_MAX];
    int fd = on_disk ? open_named(path, "sluice-spool") : memfd_create("sluice-spool", MFD_CLOEXEC);
    if (fd < 0)
        return errno;
    if (on_disk)
        (void)unlink(path);
    int error = copy_bytes(self->spool, offset, size, fd, to_offset);
    (void)close(error == 0 ? self->spool : fd);
    if (error == 0) {
        self->spool = fd;
        self->on_disk = on_disk;
    }
    return error;
}

static int make_room(struct inode *inode, uint64_t from, uint64_t end)
{
    struct draft *self = inode->draft;
    if (self->on_disk || end - from <= MEMORY_BYTES)
        return 0;
    return report(inode, UNLOCKED(respool(self, inode->size, self->from, self->from, true)));
}

bool draft_is_dirty(const struct inode *inode)
{
    return inode->draft != NULL && inode->draft->dirty && !inode->unlinked;
}

int draft_open(struct inode *inode)
{
    if (inode->draft != NULL)
        return 0;
    int spool = memfd_create("sluice-spool", MFD_CLOEXEC);
    if (spool < 0 || (inode->size > 0 && ftruncate(spool, (off_t)inode->size) != 0)) {
        int error = errno;
        (void)close(spool);
        return report(inode, error);
    }
    inode->draft = cli_must(malloc(sizeof(*inode->draft)));
    *inode->draft = (struct draft){
        .spool = spool, .from = inode->size, .facts = remote_object_dup(&inode->entry.object), .inode = inode};
    DL_APPEND(drafts, inode->draft);
    return 0;
}

void draft_destroy(struct inode *inode)
{
    struct draft *self = inode->draft;
    if (self == NULL)
        return;
    upload_discard(self);
    DL_DELETE(drafts, self);
    (void)close(self->spool);
    remote_object_free(&self->facts);
    remote_object_free(&self->attempt.facts);
    free(self);
    inode->draft = NULL;
}

void draft_retire(struct inode *inode)
{
    if (inode->handles == 0 && !draft_is_dirty(inode) && (!inode->unlinked || inode->abandoned))
        draft_destroy(inode);
}

bool draft_only_appends(const struct draft *draft)
{
    return !draft->placed && !draft->rewritten && !draft->exclusive;
}

struct inode *draft_any_in_doubt(const struct inode *top)
{
    const struct draft *draft = drafts;
    while (draft != NULL && !(draft->attempt.end != 0 && draft_only_appends(draft) && draft_is_dirty(draft->inode) &&
                              inode_is_within(draft->inode, top)))
        draft = draft->next;
    return draft != NULL ? draft->inode : NULL;
}

struct inode *draft_any_dirty(void)
{
    const struct draft *draft = drafts;
    while (draft != NULL && !draft_is_dirty(draft->inode))
        draft = draft->next;
    return draft != NULL ? draft->inode : NULL;
}

struct inode *draft_any_exclusive(const struct inode *folder)
{
    const struct draft *draft = drafts;
    while (draft != NULL && !(draft->exclusive && inode_is_within(draft->inode, folder)))
        draft = draft->next;
    return draft != NULL ? draft->inode : NULL;
}

int draft_complete(struct inode *inode)
{
    struct draft *self = inode->draft;
    int error = self->from > 0 ? make_room(inode, 0, inode->size) : 0;
    if (error == 0 && self->from > 0)
        error = UNLOCKED(
            remote_download(&fs.remote, inode_source(inode), &inode->entry.object, 0, self->from, self->spool));
    self->from = error == 0 ? 0 : self->from;
    return error;
}

static void mark_changed(struct inode *inode, uint64_t offset, bool placed)
{
    struct draft *self = inode->draft;
    if (!self->dirty && inode->entry.object.version != 0) { /* a chmod may have made a version since */
        struct remote_object facts = remote_object_dup(&inode->entry.object);
        remote_object_take(&self->facts, &facts);
    }
    self->dirty = true;
    self->failed = false;
    self->placed = self->placed || placed;
    self->rewritten = self->rewritten || offset < inode->entry.object.size;
    inode->attributes.mtime = inode->ctime = timespec_of(clock_realtime_ns());
    upload_invalidate(self, offset);
}

int draft_write(struct inode *inode, const void *data, size_t size, uint64_t offset, bool appends)
{
    offset = appends ? inode->size : offset;
    const uint64_t end = offset + size;
    int error = inode->abandoned ? ESTALE : end > SLUICE_LARGE_BYTES_MAX ? EFBIG : draft_open(inode);
    if (error == 0 && offset < inode->draft->from)
        error = draft_complete(inode);
    if (error == 0)
        error = make_room(inode, inode->draft->from, end);
    if (error != 0)
        return error;
    mark_changed(inode, offset, !appends);
    error = report(inode, UNLOCKED(write_all(inode->draft->spool, data, size, offset)));
    if (error != 0) {
        (void)!ftruncate(inode->draft->spool, (off_t)inode->size);
        return error;
    }
    inode->size = end > inode->size ? end : inode->size;
    upload_advance(inode, offset, end);
    return 0;
}

int draft_truncate(struct inode *inode, uint64_t size)
{
    int error = inode->abandoned ? ESTALE : size > SLUICE_LARGE_BYTES_MAX ? EFBIG : draft_open(inode);
    if (error == 0 && size > inode->size)
        error = make_room(inode, inode->draft->from, size);
    if (error != 0)
        return error;
    struct draft *self = inode->draft;
    upload_invalidate(self, size);
    error = report(inode, UNLOCKED(errno_of(ftruncate(self->spool, (off_t)size))));
    if (error != 0)
        return error;
    mark_changed(inode, size, true);
    inode->size = size;
    self->from = size < self->from ? size : self->from;
    if (size == 0) { /* the new content replaces even an empty version, and is not encoded like the old one */
        self->rewritten = true;
        free(self->facts.encoding);
        self->facts.encoding = NULL;
    }
    return 0;
}

int draft_read(struct inode *inode, void *out, size_t size, uint64_t offset)
{
    const struct draft *self = inode->draft;
    const size_t stored = offset >= self->from ? 0 : self->from - offset < size ? self->from - offset : size;
    int error = UNLOCKED(remote_read(&fs.remote, inode_source(inode), &inode->entry.object, offset, stored, out));
    if (error == 0)
        error = report(inode, UNLOCKED(read_all(self->spool, (char *)out + stored, size - stored, offset + stored)));
    return error;
}

int draft_rebase(struct inode *inode, struct remote_object *latest)
{
    struct draft *self = inode->draft;
    const uint64_t appended_at = inode->entry.object.size;
    upload_discard(self);
    int error = report(inode, UNLOCKED(respool(self, inode->size, appended_at, latest->size, self->on_disk)));
    if (error != 0)
        return error;
    inode->size = inode->size - appended_at + latest->size;
    inode->generation++;
    self->from = latest->size;
    if (latest->version != 0 && !self->relabeled) {
        struct remote_object facts = remote_object_dup(latest);
        const struct timespec mtime = inode->attributes.mtime;
        inode->attributes = layout_attributes_of(latest);
        inode->attributes.mode = S_IFREG | (inode->attributes.mode & ~(mode_t)S_IFMT);
        inode->attributes.mtime = mtime;
        remote_object_take(&self->facts, &facts);
    }
    inode_rebase(inode, latest);
    return 0;
}

void draft_preserve(struct inode *inode)
{
    if (inode->handles > 0 && inode->size <= REMOTE_PLAIN_BYTES && draft_open(inode) == 0)
        (void)draft_complete(inode);
}

void draft_rescue(struct inode *inode)
{
    const struct draft *self = inode->draft;
    const uint64_t from = self->rewritten ? self->from : inode->entry.object.size;
    char path[PATH_MAX];
    int fd = inode->size > from ? open_named(path, "sluice-unsaved") : -1;
    int error = inode->size <= from ? 0 : fd < 0 ? errno : UNLOCKED(copy_bytes(self->spool, from, inode->size, fd, 0));
    if (fd >= 0 && error == 0)
        cli_complain(fs.remote.common, "%s was not committed; its bytes from offset %llu on are saved in %s",
                     inode->entry.key, (unsigned long long)from, path);
    else
        cli_complain(fs.remote.common, "%s was not committed%s%s", inode->entry.key,
                     error != 0 ? ", and could not be saved: " : "", error != 0 ? strerror(error) : "");
    if (fd >= 0 && error != 0)
        (void)unlink(path);
    if (fd >= 0)
        (void)close(fd);
}
