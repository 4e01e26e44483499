/* In a seventh of the runs, the clients' keys are below a prefix with a quota. */
#ifndef TESTS_SIM_QUOTAS_H
#define TESTS_SIM_QUOTAS_H

#include "protocol/map/quota.h"

extern struct map_quota sim_quota;
bool sim_has_quota(void);
/* Does every node know the usage that the leaders' histories add up to? With `insist`, the run fails if not. */
bool sim_quota_agrees(bool insist);

#endif
