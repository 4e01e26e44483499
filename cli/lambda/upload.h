/* What `sluice lambda put` and `sluice apply` share. */
#ifndef CLI_LAMBDA_UPLOAD_H
#define CLI_LAMBDA_UPLOAD_H

#include "cli/common/http.h"

/* Completes and sends `request`. `file` is NULL if the manifest names an object. Returns an exit code. */
int cli_lambda_upload(const struct cli_common *common, struct http_request *request, const json_t *manifest,
                      struct bytes *file, json_t **out);
/* backfill.c: says what the uploaded manifest's backfill waits for, or that new events wait for it.
 * `end_option` is how the command spells "to": "now". */
void cli_lambda_tell_waiting(const struct cli_common *common, const char *name, const json_t *manifest,
                             const char *end_option);
/* Like cli_sign_lambda, for the file itself. */
bool cli_lambda_sign_file(const struct cli_common *common, const char *key_path, const char *name, struct bytes *file,
                          struct bytes *out);
/* Shows the progress of the backfill that `manifest` has started until it has finished. `path` is that of the lambda's
 * status. Returns an exit code. */
int cli_follow_backfill(const struct cli_common *common, const char *name, const char *path, const json_t *manifest);

#endif
