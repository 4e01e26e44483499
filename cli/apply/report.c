/* What `sluice apply` prints: errors with their lines, and changes. Neither shows a secret. */
#include <stdarg.h>

#include "cli/apply/site.h"

/* cli_complain passes no context. */
static struct {
    const struct site *site;
    const struct site_entry *entry;
    char place[64];
} focus;

/* The caller frees the result. */
static char *redact(const char *text)
{
    const json_t *secrets = focus.site->document.secrets;
    struct bytes out = {0};
    while (*text != '\0') {
        size_t hidden = 0;
        for (size_t i = 0; i < json_array_size(secrets); i++) {
            const size_t size = json_string_length(json_array_get(secrets, i));
            if (size > hidden && strncmp(text, json_string_value(json_array_get(secrets, i)), size) == 0)
                hidden = size;
        }
        cli_must_status(hidden > 0 ? bytes_printf(&out, "(secret)") : bytes_append(&out, text, 1));
        text += hidden > 0 ? hidden : 1;
    }
    char *result = cli_must(strdup(cli_text(&out)));
    bytes_free(&out);
    return result;
}

static const char *name_of(const struct site_entry *entry)
{
    return entry->name[0] != '\0' ? entry->name : "/";
}

/* --- Errors --- */

static void print_error(const char *path, size_t line, const char *message)
{
    struct bytes text = {0};
    if (focus.entry != NULL)
        cli_must_status(bytes_printf(&text, "%s %s: ", focus.entry->section->kind, name_of(focus.entry)));
    cli_must_status(bytes_printf(&text, "%s", message));
    char *shown = redact(cli_text(&text));
    const struct cli_common direct = {.command = focus.site->common.command};
    if (line == 0 && focus.entry == NULL)
        cli_complain(&direct, "%s", shown);
    else if (line == 0 && focus.entry->line == 0)
        cli_complain(&direct, "%s: %s", path, shown);
    else
        cli_complain(&direct, "%s:%zu: %s", path, line != 0 ? line : focus.entry->line, shown);
    free(shown);
    bytes_free(&text);
}

static const char *find_word(const char *text, const char *word)
{
    for (const char *at = text; *word != '\0' && (at = strstr(at, word)) != NULL; at++)
        if ((at == text || source_name_length(at - 1) == 0) && source_name_length(at + strlen(word)) == 0)
            return at;
    return NULL;
}

/* The store's messages name a field, or a path such as vertices[2].prefix. This finds the line of the field that is
 * named first, before `*first`. */
static void find_line(json_t *object, const char *message, const char **first, size_t *line)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        const char *at = find_word(message, name);
        if (at != NULL && at < *first) {
            const char *rest = at + strlen(name), *end = strchr(rest, '\0');
            *first = at;
            *line = document_line(&focus.site->document, object, name);
            if (*rest == '[') {
                char index[CLI_NUMBER_BYTES];
                const size_t item = strtoul(rest + 1, NULL, 10);
                (void)snprintf(index, sizeof(index), "%zu", item);
                *line = document_line(&focus.site->document, value, index);
                find_line(json_array_get(value, item), rest, &end, line);
            }
        }
        if (strcmp(name, "config") != 0)
            find_line(value, message, first, line);
    }
}

static void on_complaint(const char *message)
{
    struct bytes text = {0};
    size_t line = 0;
    cli_must_status(bytes_printf(&text, "%s%s%s", focus.place, focus.place[0] != '\0' ? ": " : "", message));
    const char *all = cli_text(&text), *first = all + strcspn(all, ";\n");
    if (focus.entry != NULL)
        find_line(focus.entry->fields, all, &first, &line);
    print_error(focus.site->path, line, all);
    bytes_free(&text);
}

void site_focus(struct site *self, const struct site_entry *entry, const char *place)
{
    focus.site = self;
    focus.entry = entry;
    (void)snprintf(focus.place, sizeof(focus.place), "%s", place);
    self->common.divert = on_complaint;
}

