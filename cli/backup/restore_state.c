/* The state of lambdas in a restore: the objects of RUN_STATE_POOL, written as new versions. */
#include <stdlib.h>
#include <string.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/lambda/run.h"

static int call(const struct cli_common *common, struct http_request *request)
{
    struct http_answer answer = {0};
    request->repeatable = true;
    int code = http_call(common, request, &answer);
    bool expected = request->quiet[0] != 0 && answer.status == request->quiet[0];
    http_answer_free(&answer);
    return expected ? CLI_OK : code;
}

static int create_pool(const struct cli_common *common)
{
    json_t *root = NULL;
    int code = http_get_json(common, "/v1/pools/%2F", NULL, &root);
    if (code != CLI_OK)
        return code;
    json_t *policy =
        json_pack("{s:i, s:O, s:s, s:{s:i}}", "shards", (int)RUN_STATE_SHARDS, "replicas",
                  json_object_get(root, "replicas"), "affinity", RUN_STATE_AFFINITY, "retention", "count", 1);
    char *text = cli_must(json_dumps(cli_must(policy), JSON_COMPACT));
    struct http_request request = {.method = "PUT", .path = "/v1/pools/" RUN_STATE_POOL, .what = RUN_STATE_POOL};
    http_add_json(common, &request, text);
    code = call(common, &request);
    free(text);
    json_decref(policy);
    json_decref(root);
    return code;
}

/* `entry` NULL: deletes the key. */
static int write_name(const struct cli_common *common, const char *key, const json_t *entry, bool keeps)
{
    struct bytes path = {0};
    const json_t *value = json_array_get(entry, 1);
    cli_key_path(&path, "/v1/objects/", key);
    struct http_request request = {.method = entry == NULL ? "DELETE" : "PUT",
                                   .path = cli_text(&path),
                                   .what = key,
                                   .body = json_string_value(value),
                                   .body_size = json_string_length(value),
                                   .quiet = {entry == NULL ? 404 : 412}};
    if (entry != NULL)
        http_add(common, &request, "Content-Type", json_string_value(json_array_get(entry, 0)));
    if (keeps)
        http_add(common, &request, "If-None-Match", "*");
    int code = call(common, &request);
    bytes_free(&path);
    return code;
}

/* An earlier restore of the same chain may have brought names that were removed later. */
static int delete_others(const struct cli_common *common, const json_t *state)
{
    struct restore_listing names = {.store = common, .query = "prefix=" RUN_STATE_POOL "/"};
    for (const json_t *object; (object = restore_listing_next(&names)) != NULL;)
        if (json_object_get(state, backup_text(object, "key")) == NULL)
            names.code = write_name(common, backup_text(object, "key"), NULL, false);
    json_decref(names.page);
    return names.code;
}

int restore_state(const struct cli_common *common, json_t *state, bool keeps)
{
    const char *key;
    json_t *entry;
    int code = keeps ? CLI_OK : delete_others(common, state);
    if (code == CLI_OK && json_object_size(state) > 0)
        code = create_pool(common);
    json_object_foreach(state, key, entry)
    {
        if (code == CLI_OK)
            code = write_name(common, key, entry, keeps);
    }
    return code;
}
