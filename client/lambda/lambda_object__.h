/* Uploads whose manifest names an object in the store instead of bringing a file. */
#ifndef CLIENT_LAMBDA_OBJECT_INTERNAL_H
#define CLIENT_LAMBDA_OBJECT_INTERNAL_H

#include "api/sluice.h"

/* Takes over the call, and returns true, if the manifest has the member "object". */
bool lambda_object__upload(struct sluice_client *client, const struct sluice_lambda_upload *request, sluice_done done,
                           void *arg);

#endif
