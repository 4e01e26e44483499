/* A file's local content, and its commit. The caller holds the inode, except for draft_is_dirty; the functions release
 * the lock while they wait for the disk or the store. */
#ifndef FUSE_DRAFT_H
#define FUSE_DRAFT_H

#include "cli/mount/fs.h"

/* The file's bytes before `from` are those of the inode's object. The rest are in the spool, at their own offsets. */
struct draft {
    int spool;
    bool on_disk;
    uint64_t from;
    struct remote_object facts; /* the content type, encoding and labels of the next version */
    struct upload *upload;
    /* Since the last commit. */
    bool dirty;
    bool placed;    /* a change had a position, so it is not just O_APPEND */
    bool rewritten; /* the inode's object is no longer the beginning of the file */
    bool relabeled;
    bool exclusive; /* the key is reserved, and must not exist */
    bool shadows;   /* the key may have an object, after a rename over it or a commit with an unknown outcome */
    bool failed;    /* the last commit failed, and nothing has changed since */
    bool unnoticed; /* a program may have missed that failure */
    /* The kernel splits a write into several requests, so the last bytes can be half a record. Another handle's close
     * leaves them out, or another client's append could land between the halves. */
    const struct handle *appender; /* or NULL */
    uint64_t appended;             /* by that handle in a row */
    /* An append whose outcome is unknown. The next commit repeats it first, so that its bytes appear once. */
    struct attempt {
        char id[REMOTE_ID_BYTES];
        uint64_t end; /* 0: there is none */
        struct remote_object facts;
        bool whole; /* the store does not take it as a patch */
    } attempt;
    struct inode *inode;
    struct draft *prev, *next;
};

/* --- draft.c --- */

bool draft_is_dirty(const struct inode *inode);
/* Makes the inode's draft, unless it has one. */
int draft_open(struct inode *inode);
void draft_destroy(struct inode *inode);
/* Destroys the draft unless a handle, a commit or an open that is under way may need it. */
void draft_retire(struct inode *inode);
int draft_write(struct inode *inode, const void *data, size_t size, uint64_t offset, bool appends);
int draft_truncate(struct inode *inode, uint64_t size);
/* The range must be within the file. */
int draft_read(struct inode *inode, void *out, size_t size, uint64_t offset);
/* Downloads what the spool lacks. */
int draft_complete(struct inode *inode);
/* Moves the appended bytes behind another version, or behind none, and takes that version. */
int draft_rebase(struct inode *inode, struct remote_object *latest);
/* Before an open file loses its key: fetches its content, which retention could otherwise remove. */
void draft_preserve(struct inode *inode);
/* Saves the uncommitted bytes in a named file, and says so. */
void draft_rescue(struct inode *inode);
/* Some inode with uncommitted changes, or NULL. */
struct inode *draft_any_dirty(void);
/* Some inode below the folder that has a reservation, or NULL. */
struct inode *draft_any_exclusive(const struct inode *folder);
/* Some inode that is `top` or below it, and has an append with an unknown outcome; or NULL. */
struct inode *draft_any_in_doubt(const struct inode *top);
/* O_APPEND alone: the bytes belong behind whichever version is the latest. */
bool draft_only_appends(const struct draft *draft);

/* --- commit.c --- */

int commit_draft(struct inode *inode);
/* Leaves the last bytes uncommitted, if the draft only appends. */
int commit_all_but(struct inode *inode, uint64_t appended);
/* Releases the file's reservation, if it has one. */
void commit_end_exclusion(struct inode *inode);
/* The inode has been unlinked or replaced. Its open handles still work. */
void commit_unlink(struct inode *inode);
/* Gives up the file's changes and its name, although no program has asked for that. Further writes fail. */
void commit_abandon(struct inode *inode);

/* --- upload.c: sends a large file while a program writes it from start to end --- */

/* Before a change at `offset`. */
void upload_invalidate(struct draft *draft, uint64_t offset);
void upload_advance(struct inode *inode, uint64_t offset, uint64_t end);
/* Ends the background work. Sets `out` to what the store has, if that is still the beginning of the file. */
void upload_finish(struct inode *inode, struct remote_upload *out);
/* Does not wait. */
void upload_discard(struct draft *draft);

/* --- reservations.c; without the lock --- */

/* Reserves the key until reservation_release. EEXIST: it is reserved or has an object. */
int reservation_take(const char *key);
void reservation_release(const char *key);
/* The thread that renews them, until reservations_stop. */
void *reservations_run(void *unused);
void reservations_stop(void);

#endif