int site_error(const json_t *parent, const char *name, const char *format, ...)
{
    char *message = NULL;
    va_list arguments;
    va_start(arguments, format);
    const int size = vasprintf(&message, format, arguments);
    va_end(arguments);
    print_error(focus.site->path, parent != NULL ? document_line(&focus.site->document, parent, name) : 0,
                cli_must(size < 0 ? NULL : message));
    free(message);
    return CLI_ERROR;
}

void site_report_document(struct site *self, const char *path)
{
    const char *message;
    json_t *line;
    site_focus(self, NULL, "");
    json_object_foreach(self->document.messages, message, line)
    {
        print_error(path, (size_t)json_integer_value(line), strchr(message, ' ') + 1);
    }
    json_object_clear(self->document.messages);
}

/* --- Changes --- */

void site_change(struct site_entry *entry, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    json_auto_t *text = cli_must(json_vsprintf(format, arguments));
    va_end(arguments);
    char *shown = redact(json_string_value(text));
    json_array_append_new(entry->changes, cli_must(json_string(shown)));
    free(shown);
}

/* The caller frees the result. */
static char *value_text(const char *name, const json_t *value)
{
    char duration[DURATION_TEXT_BYTES];
    const char *text = json_string_value(value);
    uint64_t ns = 0;
    if (value == NULL || json_is_null(value) || (text != NULL && *text == '\0'))
        text = "none";
    else if (text == NULL)
        return cli_must(json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT));
    if (site_is_duration(name) && duration_parse_stored(text, 1, &ns)) {
        duration_format(ns, duration);
        text = duration;
    }
    return cli_must(strndup(text, strcmp(name, "sha256") == 0 ? 12 : SIZE_MAX >> 1));
}

static bool is_mapping(const json_t *value)
{
    return value == NULL || json_is_null(value) || json_is_object(value);
}

/* The values of a configuration are not shown: an earlier one may hold a secret that the file no longer knows. */
static void compare(struct site_entry *entry, const char *path, json_t *current, json_t *wanted, bool hidden)
{
    json_auto_t *names = cli_must(json_object());
    const char *name;
    json_t *unused;
    json_object_update(names, current);
    json_object_update(names, wanted);
    json_object_foreach(names, name, unused)
    {
        json_t *before = json_object_get(current, name), *after = json_object_get(wanted, name);
        if (json_equal(before, after))
            continue;
        if (hidden || source_is_among(name, "signature, token, ca, webhook")) {
            site_change(entry, "%s%s: %s", path, name, before == NULL ? "set" : after == NULL ? "removed" : "changed");
        } else if (is_mapping(before) && is_mapping(after)) {
            json_auto_t *inner = cli_must(json_sprintf("%s%s.", path, name));
            compare(entry, json_string_value(inner), before, after, strcmp(name, "config") == 0);
        } else {
            char *from = value_text(name, before), *to = value_text(name, after);
            const bool exists = entry->current != NULL;
            site_change(entry, "%s%s: %s%s%s", path, name, exists ? from : "", exists ? " -> " : "", to);
            free(from);
            free(to);
        }
    }
}

void site_compare(struct site_entry *entry, const char *path, json_t *current, json_t *wanted)
{
    compare(entry, path, current, wanted, false);
}

bool site_changes(const struct site_entry *entry)
{
    return entry->current == NULL || json_array_size(entry->changes) > 0;
}

void site_show(const struct site *self, const struct site_entry *entry, const char *action)
{
    char *name = redact(name_of(entry));
    struct bytes text = {0};
    json_auto_t *json =
        cli_must(json_pack("{s:s, s:s, s:s, s:O, s:b}", "action", action, "kind", entry->section->kind, "name", name,
                           "changes", entry->changes, "shortens_retention", entry->deletes != NULL));
    cli_must_status(bytes_printf(&text, "%s %s %s%s\n", action, entry->section->kind, name,
                                 entry->deletes != NULL ? " (shorter retention)" : ""));
    for (size_t i = 0; i < json_array_size(entry->changes); i++)
        cli_must_status(bytes_printf(&text, "    %s\n", json_string_value(json_array_get(entry->changes, i))));
    if (self->common.json)
        cli_print_json(json);
    else
        cli_print_text(stdout, cli_text(&text), text.size);
    (void)fflush(stdout);
    bytes_free(&text);
    free(name);
}
