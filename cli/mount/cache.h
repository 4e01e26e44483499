/* Blocks of stored versions, read ahead of sequential readers. It has its own lock; call it without that of the tree.
 */
#ifndef FUSE_CACHE_H
#define FUSE_CACHE_H

#include "cli/mount/fs.h"

/* How one open file has been read. All zero at first. */
struct reading {
    uint64_t next, streak;
};

/* Replies to a read request. The range must be within the version. */
void cache_reply(fuse_req_t request, struct reading *reading, const char *key, const struct remote_object *object,
                 uint64_t offset, size_t size);
void cache_start(void);
void cache_stop(void);

#endif
