/* Installs the lambdas of a backup by uploading them, so that the target checks them as it checks any upload. They
 * start with the next write: restored versions are not events. */
#include <stdlib.h>
#include <string.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "cli/lambda/bundle.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/map.h"

struct installer {
    const struct cli_common *common;
    const struct backup_lambdas *backup;
    json_t *here;   /* the target's answer to GET /v1/lambdas */
    json_t *stored; /* the keys of the wheels' chunks that have been written */
    int code;       /* of the first failure */
};

static bool call(struct installer *self, struct http_request *request)
{
    struct http_answer answer = {0};
    int code = http_call(self->common, request, &answer);
    http_answer_free(&answer);
    if (self->code == CLI_OK)
        self->code = code;
    return code == CLI_OK;
}

/* `json` may be NULL. */
static bool ask(struct installer *self, const char *method, const char *route, const char *name, const char *action,
                const char *json)
{
    struct bytes path = {0};
    cli_key_path(&path, route, name);
    cli_must_status(bytes_printf(&path, "%s", action));
    struct http_request request = {.method = method, .path = cli_text(&path), .what = name, .repeatable = true};
    if (json != NULL)
        http_add_json(self->common, &request, json);
    bool good = call(self, &request);
    bytes_free(&path);
    return good;
}

static bool refresh(struct installer *self)
{
    json_decref(self->here);
    int code = http_get_json(self->common, "/v1/lambdas", NULL, &self->here);
    if (self->code == CLI_OK)
        self->code = code;
    return code == CLI_OK;
}

static json_t *named(const json_t *list, const char *name)
{
    json_t *item;
    size_t i;
    json_array_foreach(list, i, item)
    {
        if (strcmp(backup_text(item, "name"), name) == 0)
            return item;
    }
    return NULL;
}

static json_t *installed(const struct installer *self, const json_t *lambda)
{
    return named(json_object_get(self->here, "lambdas"), backup_text(lambda, "name"));
}

static bool flag(const json_t *lambda, const char *name)
{
    return json_is_true(json_object_get(lambda, name));
}

/* --- Lambdas --- */

static bool same_text(const json_t *lambda, const json_t *other, const char *name)
{
    return strcmp(backup_text(lambda, name), backup_text(other, name)) == 0;
}

static struct lambda_options options_of(const json_t *lambda)
{
    struct lambda_options options = {.deletes = 1}; /* unless it names the option */
    (void)lambda_options_read(&options, lambda, NULL, 0);
    return options;
}

static bool same_options(const json_t *lambda, const json_t *other)
{
    struct lambda_options left = options_of(lambda), right = options_of(other);
    return memcmp(&left, &right, sizeof(left)) == 0;
}

/* What a stage takes from the lambda that it is made of. */
static bool same_code(const json_t *lambda, const json_t *other)
{
    return same_text(lambda, other, "sha256") && same_text(lambda, other, "placement") &&
           same_text(lambda, other, "isolation") && same_text(lambda, other, "order") && same_options(lambda, other) &&
           permissions_equal(json_object_get(lambda, "permissions"), json_object_get(other, "permissions"));
}

static bool same_config(const json_t *lambda, const json_t *status)
{
    json_t *config = json_loads(backup_text(lambda, "config"), 0, NULL);
    bool same = json_equal(config, json_object_get(status, "config"));
    json_decref(config);
    return same;
}

bool restore_lambda_matches(const json_t *lambda, const json_t *status)
{
    bool for_graphs =
        json_array_size(json_object_get(status, "watches")) == 0 && json_object_get(status, "deltas") == NULL;
    /* The state of a lambda is filed under its identity. Backups of earlier releases have neither. */
    bool same_identity = json_object_get(lambda, "identity") == NULL || same_text(lambda, status, "identity");
    return same_identity && same_code(lambda, status) && same_config(lambda, status) &&
           for_graphs == flag(lambda, "for_graphs");
}

