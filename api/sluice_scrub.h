/* The scrub, in which each node verifies and repairs what it stores. */
#ifndef SLUICE_SCRUB_H
#define SLUICE_SCRUB_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Answers with the document of GET /v1/cluster/scrub. With `start`, each node first starts a pass, unless it is
 * running a requested one. It does not wait for the passes. */
void sluice_scrub(struct sluice_client *client, const struct sluice_call *call, bool start, sluice_done done,
                  void *arg);

#ifdef __cplusplus
}
#endif
#endif
