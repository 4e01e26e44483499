/* An entry's fields are the options of its command, taken from that command's table, with _ for -. The command's own
 * parser then checks the values. It exits on an error, so it runs in a child process. */
#include "cli/site/sections.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/backup/command.h"
#include "cli/bridge/options.h"
#include "cli/site/child.h"
#include "cli/site/launch.h"
#include "cli/video/options.h"
#include "core/base/local_time.h"

#define ENTRIES_MAX    CAMERAS_MAX /* of each section */
#define FIELDS_MAX     48
#define NAME_BYTES_MAX 48
#define OPTION_LETTERS "abcdefghijklmnopqrstuvwxyz-"

enum field_form { FIELD_SWITCH, FIELD_TEXT, FIELD_FILE, FIELD_LIST, FIELD_OWN /* a text that is not an option */ };

struct fields {
    struct field {
        const char *option;
        char name[OPTION_NAME_BYTES];
        enum field_form form;
    } items[FIELDS_MAX];
    size_t count;
};

struct kind {
    struct site_section section; /* its names, for messages */
    void (*list_fields)(struct fields *out);
    /* Adds the operands and what else is not an option. `own` has the fields of the form FIELD_OWN. */
    int (*finish)(struct site *site, const struct site_entry *entry, const json_t *own, json_t *service);
    void (*parse)(int argc, char **argv);
};

/* --- Fields --- */

static void replace_all(char *text, char from, char to)
{
    for (char *at = text; (at = strchr(at, from)) != NULL;)
        *at++ = to;
}

static const struct field *find_field(const struct fields *self, const char *given)
{
    char name[OPTION_NAME_BYTES];
    (void)snprintf(name, sizeof(name), "%s", given);
    replace_all(name, '-', '_');
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->items[i].name, name) == 0)
            return &self->items[i];
    return NULL;
}

/* The first field of a name counts. */
static void add_field(struct fields *self, const char *option, enum field_form form)
{
    if (find_field(self, option) != NULL)
        return;
    ASSERT(self->count < FIELDS_MAX);
    struct field *field = &self->items[self->count++];
    *field = (struct field){.option = option, .form = form};
    (void)snprintf(field->name, sizeof(field->name), "%s", option);
    replace_all(field->name, '-', '_');
}

static void add_option(struct fields *self, const char *option, const char *argument)
{
    if (argument == NULL)
        add_field(self, option, FIELD_SWITCH);
    else
        add_field(self, option, strcmp(argument, "FILE") == 0 ? FIELD_FILE : FIELD_TEXT);
}

/* `omitted` has each name between spaces. */
static void add_options(struct fields *self, const struct argp_option *table, const char *omitted)
{
    for (const struct argp_option *row = table; row->name != NULL || row->doc != NULL; row++) {
        char word[OPTION_NAME_BYTES];
        if (row->name == NULL || (row->flags & OPTION_HIDDEN) != 0)
            continue;
        (void)snprintf(word, sizeof(word), " %s ", row->name);
        if (strstr(omitted, word) == NULL)
            add_option(self, row->name, row->arg);
    }
}

static int refuse_unknown_fields(const struct fields *self, json_t *given)
{
    struct bytes names = {0};
    const char *name;
    json_t *value;
    int code = CLI_OK;
    for (size_t i = 0; i < self->count; i++)
        cli_must_status(bytes_printf(&names, "%s%s", i > 0 ? ", " : "", self->items[i].name));
    json_object_foreach(given, name, value)
    {
        if (find_field(self, name) == NULL)
            code = site_error(given, name, "unknown field \"%s\"; expected one of %s", name, cli_text(&names));
    }
    bytes_free(&names);
    return code;
}

/* --- The three kinds --- */

static int require(const json_t *given, const char *name, const char *what)
{
    return json_object_get(given, name) != NULL ? CLI_OK : site_error(NULL, NULL, "expected \"%s\", %s", name, what);
}

/* The text after "--OPTION="; NULL: the service does not have that option. */
static const char *option_of(const json_t *service, const char *option)
{
    const json_t *options = json_object_get(service, "options");
    const size_t size = strlen(option);
    for (size_t i = 0; i < json_array_size(options); i++) {
        const char *text = json_string_value(json_array_get(options, i)) + strlen("--");
        if (strncmp(text, option, size) == 0 && (text[size] == '=' || text[size] == '\0'))
            return text + size + (text[size] == '=');
    }
    return NULL;
}

