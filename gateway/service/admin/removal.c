/* Delete by prefix, purge and withdraw. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_removal.h"
#include "client/bulk/refusals.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/times.h"

/* The store's own keys refer to each other, so no caller may remove them wholesale, whatever its role. */
static bool refused_as_internal(struct service_call *call)
{
    if (!call->store.admin)
        return false;
    (void)service_refuse(call, SLUICE_FORBIDDEN, "keys below _sluice/ cannot be purged or deleted by prefix");
    service_fail(call, HANDLER_DONE(call));
    return true;
}

void removal__delete_prefix(struct service_call *call)
{
    const char *prefix = service_text(call, "prefix"), *after = service_text(call, "after");
    const struct sluice_delete_prefix request = {.call = call->store,
                                                 .prefix = prefix,
                                                 .prefix_size = strlen(prefix),
                                                 .after = after,
                                                 .after_size = after == NULL ? 0 : strlen(after),
                                                 .limit = (uint32_t)service_number(call, "limit"),
                                                 .dry_run = service_flag(call, "dry_run")};
    if (!refused_as_internal(call))
        sluice_delete_prefix(call->service->client, &request, HANDLER_DONE(call));
}

static void purged(void *arg, const struct sluice_answer *answer)
{
    struct service_call *call = arg;
    if (answer->status != SLUICE_OK) {
        call->done(call->arg, answer);
        return;
    }
    const struct sluice_object *tombstone = &answer->objects[0];
    json_t *document = json_pack("{s:s%, s:I, s:o}", "key", tombstone->key, tombstone->key_size, "version",
                                 (json_int_t)tombstone->version, "time_ns",
                                 json_sprintf("%llu", (unsigned long long)tombstone->time_ns));
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    json_decref(document);
    struct sluice_answer result = {.status = SLUICE_OK, .detail = "", .json = text, .at_ns = answer->at_ns};
    if (text == NULL)
        result = (struct sluice_answer){.status = SLUICE_MEMORY,
                                        .detail = "the key was purged, but there is no memory for the response"};
    call->done(call->arg, &result);
    free(text);
}

void removal__purge(struct service_call *call)
{
    const char *key = service_text(call, "key");
    if (!refused_as_internal(call))
        sluice_purge(HANDLER_CLIENT(call), key, strlen(key), purged, call);
}

static bool read_event_time(struct service_call *call, const char *name, const char *key, uint64_t *out)
{
    const char *text = service_text(call, name);
    struct timestamp time = {0};
    return text == NULL || (times_read_text(call, name, text, strlen(text), &time) &&
                            times_convert(call, name, time, true, key, strlen(key), out));
}

void removal__withdraw(struct service_call *call)
{
    const char *key = service_text(call, "key"), *why = NULL;
    struct sluice_withdraw request = {
        .size = sizeof(request), .call = call->store, .key = key, .key_size = strlen(key)};
    const bool is_admin = auth_key(call->subject, AUTH_ADMIN, key, request.key_size, &why) == SLUICE_OK;
    call->facts.corrects = is_admin;
    const bool allowed = is_admin || !service_flag(call, "backfill") ||
                         service_refuse(call, SLUICE_FORBIDDEN, "backfill needs the admin role for the key");
    if (!allowed || !read_event_time(call, "from", key, &request.time_from_ns) ||
        !read_event_time(call, "to", key, &request.time_to_ns)) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    sluice__withdraw_as(call->service->client, &request, is_admin, HANDLER_DONE(call));
}
