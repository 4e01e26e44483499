/* The fake store has no shards, so its backups are copies of versions, and it refuses images. */

#include "client/image/image.h"
#include "core/base/panic.h"

static const struct sluice_answer refusal = {.status = SLUICE_CONFLICT, .detail = "the fake store takes no image"};

bool image_is_supported(const struct sluice_client *)
{
    return false;
}

bool image_owns_token(const char *)
{
    return false;
}

const char *image_wanted_error(const struct image_wanted *)
{
    return refusal.detail;
}

struct image_writer *image_writer_create(struct sluice_client *, const struct sluice_call *,
                                         const struct image_wanted *, image_part, void *)
{
    return NULL;
}

void image_writer_next(struct image_writer *self)
{
    ASSERT(self != NULL);
}

void image_writer_destroy(struct image_writer *self)
{
    ASSERT(self == NULL);
}

void image_restore_begin(struct sluice_client *, const struct image_restore *, sluice_done done, void *arg)
{
    done(arg, &refusal);
}

void image_restore_blocks(struct sluice_client *, const struct sluice_call *, const void *, size_t, sluice_done done,
                          void *arg)
{
    done(arg, &refusal);
}

void image_restore_end(struct sluice_client *, const struct sluice_call *, bool, sluice_done done, void *arg)
{
    done(arg, &refusal);
}
