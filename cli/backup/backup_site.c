#include "cli/backup/backup_site.h"

#include <string.h>

#include "cli/common/http.h"

json_t *backup_site_list(const json_t *begin, const char *name)
{
    return json_object_get(json_object_get(json_object_get(begin, "content"), INVENTORY_MEMBER), name);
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

static json_t *get_list(const struct cli_common *common, const char *name, bool required, bool *failed)
{
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/%s", name));
    json_auto_t *document = get(common, cli_text(&path), name, required, failed);
    json_t *list = json_object_get(document, name);
    bytes_free(&path);
    return document == NULL ? NULL : list != NULL ? json_incref(list) : json_array();
}

static bool add_token(const struct cli_common *common, const char *key, bool with_record, json_t *tokens)
{
    struct bytes path = {0};
    if (!inventory_is_token(key, strlen(key)))
        return true;
    cli_key_path(&path, "/v1/objects/", key);
    json_auto_t *record = with_record ? get(common, cli_text(&path), "tokens", true, NULL) : NULL;
    bytes_free(&path);
    if ((!with_record || json_object_size(record) > 0) && !inventory_append_token(tokens, key, strlen(key), record))
        cli_must(NULL);
    return !with_record || record != NULL;
}

static json_t *get_tokens(const struct cli_common *common, bool with_records)
{
    json_auto_t *tokens = cli_must(json_array()), *page = NULL;
    do {
        struct bytes path = {0};
        cli_must_status(bytes_printf(&path, "/v1/objects?prefix=" INVENTORY_TOKEN_PREFIX "&limit=10000"));
        cli_query(&path, "cursor", json_string_value(json_object_get(page, "cursor")));
        json_decref(page);
        page = get(common, cli_text(&path), "tokens", with_records, NULL);
        bytes_free(&path);
        const json_t *objects = json_object_get(page, "objects");
        for (size_t i = 0; i < json_array_size(objects); i++)
            if (!add_token(common, backup_text(json_array_get(objects, i), "key"), with_records, tokens))
                return NULL;
    } while (json_is_string(json_object_get(page, "cursor")));
    return page != NULL ? json_incref(tokens) : NULL;
}

int backup_site_read(const struct cli_common *common, struct inventory_wanted wanted, json_t **out, bool *incomplete)
{
    int code = CLI_OK;
    *out = cli_must(json_object());
    for (enum inventory_list list = 0; list < INVENTORY_LISTS; list++) {
        const enum inventory_need need = inventory_need(list, wanted);
        const bool requested = need == INVENTORY_REQUESTED;
        if (need == INVENTORY_UNWANTED)
            continue;
        json_auto_t *items = list == INVENTORY_TOKENS ? get_tokens(common, requested)
                                                      : get_list(common, inventory_name(list), requested,
                                                                 need == INVENTORY_NEEDED ? incomplete : NULL);
        if (items != NULL && !inventory_add(*out, list, wanted, items))
            cli_must(NULL);
        if (items == NULL && requested)
            code = CLI_ERROR;
    }
    return code;
}
