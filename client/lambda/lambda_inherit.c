#include "client/lambda/lambda_inherit__.h"

#include <stdio.h>
#include <string.h>

#include "client/grants__.h"
#include "protocol/map/rename.h"

static bool is_setting(const char *name)
{
    static const char *const others[] = {"config", "placement", "isolation", "order", "enabled", "permissions"};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        if (strcmp(others[i], name) == 0)
            return true;
    return lambda_option_find(name) != NULL;
}

/* NULL also if the token does not own it. Such an upload is refused later, and must learn nothing until then. */
static const struct map_lambda *predecessor(const struct lambda_job *self, const json_t *manifest)
{
    const char *former_name = json_string_value(json_object_get(manifest, RENAMED_FROM));
    const struct map_lambda *renamed = former_name != NULL ? grants__lambda(&self->job, former_name) : NULL;
    const struct map_lambda *lambda = renamed != NULL ? renamed : grants__lambda(&self->job, self->job.name);
    if (lambda == NULL || lambda->image != NULL)
        return NULL;
    return lambda->canary != NULL && json_object_get(manifest, "canary") != NULL ? lambda->canary : lambda;
}

/* A signature belongs to a file, an upload removes the mark of conventions.h, and a backfill continues by itself. The
 * standard profile must yield to a bundle that gains packages. A canary always has the placement and the order of the
 * version in service. The node's process is kept only if nothing needs a sandbox, which validation decides. */
static json_t *settings_of(const struct map_lambda *lambda, bool for_canary)
{
    json_auto_t *settings =
        json_pack("{s:o, s:s*, s:s*, s:s*, s:o*, s:O*}", "config", json_loads(lambda->config, 0, NULL), "placement",
                  for_canary ? NULL : lambda->placement, "order", for_canary ? NULL : map_lambda_order(lambda),
                  "isolation", strcmp(lambda->isolation, "process") == 0 ? "process" : NULL, "enabled",
                  for_canary || lambda->enabled || lambda->watch_count > 0 ? NULL : json_false(), "permissions",
                  lambda->permissions);
    if (settings == NULL || !lambda_options_write(&lambda->options, true, settings))
        return NULL;
    json_object_del(settings, "conventions");
    if (lambda->options.profile == LAMBDA_PROFILE_STANDARD)
        json_object_del(settings, "profile");
    return json_incref(settings);
}

/* Several settings follow the version in service if a manifest only lacks them, so a reset states the default. */
static json_t *stated_defaults()
{
    json_auto_t *defaults = json_pack("{s:s, s:s}", "placement", "auto", "isolation", "process");
    if (defaults == NULL || !lambda_options_write(&(struct lambda_options){0}, true, defaults))
        return NULL;
    json_object_del(defaults, "profile"); /* its default depends on the bundle */
    return json_incref(defaults);
}

static bool out_of_memory(struct lambda_job *self)
{
    job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    return false;
}

bool lambda_inherit__begin(struct lambda_job *self, json_t *manifest)
{
    const json_t *inherit = json_object_get(manifest, "inherit");
    if (inherit != NULL && !json_is_boolean(inherit)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"inherit\" must be true or false");
        return false;
    }
    const struct map_lambda *former = json_is_false(inherit) ? NULL : predecessor(self, manifest);
    json_object_del(manifest, "inherit");
    self->inherited = former != NULL ? settings_of(former, json_object_get(manifest, "canary") != NULL) : json_object();
    json_auto_t *defaults = stated_defaults();
    if (self->inherited == NULL || defaults == NULL)
        return out_of_memory(self);
    const char *name;
    json_t *value;
    void *next;
    json_object_foreach_safe(manifest, next, name, value)
    {
        if (!json_is_null(value) || !is_setting(name))
            continue;
        json_object_del(self->inherited, name);
        if (json_object_get(defaults, name) != NULL &&
            json_object_set(self->inherited, name, json_object_get(defaults, name)) != 0)
            return out_of_memory(self);
        json_object_del(manifest, name);
    }
    return true;
}

bool lambda_inherit__permissions(json_t *permissions, json_t *former)
{
    static const char *const members[] = {"owner", "read", "write"};
    if (!json_is_object(permissions))
        return true;
    if (former != NULL && json_object_update_missing(permissions, former) != 0)
        return false;
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        if (json_is_null(json_object_get(permissions, members[i])))
            json_object_del(permissions, members[i]);
    return true;
}

bool lambda_inherit__complete(struct lambda_job *self, json_t *manifest)
{
    const char *name;
    json_t *value;
    void *next;
    if (!lambda_inherit__permissions(json_object_get(manifest, "permissions"),
                                     json_object_get(self->inherited, "permissions")))
        return out_of_memory(self);
    json_object_foreach_safe(self->inherited, next, name, value)
    {
        if (json_object_get(manifest, name) != NULL)
            json_object_del(self->inherited, name);
    }
    self->implies_model &= json_object_get(self->inherited, "profile") == NULL;
    return json_object_update(manifest, self->inherited) == 0 || out_of_memory(self);
}

void lambda_inherit__explain(struct lambda_job *self)
{
    char *detail = self->job.detail;
    const char *name, *found = NULL;
    json_t *value;
    if (self->job.status == SLUICE_UNPROCESSABLE) /* it may list all fields */
        return;
    json_object_foreach(self->inherited, name, value)
    {
        const bool is_set = json_is_true(value) || json_integer_value(value) != 0 || json_array_size(value) > 0 ||
                            strcmp(name, "permissions") == 0 || strcmp(name, "profile") == 0;
        if (is_set && strstr(detail, name) != NULL)
            found = name;
    }
    const size_t used = strlen(detail);
    if (found != NULL)
        (void)snprintf(detail + used, sizeof(self->job.detail) - used,
                       "; an upload keeps %s from the previous version, unless you give --reset %s (\"%s\": null)",
                       found, found, found);
}
