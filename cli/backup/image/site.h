/* What `sluice restore` does to the site of an image, through the ordinary API. The functions return exit codes. */
#ifndef CLI_BACKUP_IMAGE_SITE_H
#define CLI_BACKUP_IMAGE_SITE_H

#include "cli/backup/restore_site.h"

/* While the store is paused: removes the tokens and inputs that the options leave out. */
int image_site_remove_unwanted(struct restore_site *site);
/* Says what the store has got from an image with this cluster map, and what it needs next. */
int image_site_report(struct restore_site *site, const json_t *map, bool lambdas);

#endif
