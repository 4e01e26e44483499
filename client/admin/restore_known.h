/* What a restore that goes back in time has left behind. */
#ifndef CLIENT_ADMIN_RESTORE_KNOWN_H
#define CLIENT_ADMIN_RESTORE_KNOWN_H

#include "api/sluice.h"

/* Records `known_ns` of struct map_restore. The call needs admin. CONFLICT: the store is not a restored one. */
void sluice__restore_known(struct sluice_client *client, const struct sluice_call *call, uint64_t known_ns,
                           sluice_done done, void *arg);

#endif