static json_t *manifest_of(const json_t *lambda, const char *name, bool for_graphs)
{
    json_int_t share = json_integer_value(json_object_get(lambda, "share"));
    json_t *manifest = cli_must(json_pack(
        "{s:s, s:o*, s:s, s:O*, s:O*}", "name", name, "config", json_loads(backup_text(lambda, "config"), 0, NULL),
        "isolation", backup_text(lambda, "isolation"), "signature", json_object_get(lambda, "signature"), "permissions",
        json_object_get(lambda, "permissions")));
    struct lambda_options options = options_of(lambda);
    if (!lambda_options_write(&options, false, manifest))
        cli_must(NULL);
    if (json_object_set(manifest, LAMBDA_DELETES, json_object_get(lambda, LAMBDA_DELETES)) != 0)
        json_object_del(manifest, LAMBDA_DELETES); /* the store does not know the option */
    if (share != 0) {
        json_object_set_new(manifest, "canary", json_real((double)share / MAP_SHARE_WHOLE));
        return manifest;
    }
    json_object_set(manifest, "placement", json_object_get(lambda, "placement"));
    json_object_set(manifest, "order", json_object_get(lambda, "order"));
    json_object_set_new(manifest, "enabled", json_boolean(!for_graphs));
    if (json_object_get(lambda, "identity") != NULL && json_object_get(lambda, "image") == NULL)
        json_object_set(manifest, "identity", json_object_get(lambda, "identity"));
    if (json_object_get(manifest, "identity") != NULL)
        json_object_set(manifest, "first_name", json_object_get(lambda, "first_name"));
    (void)cli_must(stages_copy_learned(manifest, lambda) ? manifest : NULL);
    if (!for_graphs)
        json_object_set(manifest, "backfilled", json_object_get(lambda, "backfilled"));
    return manifest;
}

static bool store_wheels(struct installer *self, const json_t *lambda)
{
    const char *key;
    json_t *wheel;
    int code = CLI_OK;
    json_object_foreach(json_object_get(self->backup->needs, backup_text(lambda, "sha256")), key, wheel)
    {
        struct bytes chunk = {0};
        if (code != CLI_OK || json_object_get(self->backup->wheels, key) == NULL ||
            json_object_get(self->stored, key) != NULL)
            continue;
        if (json_object_size(self->stored) == 0)
            code = cli_wheels_pool(self->common);
        if (code == CLI_OK)
            code = backup_lambdas_chunk(self->common, self->backup, key, &chunk)
                       ? cli_wheels_put(self->common, key, chunk.data, chunk.size)
                       : CLI_ERROR;
        bytes_free(&chunk);
        if (code == CLI_OK)
            json_object_set_new(self->stored, key, json_true());
    }
    if (self->code == CLI_OK)
        self->code = code;
    return code == CLI_OK;
}

static bool upload(struct installer *self, const json_t *lambda, const char *name, bool for_graphs)
{
    const json_t *file = json_object_get(self->backup->files, backup_text(lambda, "sha256"));
    if (file == NULL)
        return false; /* backup_lambdas_complete has reported it */
    if (!store_wheels(self, lambda))
        return false;
    json_t *manifest = manifest_of(lambda, name, for_graphs);
    if (json_object_get(manifest, "canary") != NULL || named(json_object_get(self->here, "lambdas"), name) != NULL)
        json_object_set_new(manifest, "inherit", json_false());
    if (bundle_is(json_string_value(file), json_string_length(file)))
        json_object_set_new(manifest, "bundle_defaults", json_false());
    char *text = cli_must(json_dumps(manifest, JSON_COMPACT));
    struct http_request request = {.method = "POST", .path = "/v1/lambdas", .what = name};
    request.mime = cli_must(curl_mime_init(http_handle()));
    curl_mimepart *first = cli_must(curl_mime_addpart(request.mime)),
                  *second = cli_must(curl_mime_addpart(request.mime));
    if (curl_mime_name(first, "manifest") != CURLE_OK || curl_mime_data(first, text, strlen(text)) != CURLE_OK ||
        curl_mime_name(second, "file") != CURLE_OK || curl_mime_filename(second, name) != CURLE_OK ||
        curl_mime_data(second, json_string_value(file), json_string_length(file)) != CURLE_OK)
        cli_must(NULL);
    bool good = call(self, &request);
    free(text);
    json_decref(manifest);
    return good;
}

static void set_enabled(struct installer *self, const json_t *lambda, bool enabled_now)
{
    const bool has_events = json_object_get(self->backup->waiting, backup_text(lambda, "name")) != NULL;
    if (!flag(lambda, "for_graphs") && enabled_now != (flag(lambda, "enabled") && !has_events))
        (void)ask(self, "POST", "/v1/lambdas/", backup_text(lambda, "name"), enabled_now ? "/disable" : "/enable",
                  NULL);
}

