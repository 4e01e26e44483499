/* The requests that several sections make. */
#include "cli/apply/site.h"

/* A 404 gives NULL if `optional`. */
static int call(const struct site *self, struct http_request *request, const json_t *body, bool optional, json_t **out)
{
    struct http_answer answer = {0};
    char *text = body != NULL ? cli_must(json_dumps(body, JSON_COMPACT)) : NULL;
    request->repeatable = true;
    request->quiet[0] = optional ? 404 : 0;
    if (text != NULL)
        http_add_json(&self->common, request, text);
    int code = http_call(&self->common, request, &answer);
    if (optional && answer.status == 404) {
        code = CLI_OK;
    } else if (code == CLI_OK && out != NULL) {
        *out = http_json(&self->common, &answer);
        code = *out != NULL ? CLI_OK : CLI_ERROR;
    }
    http_answer_free(&answer);
    free(text);
    return code;
}

static void write_path(const char *collection, const char *name, struct bytes *out)
{
    cli_must_status(bytes_printf(out, "/v1/%s/", strcmp(collection, site_alerts.name) == 0 ? "rules" : collection));
    if (source_is_among(collection, "lambdas, graphs, mirrors, alerts"))
        cli_encode(out, name, false);
    else
        cli_prefix_path(out, "", name);
}

int site_request(const struct site *self, const char *method, const char *collection, const char *name,
                 const json_t *body, json_t **out)
{
    struct bytes path = {0};
    write_path(collection, name, &path);
    struct http_request request = {.method = method, .path = cli_text(&path)};
    const int code = call(self, &request, body, strcmp(method, "GET") == 0, out);
    bytes_free(&path);
    return code;
}

int site_put(struct site *self, struct site_entry *entry)
{
    return site_request(self, "PUT", entry->section->name, entry->name, entry->fields, NULL);
}

int site_delete(const struct site *self, const struct site_entry *entry)
{
    struct bytes path = {0};
    write_path(entry->section->name, entry->name, &path);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path)};
    http_add_if_match(&self->common, &request, json_string_value(entry->current));
    const int code = call(self, &request, NULL, true, NULL);
    bytes_free(&path);
    return code;
}

static int switch_lambda(const struct site *self, const char *name, const char *action)
{
    struct bytes path = {0};
    write_path("lambdas", name, &path);
    cli_must_status(bytes_printf(&path, "/%s", action));
    const int code =
        call(self, &(struct http_request){.method = "POST", .path = cli_text(&path), .body = ""}, NULL, true, NULL);
    bytes_free(&path);
    return code;
}

int site_switch(const struct site *self, const struct site_entry *entry, const json_t *document, const char *action)
{
    if (entry->section == &site_lambdas)
        return switch_lambda(self, entry->name, action);
    const json_t *vertices = json_object_get(document, "vertices");
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(vertices); i++) {
        const json_t *vertex = json_array_get(vertices, i);
        json_auto_t *stage = cli_must(json_sprintf("%s.%s", entry->name, site_text(vertex, "name") ?: ""));
        if (site_text(vertex, "lambda") != NULL)
            code = switch_lambda(self, json_string_value(stage), action);
    }
    return code;
}

static bool is_previewed(const struct site_entry *entry)
{
    return entry->preview != NULL && !entry->failed;
}

/* A pool that has failed is missing from the preview, so the store would refuse the joins that need its lateness. */
static void leave_out_joins(struct site *self)
{
    bool lacks_pool = false;
    for (struct site_entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        lacks_pool |= entry->section == &site_pools && entry->failed;
        if (lacks_pool && entry->section == &site_lambdas)
            (void)json_object_del(entry->preview, "wait_for");
        for (void *at = json_object_iter(entry->preview); lacks_pool && entry->section == &site_graphs && at != NULL;
             at = json_object_iter_next(entry->preview, at))
            (void)json_object_del(json_object_iter_value(at), "wait_for");
    }
}

/* The store stops at its first refusal, for which this sets `refused`. */
static int preview_once(struct site *self, size_t count, bool *refused)
{
    json_auto_t *body = cli_must(json_pack("{s:[]}", "entries")), *response = NULL;
    struct site_entry *const end = self->entries + count;
    for (const struct site_entry *entry = self->entries; entry < end; entry++)
        if (is_previewed(entry))
            json_array_append_new(json_object_get(body, "entries"),
                                  cli_must(json_pack("{s:s, s:s, s:O}", "kind", entry->section->kind, "name",
                                                     entry->name, "value", entry->preview)));
    site_focus(self, NULL, "");
    const int code =
        call(self, &(struct http_request){.method = "POST", .path = "/v1/preview"}, body, false, &response);
    if (code != CLI_OK)
        return code;
    const json_t *position = json_object_get(response, "refused");
    json_int_t index = 0;
    size_t pool = 0;
    *refused = position != NULL;
    for (struct site_entry *entry = self->entries; entry < end; entry++) {
        if (!is_previewed(entry))
            continue;
        if (*refused && index++ == json_integer_value(position)) {
            site_focus(self, entry, "");
            cli_complain(&self->common, "%s", site_text(response, "detail"));
            entry->failed = self->failed = true;
        }
        json_t *policy =
            entry->section == &site_pools ? json_array_get(json_object_get(response, "pools"), pool++) : NULL;
        if (entry->wanted == NULL)
            entry->wanted = json_incref(policy);
    }
    return CLI_OK;
}

int site_preview(struct site *self, size_t count)
{
    for (size_t refusals = 0; refusals < DOCUMENT_MESSAGES_MAX; refusals++) {
        bool refused = false;
        leave_out_joins(self);
        const int code = preview_once(self, count, &refused);
        if (code != CLI_OK || !refused)
            return code;
    }
    site_focus(self, NULL, "");
    return site_error(NULL, NULL, "stopped after 100 errors");
}
