/* Backups between the store's client and whoever sends them on, over HTTP or gRPC: see core/base/backup.h for their
 * format and docs/operations/backup.md for their use. The loop's thread alone. */
#ifndef GATEWAY_ARCHIVE_H
#define GATEWAY_ARCHIVE_H

#include "api/sluice.h"
#include "core/base/backup.h"

/* --- Making one: a cut, or a history, or what came since another backup --- */

struct archive_wanted {
    bool image;         /* for backups.h: make an image, which needs only `since` and `cursor` */
    uint64_t at_ns;     /* 0: now */
    bool history;       /* every version that is kept */
    const char *since;  /* the "next" of the backup before; NULL: none */
    const char *cursor; /* a mark of a stream that broke off; NULL: the beginning */
    /* The caller has checked for the admin role: */
    bool lambdas; /* include lambdas with their state, graphs and signing keys */
    bool mirrors; /* include the definitions and credentials of mirrors */
    bool tokens;  /* include the records of tokens */
};
/* NULL, or a static sentence that says what is wrong. */
const char *archive_wanted_error(const struct archive_wanted *wanted);

/* A part of the stream: `blocks` whole ones, to be taken; `last`: the backup is complete. Or `failure`: the store's
 * answer that ended it. */
typedef void (*archive_part)(void *arg, struct bytes *blocks, bool last, const struct sluice_answer *failure);

struct archive_writer;
struct service_call;
/* `wanted` has been found good. NULL: no memory. */
struct archive_writer *archive_writer_create(const struct service_call *caller, const struct archive_wanted *wanted,
                                             archive_part part, void *arg);
/* `part` is called once for it, perhaps before this returns. Not while a part is due, nor after the last one. */
void archive_writer_next(struct archive_writer *self);
/* At any time, in `part` too; what is due does not come any more. */
void archive_writer_destroy(struct archive_writer *self);

/* --- Bringing one back --- */

struct json_t;
/* A member that holds nanoseconds as text; 0 if it is missing. */
uint64_t archive_time(const struct json_t *document, const char *name);

/* The versions in a checked RECORDS or CHUNK block, which borrow its bytes; `cut_ns` is what the backup's beginning
 * says. INVALID with a static sentence, MEMORY. Free `out`, which also holds their origin tags. */
enum sluice_status archive_versions(const struct backup_block *block, const void *body, uint64_t cut_ns,
                                    struct sluice_version **out, const char **why) SLUICE_MUST_CHECK;
/* Marks those of a RECORDS block as coming from a pool that had lost no key altogether. */
void archive_versions_have_all_keys(const struct backup_block *block, struct sluice_version *versions);
/* Gives them to the store. */
void archive_restore(struct sluice_client *client, const struct sluice_call *call, const struct backup_block *block,
                     const struct sluice_version *versions, sluice_done done, void *arg);
/* The same for the body of a NOTE block that says where keys have vanished. Any other one is INVALID. */
void archive_restore_note(struct sluice_client *client, const struct sluice_call *call, const void *body, size_t size,
                          sluice_done done, void *arg);
#define ARCHIVE_FAILURE_BYTES 1536
/* Why the store did not take versions, with the key that it names. */
const char *archive_failure(const struct sluice_answer *answer, char out[ARCHIVE_FAILURE_BYTES]);
/* Queues a page of the events that were waiting for a lambda. */
void archive_restore_waiting(struct sluice_client *client, const struct sluice_call *call, const char *page,
                             size_t size, sluice_done done, void *arg);

#endif
