/* Labelling a version. */
#include <stdlib.h>
#include <string.h>

#include "client/bulk/relabel.h"
#include "gateway/service/admin/handlers__.h"

static void labelled(void *arg, const struct sluice_answer *answer)
{
    struct service_call *call = arg;
    if (answer->status != SLUICE_OK) {
        call->done(call->arg, answer);
        return;
    }
    const struct sluice_object *version = answer->objects;
    json_auto_t *document =
        json_pack("{s:s, s:I}", "key", service_text(call, "key"), "version", (json_int_t)version->version);
    char *text = json_dumps(document, JSON_COMPACT);
    const struct sluice_answer response = {.status = text != nullptr ? SLUICE_OK : SLUICE_MEMORY,
                                           .detail = text != nullptr ? "" : sluice_status_text(SLUICE_MEMORY),
                                           .json = text,
                                           .at_ns = answer->at_ns};
    call->done(call->arg, &response);
    free(text);
}

static bool read_labels(struct service_call *call, const char *member, bool has_values, struct sluice_labels *out)
{
    const json_t *list = json_object_get(call->arguments, member);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));
        const size_t size = json_string_length(json_array_get(list, i));
        const char *why = has_values ? sluice_labels_add_pair(out, text, size)
                                     : sluice_labels_add(out, &(struct sluice_label){text, size, "", 0});
        if (why != nullptr)
            return service_refuse(call, SLUICE_INVALID, "%s: %s", member, why);
    }
    return true;
}

void labels__change(struct service_call *call)
{
    struct relabel request = {
        .call = call->store, .key = service_text(call, "key"), .version = service_number(call, "version")};
    if (read_labels(call, "set", true, &request.set) && read_labels(call, "remove", false, &request.removed) &&
        (request.set.size + request.removed.size > 0 ||
         service_refuse(call, SLUICE_INVALID, "give labels to set, names to remove, or both")))
        sluice__relabel(call->service->client, &request, labelled, call);
    else
        service_fail(call, HANDLER_DONE(call));
}
