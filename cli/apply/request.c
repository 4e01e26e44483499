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

int site_request(const struct site *self, const char *method, const char *collection, const char *name,
                 const json_t *body, json_t **out)
{
    struct bytes path = {0};
    const bool is_path = strcmp(collection, "pools") == 0 || strcmp(collection, "quotas") == 0;
    cli_must_status(bytes_printf(&path, "/v1/%s/%s", collection, name[0] == '\0' ? "%2F" : ""));
    cli_encode(&path, name, is_path);
    struct http_request request = {.method = method, .path = cli_text(&path)};
    const int code = call(self, &request, body, strcmp(method, "GET") == 0, out);
    bytes_free(&path);
    return code;
}

int site_put(struct site *self, struct site_entry *entry)
{
    return site_request(self, "PUT", entry->section->name, entry->name, entry->fields, NULL);
}

int site_preview(struct site *self, size_t count)
{
    json_auto_t *body = cli_must(json_pack("{s:[]}", "entries")), *response = NULL;
    struct site_entry *const end = self->entries + count;
    for (const struct site_entry *entry = self->entries; entry < end; entry++)
        if (entry->preview != NULL)
            json_array_append_new(json_object_get(body, "entries"),
                                  cli_must(json_pack("{s:s, s:s, s:O}", "kind", entry->section->kind, "name",
                                                     entry->name, "value", entry->preview)));
    site_focus(self, NULL, "");
    const int code = call(self, &(struct http_request){.method = "POST", .path = "/v1/preview"}, body, true, &response);
    if (code != CLI_OK)
        return code;
    if (response == NULL)
        return site_error(NULL, NULL, "this gateway is of an earlier release; upgrade the cluster to level 6");
    const json_t *refused = json_object_get(response, "refused");
    json_int_t index = 0;
    size_t pool = 0;
    for (struct site_entry *entry = self->entries; entry < end; entry++) {
        if (entry->preview != NULL && refused != NULL && index++ == json_integer_value(refused)) {
            site_focus(self, entry, "");
            cli_complain(&self->common, "%s", site_text(response, "detail"));
        }
        if (entry->section == &site_pools && entry->wanted == NULL)
            entry->wanted = json_incref(json_array_get(json_object_get(response, "pools"), pool++));
    }
    return refused == NULL ? CLI_OK : CLI_ERROR;
}
