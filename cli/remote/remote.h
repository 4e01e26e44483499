/* Objects behind a gateway, for the mount and for `sluice cp`. Any thread may call. A request is retried through
 * failovers until the command's timeout. Functions return 0 or an errno value, and report each failure on standard
 * error, except ENOENT and ECANCELED (a condition did not hold). */
#ifndef CLI_REMOTE_REMOTE_H
#define CLI_REMOTE_REMOTE_H

#include <stdatomic.h>

#include "api/sluice_large.h"
#include "cli/common/http.h"

#define REMOTE_TAG_BYTES   48
#define REMOTE_ID_BYTES    33
#define REMOTE_PLAIN_BYTES (UINT64_C(64) << 20) /* the most that one put or append carries */

/* Zero-initialize it, then set `common`. */
struct remote {
    const struct cli_common *common;
    atomic_bool stopping;        /* set it to end all retries */
    atomic_bool down;            /* the last request timed out, so the next ones give up early */
    atomic_bool unauthenticated; /* a refusal of the token itself has been reported */
    /* Or NULL: told the size of each piece of a value that has been read. */
    void (*received)(void *arg, size_t size);
    /* Or NULL: sends the requests of remote_upload_part with a command's own retries and messages, and sets `down`. */
    int (*send)(void *arg, struct http_request *request, struct http_answer *answer);
    void *arg;
};

/* For a command. The request has reported its failure. */
static inline int remote_exit_code(const struct remote *self, int error)
{
    return error == 0 ? CLI_OK : self->down ? CLI_UNAVAILABLE : CLI_ERROR;
}

/* One version's metadata. It owns its strings; all zero is "no object". */
struct remote_object {
    uint64_t version, epoch, size, time_ns, event_ns;
    char *type;
    char *encoding; /* or NULL */
    char *labels;   /* lines as in sluice_labels.h, or NULL */
};
void remote_object_free(struct remote_object *self);
struct remote_object remote_object_dup(const struct remote_object *self);
/* Frees `self` and moves `from` into it. */
void remote_object_take(struct remote_object *self, struct remote_object *from);
bool remote_object_same(const struct remote_object *a, const struct remote_object *b);
/* The ETag without its quotes. */
void remote_object_tag(const struct remote_object *self, char out[REMOTE_TAG_BYTES]);
/* From an entry of a listing, history or watch. */
struct remote_object remote_object_from_json(const json_t *json);

/* --- Reading --- */

/* The latest version, or that at `at_ns`, or `version`. ENOENT for a deleted key sets out->version to its tombstone's.
 * ESTALE: retention has removed it. */
int remote_stat(struct remote *self, const char *key, uint64_t at_ns, uint64_t version, struct remote_object *out);
/* Reads exactly `size` bytes of that version. ESTALE: the store no longer has it. */
int remote_read(struct remote *self, const char *key, const struct remote_object *object, uint64_t offset, size_t size,
                void *out);
/* Writes the bytes from `offset` up to `end` to the same offsets of `fd`. */
int remote_download(struct remote *self, const char *key, const struct remote_object *object, uint64_t offset,
                    uint64_t end, int fd);

/* `object` is NULL for a prefix, whose `key` lacks the final slash. The callee may take the object. A result other than
 * 0 ends the walk and is returned. */
typedef int (*remote_each)(void *arg, const char *key, struct remote_object *object);
struct remote_listing {
    const char *prefix;
    /* Continues past a pool below the prefix that has lost the time of the cut. Without `at_ns`, that pool is read
     * later. Otherwise its keys may be missing, and `lost`, unless NULL, gets its prefix once. */
    bool partial;
    int (*lost)(void *arg, const char *pool);
    bool lacking;   /* set if keys may be missing */
    bool grouped;   /* with the delimiter "/" */
    uint64_t at_ns; /* 0: now; then set to the time of the cut */
    unsigned limit; /* stops after so many entries; 0: none */
    bool more;      /* set if it stopped at the limit */
    size_t count;   /* set to the number of entries */
};
/* Within a page, all objects come before the prefixes. `each` may be NULL. */
int remote_list(struct remote *self, struct remote_listing *listing, remote_each each, void *arg);
/* The retained versions of a key, without deletes. */
int remote_history(struct remote *self, const char *key, remote_each each, void *arg);
/* GET of a JSON document. A missing permission is not reported. */
int remote_get_json(struct remote *self, const char *path, json_t **out);

/* --- Writing --- */

struct remote_write {
    const char *key;
    const struct remote_object *facts;    /* the content type, encoding and labels to store */
    const struct remote_object *if_match; /* or NULL */
    bool if_absent;
    bool keeps_labels;                       /* an append leaves the object's labels as they are */
    const char *id;                          /* the idempotency key; NULL: a random one */
    void (*sent)(void *arg, uint64_t total); /* or NULL: told how much of the value has left */
    void *arg;
};
void remote_new_id(char out[REMOTE_ID_BYTES]);

/* The part of a value that is in the store before its put. All zero: nothing. */
struct remote_upload {
    char id[SLUICE_UPLOAD_ID_BYTES];
    uint64_t offset;
};
/* Begins the upload if necessary, and adds `size` bytes: `data`, or if that is NULL, the next ones of `fd`. */
int remote_upload_part(struct remote *self, const struct remote_write *write, struct remote_upload *upload,
                       const uint8_t *data, int fd, size_t size);
/* Adds the query with which a request continues or commits the upload, if that has begun. */
void remote_upload_query(const struct remote_upload *upload, struct bytes *path);
/* Sends the whole chunks of `fd` before `end`. Uses write->key and write->sent. */
int remote_upload_send(struct remote *self, const struct remote_write *write, struct remote_upload *upload, int fd,
                       uint64_t end);
void remote_upload_abort(struct remote *self, const char *key, struct remote_upload *upload);

/* These set `out` to the new version, which is 0 in a trigger pool. */
int remote_put(struct remote *self, const struct remote_write *write, const void *data, size_t size,
               struct remote_object *out);
/* Makes a version of what the upload has. */
int remote_upload_commit(struct remote *self, const struct remote_write *write, struct remote_upload *upload,
                         struct remote_object *out);
/* The first `size` bytes of `fd`, up to 16 GiB. `upload` may be NULL; otherwise the caller aborts it after a failure.
 */
int remote_put_file(struct remote *self, const struct remote_write *write, struct remote_upload *upload, int fd,
                    uint64_t size, struct remote_object *out);
/* Appends the bytes of `fd` from `offset` up to `end`. EOPNOTSUPP, which is not reported: the
 * pool or the size does not allow an append. */
int remote_append(struct remote *self, const struct remote_write *write, int fd, uint64_t offset, uint64_t end,
                  struct remote_object *out);
int remote_copy(struct remote *self, const struct remote_write *write, const char *from_key,
                const struct remote_object *from, struct remote_object *out);
int remote_delete(struct remote *self, const char *key, const struct remote_object *if_match);

/* Reserves a key for exclusive creation, or renews that. EEXIST, which is not reported: another holder has it. */
int remote_reserve(struct remote *self, const char *key, const char *holder);
int remote_release(struct remote *self, const char *key, const char *holder);

#endif
