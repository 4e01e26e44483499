/* Replies that carry the size of a file whose pages in the kernel's cache may be stale. */
#ifndef FUSE_PAGES_H
#define FUSE_PAGES_H

#include "cli/mount/fs.h"

enum pages_reply { PAGES_REPLY_ATTRIBUTES, PAGES_REPLY_ENTRY };

static inline bool pages_are_stale(const struct inode *inode)
{
    return inode->generation != inode->cached_generation;
}

/* With the lock. If the pages are stale, takes over the request and replies once the kernel has dropped them. */
bool pages_defer_reply(fuse_req_t request, struct inode *inode, enum pages_reply reply);

bool pages_start(void);
/* For a signal handler. False: the session must still serve reads, and SIGTERM follows when it may end. */
bool pages_allow_exit(void);
void pages_stop(void);

#endif
