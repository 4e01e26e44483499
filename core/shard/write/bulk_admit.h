/* The leader's admission of a bulk write's puts. */
#ifndef SHARD_WRITE_BULK_ADMIT_H
#define SHARD_WRITE_BULK_ADMIT_H

#include "core/shard/host__.h"

/* Why the leader does not take this command, with `*status`; NULL: it does, or the command has no bulk put. */
const char *bulk_admit__refusal(struct replica *self, const struct wire_command *command, enum sluice_status *status);

#endif
