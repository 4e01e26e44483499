#include "client/lambda/lambda_bundle__.h"

#include <jansson.h>
#include <string.h>

#include "client/client.h"
#include "client/control__.h"
#include "protocol/lambda/files/bundle.h"

static bool add_defaults(const struct bundle *bundle, json_t *manifest)
{
    const char *name;
    json_t *value;
    json_object_foreach(bundle->manifest, name, value)
    {
        if (bundle_is_upload_field(name) && json_object_get(manifest, name) == NULL &&
            json_object_set(manifest, name, value) != 0)
            return false;
    }
    return true;
}

bool lambda_bundle__complete(struct job *job, const void *file, size_t size, json_t *manifest, bool *implies_model)
{
    char error[BUNDLE_ERROR_BYTES];
    struct bundle bundle;
    const json_t *defaults = json_object_get(manifest, "bundle_defaults");
    if (defaults != NULL && !json_is_boolean(defaults)) {
        job__refuse(job, SLUICE_INVALID, "the manifest's \"bundle_defaults\" must be true or false");
        return false;
    }
    bool wanted = !json_is_false(defaults);
    (void)json_object_del(manifest, "bundle_defaults");
    if (!bundle_is(file, size))
        return true;
    if (!bundle_open(&bundle, file, size, error)) {
        job__refuse(job, SLUICE_UNPROCESSABLE, "%s", error);
        return false;
    }
    /* All teams share the stored wheels, and a hash would be enough to read one. */
    if (job->grants != NULL && bundle.wheel_count > 0) {
        bundle_close(&bundle);
        job__refuse(job, SLUICE_FORBIDDEN,
                    "a bundle with wheels needs the role admin for all keys; copy the packages into the bundle, or "
                    "use an installed environment");
        return false;
    }
    const char *why = bundle_inprocess_error(bundle.python, bundle.libraries);
    bool good = !wanted || add_defaults(&bundle, manifest);
    *implies_model =
        wanted && bundle.python && json_object_get(manifest, "profile") == NULL && bundle_has_packages(&bundle);
    bundle_close(&bundle);
    if (good && why != NULL && json_object_get(manifest, "isolation") == NULL)
        good = json_object_set_new(manifest, "isolation", json_string("process")) == 0;
    const char *isolation = json_string_value(json_object_get(manifest, "isolation"));
    if (!good)
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
    else if (why != NULL && isolation != NULL && strcmp(isolation, "process") != 0)
        job__refuse(job, SLUICE_UNPROCESSABLE, "%s", why);
    else
        return true;
    return false;
}

/* --- The files that lambdas may still load --- */

struct files_job {
    struct job job;
    struct change change;
};

static void files_deinit(struct job *job)
{
    change__deinit(&((struct files_job *)job)->change);
}

static bool add_file(json_t *files, const char *name, json_int_t version)
{
    return version != 0 && json_array_append_new(files, json_pack("[s, I]", name, version)) == 0;
}

static void files_go(struct job *job)
{
    if (change__renew(&((struct files_job *)job)->change, job, files_go))
        return;
    const struct map *map = job->client->map;
    json_t *files = json_array();
    bool good = true;
    for (size_t i = 0; good && i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        json_t *before = lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
        good = add_file(files, lambda->name, (json_int_t)lambda->version) &&
               (lambda->canary == NULL || add_file(files, lambda->name, (json_int_t)lambda->canary->version)) &&
               (lambda->before == NULL ||
                add_file(files, lambda->name, json_integer_value(json_object_get(before, "version"))));
        json_decref(before);
    }
    if (!good)
        json_decref(files);
    job__answer_document(job, good ? files : NULL);
}

void sluice__lambda_files(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg)
{
    struct files_job *self = job__create(client, sizeof(*self), call, done, arg, files_deinit);
    if (self != NULL)
        job__later(&self->job, files_go);
}
