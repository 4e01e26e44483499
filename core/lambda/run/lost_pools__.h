/* The pools that a run's reads of prefixes have left out, because their past is lost. */
#ifndef LAMBDA_LOST_POOLS_INTERNAL_H
#define LAMBDA_LOST_POOLS_INTERNAL_H

#include "core/lambda/run/query__.h"

/* The run's call, changed so that a read records such pools. It continues only if the handler has allowed that. */
struct lambda_call lost_pools__call(struct sluice_context *context);
/* After that read: logs and counts the pools that are new to the run. */
void lost_pools__report(struct sluice_context *context);
/* Adds an object for each pool that begins with `prefix`, in order. The result is one of the ABI. */
int lost_pools__page(const struct sluice_context *context, const char *prefix, struct lambda__page *page);
/* As lambda__code_of for a read of a key or prefix. The handler cannot tell a loss of memory from retention, so the run
 * remembers it. */
int lost_pools__code(struct sluice_context *context, const char *key, enum sluice_status status);
bool lost_pools__has_failed(const struct sluice_context *context);
/* Before the run's arena is freed: puts such a loss before its error, if it has one. */
void lost_pools__explain(struct sluice_context *context);

#endif
