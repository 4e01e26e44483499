/* libsluice: from a version to the event that caused it. See sluice.h for how calls are answered. */
#ifndef SLUICE_CAUSE_H
#define SLUICE_CAUSE_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_CAUSE_ALSO_MAX 100U /* versions in the "also" of a cut */

/* Says who wrote a version of a key, which may be a tombstone; `version` 0 is the latest. For a lambda's write it also
 * names the event that the run handled, and the cut that the run read. The JSON answer is that of GET /v1/cause/KEY,
 * see docs/guides/traces.md. Under sluice_act_for it names only keys that the user may read and lambdas that the user
 * owns.
 *
 * NOT_FOUND or GONE: as for sluice_get. FORBIDDEN: the key is below _sluice/. */
void sluice_cause(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  uint64_t version, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif

#endif
