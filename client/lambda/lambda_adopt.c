/* Uploads of a file that the store has already: with another configuration, as a graph's stage, or to roll back. */
#include <stdlib.h>
#include <string.h>

#include "client/admin/deploy.h"
#include "client/grants__.h"
#include "client/lambda/lambda_settings__.h"
#include "protocol/lambda/deletes.h"
#include "protocol/map/rename.h"
#include "protocol/text/bom.h"

static void fetched(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct lambda_job *self = LIST__OF(image, struct lambda_job, image);
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->made_of);
    bool gone = failed != NULL && failed->status == SLUICE_CONFLICT;
    if (gone && self->reconfig != NULL && !self->beside) { /* retention has dropped it: see keep_both */
        self->beside = true;
        if (!image__fetch(&self->image, &self->job, self->made_of, 0, fetched))
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    self->file = file;
    self->file_size = size;
    if (!lambda_job__hash_file(self))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
    else if (self->beside && (lambda == NULL || strcmp(self->sha256, lambda->sha256) != 0))
        job__fail(&self->job, SLUICE_CONFLICT, "the file of that lambda is not kept any more; upload it again");
    else
        lambda_job__validate(self);
}

/* With the version whose file it is for; NULL: there is none before this one, or no memory. */
static json_t *adopted_manifest(const struct lambda_job *self, const struct map_lambda *lambda, uint64_t *version)
{
    *version = lambda->version;
    if (self->reconfig != NULL) {
        const char *config = self->patch != NULL ? lambda->config : self->reconfig;
        json_t *same =
            json_pack("{s:o, s:s, s:s, s:s*, s:s*, s:O*}", "config", json_loads(config, 0, NULL), "placement",
                      lambda->placement, "isolation", lambda->isolation, "signature", lambda->signature, "order",
                      map_lambda_order(lambda), "permissions", lambda->permissions);
        if (lambda_options_write(&lambda->options, true, same) &&
            (self->patch == NULL || lambda_settings__patch(same, lambda, self->patch)) &&
            (self->overrides == NULL || json_object_update(same, self->overrides) == 0))
            return same;
        json_decref(same);
        return NULL;
    }
    json_t *before = lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
    *version = (uint64_t)json_integer_value(json_object_get(before, "version"));
    json_t *manifest =
        json_pack("{s:o, s:O, s:O, s:O, s:O*, s:O*, s:O*}", "config",
                  json_loads(before == NULL ? "" : json_string_value(json_object_get(before, "config")), 0, NULL),
                  "placement", json_object_get(before, "placement"), "isolation", json_object_get(before, "isolation"),
                  "enabled", json_object_get(before, "enabled"), "signature", json_object_get(before, "signature"),
                  "order", json_object_get(before, "order"), "permissions", json_object_get(before, "permissions"));
    /* These apply only if `before` is older than the options. */
    struct lambda_options options = {.conventions = lambda->options.conventions, .deletes = 1};
    bool good = lambda_options_read(&options, before, NULL, 0) && lambda_options_write(&options, true, manifest);
    json_decref(before);
    if (good)
        return manifest;
    json_decref(manifest);
    return NULL;
}

static void adopt_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, adopt_go))
        return;
    const struct map_lambda *lambda = grants__lambda(job, self->made_of);
    if (lambda == NULL) {
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
        return;
    }
    if (lambda->image != NULL) {
        job__fail(job, SLUICE_CONFLICT, "it is a stage of a graph; change its configuration there");
        return;
    }
    char words[256];
    if (!self->unnamed && self->patch == NULL &&
        map_upload_admit(job->client->map, self->job.name, false, words, sizeof(words)) != SLUICE_OK) {
        job__fail(job, SLUICE_CONFLICT, words);
        return;
    }
    if (self->reconfig == NULL && lambda->before == NULL) {
        job__fail(job, SLUICE_CONFLICT, "there is no previous version to roll back to");
        return;
    }
    uint64_t version;
    self->made_of_version = lambda->version;
    self->paused = self->patch != NULL && !lambda->enabled && json_object_get(self->patch, "enabled") == NULL;
    json_t *manifest = adopted_manifest(self, lambda, &version);
    char *text = manifest == NULL ? NULL : json_dumps(manifest, JSON_COMPACT);
    json_decref(manifest);
    if (text == NULL)
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
    else if (lambda_job__take_manifest(self, text) && !image__fetch(&self->image, job, lambda->name, version, fetched))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
    free(text);
}

/* Without a configuration it goes back. */
static bool adopt(struct lambda_job *self, const char *image, const char *config)
{
    self->made_of = text__dup(image, strlen(image));
    self->reconfig = config == NULL ? NULL : text__dup(config, strlen(config));
    return self->made_of != NULL && (config == NULL) == (self->reconfig == NULL);
}

void sluice_lambda_configure(struct sluice_client *client, const struct sluice_call *call, const char *name,
                             const char *config_json, sluice_done done, void *arg)
{
    json_error_t where;
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self == NULL)
        return;
    config_json += bom_size(config_json, strlen(config_json));
    json_t *config = json_loads(config_json, JSON_REJECT_DUPLICATES, &where);
    if (!json_is_object(config))
        job__refuse(&self->job, SLUICE_INVALID, "a configuration must be a JSON object: line %d, column %d: %s",
                    where.line, where.column, config == NULL ? where.text : "got another type");
    else if (!adopt(self, name, config_json))
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__later(&self->job, adopt_go);
    json_decref(config);
}

void sluice__lambda_patch(struct sluice_client *client, const struct sluice_call *call, const char *name, json_t *patch,
                          sluice_done done, void *arg)
{
    static const char *const fixed[] = {"name", "object", "canary", "identity", RENAMED_FROM, FIRST_NAME};
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self == NULL)
        return;
    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++)
        if (json_object_get(patch, fixed[i]) != NULL) {
            job__refuse(&self->job, SLUICE_INVALID, "\"%s\" can be given only in an upload", fixed[i]);
            return;
        }
    self->patch = json_incref(patch);
    const size_t of_range = 1U + (json_object_get(patch, "from") != NULL) + (json_object_get(patch, "to") != NULL);
    if (json_is_true(json_object_get(patch, "replace")) && json_object_size(patch) == of_range) {
        if (lambda_job__take_range(self, patch)) /* it needs no new version, so a graph's stage can have it too */
            job__later(&self->job, lambda_job__replace);
    } else if (adopt(self, name, ""))
        job__later(&self->job, adopt_go);
    else
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
}

struct job *lambda__prepare(const struct job *graph, const struct sluice_call *call, const char *image,
                            const char *name, const char *config, json_t *overrides, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(graph->client, call, name, job__nothing, NULL);
    if (self == NULL)
        return NULL;
    json_decref(self->job.grants);
    self->job.grants = json_incref(graph->grants);
    self->unnamed = true;
    self->overrides = json_incref(overrides);
    if (!adopt(self, image, config)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return NULL;
    }
    self->job.done = done;
    self->job.arg = arg;
    job__later(&self->job, adopt_go);
    return &self->job;
}

void lambda_job__roll_back(struct lambda_job *self)
{
    if (adopt(self, self->job.name, NULL))
        job__later(&self->job, adopt_go);
    else
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
}
