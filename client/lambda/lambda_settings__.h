/* The settings of an upload, compared with those of the version in service. */
#ifndef CLIENT_LAMBDA_SETTINGS_INTERNAL_H
#define CLIENT_LAMBDA_SETTINGS_INTERNAL_H

#include "client/lambda/lambda_job__.h"

/* Does the upload have the same file and settings? One without an isolation matches either kind. */
bool lambda_settings__unchanged(const struct lambda_job *self);
/* Ends a dry run. */
void lambda_settings__respond(struct lambda_job *self);
/* Applies a patch to the manifest of the version in service. False: out of memory. */
bool lambda_settings__patch(json_t *manifest, const struct map_lambda *lambda, json_t *patch);

#endif
