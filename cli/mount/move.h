/* Moves objects in the store: all copies first, then the deletes, so a crash loses nothing. Called without the lock. */
#ifndef FUSE_MOVE_H
#define FUSE_MOVE_H

#include "cli/mount/fs.h"

struct move {
    char *from_key, *to_key;
    struct remote_object from, to;
    bool replaces; /* the target may exist */
    bool created;  /* the copy found no object there */
};

/* Sorted by `from_key`. */
struct moves {
    struct move *items;
    size_t count, capacity;
};

/* Moves one object, if `from_key` has one; otherwise ENOENT. EEXIST unless it `replaces`. */
int move_file(struct moves *self, const char *from_key, const char *to_key, bool replaces);
/* Moves the folder's own object, which replaces the target's, and all objects below it. */
int move_folder(struct moves *self, const char *from_key, const char *to_key);
struct move *moves_find(const struct moves *self, const char *from_key);
void moves_free(struct moves *self);
/* A content type that came from the old extension, such as that of a temporary file, follows the new one. */
void retype(struct remote_object *facts, const char *from_key, const char *to_key);

#endif