static int take_password(const struct site_entry *entry, const json_t *own, json_t *service)
{
    const char *password = site_text(own, "password");
    if (password == NULL)
        return CLI_OK;
    if (option_of(service, "password-file") != NULL)
        return site_error(entry->fields, "password", "give password or password_file, not both");
    if (strpbrk(password, "\r\n") != NULL)
        return site_error(entry->fields, "password", "password has more than one line");
    json_object_set(service, "password", json_object_get(own, "password"));
    return CLI_OK;
}

static int use_file(struct site *site, const struct site_entry *entry, const char *field, const char *relative)
{
    char *path = site_path(site, relative);
    const int error = access(path, R_OK) == 0 ? 0 : errno;
    if (strcmp(field, "source") != 0)
        json_array_append_new(site->private_files, cli_must(json_string_nocheck(path)));
    free(path);
    /* The message leaves out the path, since a user may have written a password in its place. */
    return error == 0 ? CLI_OK
                      : site_error(entry->fields, field, "%s: cannot read that file: %s", field, strerror(error));
}

static void list_camera_fields(struct fields *out)
{
    add_field(out, camera_option_table[0].name, FIELD_OWN);
    add_field(out, "password", FIELD_OWN);
    for (const struct option_row *row = camera_option_table; row->help != NULL; row++)
        add_option(out, row->name, row->argument);
}

static int finish_camera(struct site *site, const struct site_entry *entry, const json_t *own, json_t *service)
{
    const char *source = site_text(own, "source");
    enum source_kind kind = SOURCE_FILE;
    if (require(own, "source", "such as rtsp://gate.example/main") != CLI_OK)
        return CLI_ERROR;
    json_object_set_new(service, "operands", cli_must(json_pack("[s, s]", source, entry->name)));
    json_object_set_new(service, "input", cli_must(json_string(entry->name)));
    if (camera_address_kind(source, &kind) != NULL || kind != SOURCE_FILE)
        return take_password(entry, own, service);
    if (use_file(site, entry, "source", source) != CLI_OK)
        return CLI_ERROR;
    json_object_set_new(service, "ends", json_boolean(option_of(service, "loop") == NULL));
    if (option_of(service, "loop") == NULL && option_of(service, "realtime") == NULL)
        (void)site_error(entry->fields, "source", "warning: without loop, each start of the site imports it again");
    return CLI_OK;
}

static void parse_camera(int argc, char **argv)
{
    static struct cameras_options options;
    cameras_options_parse(argc, argv, &options);
    const struct camera_options *camera = options.cameras;
    struct bytes url = {0};
    const char *why =
        camera->kind == SOURCE_RTSP || camera->kind == SOURCE_HTTP
            ? camera_address_url(camera->source, camera->username, camera->password_file ? "" : NULL, &url)
            : NULL;
    bytes_free(&url);
    if (why != NULL) {
        cli_complain(&options.common, "%s", why);
        _exit(CLI_USAGE);
    }
}

static void list_mqtt_fields(struct fields *out)
{
    add_options(out, bridge_option_table, "");
    for (size_t i = 0; i < out->count; i++)
        if (bridge_option_repeats(out->items[i].option))
            out->items[i].form = FIELD_LIST;
    add_field(out, "password", FIELD_OWN);
}

/* A pool that lists the bridge by its short name would wait for its whole lateness. */
static void warn_of_short_name(const struct site *site, const struct site_entry *entry, const char *source)
{
    const char *prefix;
    json_t *pool;
    json_object_foreach(json_object_get(site->document.sections, "pools"), prefix, pool)
    {
        const json_t *sources = json_object_get(pool, "sources");
        for (size_t i = 0; i < (json_is_array(sources) ? json_array_size(sources) : 1); i++) {
            const char *name = json_string_value(json_is_array(sources) ? json_array_get(sources, i) : sources);
            if (name != NULL && strcmp(name, entry->name) == 0 && strcmp(name, source) != 0)
                (void)site_error(pool, "sources",
                                 "warning: the pool %s has the source %s, but this bridge reports as %s", prefix, name,
                                 source);
        }
    }
}

static int finish_mqtt(struct site *site, const struct site_entry *entry, const json_t *own, json_t *service)
{
    json_auto_t *usual = cli_must(json_sprintf("bridges/%s", entry->name));
    const char *state = option_of(service, "state") ?: json_string_value(usual);
    state += *state == '/';
    const size_t size = strlen(state) - (*state != '\0' && state[strlen(state) - 1] == '/');
    json_object_set_new(service, "input", cli_must(json_stringn(state, size)));
    warn_of_short_name(site, entry, service_text(service, "input"));
    json_object_set_new(service, "operands", cli_must(json_pack("[s]", entry->name)));
    return take_password(entry, own, service);
}

static void parse_mqtt(int argc, char **argv)
{
    struct bridge_options options;
    bridge_options_parse(argc, argv, &options);
}

