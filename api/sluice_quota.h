/* libsluice: quotas, which limit what is stored below a key prefix. See sluice.h for how calls are answered.
 *
 * A write that would exceed a quota fails with QUOTA_EXCEEDED. The JSON of a quota has its "prefix", those of the
 * limits "bytes", "objects", "shards" and "rate" that are set, "used": {"bytes", "objects", "shards"},
 * "refused": {"bytes", "objects"}, and "state": "live", or "counting" while the usage is only a lower bound. */
#ifndef SLUICE_QUOTA_H
#define SLUICE_QUOTA_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Creates or changes the quota, and answers with it. `limits` is a JSON object with any of the four; null removes one.
 * Waits up to two seconds for the nodes to count what is already there. */
void sluice_quota_put(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      const char *limits, sluice_done done, void *arg);
void sluice_quota_delete(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                         sluice_done done, void *arg);
/* With `prefix` NULL, the answer is {"quotas": [...]}. */
void sluice_quota_get(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      sluice_done done, void *arg);

/* Nodes do not limit the request rate; gateways do, with this function. */
struct sluice_quota_rate {
    const char *prefix; /* valid until the next call of sluice_process */
    uint64_t id;        /* differs from that of every other quota, also of earlier ones */
    size_t index;       /* its place among the quotas of the map, below 256 */
    uint64_t rate;      /* requests per second */
};
#define SLUICE_QUOTA_DEPTH_MAX 64u
/* Finds the quotas with a rate whose prefix is `path` or encloses it, in the client's copy of the cluster map. Returns
 * their number. */
size_t sluice_quota_rates(const struct sluice_client *client, const char *path, size_t size,
                          struct sluice_quota_rate out[SLUICE_QUOTA_DEPTH_MAX]);

#ifdef __cplusplus
}
#endif
#endif
