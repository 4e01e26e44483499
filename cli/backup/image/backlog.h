/* The lambdas' waiting events in a restore that moves versions. `backlog` is the JSON of `POST
 * /v1/restore?image=backlog`. The functions return exit codes. */
#ifndef CLI_BACKUP_IMAGE_BACKLOG_H
#define CLI_BACKUP_IMAGE_BACKLOG_H

#include "cli/backup/restore_site.h"

/* From the paused temporary store, as of the time `at`; 0: that of its image. */
int image_backlog_fetch(const struct cli_common *store, uint64_t at, json_t **backlog);
/* For a time before the image's. Takes the checked body of a LAMBDAS block of its copy, and notes the fan-ins that were
 * unfinished then as lost: their state may have later inputs. */
void image_backlog_take_state(json_t *backlog, const void *body, size_t size, uint64_t at);
/* Was a lambda removed after that time, or have its subscriptions changed in another way? */
bool image_backlog_has_changed(const json_t *backlog);
/* Notes the events of a lambda that will not be restored as lost. */
void image_backlog_drop(json_t *backlog, const char *lambda);
/* Fails if some events cannot be restored, and says what to do. */
int image_backlog_check(const struct cli_common *common, const json_t *backlog);
/* Lists those events as left out. */
void image_backlog_list_lost(struct restore_site *site, const json_t *backlog);

#endif
