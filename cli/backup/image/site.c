#include "cli/backup/image/site.h"

#include <string.h>

#include "cli/common/http.h"

/* Appends the IDs of the stored tokens. A gateway that allows every request has no /v1/tokens. */
static int list_tokens(const struct restore_site *site, json_t *ids)
{
    struct restore_listing tokens = {.store = site->common, .query = "prefix=" INVENTORY_TOKEN_PREFIX};
    for (const json_t *object; (object = restore_listing_next(&tokens)) != NULL;) {
        const char *key = backup_text(object, "key");
        if (inventory_is_token(key, strlen(key)))
            (void)json_array_append_new(ids, cli_must(json_string(key + strlen(INVENTORY_TOKEN_PREFIX))));
    }
    json_decref(tokens.page);
    return tokens.code;
}

static bool remove_item(const struct restore_site *site, const char *route, const char *name, bool is_prefix)
{
    const long status = restore_site_call(
        site, (struct restore_call){
                  .method = "DELETE", .route = route, .name = name, .is_prefix = is_prefix, .quiet = {404}});
    return status == 200 || status == 404;
}

static int remove_tokens(struct restore_site *site)
{
    json_auto_t *ids = cli_must(json_array());
    int code = list_tokens(site, ids);
    const size_t count = json_array_size(ids);
    for (size_t i = 0; code == CLI_OK && i < count; i++) {
        /* A revocation would need a gateway that manages tokens, and that has read this one already. */
        json_auto_t *no_record = cli_must(json_object());
        const struct restore_call call = {.method = "POST",
                                          .route = "/v1/restore?token_id=",
                                          .name = json_string_value(json_array_get(ids, i)),
                                          .body = no_record};
        code = restore_site_call(site, call) == 200 ? CLI_OK : CLI_ERROR;
    }
    if (count > 0)
        restore_site_omit(site, "%zu stored token%s: --no-tokens", count, restore_plural(count));
    return code;
}

/* Sensors go with their expectations. Those go first, so that no dismissal gets a notice. */
static int remove_inputs(struct restore_site *site)
{
    json_auto_t *expected = NULL, *known = NULL;
    bool good = http_get_json(site->common, "/v1/expectations", NULL, &expected) == CLI_OK &&
                http_get_json(site->common, "/v1/inputs", NULL, &known) == CLI_OK;
    const json_t *expectations = json_object_get(expected, "expectations"), *inputs = json_object_get(known, "inputs");
    for (size_t i = 0; good && i < json_array_size(expectations); i++)
        good = remove_item(site, "/v1/expectations/", backup_text(json_array_get(expectations, i), "prefix"), true);
    for (size_t i = 0; good && i < json_array_size(inputs); i++) {
        const json_t *input = json_array_get(inputs, i);
        good = strcmp(backup_text(input, "kind"), "sensor") == 0 ||
               remove_item(site, "/v1/inputs/", backup_text(input, "name"), false);
    }
    if (json_array_size(expectations) + json_array_size(inputs) > 0)
        restore_site_omit(site, "the inputs and expectations: --no-inputs");
    return good ? CLI_OK : CLI_ERROR;
}

int image_site_remove_unwanted(struct restore_site *site)
{
    const int code = site->no_tokens ? remove_tokens(site) : CLI_OK;
    return code == CLI_OK && site->no_inputs ? remove_inputs(site) : code;
}

static int name_tokens(const struct restore_site *site, size_t *count)
{
    json_auto_t *ids = cli_must(json_array());
    int code = list_tokens(site, ids);
    *count = json_array_size(ids);
    for (size_t i = 0; code == CLI_OK && i < *count; i++) {
        json_auto_t *record = NULL;
        const struct restore_call call = {.method = "GET",
                                          .route = "/v1/objects/" INVENTORY_TOKEN_PREFIX,
                                          .name = json_string_value(json_array_get(ids, i)),
                                          .out = &record};
        if (restore_site_call(site, call) == 200)
            restore_name_token(call.name, record);
        else
            code = CLI_ERROR;
    }
    return code;
}

/* Returns the number of those that this store runs. */
static size_t list_mirrors(struct restore_site *site, const json_t *mirrors)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(mirrors); i++) {
        const char *name = backup_text(json_array_get(mirrors, i), "name");
        if (site->no_mirrors)
            restore_site_omit(site, "the mirror %s: --no-mirrors", name);
        else if (strchr(name, '@') != NULL)
            restore_site_omit(site, "the mirror %s: another cluster runs it; use \"sluice mirror resume\" there", name);
        else
            count++;
    }
    return count;
}

int image_site_report(struct restore_site *site, const json_t *map, bool lambdas)
{
    const json_t *holds = json_object_get(map, "holds");
    const size_t mirrors = list_mirrors(site, json_object_get(map, "mirrors"));
    size_t tokens = 0;
    (void)fflush(stdout);
    const int code = name_tokens(site, &tokens);
    site->hold_count = site->no_holds ? 0 : json_array_size(holds);
    restore_site_summarize(site, json_array_size(json_object_get(map, "quotas")), tokens, mirrors);
    for (size_t i = 0; site->no_holds && i < json_array_size(holds); i++)
        restore_site_omit(site, "the hold %s: --no-holds", backup_text(json_array_get(holds, i), "name"));
    const size_t installed = json_array_size(json_object_get(map, "lambdas"));
    const size_t graphs = json_array_size(json_object_get(map, "graphs"));
    const size_t keys = json_array_size(json_object_get(map, "lambda_keys"));
    if (!lambdas)
        restore_site_omit(site, "any lambdas, graphs and signing keys: --no-lambdas");
    else if (installed + graphs + keys > 0)
        (void)fprintf(stderr, "installed %zu lambdas, %zu graphs and %zu signing keys\n", installed, graphs, keys);
    restore_site_print_omitted(site, true);
    (void)fprintf(stderr, "next: run \"sluice doctor\", start the site's inputs, and make a full backup\n");
    return code;
}
