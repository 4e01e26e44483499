#include "gateway/service/auth/grants.h"

#include <jansson.h>
#include <stdlib.h>

#include "api/sluice_grants.h"
#include "client/admin/mirror.h"

static bool add(json_t *grants, const char *list, json_t *prefix)
{
    return json_array_append(json_object_get(grants, list), prefix) == 0;
}

static bool add_grant(json_t *grants, const struct auth_grant *grant, bool views)
{
    enum auth_role role = views ? AUTH_ADMIN : grant->role; /* it sees what it would own as an admin */
    json_t *prefix = json_pack("s%+", grant->prefix, grant->prefix_size, grant->prefix_size == 0 ? "" : "/");
    bool counts = prefix != NULL && grant->role >= AUTH_READ &&
                  !auth_internal(json_string_value(prefix), json_string_length(prefix));
    bool good = prefix != NULL && (!counts || (add(grants, role >= AUTH_WRITE ? "write" : "read", prefix) &&
                                               (role < AUTH_ADMIN || add(grants, "admin", prefix))));
    json_decref(prefix);
    return good;
}

bool grants_enter(struct service_call *call)
{
    grants_leave(call->service->client);
    return (call->operation->scope != SCOPE_ANYWHERE && call->operation->scope != SCOPE_PARENT) ||
           grants_restrict(call);
}

/* NULL if the caller is unrestricted. False: no memory. */
static bool grants_of(const struct service_call *call, bool views, json_t **out)
{
    const char *why;
    size_t count;
    /* The role metrics for all keys shows all pools and lambdas, but no key. */
    const enum auth_role enough = !views                                   ? AUTH_ADMIN
                                  : call->operation->scope == SCOPE_TARGET ? AUTH_READ
                                                                           : AUTH_METRICS;
    *out = NULL;
    if (auth_everything(call->subject, enough, &why) == SLUICE_OK)
        return true;
    const struct auth_grant *each = auth_subject_grants(call->subject, &count);
    json_auto_t *grants = json_pack("{s:[], s:[], s:[]}", "admin", "write", "read");
    bool good = grants != NULL;
    for (size_t i = 0; good && i < count; i++)
        good = add_grant(grants, &each[i], views);
    *out = good ? json_incref(grants) : NULL;
    return good;
}

static bool restrict_to(struct service_call *call, bool views)
{
    json_auto_t *grants = NULL;
    if (!grants_of(call, views, &grants))
        return service_no_memory(call);
    if (grants == NULL) {
        call->store.admin |= !views;
        return true;
    }
    char *text = json_dumps(grants, JSON_COMPACT);
    const bool good = text != NULL && sluice_act_for(call->service->client, text) == SLUICE_OK;
    free(text);
    return good || service_no_memory(call);
}

bool grants_restrict(struct service_call *call)
{
    return restrict_to(call, call->operation->role != AUTH_ADMIN);
}

bool grants_restrict_to_owned(struct service_call *call)
{
    return restrict_to(call, false);
}

void grants_leave(struct sluice_client *client)
{
    enum sluice_status lifted = sluice_act_for(client, NULL);
    (void)lifted; /* it cannot fail */
}
