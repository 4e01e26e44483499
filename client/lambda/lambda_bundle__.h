/* What an upload needs to know of a bundle. */
#ifndef CLIENT_LAMBDA_BUNDLE_INTERNAL_H
#define CLIENT_LAMBDA_BUNDLE_INTERNAL_H

#include "client/client__.h"

/* If the file is a bundle, adds its defaults and the isolation that it needs to the manifest of its upload. Removes the
 * member "bundle_defaults". False: the job has been refused.
 * Sets `implies_model` if the bundle has packages and neither manifest names a profile. */
bool lambda_bundle__complete(struct job *job, const void *file, size_t size, struct json_t *manifest,
                             bool *implies_model);

#endif
