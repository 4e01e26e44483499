#include "core/lambda/run/tolerance__.h"

#include <inttypes.h>

#include "core/base/log/repeat.h"
#include "core/lambda/run/run__.h"

void tolerance__warn_unfinished(const struct sluice_context *context, const char *key)
{
    const uint64_t now_ns = clock_monotonic_ns();
    if (repeat_is_new(now_ns, "unfinished %s %" PRIu64, lambda_name(context->lambda), now_ns / REPEAT_QUIET_NS))
        lambda__print(
            context->feed->slot,
            "warning: nearest in %s can miss readings after the event's time; set wait_ahead_ms to its tolerance", key);
}
