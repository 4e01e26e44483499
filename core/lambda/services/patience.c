#include "core/lambda/patience.h"

#include <sys/param.h>

#include "core/lambda/lambda__.h"

#define SYNCS           4U              /* a request may close time, store large values and commit */
#define PATIENCE_NS_MAX (10 * NS_PER_S) /* a node that stops waits for the requests in flight */

void patience_set(struct lambda_host *host, uint64_t sync_ns)
{
    atomic_store_explicit(&host->sync_ns, sync_ns, memory_order_relaxed);
}

uint64_t patience_ns(const struct lambda_host *host)
{
    const uint64_t sync_ns = atomic_load_explicit(&host->sync_ns, memory_order_relaxed);
    return MIN(SYNCS * sync_ns, PATIENCE_NS_MAX);
}
