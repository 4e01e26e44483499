/* Calls that only the gateway makes. openapi.yaml describes their documents. */
#ifndef CLIENT_DEPLOY_H
#define CLIENT_DEPLOY_H

#include <jansson.h>

#include "api/sluice_large.h"
#include "protocol/lambda/files/model_trial.h"

/* Judges a list of {"kind", "name", "value"} without applying it. The caller has checked their form and authorized
 * them, except for the ownership of lambdas. */
void sluice__preview(struct sluice_client *client, const struct sluice_call *call, json_t *entries, sluice_done done,
                     void *arg);
/* Makes a new version of a lambda, with its file and with the settings that the JSON object `patch` does not name. */
void sluice__lambda_patch(struct sluice_client *client, const struct sluice_call *call, const char *name, json_t *patch,
                          sluice_done done, void *arg);
/* Like sluice_upload_begin, but the key may be in a volatile pool. */
void sluice__upload_begin_trial(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done,
                                void *arg);
/* Tells all nodes that this upload is a candidate for its key. */
void sluice__upload_try(struct sluice_client *client, const struct sluice_upload *upload, const char *content_type,
                        enum model_trial_step step, sluice_done done, void *arg);

#endif
