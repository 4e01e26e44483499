/* Gets versions out of images. No second reader knows their contents: a temporary store restores them, and makes a
 * copy of versions. */
#ifndef CLI_BACKUP_IMAGE_VERSIONS_H
#define CLI_BACKUP_IMAGE_VERSIONS_H

#include "cli/backup/image/chain.h"
#include "cli/backup/image/overlap.h"
#include "cli/backup/image/scratch.h"

struct backup_links {
    const struct backup_link *const *items; /* oldest first */
    size_t count;
};

/* Set the first members and zero the rest. */
struct image_versions {
    const struct cli_common *common;
    struct scratch *scratch;
    uint64_t at; /* the time to restore; 0: that of the last image */
    bool objects, lambdas;
    bool skip_backlog;          /* go on without the waiting events that cannot be restored */
    struct backup_links before; /* if `at` is before a full image: the previous chain, which may have removed pools */

    json_t *backlog; /* see backlog.h; NULL without `lambdas` */

    /* Files in the scratch folder, which have the ID of the chain's full image. */
    char *copy;    /* as of the last image */
    char *earlier; /* as of the one before, if the restore needs its definitions or versions; else NULL */

    bool lacks_lambda; /* the last image lacks a lambda of the one before, which may have been removed after `at` */
    struct image_overlap overlap;
    json_t *revived; /* see image_removed_find */
    bool continues;  /* the store may have an earlier run of this restore */
};

/* Returns an exit code. */
int image_versions_extract(struct image_versions *self, const struct image_chain *chain);
void image_versions_free(struct image_versions *self);

#endif