static void install_lambda(struct installer *self, const json_t *lambda)
{
    const json_t *status = installed(self, lambda), *canary = json_object_get(lambda, "canary");
    const json_t *canary_here = json_object_get(status, "canary");
    const char *name = backup_text(lambda, "name");
    bool there = restore_lambda_matches(lambda, status);
    if (!there && !upload(self, lambda, name, flag(lambda, "for_graphs")))
        return;
    if (canary != NULL && !(same_text(canary, canary_here, "sha256") && same_options(canary, canary_here) &&
                            same_config(canary, canary_here)))
        (void)upload(self, canary, name, false);
    set_enabled(self, lambda, !there || flag(status, "enabled"));
}

/* --- Graphs --- */

/* The stages of a graph, as a new array. NULL after a notice: a stage was removed together with its lambda. */
static json_t *stages_of(const struct installer *self, const json_t *graph)
{
    json_t *document = json_loads(backup_text(graph, "document"), 0, NULL), *stages = cli_must(json_array()), *vertex;
    size_t i;
    json_array_foreach(json_object_get(document, "vertices"), i, vertex)
    {
        struct bytes name = {0};
        cli_must_status(bytes_printf(&name, "%s.%s", backup_text(graph, "name"), backup_text(vertex, "name")));
        json_t *stage = named(backup_lambdas_list(self->backup, "lambdas"), cli_text(&name));
        bytes_free(&name);
        if (backup_text(vertex, "lambda")[0] == '\0' || json_array_append(stages, stage) == 0)
            continue;
        cli_complain(self->common, "graph %s is left out: its lambda %s had been removed", backup_text(graph, "name"),
                     backup_text(vertex, "lambda"));
        json_decref(stages);
        stages = NULL;
        break;
    }
    json_decref(document);
    return stages;
}

static bool apply_graph(struct installer *self, const json_t *graph, const json_t *stages)
{
    const char *name = backup_text(graph, "name");
    json_t *document = cli_must(json_loads(backup_text(graph, "document"), 0, NULL));
    json_t *identities = cli_must(json_object()), *stage;
    json_auto_t *pinned = cli_must(json_object());
    json_auto_t *outputs = cli_must(json_object());
    size_t i;
    json_array_foreach(stages, i, stage)
    {
        const char *vertex = backup_text(stage, "name") + strlen(name) + 1;
        json_t *backfilled = json_object_get(stage, "backfilled");
        if (json_object_get(stage, "identity") != NULL)
            json_object_set(identities, vertex, json_object_get(stage, "identity"));
        if (json_object_get(backfilled, "pins") != NULL)
            json_object_set(pinned, vertex, backfilled);
        json_auto_t *learned = json_object();
        (void)cli_must(stages_copy_learned(learned, stage) ? learned : NULL);
        if (json_object_size(learned) > 0)
            json_object_set(outputs, vertex, learned);
    }
    if (json_object_size(outputs) > 0)
        json_object_set(document, STAGES_OUTPUTS, outputs);
    if (json_object_size(pinned) > 0)
        json_object_set(document, "backfilled", pinned);
    if (json_object_size(identities) > 0)
        json_object_set(document, "identities", identities);
    char *text = cli_must(json_dumps(document, JSON_COMPACT));
    bool good = ask(self, "PUT", "/v1/graphs/", name, "", text);
    free(text);
    json_decref(identities);
    json_decref(document);
    return good;
}

/* The stage without what vertices override: each such member comes from a stage whose vertex does not name it. */
static json_t *image_of(const json_t *graph, const json_t *stages, const json_t *stage)
{
    json_t *document = json_loads(backup_text(graph, "document"), 0, NULL);
    json_t *image = cli_must(json_deep_copy(stage)), *other;
    size_t i;
    json_array_foreach(stages, i, other)
    {
        const json_t *vertex = named(json_object_get(document, "vertices"),
                                     backup_text(other, "name") + strlen(backup_text(graph, "name")) + 1);
        for (size_t k = 0; same_text(stage, other, "image") && k <= LAMBDA_OPTION_COUNT; k++) {
            const char *name = k < LAMBDA_OPTION_COUNT ? lambda_option_table[k].name : "order";
            if (json_object_get(vertex, name) == NULL &&
                json_object_set(image, name, json_object_get(other, name)) != 0)
                json_object_del(image, name); /* it has the default */
        }
    }
    json_decref(document);
    return image;
}

