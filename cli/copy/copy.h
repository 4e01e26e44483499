/* The parts of `sluice cp`. The main thread walks each source and enters its folders in the target. Workers copy the
 * files. The thread that finishes a folder's last entry gives the folder its attributes. */
#ifndef CLI_COPY_COPY_H
#define CLI_COPY_COPY_H

#include "cli/copy/operand.h"
#include "cli/copy/report.h"
#include "cli/copy/workers.h"
#include "cli/remote/layout.h"

#define COPY_KEY_ATTRIBUTE "user.sluice.key"

struct copy {
    struct cli_common common; /* for requests: their messages are kept for copy_fail */
    const struct copy_target *target;
    struct report *report;
    struct workers *workers;
    uint64_t at_ns; /* the cut of all sources in the store */
    mode_t umask;
    int base_fd; /* a local target: the folder below which no link is followed */
};

/* A file, link or folder to copy. It owns its strings and its object. */
struct copy_entry {
    struct copy *copy;
    struct copy_entry *parent; /* NULL for the base: the target's folder that holds all copies */
    enum copy_kind kind;
    bool in_store; /* the source is */
    bool own;      /* it is the @object of its parent */
    bool follow;   /* a local source that may be reached through a link */
    bool verbatim; /* the user typed `segment` as the target's name */
    char *source;  /* a key or a local path */
    char *segment; /* the last segment of its key; NULL for a folder that is merged into the base */
    char *target;  /* a key or a local path; set by copy_add and copy_enter */
    uint64_t size, moved;
    struct remote_object object;         /* of a source in the store; all zero for a mere prefix */
    struct layout_attributes attributes; /* its mode is 0 if there are none to set */

    /* Folders only. */
    atomic_uint references; /* the walk, and each unfinished child */
    bool has_own;           /* an @object is among its children */
    bool has_children;
    bool failed;                   /* its children are skipped */
    bool listed;                   /* in the store: `subfolders` is complete */
    bool fresh;                    /* in the store: nothing was below it */
    void *subfolders;              /* in the store: a tsearch tree of keys */
    struct remote_object existing; /* in the store: the object that had its key */
};

/* One kind of target. The functions that return bool have reported a failure if they return false. */
struct copy_target {
    bool in_store;
    char *(*path)(const struct copy_entry *entry); /* on the heap */
    bool (*enter)(struct copy_entry *folder);
    bool (*finish)(struct copy_entry *folder); /* also false, without a failure, if it leaves the folder as it is */
    bool (*transfer)(struct copy_entry *entry);
};
extern const struct copy_target copy_to_local, copy_to_store;

/* --- Entries (entry.c) --- */

struct copy_entry *entry_create(struct copy *copy, struct copy_entry *parent, bool in_store, const char *source);
void entry_destroy(struct copy_entry *self);
/* Moves `object` into the entry, and sets its kind, size and attributes. */
void entry_take_object(struct copy_entry *self, struct remote_object *object);
/* Sets how many of its bytes have been transferred. */
void entry_moved(struct copy_entry *self, uint64_t bytes);
/* Takes a file or link, and queues it. */
void copy_add(struct copy_entry *entry);
/* Creates a folder in the target, or sets `failed`. In both cases the caller ends with copy_leave, which takes it. */
void copy_enter(struct copy_entry *folder);
void copy_leave(struct copy_entry *folder);
/* The queue's function. */
void copy_run(void *job);

/* --- Requests and failures (request.c) --- */

/* The calling thread's connection. Bytes that it downloads count toward the progress of `entry`, which may be NULL. */
struct remote *copy_remote(struct copy *copy, struct copy_entry *entry);
/* For cli_common.divert. */
void copy_keep_message(const char *message);
/* "sluice://KEY" or the local path, on the heap. */
char *copy_show(bool in_store, const char *path);
/* These report a failure and return false. */
bool copy_fail(struct copy *copy, bool in_store, const char *path, enum cli_exit code, const char *message);
/* `error` is from the calling thread's last request. */
bool copy_fail_request(struct copy *copy, const char *key, int error);
bool copy_fail_errno(struct copy *copy, const char *path, int error);
/* Did the calling thread's last request fail only because the token lacks a permission? */
bool copy_forbidden(int error);
/* "a FIFO" and the like. */
const char *copy_type_name(mode_t mode);

/* What the store has at a key. */
struct probe {
    struct remote_object object; /* all zero if there is none */
    bool has_children, is_folder;
    bool forbidden; /* the token may not read the key, or may not list below it */
};
/* Returns 0 or the error of a request. The caller frees the object. */
int copy_probe(struct copy *copy, const char *key, uint64_t at_ns, struct probe *out);

/* --- Sources (from_local.c, from_store.c) --- */

/* These return NULL after they have reported a failure. The entry has neither a parent nor a segment yet. */
struct copy_entry *local_find(struct copy *copy, const struct operand *source, bool recursive);
struct copy_entry *store_find(struct copy *copy, const struct operand *source, bool recursive);
/* Sets `segment` or `own` from a local file's name. */
void local_set_name(struct copy_entry *entry, const char *name);
/* These take a folder, and copy it with its contents. */
void local_walk(struct copy_entry *folder);
void store_walk(struct copy_entry *folder);
/* Moves copy->at_ns up to a time that includes every acknowledged write to this source. False after a failure. */
bool store_advance_cut(struct copy *copy, const char *key);

#endif
