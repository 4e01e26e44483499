/* From a site file to its entries. */
#include "cli/apply/site.h"

#include <errno.h>

#include "core/base/clock.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/preview.h"
#include "protocol/text/size.h"

#define SECRET_BYTES_MAX (64U << 10)

const struct site_section *const site_sections[] = {&site_quotas, &site_pools,   &site_objects,      &site_lambdas,
                                                    &site_graphs, &site_mirrors, &site_expectations, &site_alerts};

char *site_path(const struct site *self, const char *path)
{
    const char *slash = strrchr(self->path, '/');
    const int folder = slash == NULL || path[0] == '/' ? 0 : (int)(slash - self->path) + 1;
    char *result = NULL;
    return cli_must(
        asprintf(&result, "%.*s%s", folder, self->path, strcmp(path, "-") == 0 ? "./-" : path) < 0 ? NULL : result);
}

const char *site_text(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

struct site_entry *site_find(const struct site *self, const struct site_section *section, const char *name)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->entries[i].section == section && strcmp(self->entries[i].name, name) == 0)
            return &self->entries[i];
    return NULL;
}

/* --- Fields --- */

int site_allow(const json_t *object, const char *names)
{
    const char *name;
    json_t *value;
    int code = CLI_OK;
    json_object_foreach((json_t *)object, name, value)
    {
        if (!source_is_among(name, names))
            code = site_error(object, name, "unknown field \"%s\"; expected one of %s", name, names);
    }
    return code;
}

int site_forbid(const json_t *object, const char *names)
{
    const char *name;
    json_t *value;
    int code = CLI_OK;
    json_object_foreach((json_t *)object, name, value)
    {
        if (source_is_among(name, names))
            code = site_error(object, name, "a site file cannot set \"%s\"", name);
    }
    return code;
}

int site_expect_texts(const json_t *object, const char *names)
{
    const char *name;
    json_t *value;
    int code = CLI_OK;
    json_object_foreach((json_t *)object, name, value)
    {
        if (source_is_among(name, names) && json_string_length(value) == 0)
            code = site_error(object, name, "%s must be a text that is not empty", name);
    }
    return code;
}

void site_warn_of_pattern(const json_t *parent, const char *name, const char *path)
{
    if (path != NULL && strpbrk(path, "*?") != NULL)
        (void)site_error(parent, name,
                         "warning: %s is not a pattern, so its * or ? stands only for itself; a prefix such as cams/ "
                         "already covers all keys below it",
                         path);
}

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

bool site_is_duration(const char *name)
{
    for (const struct pool_option *option = pool_options; option->name != NULL; option++)
        if (option->kind == POOL_DURATION && strcmp(option->name, name) == 0)
            return true;
    return source_is_among(name, "every, heartbeat") || ends_with(name, "_age");
}

int site_convert_units(json_t *object)
{
    const char *name;
    json_t *value;
    int code = CLI_OK;
    json_object_foreach(object, name, value)
    {
        const char *text = json_is_string(value) ? json_string_value(value) : "";
        char duration[DURATION_TEXT_BYTES];
        uint64_t number = 0;
        if (site_is_duration(name) && !json_is_null(value) &&
            (!json_is_integer(value) || json_integer_value(value) != 0)) {
            /* The API would take 7 as nanoseconds. */
            if (!duration_parse(text, DURATION_NEEDS_UNIT, &number) || number % NS_PER_MS != 0)
                code = site_error(object, name, "%s: expected " DURATION_EXPECTED ", with its unit", name);
            else
                json_object_set_new(object, name, cli_must(json_string(cli_duration_text(text, duration))));
        } else if (ends_with(name, "_ms") && duration_parse_count(text, NS_PER_MS, &number)) {
            json_object_set_new(object, name, cli_must(json_integer((json_int_t)number)));
        } else if (ends_with(name, "_mib") && size_parse(text, strlen(text), &number) && number >> 20 != 0) {
            json_object_set_new(object, name, cli_must(json_integer((json_int_t)(number >> 20))));
        }
    }
    return code;
}

/* --- Entries --- */

/* Without the slashes that a key or a prefix may have around it. */
static char *entry_name(const struct site_section *section, const char *given)
{
    char *name = cli_must(strdup(given + (section->is_path && given[0] == '/')));
    if (section->is_path && !section->has_file && ends_with(name, "/"))
        name[strlen(name) - 1] = '\0';
    return name;
}

