/* Sends a chain of images to a store. The functions return exit codes. */
#ifndef CLI_BACKUP_IMAGE_LOAD_H
#define CLI_BACKUP_IMAGE_LOAD_H

#include "cli/backup/image/chain.h"

/* Set the first members and zero the rest. */
struct image_load {
    const struct cli_common *store;
    const char *omit; /* the parts of the site to leave out, separated by commas; NULL: none */
    bool optional;    /* a store that has data of its own also sets `mismatch` */
    struct backup_progress progress;

    struct bytes batch;
    char *mismatch; /* why the store must take versions instead */
};

/* Closes the store and discards its shards. `first` is the ID of the chain's full image, and `block` the first block of
 * its last image. If the store has settings that the image would drop, this sets `mismatch` and reports nothing. */
int image_load_begin(struct image_load *self, const char *first, const struct bytes *block);
/* Takes the file's current block. */
int image_load_block(struct image_load *self, const struct backup_file *file);
/* Takes all blocks of the chain's first `length` images. */
int image_load_chain(struct image_load *self, const struct image_chain *chain, size_t length);
/* Waits until all replicas have the data. Call it again to resume a `paused` store. */
int image_load_end(struct image_load *self, bool paused);
void image_load_free(struct image_load *self);

#endif
