/* What gateway/mirror needs beyond api/sluice.h, whose rules hold here too. */
#ifndef CLIENT_MIRROR_H
#define CLIENT_MIRROR_H

#include "api/sluice.h"
#include "protocol/map/mirror.h"

/* Borrowed until the client is next processed. NULL: there is none yet. */
const struct map *sluice__map(const struct sluice_client *client);
/* Applies a change of the cluster map, which it takes, and waits for that map. With NULL, it fetches the newest map. */
void sluice__map_change(struct sluice_client *client, const struct sluice_call *call, struct json_t *change,
                        sluice_done done, void *arg);
/* As sluice_backup_range, but no purge makes it GONE: a mirror reads on, and so meets the purge's tombstone. */
void sluice__mirror_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done,
                          void *arg);
/* Lets retention remove the history of a mirror's source up to `time_ns`. */
void sluice__mirror_release(struct sluice_client *client, const struct sluice_call *call, const struct map_mirror *end,
                            uint64_t time_ns, sluice_done done, void *arg);

#endif
