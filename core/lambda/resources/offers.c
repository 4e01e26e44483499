/* Saves a sandboxed run the round trip to the node for each resource.
 *
 * With the event, the node offers the process its most recently used resources, if it knows that they are those of the
 * run's cut. They cannot be unloaded until the run asks for another resource, or ends. */
#include "core/lambda/process/process__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/run__.h"

static bool is_current(struct sluice_context *context, const struct resource__entry *entry)
{
    struct resource__request request = {.context = context, .key = entry->key};
    return entry->state == RESOURCE__READY && !entry->evicted && resource__version_known(&request) &&
           request.span.version == entry->version && request.span.time == entry->time;
}

void lambda__resources_offer(struct lambda__process *process, struct sluice_context *context)
{
    struct channel *channel = process->channel;
    unsigned left = process->resource_count < CHANNEL_OFFERS_MAX ? process->resource_count : CHANNEL_OFFERS_MAX;
    if (left == 0)
        return;
    pthread_mutex_lock(&context->host->lock);
    for (struct resource__entry *each = context->host->resources->newest; each != NULL && left > 0;
         each = each->older) {
        if (each->process != process)
            continue;
        left--;
        if (!is_current(context, each))
            continue;
        each->users++;
        channel->offers[context->resource_count] = (struct channel_offer){each->identity, each->instance};
        context->resources[context->resource_count++] = each;
    }
    pthread_mutex_unlock(&context->host->lock);
    channel->offer_count = process->offer_count = context->resource_count;
    atomic_store(&channel->offers_taken, 0);
}

void resource__offers_close(struct lambda__process *process, struct sluice_context *context)
{
    const uint32_t count = process->offer_count, taken = atomic_load(&process->channel->offers_taken);
    if (count == 0)
        return;
    process->channel->offer_count = process->offer_count = context->resource_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct resource__entry *entry = context->resources[i];
        entry->users--;
        if ((taken >> i & 1) != 0)
            resource__use(context, entry);
    }
}
