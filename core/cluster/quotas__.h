/* Changes of the map that concern quotas. */
#ifndef CLUSTER_QUOTAS_INTERNAL_H
#define CLUSTER_QUOTAS_INTERNAL_H

#include "core/cluster/changes__.h"

/* "quota_put" or "quota_delete". */
enum sluice_status change__quota(struct edit *edit, bool put) SLUICE_MUST_CHECK;
/* Do the quotas allow a new pool with so many shards? False: the change was refused. */
bool change__quota_admits_pool(struct edit *edit, const char *prefix, uint64_t shards);

#endif
