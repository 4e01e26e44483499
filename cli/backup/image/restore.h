/* `sluice restore` of images. The functions return exit codes. */
#ifndef CLI_BACKUP_IMAGE_RESTORE_H
#define CLI_BACKUP_IMAGE_RESTORE_H

#include "cli/backup/image/versions.h"
#include "cli/backup/restore_site.h"

/* Set the first members and zero the rest. */
struct restore_images {
    struct restore_site *site; /* has the store, the time and the other options */
    bool no_lambdas, only_lambdas, no_selectors, skip_backlog;
    struct backup_links before; /* see image_versions */

    /* If the store needs versions, a call that succeeds has only set `versions.copy`, which the caller restores. */
    struct image_versions versions;
    struct scratch scratch;
};

/* Does standard input begin with an image? This consumes nothing. */
bool restore_images_are_piped(void);
int restore_images_piped(struct restore_images *self);
/* `links` is a chain, oldest first. */
int restore_images_in_files(struct restore_images *self, const struct backup_link *const *links, size_t count);
void restore_images_free(struct restore_images *self);

#endif
