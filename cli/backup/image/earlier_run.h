/* Prepares a store for versions if an earlier run has restored the same chain to it. The functions return exit codes.
 */
#ifndef CLI_BACKUP_IMAGE_EARLIER_RUN_H
#define CLI_BACKUP_IMAGE_EARLIER_RUN_H

#include "cli/common/cli.h"

/* Sets `out` if the store has objects, or an unfinished restore. `now_ns` gets the store's time. */
int earlier_run_is_possible(const struct cli_common *store, bool *out, uint64_t *now_ns);
/* Versions cannot be added to the shards of an image. So this replaces them with the image of an empty store, from the
 * file `empty`. It leaves a store alone that has anything but what the chain with the ID `first` has brought. */
int earlier_run_discard(const struct cli_common *store, const char *first, const char *empty);

struct earlier_run_scope {
    uint64_t image_ns;     /* of the last image */
    uint64_t at;           /* the time to restore, or 0 */
    const json_t *revived; /* see image_removed_find */
    bool has_revived;      /* check the keys of the revived pools, instead of all others */
};
/* Versions are only added, so this fails if the store has a restored key that the images in `unpacked` have lost or
 * purged since. */
int earlier_run_check(const struct cli_common *store, const struct cli_common *unpacked,
                      const struct earlier_run_scope *scope);

#endif
