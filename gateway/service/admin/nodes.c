/* The nodes of the cluster: added, removed, replaced; and who leads. */
#include <stdlib.h>
#include <string.h>

#include "core/base/address.h"
#include "gateway/service/admin/handlers__.h"

#define ADDRESS_BYTES_MAX 255u

static bool addresses_good(struct service_call *call)
{
    const json_t *list = json_object_get(call->arguments, "addresses");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (strlen(text) > ADDRESS_BYTES_MAX || !address_known(text))
            return service_refuse(
                call, SLUICE_INVALID,
                "\"addresses\" must be a list of strings like tcp:HOST:PORT, where the other nodes reach this one");
    }
    return true;
}

/* Takes `document`. NULL: it has answered. */
static char *text_of(struct service_call *call, json_t *document)
{
    char *text = document != NULL ? json_dumps(document, JSON_COMPACT) : NULL;
    json_decref(document);
    if (text == NULL ? service_no_memory(call) : addresses_good(call))
        return text;
    free(text);
    service_fail(call, HANDLER_DONE(call));
    return NULL;
}

static void change(struct service_call *call, const char *name, json_t *document)
{
    char *text = text_of(call, document);
    if (text != NULL)
        sluice_node_change(HANDLER_CLIENT(call), name, text, HANDLER_DONE(call));
    free(text);
}

static json_t *given(const struct service_call *call, const char *name)
{
    return json_object_get(call->arguments, name);
}

void nodes__add(struct service_call *call)
{
    change(call, "node_add",
           json_pack("{s:O*, s:O*}", "node", given(call, "id"), "addresses", given(call, "addresses")));
}

void nodes__remove(struct service_call *call)
{
    change(call, "node_remove",
           json_pack("{s:O, s:b, s:O*}", "node", given(call, "id"), "force", service_flag(call, "force"), "domain",
                     given(call, "domain")));
}

void nodes__replace(struct service_call *call)
{
    change(call, "node_replace",
           json_pack("{s:O*, s:O*, s:O}", "new", given(call, "with"), "addresses", given(call, "addresses"), "old",
                     given(call, "id")));
}

void nodes__enable_balancing(struct service_call *call)
{
    change(call, "balancing_set", json_pack("{s:b}", "enabled", true));
}

void nodes__disable_balancing(struct service_call *call)
{
    change(call, "balancing_set", json_pack("{s:b}", "enabled", false));
}

void nodes__transfer(struct service_call *call)
{
    if (call->arguments == NULL) {
        (void)service_refuse(call, SLUICE_INVALID,
                             "choose the leadership to transfer with \"shard\", \"from\" or \"to\"");
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    char *text = text_of(call, json_incref(call->arguments));
    if (text != NULL)
        sluice_transfer(HANDLER_CLIENT(call), text, HANDLER_DONE(call));
    free(text);
}

void nodes__recover(struct service_call *call)
{
    char *text = text_of(call, json_incref(call->arguments));
    if (text != NULL)
        sluice_recover(HANDLER_CLIENT(call), text, HANDLER_DONE(call));
    free(text);
}
