/* Patches, as every replica applies them: the leader has settled what they make, so no value is needed here. */
#include <string.h>

#include "core/shard/machine/machine__.h"
#include "protocol/large.h"

static struct wire_delta delta_of(const struct wire_operation_view *view)
{
    struct wire_delta delta;
    memcpy(&delta, view->value, sizeof(delta));
    return delta;
}

void machine__patched(const struct wire_operation_view *view, struct version *version)
{
    const struct wire_delta delta = delta_of(view);
    version->value_size = delta.size;
    if (delta.state == WIRE_DELTA_WHOLE)
        version->value = (const uint8_t *)view->value + sizeof(delta);
    else
        version->flags |= VERSION_DELTA;
}

static const char *refusal(const struct wire_delta *delta, const struct version *latest)
{
    if (large_find(latest->content_type, latest->content_type_size) != NULL)
        return "a value over 64 MiB takes only appends, and none in a batch; put it whole";
    if (delta->size == SLUICE_TOO_LARGE)
        return delta->codec == WIRE_CODEC_MERGE
                   ? "a JSON merge patch applies to documents of up to 4 MiB; put the object whole, or send a zstd "
                     "patch"
                   : "the value would be larger than 64 MiB with this patch; begin a new object";
    return delta->codec == WIRE_CODEC_MERGE
               ? "the object's value is not JSON, so a JSON merge patch cannot be applied; put the whole value"
               : "the patch was not made from the value that the object has now; read it, and make the patch again";
}

bool machine__patch_holds(const struct wire_operation_view *view, const struct version *latest, uint32_t number,
                          struct machine_outcome *outcome)
{
    const struct wire_delta delta = delta_of(view);
    outcome->operation = number;
    if (delta.state == WIRE_DELTA_ASKED || delta.base != latest->version) {
        outcome->status = SLUICE_AGAIN;
        outcome->detail = "another write changed the object; the patch is resolved again against the latest version";
        return false;
    }
    if (delta.state == WIRE_DELTA_REFUSED) {
        outcome->status = (enum sluice_status)delta.size;
        outcome->detail = refusal(&delta, latest);
        return false;
    }
    outcome->operation = 0;
    return true;
}
