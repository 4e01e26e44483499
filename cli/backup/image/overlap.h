/* The versions that a restore to a time between two images takes from the earlier one.
 *
 * Retention can remove a key's value of that time before the later image is made. If the later image has the version
 * that directly follows the earlier image's last one, the two together have the key's history without a gap.
 *
 * The functions read copies of versions with history, and return exit codes. */
#ifndef CLI_BACKUP_IMAGE_OVERLAP_H
#define CLI_BACKUP_IMAGE_OVERLAP_H

#include "cli/backup/backup_file.h"

/* Set the first members and zero the rest. */
struct image_overlap {
    const struct cli_common *common;
    uint64_t at; /* the time to restore */

    json_t *gaps;   /* by pool: up to when the later image lacks versions that the earlier one may have; else 0 */
    json_t *keys;   /* of those pools: the number of each key's first version in the later image; 0: it was purged */
    bool is_needed; /* some key lacks its value of that time */
};

/* Reads the copy of the later image. `earlier` and `later` are the facts of the two images. */
int image_overlap_find(struct image_overlap *self, const char *copy, const json_t *earlier, const json_t *later);
/* Gives `send` the blocks to restore from the copy of the earlier image, before any of the later one. Adds the number
 * of versions that the later one lacks to `*count`. */
int image_overlap_restore(const struct image_overlap *self, const char *copy, backup_send send, void *arg,
                          uint64_t *count);
void image_overlap_free(struct image_overlap *self);

#endif
