/* The kernel pads a file's last page with zeros. When a reply reports a larger size, the kernel sets the size first and
 * drops the pages afterward, so a concurrent read returns the padding as data. The mount therefore drops the pages and
 * then sets the size itself, before it replies.
 *
 * Dropping a page waits for a read of that page. A separate thread does it, so that the workers can serve that read. */
#include "cli/mount/pages.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>
#include <utlist.h>

#include "cli/mount/draft.h"

enum { NOTIFYING = 1, EXITING = 2 };

static struct deferred {
    fuse_req_t request;
    struct inode *inode;
    enum pages_reply reply;
    struct deferred *prev, *next;
} * queue;

static pthread_cond_t queued = PTHREAD_COND_INITIALIZER;
static pthread_t thread;
static atomic_int state;
static bool stopped;

bool pages_defer_reply(fuse_req_t request, struct inode *inode, enum pages_reply reply)
{
    if (!pages_are_stale(inode))
        return false;
    struct deferred *self = cli_must(malloc(sizeof(*self)));
    *self = (struct deferred){.request = request, .inode = inode, .reply = reply};
    inode->references++;
    DL_APPEND(queue, self);
    pthread_cond_signal(&queued);
    return true;
}

/* Without the lock, like notify. */
static int read_byte(fuse_ino_t ino, uint64_t offset, char *out)
{
    struct call call;
    struct inode *inode = call_begin(&call, ino);
    int error = ESTALE;
    inode_hold(inode);
    if (offset < inode->size && inode->draft != NULL)
        error = draft_read(inode, out, 1, offset);
    else if (offset < inode->size)
        error = UNLOCKED(remote_read(&fs.remote, inode_source(inode), &inode->entry.object, offset, 1, out));
    inode_release(inode);
    call_end(&call);
    return error;
}

/* A notification makes the kernel ignore the size in every reply that is under way. Storing the last byte raises the
 * size all the same. Fetching that byte after the drop lets the reads that still hold a dropped page finish. */
static int notify(fuse_ino_t ino, uint64_t size)
{
    char last;
    struct fuse_bufvec data = {.count = 1, .buf = {{.size = 1, .mem = &last}}};
    int idle = 0;
    if (!atomic_compare_exchange_strong(&state, &idle, NOTIFYING))
        return EIO;
    (void)fuse_lowlevel_notify_inval_inode(fs.session, ino, 0, 0);
    const int error = size > 0 ? read_byte(ino, size - 1, &last) : 0;
    if (error == 0 && size > 0)
        (void)fuse_lowlevel_notify_store(fs.session, ino, (off_t)size - 1, &data, FUSE_BUF_NO_SPLICE);
    if ((atomic_fetch_and(&state, ~NOTIFYING) & EXITING) != 0)
        (void)kill(getpid(), SIGTERM);
    return error == ESTALE ? 0 : error; /* a truncation or retention has removed the byte */
}

/* Brings the kernel up to the size that the inode has at the start of this call. */
static int refresh(struct inode *inode)
{
    const uint64_t generation = inode->generation, size = inode->size;
    const int error = UNLOCKED(notify(inode_id(inode), size));
    if (error == 0 && size <= inode->size)
        inode->cached_generation = generation;
    return error;
}

static void send_reply(const struct deferred *self)
{
    const struct fuse_entry_param entry = inode_entry(self->inode);
    const int error = pages_are_stale(self->inode) ? refresh(self->inode) : 0;
    if (error == 0 && self->reply == PAGES_REPLY_ENTRY) {
        if (UNLOCKED(fuse_reply_entry(self->request, &entry)) == 0)
            return; /* the kernel keeps the entry's reference */
    } else if (error == 0) {
        (void)UNLOCKED(fuse_reply_attr(self->request, &entry.attr, entry.attr_timeout));
    } else {
        (void)UNLOCKED(fuse_reply_err(self->request, error));
    }
    inode_forget(self->inode, 1);
}

static void *run(void *unused)
{
    pthread_mutex_lock(&fs.lock);
    while (queue != NULL || !stopped) {
        struct deferred *first = queue;
        if (first == NULL) {
            pthread_cond_wait(&queued, &fs.lock);
            continue;
        }
        DL_DELETE(queue, first);
        send_reply(first);
        inode_forget(first->inode, 1);
        free(first);
    }
    pthread_mutex_unlock(&fs.lock);
    return unused;
}

bool pages_start(void)
{
    return pthread_create(&thread, NULL, run, NULL) == 0;
}

bool pages_allow_exit(void)
{
    return (atomic_fetch_or(&state, EXITING) & NOTIFYING) == 0;
}

void pages_stop(void)
{
    pthread_mutex_lock(&fs.lock);
    stopped = true;
    pthread_cond_signal(&queued);
    pthread_mutex_unlock(&fs.lock);
    pthread_join(thread, NULL);
}