static int add_entry(struct site *self, const struct site_section *section, const json_t *all, const char *name)
{
    json_t *value = json_object_get(all, name);
    struct site_entry *entry = &self->entries[self->count++];
    const size_t line = document_line(&self->document, all, name);
    *entry = (struct site_entry){
        .section = section,
        .name = entry_name(section, name),
        .line = line != 0 ? line : document_line(&self->document, self->document.sections, section->name),
        .fields = section->has_file && json_is_string(value) ? json_pack("{s:O}", "file", value) : json_incref(value),
        .changes = cli_must(json_array())};
    if (document_is_broken(&self->document, all, name))
        return CLI_ERROR;
    /* With a field that lacks its indentation, an entry without a value would make that field another entry. */
    if (!json_is_object(entry->fields) || name[0] == '\0')
        return site_error(all, name, "%s %s: expected a name with indented fields below it, or with {}", section->kind,
                          name);
    if (section->is_path)
        site_warn_of_pattern(all, name, name);
    return site_find(self, section, entry->name) == entry ? CLI_OK : site_error(all, name, "%s is given twice", name);
}

static int by_name(const void *left, const void *right)
{
    return strcmp(((const struct site_entry *)left)->name, ((const struct site_entry *)right)->name);
}

static int add_section(struct site *self, const struct site_section *section)
{
    json_t *all = json_object_get(self->document.sections, section->name), *value;
    const size_t first = self->count;
    const char *name;
    int code = CLI_OK;
    if (all != NULL && !json_is_null(all) && !json_is_object(all))
        return site_error(self->document.sections, section->name, "%s must map names to fields, as in NAME: {...}",
                          section->name);
    json_object_foreach(all, name, value)
    {
        if (self->count == PREVIEW_ENTRIES_MAX) {
            (void)site_error(all, name, "a site file has at most %u entries", PREVIEW_ENTRIES_MAX);
            json_decrefp(&self->document.sections);
            return CLI_ERROR;
        }
        if (add_entry(self, section, all, name) != CLI_OK) {
            self->entries[self->count - 1].failed = true;
            code = CLI_ERROR;
        }
    }
    if (section == &site_pools) /* an enclosing pool comes first */
        qsort(self->entries + first, self->count - first, sizeof(*self->entries), by_name);
    return code;
}

/* Messages leave out the path, since a user may have written the secret itself in its place. */
static bool read_secret(void *arg, const char *relative, struct bytes *out, struct source_error *error)
{
    struct site *self = arg;
    char *path = site_path(self, relative);
    json_array_append_new(self->private_files, cli_must(json_string_nocheck(path)));
    FILE *file = fopen(path, "re");
    cli_must_status(bytes_reserve(out, SECRET_BYTES_MAX + 1));
    out->size = file != NULL ? fread(out->data, 1, SECRET_BYTES_MAX + 1, file) : 0;
    const bool good =
        (file != NULL && !ferror(file)) || source_fail(error, 1, "its file cannot be read: %s", strerror(errno));
    if (file != NULL)
        (void)fclose(file);
    free(path);
    return good && (out->size <= SECRET_BYTES_MAX || source_fail(error, 1, "its file is over the limit of 64 KiB"));
}

static int check_top_level(const struct site *self)
{
    const json_t *sections = self->document.sections;
    struct bytes names = {0};
    cli_must_status(bytes_printf(&names, "name, variables, secrets, "));
    for (size_t i = 0; i < SITE_SECTION_COUNT; i++)
        cli_must_status(bytes_printf(&names, "%s, ", site_sections[i]->name));
    cli_must_status(bytes_printf(&names, DOCUMENT_SERVICE_SECTIONS));
    const int code = site_allow(sections, cli_text(&names));
    bytes_free(&names);
    return document_is_broken(&self->document, sections, "name") ? CLI_ERROR
                                                                 : code | site_expect_texts(sections, "name");
}

int site_read(struct site *self)
{
    struct bytes text = {0};
    int code = cli_read_up_to(&self->common, self->path, SOURCE_BYTES_MAX, &text) ? CLI_OK : CLI_ERROR;
    self->document.read_secret = read_secret;
    self->document.arg = self;
    self->entries = cli_must(calloc(PREVIEW_ENTRIES_MAX, sizeof(*self->entries)));
    if (code == CLI_OK && !document_read(&self->document, &text))
        code = CLI_ERROR;
    site_report_document(self, self->path);
    bytes_free(&text);
    if (self->document.sections != NULL)
        code |= check_top_level(self);
    for (size_t i = 0; self->document.sections != NULL && i < SITE_SECTION_COUNT; i++)
        code |= add_section(self, site_sections[i]);
    return code;
}

static void free_entries(struct site_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct site_entry *entry = &entries[i];
        free(entry->name);
        json_decref(entry->fields);
        json_decref(entry->current);
        json_decref(entry->status);
        json_decref(entry->wanted);
        json_decref(entry->changes);
        json_decref(entry->preview);
        json_decref(entry->deletes);
        json_decref(entry->loss);
        json_decref(entry->written);
        json_decref(entry->digest);
        free(entry->trial);
        bytes_free(&entry->content);
    }
    free(entries);
}

void site_deinit(struct site *self)
{
    free_entries(self->entries, self->count);
    free_entries(self->leftovers, self->leftover_count);
    json_decref(self->record);
    json_decref(self->identity);
    json_decref(self->pools);
    json_decref(self->services);
    json_decref(self->private_files);
    document_deinit(&self->document);
}
