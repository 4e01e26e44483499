/* The parts of a site that have secrets: stored tokens, and mirrors. */
#include <string.h>

#include "cli/backup/restore_site.h"

/* --- Tokens --- */

static json_t *tokens_by_id(const json_t *begin)
{
    const json_t *list = backup_site_list(begin, "tokens");
    json_t *tokens = cli_must(json_object());
    for (size_t i = 0; i < json_array_size(list); i++)
        json_object_set(tokens, backup_text(json_array_get(list, i), "id"), json_array_get(list, i));
    return tokens;
}

/* An earlier run may have restored tokens that the original revoked before the last backup. */
static int revoke_dropped(const struct restore_site *self, const json_t *begins, json_t *kept)
{
    json_auto_t *done = cli_must(json_copy(kept));
    for (size_t i = 0; i + 1 < json_array_size(begins); i++) {
        const json_t *list = backup_site_list(json_array_get(begins, i), "tokens");
        for (size_t k = 0; k < json_array_size(list); k++) {
            const json_t *token = json_array_get(list, k);
            const struct restore_call call = {
                .method = "DELETE", .route = "/v1/tokens/", .name = backup_text(token, "id"), .quiet = {404, 409}};
            if (json_object_get(done, call.name) != NULL)
                continue;
            const long status = restore_site_call(self, call);
            if (status != 200 && status != 404 && status != 409)
                return CLI_ERROR;
            json_object_set_new(done, call.name, json_true());
        }
    }
    return CLI_OK;
}

/* A token that arrives before its creator counts as revoked. The number of steps is bounded in case of a cycle. */
static const json_t *next_token(json_t *pending)
{
    const json_t *token = json_object_iter_value(json_object_iter(pending));
    for (size_t i = 0; i < json_object_size(pending); i++) {
        const json_t *parent = json_object_get(pending, backup_text(json_object_get(token, "record"), "parent"));
        if (parent == NULL)
            break;
        token = parent;
    }
    return token;
}

void restore_name_token(const char *id, const json_t *record)
{
    const json_t *grants = json_object_get(record, "grants");
    struct bytes line = {0};
    cli_must_status(bytes_printf(&line, "restored the token %s (%s):", id, backup_text(record, "subject")));
    for (size_t i = 0; i < json_array_size(grants); i++)
        cli_must_status(bytes_printf(&line, " %s", json_string_value(json_array_get(grants, i)) ?: "?"));
    cli_must_status(bytes_printf(&line, "\n"));
    cli_print_text(stderr, (const char *)line.data, line.size);
    bytes_free(&line);
}

int restore_tokens(struct restore_site *self, const json_t *begins, size_t *count)
{
    json_auto_t *pending = tokens_by_id(restore_last(begins));
    const char *why = self->no_tokens ? "--no-tokens" : NULL;
    const json_t *tokens = backup_site_list(restore_last(begins), "tokens");
    if (json_integer_value(tokens) > 0)
        restore_site_omit(self, "%lld stored token%s: the backup was made without them", json_integer_value(tokens),
                          restore_plural((size_t)json_integer_value(tokens)));
    int code = json_is_array(tokens) && why == NULL ? revoke_dropped(self, begins, pending) : CLI_OK;
    while (why == NULL && json_object_size(pending) > 0) {
        const json_t *token = next_token(pending);
        json_auto_t *response = NULL;
        const struct restore_call call = {.method = "POST",
                                          .route = "/v1/restore?token_id=",
                                          .name = backup_text(token, "id"),
                                          .body = json_object_get(token, "record"),
                                          .quiet = {409},
                                          .out = &response};
        const long status = restore_site_call(self, call);
        if (status == 409) { /* the holders of those tokens are not locked out */
            why = "this gateway allows every request; start it with --tokens FILE to restore them";
            break;
        }
        if (status != 200) {
            why = "see the error above, or use --no-tokens";
            code = CLI_ERROR;
            break;
        }
        if (json_is_true(json_object_get(response, "restored"))) {
            restore_name_token(call.name, call.body);
            ++*count;
        } else {
            restore_site_omit(self, "the token %s: this store has revoked it", call.name);
        }
        json_object_del(pending, call.name);
    }
    if (json_object_size(pending) > 0)
        restore_site_omit(self, "%zu stored token%s: %s", json_object_size(pending),
                          restore_plural(json_object_size(pending)), why);
    return code;
}

/* --- Mirrors --- */

static const char *mirror_obstacle(const struct restore_site *self, const json_t *mirror)
{
    if (strchr(backup_text(mirror, "name"), '@') != NULL)
        return "another cluster runs it; use \"sluice mirror resume\" there";
    if (json_object_get(mirror, "role") == NULL)
        return "the backup was made without mirrors";
    if (json_object_get(mirror, "url") == NULL)
        return "adding it had not finished";
    return self->no_mirrors ? "--no-mirrors" : NULL;
}

static bool is_running(const struct restore_site *self, const char *name)
{
    json_auto_t *status = NULL;
    const struct restore_call call = {
        .method = "GET", .route = "/v1/mirrors/", .name = name, .quiet = {404}, .out = &status};
    return restore_site_call(self, call) == 200 && strcmp(backup_text(status, "state"), "paused") != 0;
}

static json_t *definition_of(const json_t *mirror, const json_t *remote)
{
    json_t *definition = cli_must(json_pack("{s:s, s:s, s:s, s:b, s:b, s:O*, s:O*, s:O*}", "prefix",
                                            backup_text(mirror, "prefix"), "into", backup_text(mirror, "into"),
                                            strcmp(backup_text(mirror, "role"), "source") == 0 ? "to" : "from",
                                            backup_text(remote != NULL ? remote : mirror, "url"), "paused", true,
                                            "resume", true, "replaces", json_object_get(remote, "name"), "token",
                                            json_object_get(remote, "token"), "ca", json_object_get(remote, "ca")));
    json_object_update_missing(definition, json_object_get(mirror, "options"));
    return definition;
}

int restore_mirrors(struct restore_site *self, const json_t *begin, size_t *count)
{
    const json_t *mirrors = backup_site_list(begin, "mirrors");
    const json_t *remotes = json_object_get(json_object_get(begin, "content"), "remotes");
    int code = CLI_OK;
    for (size_t i = 0; i < json_array_size(mirrors); i++) {
        const json_t *mirror = json_array_get(mirrors, i);
        const char *name = backup_text(mirror, "name"), *why = mirror_obstacle(self, mirror);
        json_auto_t *definition = definition_of(mirror, json_object_get(remotes, name));
        const struct restore_call call = {.method = "PUT", .route = "/v1/mirrors/", .name = name, .body = definition};
        if (why == NULL && is_running(self, name))
            why = "this store already runs it";
        if (why == NULL && restore_site_call(self, call) != 200) {
            why = "see the error above, or use --no-mirrors";
            code = CLI_ERROR;
        }
        *count += why == NULL;
        if (why != NULL)
            restore_site_omit(self, "the mirror %s: %s", name, why);
        else if (json_object_get(remotes, name) == NULL)
            restore_site_omit(self,
                              "any token and CA of the mirror %s: remove its end in the other cluster, and repeat "
                              "\"sluice mirror add\" with --resume",
                              name);
    }
    return code;
}
