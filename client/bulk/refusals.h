/* Bulk writes and withdrawals on behalf of a sender, who may lack a role, or be unable to correct its request. */
#ifndef CLIENT_BULK_REFUSALS_H
#define CLIENT_BULK_REFUSALS_H

#include "api/sluice_bulk.h"

#define BULK_LATE_TEXT                                                                                                 \
    "the event time is final, so replacing its reading needs the admin role for all keys of the request"

struct bulk_refusals {
    uint64_t count; /* they are among the skipped records */
    size_t first;   /* the index of the earliest one */
    char why[512];  /* that one was refused */
};

/* As sluice_import, but a refusal that concerns a record, its key or its pool leaves out only the records that it
 * concerns. An outage, an overload or a full disk still fails the call. Unless it replaces, it also merges the
 * records of one key and event time (merge.c). `refusals` may be NULL. It replaces final readings only with
 * `backfill`. */
void sluice__import_each(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                         struct sluice_bulk_losses *losses, struct bulk_refusals *refusals, sluice_done done,
                         void *arg);

/* As sluice_withdraw, but only an admin may withdraw final readings. */
void sluice__withdraw_as(struct sluice_client *client, const struct sluice_withdraw *request, bool is_admin,
                         sluice_done done, void *arg);

#endif