/* A stage keeps the file that its lambda had when the graph was applied, so that file is uploaded first. */
static void install_graph(struct installer *self, const json_t *graph)
{
    json_t *stages = stages_of(self, graph), *stage;
    size_t i;
    bool good = stages != NULL && refresh(self), there = json_array_size(stages) > 0;
    json_array_foreach(stages, i, stage) there = there && restore_lambda_matches(stage, installed(self, stage));
    json_array_foreach(stages, i, stage)
    {
        const char *image = backup_text(stage, "image");
        const json_t *lambda = named(backup_lambdas_list(self->backup, "lambdas"), image);
        json_t *wanted = image_of(graph, stages, stage);
        bool needed = good && !there && !same_code(wanted, named(json_object_get(self->here, "lambdas"), image));
        if (needed && same_code(wanted, lambda))
            good = upload(self, lambda, image, flag(lambda, "for_graphs")) && refresh(self);
        else if (needed)
            good = upload(self, wanted, image, true) && refresh(self);
        json_decref(wanted);
    }
    if (good && !there)
        good = apply_graph(self, graph, stages) && refresh(self);
    json_array_foreach(stages, i, stage)
    {
        if (good)
            set_enabled(self, stage, flag(installed(self, stage), "enabled"));
    }
    json_decref(stages);
}

/* --- All of it --- */

static void install_key(struct installer *self, const json_t *key)
{
    char *text = cli_must(json_dumps(key, JSON_COMPACT));
    (void)ask(self, "PUT", "/v1/lambda-keys/", backup_text(key, "name"), "", text);
    free(text);
}

int restore_replacing(const struct cli_common *common, const struct backup_lambdas *backup)
{
    struct installer self = {.common = common, .backup = backup};
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i), *list = json_object_get(lambda, "replacing");
        for (size_t k = 0; k < json_array_size(list); k++) {
            char *text = cli_must(json_dumps(json_array_get(list, k), JSON_COMPACT));
            (void)ask(&self, "PATCH", "/v1/lambdas/", backup_text(lambda, "name"), "", text);
            free(text);
        }
    }
    return self.code;
}

/* The original store, and one that its image has filled, have a parked event under its first key. */
static bool has_original(const struct cli_common *common, const json_t *source)
{
    const char *key = json_string_value(json_array_get(source, 0));
    const long long time = json_integer_value(json_array_get(source, 1));
    struct http_answer answer = {0};
    struct bytes path = {0};
    cli_key_path(&path, "/v1/history/", key);
    cli_must_status(bytes_printf(&path, "?from=%lld&to=%lld", time, time));
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = key, .quiet = {404, 410}};
    json_auto_t *page = http_call(common, &request, &answer) == CLI_OK ? http_json(common, &answer) : NULL;
    http_answer_free(&answer);
    bytes_free(&path);
    return json_array_size(json_object_get(page, "versions")) > 0;
}

int restore_definitions(const struct cli_common *common, const struct backup_lambdas *backup)
{
    struct installer self = {.common = common, .backup = backup, .stored = cli_must(json_object())};
    const char *key;
    json_t *item;
    size_t i;
    json_array_foreach(backup_lambdas_list(backup, "keys"), i, item) install_key(&self, item);
    if (self.code != CLI_OK) {
        json_decref(self.stored);
        return self.code;
    }
    json_array_foreach(backup_lambdas_list(backup, "graphs"), i, item) install_graph(&self, item);
    bool reachable = refresh(&self);
    json_array_foreach(backup_lambdas_list(backup, "lambdas"), i, item)
    {
        if (reachable && json_object_get(item, "image") == NULL)
            install_lambda(&self, item);
    }
    json_object_foreach(backup->parked, key, item)
    {
        if (reachable && !has_original(common, json_object_get(backup->sources, key)))
            (void)ask(&self, "PUT", "/v1/objects/", key, "", json_string_value(item));
    }
    json_decref(self.here);
    json_decref(self.stored);
    return backup_lambdas_complete(common, backup, "the backup") ? self.code : CLI_ERROR;
}
