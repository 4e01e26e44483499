#include "cli/backup/backup_site.h"

#include <string.h>

#include "cli/common/http.h"

#define TOKEN_PREFIX "_sluice/tokens/"

json_t *backup_site_list(const json_t *begin, const char *name)
{
    return json_object_get(json_object_get(json_object_get(begin, "content"), "site"), name);
}

json_t *backup_site_find(const json_t *list, const char *member, const json_t *like)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_object_get(json_array_get(list, i), member), json_object_get(like, member)))
            return json_array_get(list, i);
    return NULL;
}

/* Gives an empty object for 404, as from a release without that feature. NULL: it has failed, which is not reported if
 * the token lacks the role for an optional part. Any other failure sets `*failed`, unless that is NULL. */
static json_t *get(const struct cli_common *common, const char *path, const char *what, bool required, bool *failed)
{
    struct http_answer answer = {0};
    struct http_request request = {.method = "GET", .path = path, .what = what, .quiet = {404, required ? 0 : 403}};
    const int code = http_call(common, &request, &answer);
    json_t *document = code == CLI_OK ? http_json(common, &answer) : answer.status == 404 ? json_object() : NULL;
    if (document == NULL && !required && answer.status != 403)
        cli_complain(common, "the backup continues without its list of %s", what);
    if (document == NULL && answer.status != 403 && failed != NULL)
        *failed = true;
    http_answer_free(&answer);
    return document;
}

static json_t *get_list(const struct cli_common *common, const char *path, bool required, bool *failed)
{
    const char *name = strrchr(path, '/') + 1;
    json_auto_t *document = get(common, path, name, required, failed);
    json_t *list = json_object_get(document, name);
    return document == NULL ? NULL : list != NULL ? json_incref(list) : json_array();
}

static bool add_token(const struct cli_common *common, const char *key, bool with_record, json_t *tokens)
{
    const char *id = key + strnlen(key, strlen(TOKEN_PREFIX));
    struct bytes path = {0};
    if (id[strspn(id, "0123456789abcdef")] != '\0')
        return true; /* the key that signs tickets stays in the cluster */
    cli_key_path(&path, "/v1/objects/", key);
    json_auto_t *record = with_record ? get(common, cli_text(&path), "tokens", true, NULL) : NULL;
    bytes_free(&path);
    if (!with_record || json_object_size(record) > 0)
        json_array_append_new(tokens, cli_must(json_pack("{s:s, s:O*}", "id", id, "record", record)));
    return !with_record || record != NULL;
}

static json_t *read_tokens(const struct cli_common *common, bool with_records)
{
    json_auto_t *tokens = cli_must(json_array()), *page = NULL;
    do {
        struct bytes path = {0};
        cli_must_status(bytes_printf(&path, "/v1/objects?prefix=" TOKEN_PREFIX "&limit=10000"));
        cli_query(&path, "cursor", json_string_value(json_object_get(page, "cursor")));
        json_decref(page);
        page = get(common, cli_text(&path), "tokens", with_records, NULL);
        bytes_free(&path);
        const json_t *objects = json_object_get(page, "objects");
        for (size_t i = 0; i < json_array_size(objects); i++)
            if (!add_token(common, backup_text(json_array_get(objects, i), "key"), with_records, tokens))
                return NULL;
    } while (json_is_string(json_object_get(page, "cursor")));
    if (page == NULL)
        return NULL;
    return with_records ? json_incref(tokens) : json_integer((json_int_t)json_array_size(tokens));
}

static json_t *read_mirrors(const struct cli_common *common, bool whole)
{
    json_t *mirrors = get_list(common, "/v1/mirrors", whole, NULL);
    for (size_t i = 0; !whole && i < json_array_size(mirrors); i++)
        json_array_set_new(mirrors, i,
                           cli_must(json_pack("{s:s}", "name", backup_text(json_array_get(mirrors, i), "name"))));
    return mirrors;
}

static json_t *read_waiting(const struct cli_common *common)
{
    json_auto_t *lambdas = get_list(common, "/v1/lambdas", false, NULL);
    json_t *waiting = lambdas != NULL ? cli_must(json_array()) : NULL;
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i);
        const json_int_t queued = json_integer_value(json_object_get(lambda, "queued"));
        const bool stopped = strcmp(backup_text(lambda, "state"), "active") != 0 &&
                             json_array_size(json_object_get(lambda, "watches")) > 0;
        if (queued > 0 || stopped)
            json_array_append_new(waiting,
                                  json_pack("{s:s, s:I}", "name", backup_text(lambda, "name"), "queued", queued));
    }
    return waiting;
}

int backup_site_read(const struct cli_common *common, struct backup_site_wanted wanted, json_t **out, bool *incomplete)
{
    json_t *tokens = read_tokens(common, wanted.tokens), *mirrors = read_mirrors(common, wanted.mirrors);
    *out =
        cli_must(json_pack("{s:o*, s:o*, s:o*, s:o*, s:o*}", "holds", get_list(common, "/v1/holds", false, incomplete),
                           "quotas", get_list(common, "/v1/quotas", false, incomplete), "mirrors", mirrors, "tokens",
                           tokens, "waiting", wanted.lambdas ? read_waiting(common) : NULL));
    return (wanted.tokens && tokens == NULL) || (wanted.mirrors && mirrors == NULL) ? CLI_ERROR : CLI_OK;
}
