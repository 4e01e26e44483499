/* Large objects: what the files of this folder share. README.md has the rules, protocol/large.h the formats. */
#ifndef CLIENT_LARGE___H
#define CLIENT_LARGE___H

#include "api/sluice_large.h"
#include "client/client__.h"
#include "protocol/large.h"

#define LARGE__KEY_BYTES 80u
#define LARGE__CRC_BYTES 9u     /* a chunk's content type is its CRC32C in hex */
#define LARGE__CRC_LABEL "crc=" /* an append keeps the content type, so this label then has the checksum */

/* The record of an upload, as it was read or is to be written. */
struct large__upload {
    char id[SLUICE_UPLOAD_ID_BYTES];
    uint64_t version; /* 0: there is none */
    struct {
        struct large_record record;
        char key[WIRE_KEY_BYTES_MAX];
    } value;
};

/* A task about one upload. */
struct large__task {
    struct task base;
    void (*start)(struct large__task *self); /* and again after a failure that may pass */
    void (*loaded)(struct large__task *self);
    struct large__upload upload;
    bool creates;  /* a missing record is no error */
    bool is_trial; /* its key may be in a volatile pool */
};

/* --- task.c --- */

/* Names the upload; `id` may be NULL, or any text. False: the task has ended, and `done` is called later. */
bool large__task_name(struct large__task *self, const char *key, size_t key_size, const char *id);
/* Ends the task. */
void large__fail(struct large__task *self, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Starts the task again if the failure may pass and there is time; otherwise ends it. */
void large__retry(struct large__task *self, const struct sluice_answer *failure);
void large__retry_after(struct large__task *self, const struct sluice_answer *failure, uint64_t pause_ns);
/* The task is the argument of `done`. */
void large__get_record(struct large__task *self, const char *id, sluice_done done);
/* Reads the record. Goes on with `loaded` if it belongs to the task's key and is not dead. */
void large__load(struct large__task *self, void (*loaded)(struct large__task *self));

size_t large__record_key(const char *id, char out[LARGE__KEY_BYTES]);
size_t large__chunk_key(const char *id, uint64_t offset, char out[LARGE__KEY_BYTES]);
/* False: the chunk has no checksum. */
bool large__chunk_crc(const struct sluice_object *chunk, uint32_t *out);
bool large__chunk_has(const struct sluice_object *chunk, uint32_t crc);
/* Fills `out` from a record's object. False: it is none. */
bool large__upload_read(const struct sluice_object *object, struct large__upload *out);
/* The put of the record, on the condition that it is still `version`. `key` is storage for it. */
struct sluice_operation large__record_put(const struct large__upload *self, char key[LARGE__KEY_BYTES]);
void large__store(struct sluice_client *client, struct sluice_call call, const struct large__upload *upload,
                  sluice_done done, void *arg);

/* --- upload.c --- */

/* Writes the place of this key's uploads to the beginning of an ID. Needs a map. Returns NULL, or why the key's pool
 * takes no uploads. */
const char *large__place(const struct sluice_client *client, const char *key, size_t key_size, char *id);
/* May a version of the key use the chunks of this upload? It may have begun under an earlier replica count. */
bool large__may_keep(const struct sluice_client *client, const char *key, size_t key_size, const char *id);
/* The key's pool may be newer than the client's map. */
void large__renew_map(struct large__task *task, void (*renewed)(struct large__task *task));

/* --- commit.c --- */

/* Stores the record as sealed until the task's deadline, at least. */
void large__seal(struct large__task *task, sluice_done sealed);
/* The same change, which the caller stores. */
void large__mark_sealed(struct large__task *task);

/* --- find.c --- */

/* Looks in the history of the upload's key for a version that refers to it, up to `until_ns` (0: now). OK with that
 * version; NOT_FOUND: certainly none; anything else: unknown. `upload` is borrowed until `done`. */
void large__find(struct sluice_client *client, struct sluice_call call, const struct large__upload *upload,
                 uint64_t until_ns, sluice_done done, void *arg);
bool large__refers(const struct sluice_object *object, const struct large__upload *upload);

/* --- For the rest of libsluice --- */

/* read.c: sluice_large_read of the answer's object, as a part of the call that made this answer. */
void large__read(struct sluice_client *client, const struct sluice_call *call, const struct sluice_answer *of,
                 uint64_t offset, uint64_t length, sluice_done done, void *arg);
/* adopt.c: sluice_restore of valid versions, some of which are large. */
void large__restore(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    const uint64_t *tags, size_t count, sluice_done done, void *arg);
/* restore.c: sluice_restore of valid versions. The shards refuse them after `until_ns`; 0: never. */
void restore__until(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    const uint64_t *tags, size_t count, uint64_t until_ns, sluice_done done, void *arg);
/* write.c: sluice_write of a descriptor. The shard refuses it after `until_ns`, however long this process pauses. */
void write__large(struct sluice_client *client, const struct sluice_write *request, uint64_t until_ns, sluice_done done,
                  void *arg);

/* An idempotency key as the shards know it. */
struct write__key {
    uint8_t name[16];
    uint64_t digest;
};
/* write.c: that of a valid request which has one. False: no memory. */
bool write__key_of(const struct sluice_write *request, struct write__key *out);
/* One of the writes that may carry out a copy or an append. */
struct write__attempt {
    const struct write__key *key; /* instead of the request's; NULL: none */
    uint64_t until_ns;            /* as in write__large */
    bool tentative;               /* see WIRE_TENTATIVE */
};
void write__try(struct sluice_client *client, const struct sluice_write *request, const struct write__attempt *attempt,
                sluice_done done, void *arg);

#endif
