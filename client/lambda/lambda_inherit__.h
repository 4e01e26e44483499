/* An upload keeps each setting of the version in service that its manifest and its bundle do not name. */
#ifndef CLIENT_LAMBDA_INHERIT_INTERNAL_H
#define CLIENT_LAMBDA_INHERIT_INTERNAL_H

#include "client/lambda/lambda_job__.h"

/* Takes "inherit" and the settings that are null out of the manifest, and sets `self->inherited` to what the upload
 * can keep. False: the call has been refused. */
[[nodiscard]] bool lambda_inherit__begin(struct lambda_job *self, json_t *manifest);
/* Completes the manifest, once it has the bundle's defaults. False: the call has been refused. */
[[nodiscard]] bool lambda_inherit__complete(struct lambda_job *self, json_t *manifest);
/* Adds to a refusal that it concerns a setting which the caller has not named, if it does. */
void lambda_inherit__explain(struct lambda_job *self);
/* Gives `permissions` the members of `former` that it lacks, and removes those that are null. False: out of memory. */
[[nodiscard]] bool lambda_inherit__permissions(json_t *permissions, json_t *former);

#endif
