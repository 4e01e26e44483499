#ifndef CLIENT_RANGE_H
#define CLIENT_RANGE_H

#include "api/sluice.h"
#include "protocol/query/range_filter.h"

/* sluice_range for the gateway, with a filter that every page must repeat. */
void sluice__range_where(struct sluice_client *client, const struct sluice_range *request,
                         const struct range_filter *filter, sluice_done done, void *arg);

#endif
