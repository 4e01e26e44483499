#include <string.h>

#include "client/lambda/lambda_inherit__.h"
#include "client/lambda/lambda_settings__.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/options/placement.h"

const struct map_lambda *lambda_job__replaced(const struct lambda_job *self)
{
    const struct map_lambda *renamed = map_lambda_find(self->job.client->map, self->renamed_from);
    return renamed != NULL ? renamed : map_lambda_find(self->job.client->map, self->job.name);
}

/* As a manifest's "enabled": a lambda that an operator has paused still counts. */
static bool runs_alone(const struct map_lambda *lambda)
{
    return lambda->enabled || lambda->watch_count > 0;
}

static json_t *time_json(uint64_t ns)
{
    return ns == 0 ? NULL : json_sprintf("%llu", (unsigned long long)ns);
}

/* An upload without "from" continues a backfill, so it does not differ in that. */
static json_t *current_settings(const struct lambda_job *self)
{
    const struct map_lambda *lambda = lambda_job__replaced(self);
    if (lambda == NULL)
        return NULL;
    const struct map_background *background = map_background_last(&lambda->background);
    const bool same_kind = self->replaces == (background->replace.phase != REPLACE_NONE);
    const struct withdrawn_range range = same_kind ? backfill_shown_range(background) : (struct withdrawn_range){0};
    const uint64_t from = self->to_ns != 0 ? range.from : lambda->from_ns;
    const bool lowered = !self->replaces && range.to == background->started_ns && self->to_ns > range.to;
    const uint64_t to = lowered ? self->to_ns : range.to;
    json_auto_t *settings =
        json_pack("{s:s, s:o, s:s, s:s, s:s, s:b, s:s*, s:O*, s:o*, s:o*}", "sha256", lambda->sha256, "config",
                  lambda__config_json(lambda), "placement", lambda->placement, "isolation", lambda->isolation, "order",
                  map_lambda_order(lambda), "enabled", runs_alone(lambda), "signature", lambda->signature,
                  "permissions", lambda->permissions, "from", time_json(self->from_ns != 0 ? from : 0), "to",
                  time_json(self->to_ns != 0 ? to : 0));
    if (self->replaces && same_kind && json_object_set_new(settings, "replace", json_true()) != 0)
        return NULL;
    return lambda_options_show(&lambda->options, settings) ? json_incref(settings) : NULL;
}

static const char *text_or(const char *text, const json_t *current, const char *name)
{
    return text[0] != '\0' ? text : json_string_value(json_object_get(current, name));
}

static json_t *new_settings(const struct lambda_job *self, const json_t *current)
{
    const struct map_lambda *replaced = lambda_job__replaced(self);
    const char *placement =
        self->placement[0] == '\0' && self->share == 0
            ? lambda_default_placement(self->job.client->map, replaced != NULL ? replaced->name : "")
            : self->placement;
    json_auto_t *settings = json_pack(
        "{s:s, s:o, s:s*, s:s*, s:s*, s:b, s:s*, s:O*, s:o*, s:o*}", "sha256", self->sha256, "config",
        json_loads(json_string_value(self->config), 0, NULL), "placement", text_or(placement, current, "placement"),
        "isolation", text_or(self->isolation, current, "isolation"), "order", text_or(self->order, current, "order"),
        "enabled", !self->idle, "signature", self->signature[0] != '\0' ? self->signature : NULL, "permissions",
        self->permissions, "from", time_json(self->from_ns), "to", time_json(self->to_ns));
    if (self->replaces && json_object_set_new(settings, "replace", json_true()) != 0)
        return NULL;
    return lambda_options_show(&self->options, settings) ? json_incref(settings) : NULL;
}

bool lambda_settings__unchanged(const struct lambda_job *self)
{
    json_auto_t *current = current_settings(self), *settings = new_settings(self, current);
    return json_equal(current, settings);
}

static json_t *all_watches(const struct map_lambda *lambda)
{
    json_auto_t *watches = json_array();
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (json_array_append_new(watches, json_pack("{s:i, s:s}", "kind", lambda->watches[i].kind, "pattern",
                                                     lambda->watches[i].pattern)) != 0)
            return NULL;
    return json_incref(watches);
}

void lambda_settings__respond(struct lambda_job *self)
{
    json_auto_t *current = lambda_job__replaced(self) != NULL ? current_settings(self) : json_null();
    job__answer_document(&self->job, json_pack("{s:s, s:o, s:O, s:o, s:O*, s:O*}", "name", self->job.name, "settings",
                                               new_settings(self, current), "current", current, "registrations",
                                               self->watches != NULL ? json_incref(self->watches)
                                               : self->unchecked     ? json_array()
                                                                     : all_watches(lambda_job__replaced(self)),
                                               "warning", self->warning, "drops", self->drops));
}

bool lambda_settings__patch(json_t *manifest, const struct map_lambda *lambda, json_t *patch)
{
    const char *name;
    json_t *value;
    if (strcmp(lambda->isolation, "inprocess") == 0) /* an option that needs a sandbox then gets one */
        json_object_del(manifest, "isolation");
    bool good = json_object_set(manifest, "enabled", json_boolean(runs_alone(lambda))) == 0;
    json_object_foreach(patch, name, value)
    {
        if (strcmp(name, "permissions") == 0)
            good = good && lambda_inherit__permissions(value, lambda->permissions);
        /* A null with an unknown name stays, so that the manifest is refused. */
        if (json_is_null(value) && json_object_get(manifest, name) != NULL)
            json_object_del(manifest, name);
        else
            good = good && json_object_set(manifest, name, value) == 0;
    }
    if (json_is_null(json_object_get(patch, "placement"))) /* that of a new lambda */
        good = good && json_object_set_new(manifest, "placement", json_string("auto")) == 0;
    if (json_is_null(json_object_get(patch, "isolation")))
        good = good && json_object_set_new(manifest, "isolation", json_string("process")) == 0;
    return good;
}