static void list_backup_fields(struct fields *out)
{
    add_field(out, "to", FIELD_OWN);
    add_field(out, "at", FIELD_OWN);
    add_field(out, "time-zone", FIELD_OWN);
    add_options(out, backup_options, " since or-full manifest verify ");
}

/* Such a path would silently become a folder beside the site file. */
static bool is_foreign_path(const char *path)
{
    return *path == '~' || *path == '$' || strchr(path, '\\') != NULL || path[strcspn(path, ":/")] == ':';
}

static int finish_backup(struct site *site, const struct site_entry *entry, const json_t *own, json_t *service)
{
    (void)site;
    const char *at = site_text(own, "at"), *zone_name = site_text(own, "time_zone"), *to = site_text(own, "to");
    struct time_zone zone;
    uint32_t second = 0;
    int errors = require(own, "to", "the folder for its files");
    errors += require(own, "at", "a time of day such as 02:30");
    errors += require(entry->fields, "keep", "the number of chains to keep");
    if (at != NULL && !time_of_day_parse(at, &second))
        errors += site_error(entry->fields, "at", "at: expected " TIME_OF_DAY_EXPECTED "; got: %s", at);
    if (zone_name != NULL && !time_zone_find(zone_name, &zone))
        errors +=
            site_error(entry->fields, "time_zone", "time_zone: expected " TIME_ZONE_EXPECTED "; got: %s", zone_name);
    if (to != NULL && is_foreign_path(to))
        errors += site_error(entry->fields, "to",
                             "to: expected the path of a folder on this machine, without ~, $, \\, a host or a scheme");
    if (entry->name[source_name_length(entry->name)] != '\0' || strlen(entry->name) > NAME_BYTES_MAX)
        errors += site_error(NULL, NULL, "its name must be 1 to %d letters, digits, _ and -", NAME_BYTES_MAX);
    static const char *const secrets[] = {"tokens", "mirrors"};
    for (size_t i = 0; i < sizeof(secrets) / sizeof(secrets[0]); i++) /* false is not the command's default */
        if (json_object_get(entry->fields, secrets[i]) != NULL && option_of(service, secrets[i]) == NULL)
            json_array_append_new(json_object_get(service, "options"), cli_must(json_sprintf("--no-%s", secrets[i])));
    json_auto_t *members =
        cli_must(json_pack("{s:[s], s:i, s:s*}", "operands", to ?: ".", "at", second, "time_zone", zone_name));
    json_object_update(service, members);
    json_object_set_new(service, "input", cli_must(json_sprintf("backups/%s", entry->name)));
    return errors == 0 ? CLI_OK : CLI_ERROR;
}

static const struct kind kinds[] = {
    {{.name = "cameras", .kind = "camera", .is_path = true}, list_camera_fields, finish_camera, parse_camera},
    {{.name = "mqtt", .kind = "mqtt"}, list_mqtt_fields, finish_mqtt, parse_mqtt},
    {{.name = "backups", .kind = "backup"}, list_backup_fields, finish_backup, backup_check_arguments},
};

/* --- One entry --- */

/* Only a variable that holds a list or a mapping gives values that are not texts. NULL: it is not a scalar. */
static json_t *scalar_text(json_t *value)
{
    if (json_is_integer(value))
        return cli_must(json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)));
    if (json_is_real(value))
        return cli_must(json_sprintf("%.15g", json_real_value(value)));
    if (json_is_boolean(value))
        return cli_must(json_string(json_is_true(value) ? "true" : "false"));
    return json_string_length(value) > 0 ? json_incref(value) : NULL;
}

static void warn_of_slips(const struct site_entry *entry, const char *name, const struct field *field, const char *text)
{
    const bool alone = field->form == FIELD_LIST && !json_is_array(json_object_get(entry->fields, name));
    if (alone && (strchr(text, ',') != NULL || *text == '-' || strncmp(text, "\u2013", 3) == 0))
        (void)site_error(entry->fields, name, "warning: \"%s\" is one value; write a list as [a, b]", text);
    if (strcmp(field->name, "subscribe") == 0 && strchr(text, '*') != NULL)
        (void)site_error(entry->fields, name, "warning: * stands only for itself; the wildcards of MQTT are + and #");
}

