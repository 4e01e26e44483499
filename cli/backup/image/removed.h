/* The pools that were removed between the time to restore and the next image, which therefore lacks them. The restore
 * revives them from the previous image. */
#ifndef CLI_BACKUP_IMAGE_REMOVED_H
#define CLI_BACKUP_IMAGE_REMOVED_H

#include "cli/backup/backup_file.h"

/* As removals_json, for the map in an image's facts. */
json_t *image_removals(const json_t *facts);
/* Was any pool removed between `at` and this image? */
bool image_removes_after(const json_t *facts, uint64_t at);
/* Takes the facts of the images around `at`. Returns, for backup_of_pool, whether each pool of that time is revived.
 * NULL: none is. */
json_t *image_removed_find(const json_t *earlier, const json_t *later, uint64_t at);
/* Writes the copy of versions `later` to `out`, with the revived pools from the copy `earlier`. Both have history.
 * False after a complaint. */
bool image_removed_merge(const struct cli_common *common, json_t *revived, const char *earlier, const char *later,
                         const char *out);

#endif
