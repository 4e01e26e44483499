#include "cli/common/labels.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

/* The argument is not quoted: it may be what could drive a terminal. */
void cli_label_option(const struct argp_state *state, const char *text, struct sluice_labels *labels)
{
    const char *why = sluice_labels_add_pair(labels, text, strlen(text));
    if (why != NULL)
        argp_error(state, "--label: %s", why);
}

void cli_label_filter_option(const struct argp_state *state, const char *text, struct sluice_labels *filter)
{
    const char *why = sluice_label_filter_add(filter, text, strlen(text));
    if (why != NULL)
        argp_error(state, "--label: %s", why);
}

void cli_labels_send(const struct cli_common *common, struct http_request *request, const struct sluice_labels *labels)
{
    struct bytes header = {0};
    struct sluice_label label;
    for (size_t offset = 0; sluice_labels_next(labels->text, labels->size, &offset, &label);) {
        char *value = cli_must(strndup(label.value, label.value_size));
        cli_must_status(bytes_printf(&header, "%s%.*s=", header.size > 0 ? "," : "", (int)label.name_size, label.name));
        cli_encode(&header, value, true);
        free(value);
    }
    http_add(common, request, "Sluice-Labels", header.size > 0 ? cli_text(&header) : NULL);
    bytes_free(&header);
}

bool cli_labels_resend(const struct cli_common *common, struct http_request *request, const json_t *version)
{
    struct sluice_labels labels = {0};
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(version, "labels"), name, value)
    {
        const struct sluice_label label = {name, strlen(name), json_string_value(value), json_string_length(value)};
        const char *why = sluice_labels_add(&labels, &label);
        if (why != NULL) {
            cli_complain(common, "%s: %s", request->what, why);
            return false;
        }
    }
    cli_labels_send(common, request, &labels);
    return true;
}

int cli_labels_show_written(const struct cli_common *common, struct http_answer *answer,
                            const struct sluice_labels *labels)
{
    int code = http_show_written(common, answer, "written");
    json_t *json = code == CLI_OK && labels->size > 0 ? http_json(common, answer) : NULL;
    if (json != NULL && json_object_get(json, "labels") == NULL) {
        cli_complain(common, "the version was written without its labels; upgrade the gateway");
        code = CLI_ERROR;
    }
    json_decref(json);
    return code;
}

void cli_label_filter_query(struct bytes *url, const struct sluice_labels *filter)
{
    for (size_t at = 0, size; at < filter->size; at += size + 1) {
        size = strcspn(filter->text + at, "\n");
        char *requirement = cli_must(strndup(filter->text + at, size));
        cli_query(url, "label", requirement);
        free(requirement);
    }
}

json_t *cli_labels_json(const char *header)
{
    json_t *labels = cli_must(json_object());
    while (*(header += strspn(header, " ,")) != '\0') {
        size_t size = strcspn(header, ","), name_size = strcspn(header, "=,");
        char *pair = cli_must(strndup(header, size));
        char *value = cli_must(curl_easy_unescape(NULL, pair + name_size + (name_size < size), 0, NULL));
        (void)json_object_setn_new(labels, pair, name_size, json_string(value));
        curl_free(value);
        free(pair);
        header += size;
    }
    return labels;
}

void cli_labels_text(const json_t *version, struct bytes *out)
{
    const char *name, *separator = "";
    json_t *value;
    json_object_foreach(json_object_get(version, "labels"), name, value)
    {
        cli_must_status(
            bytes_printf(out, "%s%s=%s", separator, name, json_is_string(value) ? json_string_value(value) : ""));
        separator = ", ";
    }
}

void cli_labels_cell(struct cli_table *table, const json_t *version)
{
    struct bytes text = {0};
    cli_labels_text(version, &text);
    cli_table_cell(table, text.size > 0 ? cli_text(&text) : "-");
    bytes_free(&text);
}
