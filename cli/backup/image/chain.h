/* A chain of images in files. */
#ifndef CLI_BACKUP_IMAGE_CHAIN_H
#define CLI_BACKUP_IMAGE_CHAIN_H

#include "cli/backup/backup_file.h"

struct chain_image {
    const char *path;   /* borrowed; a file can have several images */
    uint64_t offset;    /* of its first block */
    struct bytes first; /* that block, with its header */
    json_t *facts;      /* the members of its BEGIN and END documents; "map" is the cluster map at its time */
};

/* Zero at first. */
struct image_chain {
    struct chain_image *images; /* oldest first */
    size_t length;
    uint64_t bytes;
};

/* Reads every block of the files, and checks that each image continues the one before. It stops after the first image
 * that reaches `at`, unless that is 0. False after a complaint. */
bool image_chain_read(struct image_chain *self, const struct cli_common *common, const struct backup_link *const *links,
                      size_t count, uint64_t at);
void image_chain_free(struct image_chain *self);

static inline const json_t *image_chain_last(const struct image_chain *self)
{
    return self->images[self->length - 1].facts;
}

/* Can the backup whose first block is the file's current one follow the image `previous`, or begin a chain if that is
 * NULL? False after a complaint. */
bool image_follows(const struct cli_common *common, const struct backup_file *file, const json_t *previous);
/* Adds what the file's current block says to the facts of its image. False after a complaint. */
bool image_note_facts(const struct cli_common *common, const struct backup_file *file, json_t **facts);

#endif
