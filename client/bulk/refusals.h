/* A bulk write for a sender that cannot correct its request, such as a collector of metrics. */
#ifndef CLIENT_BULK_REFUSALS_H
#define CLIENT_BULK_REFUSALS_H

#include "api/sluice_bulk.h"

#define BULK_LATE_TEXT                                                                                                 \
    "the event time is older than the pool's lateness allows; to replace such a reading, an admin must give the "      \
    "option backfill"

struct bulk_refusals {
    uint64_t count; /* they are among the skipped records */
    size_t first;   /* the index of the earliest one */
    char why[512];  /* that one was refused */
};

/* As sluice_import, but a refusal that concerns a record, its key or its pool leaves out only the records that it
 * concerns. An outage, an overload or a full disk still fails the call. Unless it replaces, it also merges the
 * records of one key and event time (merge.c). With `refusals` NULL, it is sluice_import. */
void sluice__import_each(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                         struct sluice_bulk_losses *losses, struct bulk_refusals *refusals, sluice_done done,
                         void *arg);

#endif
