/* Samples of the lambdas' background work; see core/base/metrics/activity.h. */
#ifndef LAMBDA_ACTIVITIES_H
#define LAMBDA_ACTIVITIES_H

#include "core/base/metrics/activity.h"

struct lambda_host;

#define LAMBDA_ACTIVITY_KINDS (1U << ACTIVITY_LAMBDA | 1U << ACTIVITY_BACKFILL | 1U << ACTIVITY_TIMERS)

/* Never waits. False: the host was busy, and nothing was sampled. */
bool lambda_host_sample_activities(struct lambda_host *self, struct activities *out);

#endif