static int read_value(struct site *site, const struct site_entry *entry, const char *name, const struct field *field,
                      json_t *value, json_t *own, json_t *options)
{
    json_auto_t *scalar = scalar_text(value);
    const char *text = json_string_value(scalar);
    bool on = false;
    if (json_is_array(value) || json_is_object(value))
        return site_error(entry->fields, name, "%s takes one value, not a list or a mapping", name);
    if (text == NULL)
        return site_error(entry->fields, name, "%s has no value; put a value such as # or null in quotes", name);
    if (field->form == FIELD_SWITCH && !option_parse_switch(text, &on, NULL))
        return site_error(entry->fields, name, "%s: expected true or false; got: %s", name, text);
    warn_of_slips(entry, name, field, text);
    if (field->form == FIELD_OWN)
        json_object_set(own, field->name, scalar);
    else if (field->form != FIELD_SWITCH)
        json_array_append_new(options, cli_must(json_sprintf("--%s=%s", field->option, text)));
    else if (on)
        json_array_append_new(options, cli_must(json_sprintf("--%s", field->option)));
    return field->form == FIELD_FILE ? use_file(site, entry, name, text) : CLI_OK;
}

/* The options follow the order of the table, so that the order in the file is no change. */
static int read_fields(struct site *site, const struct site_entry *entry, const struct fields *fields, json_t *own,
                       json_t *options)
{
    const char *given[FIELDS_MAX] = {0}, *name;
    json_t *value;
    int errors = 0;
    json_object_foreach(entry->fields, name, value)
    {
        const struct field *field = find_field(fields, name);
        if (field == NULL)
            continue;
        if (given[field - fields->items] != NULL)
            errors += site_error(entry->fields, name, "%s is given twice", field->name);
        else
            given[field - fields->items] = name;
    }
    for (size_t i = 0; i < fields->count; i++) {
        const struct field *field = &fields->items[i];
        value = given[i] != NULL ? json_object_get(entry->fields, given[i]) : NULL;
        const bool list = field->form == FIELD_LIST && json_is_array(value);
        for (size_t k = 0; k < (list ? json_array_size(value) : value != NULL); k++)
            errors += read_value(site, entry, given[i], field, list ? json_array_get(value, k) : value, own, options);
    }
    return errors == 0 ? CLI_OK : CLI_ERROR;
}

/* Reports the first line of a parser's message, with the names of fields for those of options. */
static void report_refusal(const struct site *site, const struct site_entry *entry, const char *refusal)
{
    struct bytes message = {0};
    for (const char *at = refusal; *at != '\0' && *at != '\n';) {
        const bool dashes = strncmp(at, "--", 2) == 0 && (at == refusal || at[-1] == ' ');
        const bool option = dashes || (at == refusal && at[strspn(at, OPTION_LETTERS)] == ':' && *at != ':');
        at += dashes ? 2 : 0;
        const size_t size = option ? strspn(at, OPTION_LETTERS) : 1;
        char *word = cli_must(strndup(at, size));
        if (option && json_object_get(entry->fields, word) == NULL)
            replace_all(word, '-', '_');
        const bool inline_password = strcmp(word, "password_file") == 0 && site_text(entry->fields, "password") != NULL;
        cli_must_status(bytes_printf(&message, "%s", inline_password ? "password" : word));
        free(word);
        at += size;
    }
    cli_complain(&site->common, "%s", message.size > 0 ? cli_text(&message) : "its options could not be checked");
    bytes_free(&message);
}

/* Returns the parser's message without the command's name, within `output`. NULL: it accepts the options. */
static const char *run_parser(const struct site *site, const struct kind *kind, const json_t *service,
                              struct bytes *output)
{
    const int errors = child_memory_file("", 0);
    const pid_t pid = child_fork();
    if (pid == 0) {
        (void)dup2(errors, STDERR_FILENO);
        (void)unsetenv("SLUICE_URL");
        if (!child_enter_folder_of(NULL, site->path))
            _exit(CLI_ERROR);
        const json_t *arguments = launch_arguments(service, NULL);
        kind->parse((int)json_array_size(arguments), child_argv(arguments));
        _exit(CLI_OK);
    }
    int status = 0;
    const bool good = pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
    output->size = 0;
    child_read_file(errors, output);
    (void)close(errors);
    const char *text = cli_text(output), *colon = strstr(text, ": ");
    return good ? NULL : colon != NULL ? colon + 2 : text;
}

/* Removes the option whose value a message of the form "OPTION: expected" refuses. Returns whether there was one. */
static bool drop_refused_option(json_t *options, const char *refusal)
{
    const char *name = refusal + strspn(refusal, "-");
    const size_t size = strspn(name, OPTION_LETTERS);
    for (size_t i = 0; strncmp(name + size, ": expected", strlen(": expected")) == 0 && i < json_array_size(options);
         i++) {
        const char *text = json_string_value(json_array_get(options, i)) + strlen("--");
        if (strncmp(text, name, size) == 0 && text[size] == '=')
            return json_array_remove(options, i) == 0;
    }
    return false;
}

