/* libsluice: large objects, whose values exceed 64 MiB and are stored in chunks. See sluice.h for how calls are
 * answered, and docs/guides/large-objects.md for the rules. They need a persistent pool.
 *
 * A large version has sluice_object.large set, and its real size. No answer or event carries its whole value:
 * sluice_get returns a range of up to 64 MiB, and otherwise answers TOO_LARGE with the object.
 *
 * These calls retry until their timeout while a shard is busy or has no quorum. */
#ifndef SLUICE_LARGE_H
#define SLUICE_LARGE_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_LARGE_BYTES_MAX      (UINT64_C(16) << 30)
#define SLUICE_LARGE_TYPE_BYTES_MAX 202u /* of its content type */
#define SLUICE_CHUNK_BYTES          (UINT64_C(4) << 20)
#define SLUICE_UPLOAD_ID_BYTES      33u /* with the zero byte */

/* Reads up to 64 MiB of a large version from `offset` on. The answer is `object` with those data; within one chunk they
 * are not copied. The timeout applies to each chunk. GONE: the version has been removed and collected. */
void sluice_large_read(struct sluice_client *client, const struct sluice_call *call, const struct sluice_object *object,
                       uint64_t offset, uint64_t length, sluice_done done, void *arg);

/* An upload belongs to one key. Any client may continue it, and every call may be repeated. Except for the commit, the
 * answer's JSON is {"upload": ID, "offset": bytes stored, "chunk_size"}. NOT_FOUND: the key has no such upload. */
struct sluice_upload {
    struct sluice_call call;
    const char *key;
    size_t key_size;
    const char *id;
};
/* Ignores `id`, and makes one. TOO_LARGE: the key's pool allows no large objects. */
void sluice_upload_begin(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg);
void sluice_upload_status(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done,
                          void *arg);
/* Stores one chunk; `data` is borrowed until `done`. `offset` is a multiple of SLUICE_CHUNK_BYTES, and a shorter chunk
 * is the last. CONFLICT: there would be a gap, or other bytes are stored there. */
void sluice_upload_append(struct sluice_client *client, const struct sluice_upload *upload, uint64_t offset,
                          const void *data, size_t size, sluice_done done, void *arg);
/* sluice_write of one put, whose value is the upload's; its `data_size` must be the number of bytes stored. Up to 64
 * MiB make an ordinary version. After a failed condition it can be committed with another one. */
void sluice_upload_commit(struct sluice_client *client, const char *id, const struct sluice_write *request,
                          sluice_done done, void *arg);
/* CONFLICT: it has been committed, or may have been. */
void sluice_upload_abort(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg);

/* sluice_write of one put, whose value is that of a stored version of any size; its data are ignored. Without an object
 * time it keeps the source's, if that was written with one. NOT_FOUND, DELETED, GONE: the source is, and the request's
 * idempotency key has no answer yet. Where chunks cannot be shared, the timeout applies to each. */
struct sluice_copy {
    const char *source;
    size_t source_size;
    uint64_t version;            /* 0: the latest */
    uint64_t epoch;              /* of `version`; 0: that number in any history */
    bool keep_type, keep_labels; /* the source's, instead of the put's */
    uint64_t bytes_max;          /* TOO_LARGE beyond; 0: SLUICE_LARGE_BYTES_MAX */
};
void sluice_copy(struct sluice_client *client, const struct sluice_write *request, const struct sluice_copy *copy,
                 sluice_done done, void *arg);
/* sluice_write of one SLUICE_CODEC_APPEND patch, whose result may also be a large version of up to `bytes_max` (0:
 * SLUICE_LARGE_BYTES_MAX). BUSY: other writes of the key kept coming first, and nothing was applied. */
void sluice_append(struct sluice_client *client, const struct sluice_write *request, uint64_t bytes_max,
                   sluice_done done, void *arg);

/* Brings one chunk of a large version back from a backup: `chunk` is that version with the chunk as its data. A
 * version's chunks go in order, and before its sluice_restore. Needs call.admin. */
void sluice_restore_chunk(struct sluice_client *client, const struct sluice_call *call,
                          const struct sluice_version *chunk, uint64_t offset, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif
#endif
