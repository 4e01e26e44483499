/* Turns earlier results into effects that take them back. */
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/results/earlier__.h"
#include "core/lambda/run/permit__.h"

/* The retractions precede the run's own writes, one of which may delete the key. */
enum sluice_status earlier__retract_rest(const struct earlier *self)
{
    struct sluice_context *context = self->context;
    struct lambda__outbox *outbox = &context->outbox;
    struct lambda__effect *own = outbox->first, *own_last = outbox->last;
    int result = 0;
    outbox->first = outbox->last = nullptr;
    for (const struct earlier_result *each = self->results; result == 0 && each != nullptr; each = each->next) {
        const struct lambda__effect retraction = {.key = each->key,
                                                  .content_type = "",
                                                  .flags = WIRE_OBJECT_TIME,
                                                  .object_time = each->event_time,
                                                  .if_version = RUN_RETRACTS | each->time};
        if (!each->is_taken && permissions_allow(context->permissions, PERMISSION_WRITE, each->key, strlen(each->key)))
            result = lambda__effect_add(context, &retraction, nullptr);
    }
    *(outbox->last != nullptr ? &outbox->last->next : &outbox->first) = own;
    outbox->last = own != nullptr ? own_last : outbox->last;
    return result == 0 ? SLUICE_OK : result == SLUICE_LAMBDA_MEMORY ? SLUICE_MEMORY : SLUICE_TOO_LARGE;
}
