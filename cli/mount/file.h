/* Open files. */
#ifndef FUSE_FILE_H
#define FUSE_FILE_H

#include "cli/mount/cache.h"

struct handle {
    struct reading reading;
    struct tally *tally;  /* if it is writable */
    pid_t opener, writer; /* threads; 0 if they are in a namespace that the mount cannot see */
    pid_t newest;         /* the last process that started before the open, and so cannot have inherited it */
    bool writable;
    bool changed; /* it has changed the file since its last close */
    bool written;
    bool shared; /* a close was not the last one */
    bool closed;
};

static inline struct handle *handle_of(const struct fuse_file_info *info)
{
    return (struct handle *)(uintptr_t)info->fh;
}

/* Was the thread repeating an open of this key, or of any key if it is NULL? It no longer is. */
bool file_end_retry(pid_t thread, const char *key);
/* Commits the change of a held file that has no writer, whose close would do that. */
int file_commit_unless_open(struct inode *inode);
/* Ends the drafts when the mount ends. `closed`: no program has a file open any more. False if one is not committed. */
bool files_finish(bool closed);

#endif
