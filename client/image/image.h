/* Images: backups that hold each shard as a new replica would get it. docs/design/images.md has the design, and
 * protocol/backup/image.h the format. All calls need the admin role, and belong to the client's thread. */
#ifndef CLIENT_IMAGE_IMAGE_H
#define CLIENT_IMAGE_IMAGE_H

#include "api/sluice.h"
#include "core/base/backup.h"

/* --- Making an image --- */

/* Whether the cluster's level allows images. True until the client has a map. */
bool image_is_supported(const struct sluice_client *client);
/* Whether this `next` or mark, which may be NULL, is an image's. */
bool image_owns_token(const char *token);

struct image_wanted {
    const char *since;  /* the `next` of the previous image; NULL: a full image */
    const char *cursor; /* a mark of a stream that broke off; NULL: the beginning */
};
/* NULL, or a static sentence that says what is wrong. */
const char *image_wanted_error(const struct image_wanted *wanted);

/* Gets whole blocks, which it may take, or else the `failure` that ends the image. GONE: `since` or `cursor` belongs to
 * another history. */
typedef void (*image_part)(void *arg, struct bytes *blocks, bool last, const struct sluice_answer *failure);

struct image_writer;
/* `wanted` is valid. The call's timeout applies to each part. NULL: no memory. */
struct image_writer *image_writer_create(struct sluice_client *client, const struct sluice_call *call,
                                         const struct image_wanted *wanted, image_part part, void *arg);
/* Calls `part` once. It must not be called while a part is due, or after the last one. */
void image_writer_next(struct image_writer *self);
/* At any time, also in `part`. A part that is due does not come. */
void image_writer_destroy(struct image_writer *self);

/* --- Restoring a chain of images. Each call borrows its arguments until it has called `done`. --- */

struct image_restore {
    struct sluice_call call;
    const char *first; /* the ID of the chain's full image */
    const void *begin; /* the body of the BEGIN block of its last image, as far as that is known */
    size_t begin_size;
    uint32_t omitted; /* enum map_image_part */
};
/* Closes the store to its clients and discards its shards. It also starts an interrupted restore over. After these
 * errors the store is unchanged:
 *
 * CONFLICT: it has data, lacks the nodes of a selector, or has a clock that is behind the image's.
 * UNPROCESSABLE: it has a pool, a lambda or a setting that the image would drop.
 * UNAVAILABLE: a storage node does not respond. */
void image_restore_begin(struct sluice_client *client, const struct image_restore *request, sluice_done done,
                         void *arg);
/* Takes the next whole blocks of the chain. After an error, the same blocks can be given again. INVALID: they are
 * corrupt. CONFLICT: they do not follow what came before, and the restore must begin again. */
void image_restore_blocks(struct sluice_client *client, const struct sluice_call *call, const void *blocks, size_t size,
                          sluice_done done, void *arg);
/* Starts the shards, and opens the store once all their replicas are filled. The response is the JSON
 * {"restored", "shards_left"}; repeat the call until "restored" is true. A `paused` store serves reads and admins'
 * writes, but runs no lambda and lets nothing age, until the call is repeated without that. */
void image_restore_end(struct sluice_client *client, const struct sluice_call *call, bool paused, sluice_done done,
                       void *arg);

#endif