/* A parser stops at its first refusal, so it runs again without each value that it refuses. Once the entry has an
 * error, other kinds of refusal may only follow from that one, and are left out. */
static int check_options(struct site *site, const struct site_entry *entry, const struct kind *kind, json_t *service,
                         int code)
{
    struct bytes output = {0};
    bool dropped = true;
    for (const char *refusal; dropped && (refusal = run_parser(site, kind, service, &output)) != NULL;
         code = CLI_ERROR) {
        dropped = drop_refused_option(json_object_get(service, "options"), refusal);
        if (dropped || code == CLI_OK)
            report_refusal(site, entry, refusal);
    }
    bytes_free(&output);
    return code;
}

/* Notes in `taken` that the entry uses a key, an address or a folder, which no other can share. */
static int take(json_t *taken, const struct site_entry *entry, const char *field, const char *what, const char *value)
{
    if (value == NULL)
        return CLI_OK;
    value += strcmp(what, "key") == 0 && *value == '/';
    size_t size = strlen(value);
    size -= size > 1 && value[size - 1] == '/';
    json_auto_t *thing = cli_must(json_sprintf("%s %.*s", what, (int)size, value));
    const char *name = json_string_value(thing), *other = site_text(taken, name);
    if (other != NULL)
        return site_error(entry->fields, field, "the %s is already used by %s", name, other);
    json_object_set_new(taken, name, cli_must(json_sprintf("%s %s", entry->section->kind, entry->name)));
    return CLI_OK;
}

/* `sluice run` has checked the options before it applies the file, which then needs only their private files. */
static int read_entry(struct site *site, const struct site_entry *entry, const struct kind *kind, json_t *taken)
{
    struct fields fields = {0};
    json_auto_t *own = cli_must(json_object());
    json_auto_t *service =
        cli_must(json_pack("{s:s, s:s, s:[]}", "kind", kind->section.kind, "name", entry->name, "options"));
    kind->list_fields(&fields);
    int code = refuse_unknown_fields(&fields, entry->fields);
    if (read_fields(site, entry, &fields, own, json_object_get(service, "options")) != CLI_OK)
        return CLI_ERROR;
    code |= kind->finish(site, entry, own, service);
    if (!site->supervised && json_object_get(service, "operands") != NULL)
        code = check_options(site, entry, kind, service, code);
    if (code != CLI_OK)
        return CLI_ERROR;
    int errors = take(taken, entry, "state", "key", service_text(service, "input"));
    errors += take(taken, entry, "pictures", "key", option_of(service, "pictures"));
    errors += take(taken, entry, "metrics", "address", option_of(service, "metrics"));
    errors += take(taken, entry, "to", "folder", site_text(own, "to"));
    json_array_append(site->services, service);
    return errors == 0 ? CLI_OK : CLI_ERROR;
}

static int read_section(struct site *site, const struct kind *kind, json_t *taken)
{
    const struct site_section *section = &kind->section;
    json_t *sections = site->document.sections, *all = json_object_get(sections, section->name), *value;
    const char *name;
    int errors = 0;
    if (all != NULL && !json_is_null(all) && !json_is_object(all))
        return site_error(sections, section->name, "%s must map names to fields, as in NAME: {...}", section->name);
    if (json_object_size(all) > ENTRIES_MAX)
        return site_error(sections, section->name, "%s has more entries than the limit of %d", section->name,
                          ENTRIES_MAX);
    json_object_foreach(all, name, value)
    {
        if (document_is_broken(&site->document, all, name))
            continue;
        if (!json_is_object(value) || *name == '\0') {
            errors +=
                site_error(all, name, "%s %s: expected a name with indented fields below it", section->kind, name);
            continue;
        }
        const size_t line = document_line(&site->document, all, name);
        const struct site_entry entry = {.section = section,
                                         .name = cli_must(strdup(name + (section->is_path && *name == '/'))),
                                         .line =
                                             line != 0 ? line : document_line(&site->document, sections, section->name),
                                         .fields = value};
        site_focus(site, &entry, "");
        errors += read_entry(site, &entry, kind, taken);
        site_focus(site, NULL, "");
        free(entry.name);
    }
    return errors == 0 ? CLI_OK : CLI_ERROR;
}

int site_read_services(struct site *site)
{
    json_auto_t *taken = cli_must(json_object());
    int errors = 0;
    site->services = cli_must(json_array());
    site_focus(site, NULL, "");
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
        errors += read_section(site, &kinds[i], taken);
    return errors == 0 ? CLI_OK : CLI_ERROR;
}
