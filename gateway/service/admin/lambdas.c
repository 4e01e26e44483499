/* Lambdas: uploads, and changes to those that exist. */
#include <stdlib.h>
#include <string.h>

#include "client/admin/deploy.h"
#include "gateway/service/admin/handlers__.h"
#include "protocol/lambda/files/bundle.h"
#include "protocol/lambda/options/lambda_name.h"
#include "protocol/map/map.h"

/* The name of a bundle, else that of the uploaded file or of the object that holds the code. NULL: there is none. */
static char *implied_name(const struct service_call *call, const json_t *manifest, bool *from_path)
{
    const json_t *object = json_object_get(manifest, "object");
    const char *path = service_text(call, "filename");
    char *name = call->value_size > 0 ? bundle_name(sluice_value_data(call->value), call->value_size) : NULL;
    if (path == NULL)
        path = json_string_value(json_is_object(object) ? json_object_get(object, "key") : object);
    *from_path = name == NULL && path != NULL;
    return *from_path ? lambda_name_from_path(path) : name;
}

/* The name is the argument's, else the manifest's, else implied. The caller frees `*out`. */
static bool choose_name(struct service_call *call, const json_t *manifest, char **out)
{
    const json_t *member = json_object_get(manifest, "name");
    const char *name = service_text(call, "name"), *stated = json_string_value(member), *advice = "";
    if (name == NULL && stated == NULL && member != NULL)
        return service_refuse(call, SLUICE_INVALID, "the manifest's name must be a string");
    if (call->value_size == 0 && json_object_get(manifest, "object") == NULL)
        return service_refuse(call, SLUICE_INVALID,
                              "the part file is missing or empty, and the manifest names no \"object\" instead");
    if (name != NULL || stated != NULL) {
        *out = strdup(name != NULL ? name : stated);
    } else {
        bool from_path;
        *out = implied_name(call, manifest, &from_path);
        if (from_path)
            advice = "the file's name cannot be the lambda's: give ?name= or \"name\" in the manifest; ";
        else if (*out == NULL)
            advice = "the upload has no name: give ?name= or \"name\" in the manifest; ";
    }
    const char *error = map_lambda_name_error(*out);
    return error == NULL || service_refuse(call, SLUICE_INVALID, "%s%s", advice, error);
}

void lambda__upload(struct service_call *call)
{
    const char *text = service_text(call, "manifest");
    json_t *manifest = text != NULL ? service_object(call, "the manifest", text, strlen(text)) : NULL;
    char *name = NULL;
    if ((text == NULL || manifest != NULL) && choose_name(call, manifest, &name) && name != NULL) {
        audit_target(call, name, strlen(name), true);
        const struct sluice_lambda_upload upload = {.call = call->store,
                                                    .name = name,
                                                    .manifest_json = text,
                                                    .file = call->value,
                                                    .file_size = call->value_size};
        sluice_lambda_upload(call->service->client, &upload, HANDLER_DONE(call));
    } else {
        service_fail(call, HANDLER_DONE(call));
    }
    free(name);
    json_decref(manifest);
}

void lambda__get(struct service_call *call)
{
    sluice_lambda_get(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}

void lambda__configure(struct service_call *call)
{
    sluice_lambda_configure(HANDLER_CLIENT(call), service_text(call, "name"), service_text(call, "config"),
                            HANDLER_DONE(call));
}

void lambda__patch(struct service_call *call)
{
    const char *text = service_text(call, "manifest");
    json_auto_t *patch = service_object(call, "the manifest", text, strlen(text));
    if (patch != NULL)
        sluice__lambda_patch(HANDLER_CLIENT(call), service_text(call, "name"), patch, HANDLER_DONE(call));
    else
        service_fail(call, HANDLER_DONE(call));
}

void lambda__delete(struct service_call *call)
{
    sluice_lambda_delete(HANDLER_CLIENT(call), service_text(call, "name"), service_flag(call, "force"),
                         HANDLER_DONE(call));
}

void lambda__enable(struct service_call *call)
{
    sluice_lambda_action(HANDLER_CLIENT(call), service_text(call, "name"), "enable", HANDLER_DONE(call));
}

void lambda__disable(struct service_call *call)
{
    sluice_lambda_action(HANDLER_CLIENT(call), service_text(call, "name"), "disable", HANDLER_DONE(call));
}

void lambda__cancel_backfill(struct service_call *call)
{
    sluice_lambda_action(HANDLER_CLIENT(call), service_text(call, "name"), "cancel-backfill", HANDLER_DONE(call));
}

void lambda__rollback(struct service_call *call)
{
    sluice_lambda_action(HANDLER_CLIENT(call), service_text(call, "name"), "rollback", HANDLER_DONE(call));
}

static void change_parked(struct service_call *call, bool skip)
{
    const char *key = service_text(call, "key");
    const struct sluice_lambda_parked parked = {.call = call->store,
                                                .name = service_text(call, "name"),
                                                .key = key,
                                                .key_size = key != NULL ? strlen(key) : 0,
                                                .version = service_number(call, "version"),
                                                .skip = skip};
    if (parked.version != 0 && key == NULL) {
        (void)service_refuse(call, SLUICE_INVALID, "version needs a key");
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    sluice_lambda_replay_pinned(call->service->client, &parked, service_text(call, "pins"), HANDLER_DONE(call));
}

void lambda__replay(struct service_call *call)
{
    change_parked(call, false);
}

void lambda__skip(struct service_call *call)
{
    change_parked(call, true);
}
