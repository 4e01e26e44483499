/* sluice apply: reads a site file, checks all of it, and then makes the changes in order. */
#include "cli/apply/command.h"

#include <sys/param.h>

#include "cli/apply/leftovers.h"
#include "cli/apply/record.h"
#include "cli/apply/trials.h"
#include "cli/common/confirm.h"
#include "cli/site/sections.h"

#define FAILED_TIMEOUT_MS 10000U

enum { OPTION_DIFF = 256, OPTION_PRUNE, OPTION_VAR, OPTION_VARS, OPTION_SUPERVISED };

static void read_variables(struct site *self, const char *path)
{
    struct bytes text = {0};
    if (!cli_read_up_to(&self->common, path, SOURCE_BYTES_MAX, &text))
        exit(CLI_ERROR);
    const bool good = document_read_variables(&self->document, &text);
    bytes_free(&text);
    site_report_document(self, path);
    if (!good)
        exit(CLI_ERROR);
}

error_t apply_parse_file(int key, const char *arg, const struct argp_state *state, const char **path)
{
    if (key == ARGP_KEY_NO_ARGS)
        argp_error(state, "expected a FILE, such as site.yaml");
    if (key != ARGP_KEY_ARG)
        return ARGP_ERR_UNKNOWN;
    if (*path != NULL)
        argp_error(state, "expected one FILE; got another: %s", arg);
    *path = arg;
    return 0;
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct site *self = state->input;
    if (key == OPTION_VARS || key == ARGP_KEY_ARG)
        json_array_append_new(self->private_files, cli_must(json_string_nocheck(arg)));
    switch (key) {
    case OPTION_DIFF:
        self->diff = true;
        return 0;
    case OPTION_PRUNE:
        self->prune = true;
        return 0;
    case OPTION_SUPERVISED:
        self->supervised = true;
        return 0;
    case 'y':
        self->yes = true;
        return 0;
    case OPTION_VAR:
        if (!document_set_variable(&self->document, arg))
            argp_error(state, "--var: expected NAME=VALUE in UTF-8, with a value that is not empty");
        return 0;
    case OPTION_VARS:
        read_variables(self, arg);
        return 0;
    default:
        return apply_parse_file(key, arg, state, &self->path);
    }
}

enum step { READ, INSPECT, PLAN };

/* It goes on after an entry's error, so that one run reports those of all entries. */
static int run_step(struct site *self, enum step step)
{
    for (struct site_entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        const struct site_section *section = entry->section;
        typeof(section->read) run = step == READ ? section->read : step == INSPECT ? section->inspect : section->plan;
        site_focus(self, entry, "");
        const int code = run != NULL && !entry->failed ? run(self, entry) : CLI_OK;
        if (code == CLI_UNAVAILABLE)
            return code;
        entry->failed |= code != CLI_OK;
        self->failed |= entry->failed;
    }
    return CLI_OK;
}

/* An empty preview checks the release and the token, and brings the gateway's map up to date. Errors in the file do not
 * wait long for a store that is down. */
static int reach_store(struct site *self)
{
    const uint32_t timeout_ms = self->common.timeout_ms;
    self->common.timeout_ms = self->failed ? MIN(timeout_ms, FAILED_TIMEOUT_MS) : timeout_ms;
    const int code = site_preview(self, 0);
    self->common.timeout_ms = timeout_ms;
    return code;
}

static size_t count_failed(const struct site *self)
{
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++)
        count += self->entries[i].failed;
    return count;
}

static int check_with_store(struct site *self)
{
    const size_t failures = count_failed(self);
    int code = reach_store(self);
    code = code == CLI_OK ? record_load(self) : code;
    code = code == CLI_OK ? run_step(self, INSPECT) : code;
    code = code == CLI_OK ? site_preview(self, self->count) : code;
    /* Validation runs the file's code. A limited token that is refused an entry may be the wrong one for this file. */
    if (self->record == NULL && count_failed(self) > failures)
        return CLI_ERROR;
    code = code == CLI_OK ? run_step(self, PLAN) : code;
    for (size_t i = 0; code == CLI_OK && i < self->count; i++)
        if (site_changes(&self->entries[i]))
            return site_preview(self, self->count);
    return code;
}

static int check(struct site *self)
{
    self->failed = site_read(self) != CLI_OK;
    if (self->document.sections == NULL)
        return CLI_ERROR;
    self->failed |= site_read_services(self) != CLI_OK;
    (void)run_step(self, READ);
    const int code = check_with_store(self);
    site_focus(self, NULL, "");
    return self->failed ? CLI_ERROR : code != CLI_OK ? code : leftovers_find(self);
}

/* Says what the changes delete, and asks unless that is confirmed already or will not happen. */
static int confirm(struct site *self)
{
    const bool settled = self->yes || self->diff, asks = cli_can_confirm();
    bool deletes = false;
    for (const struct site_entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        const char *start = settled ? "warning: " : "", *end = settled || asks ? "" : "; confirm it with --yes";
        deletes |= entry->deletes != NULL || entry->loss != NULL;
        site_focus(self, entry, "");
        if (entry->deletes != NULL)
            (void)site_error(entry->fields, "retention", "%sa shorter retention permanently deletes %s%s", start,
                             json_string_value(entry->deletes), end);
        if (entry->loss != NULL)
            (void)site_error(entry->fields, "retention", "%s%s%s", start, json_string_value(entry->loss),
                             entry->deletes != NULL ? "" : end);
    }
    return !deletes || settled || (asks && cli_confirm("Apply these changes?")) ? CLI_OK : CLI_ERROR;
}

static int apply_entry(struct site *self, struct site_entry *entry, size_t *done)
{
    site_focus(self, entry, "");
    const int code = entry->section->apply(self, entry);
    entry->done = code == CLI_OK;
    *done += entry->done && entry->deletes == NULL;
    return code;
}

static int apply_section(struct site *self, const struct site_section *section, size_t *done)
{
    int code = CLI_OK;
    for (struct site_entry *entry = self->entries; code == CLI_OK && entry < self->entries + self->count; entry++)
        if (entry->section == section && site_changes(entry) && !entry->done && !trials_defer(self, entry))
            code = apply_entry(self, entry, done);
    return code;
}

/* The new code has loaded the models that come with it, and takes over when they are stored. */
static int apply_deferred(struct site *self, size_t *done)
{
    json_auto_t *loading = cli_must(json_pack("{s:s}", "state", "loading"));
    int code = trials_resume(self);
    code = code == CLI_OK ? apply_section(self, &site_objects, done) : code;
    for (struct site_entry *entry = self->entries; code == CLI_OK && entry < self->entries + self->count; entry++) {
        site_focus(self, entry, "");
        if (entry->done && (entry->section == &site_lambdas || entry->section == &site_graphs))
            code = site_await_loaded(self, entry, loading);
    }
    return code;
}

/* Trials follow the pools, which decide where an upload is kept. */
static int apply_sections(struct site *self, size_t *done)
{
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < SITE_SECTION_COUNT; i++) {
        if (site_sections[i] == &site_objects)
            code = trials_begin(self);
        if (code == CLI_OK)
            code = apply_section(self, site_sections[i], done);
        if (code == CLI_OK && site_sections[i] == &site_graphs && self->defers)
            code = apply_deferred(self, done);
    }
    if (code != CLI_OK && code != CLI_UNAVAILABLE)
        trials_undo(self, done);
    trials_finish(self, code == CLI_UNAVAILABLE);
    return code;
}

/* A shorter retention comes last: it cannot be undone, and a new pool, backfill or mirror may be meant to keep what it
 * deletes. */
static int apply_all(struct site *self, size_t total)
{
    struct site_entry *const end = self->entries + self->count;
    size_t done = 0;
    int code = apply_sections(self, &done);
    code = code == CLI_OK ? leftovers_remove(self, &done) : code;
    for (struct site_entry *entry = self->entries; code == CLI_OK && entry < end; entry++) {
        site_focus(self, entry, "");
        code = entry->deletes != NULL ? site_put(self, entry) : CLI_OK;
        done += code == CLI_OK && entry->deletes != NULL;
    }
    if (code != CLI_UNAVAILABLE)
        record_save(self);
    site_focus(self, NULL, "");
    if (code != CLI_OK)
        (void)site_error(NULL, NULL, "stopped after %zu of %zu changes; %s", done, total,
                         code == CLI_UNAVAILABLE ? "run it again to continue" : "correct the error, and run it again");
    return code == CLI_OK ? verdicts_check(self) : code;
}

static int run(struct site *self)
{
    size_t total = 0;
    int code = check(self);
    for (size_t i = 0; code == CLI_OK && i < self->count; i++) {
        if (!site_changes(&self->entries[i]))
            continue;
        site_show(self, &self->entries[i], self->entries[i].current == NULL ? "create" : "update");
        total++;
    }
    const size_t unchanged = self->count - total;
    total += code == CLI_OK ? leftovers_show(self) : 0;
    if (code == CLI_OK)
        code = confirm(self);
    if (code != CLI_OK) {
        site_focus(self, NULL, "");
        (void)site_error(NULL, NULL, "nothing was changed");
        return code;
    }
    code = self->diff ? CLI_OK : apply_all(self, total);
    if (code == CLI_OK && !self->common.json)
        printf("%zu %s, %zu unchanged\n", total, self->diff ? "to change" : "changed", unchanged);
    if (code == CLI_OK && json_array_size(self->services) > 0 && !self->supervised)
        (void)site_error(NULL, NULL,
                         "cameras, mqtt and backups run under `sluice run` or `sluice up --site`; send "
                         "SIGHUP to reload them");
    return code;
}

static void read_arguments(struct site *self, int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"diff", OPTION_DIFF, NULL, 0, "Check the file and show the changes, but do not make them", 0},
        {"prune", OPTION_PRUNE, NULL, 0, "Remove what the file once applied and no longer has, but no pool or data", 0},
        {"var", OPTION_VAR, "NAME=VALUE", 0, "Set a variable of the file; repeatable", 0},
        {"vars", OPTION_VARS, "FILE", 0, "Set variables from a YAML mapping; repeatable, and the last value counts", 0},
        {"yes", 'y', NULL, 0,
         "Confirm a shorter retention, the removal of a stage that has state, or an object's return to an earlier "
         "value",
         0},
        {"supervised", OPTION_SUPERVISED, NULL, OPTION_HIDDEN, NULL, 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "FILE",
        .doc = "Creates or updates the quotas, pools, objects, lambdas, graphs, mirrors, expectations and alerts that "
               "a YAML file declares. It "
               "checks the whole file first, and removes nothing without --prune: it only disables a lambda or graph "
               "that the file no longer has. The default timeout is 60 "
               "seconds for each request.\v"
               "Each section maps names to the fields of the REST API:\n"
               "  pools: {cams: {retention: {age: 1h}}}\n"
               "  objects: {models/detector.onnx: {file: detector.onnx}}\n"
               "  lambdas: {detect: {file: detect/, order: latest}}\n"
               "Examples:\n"
               "  sluice apply site.yaml --diff\n"
               "  sluice apply site.yaml --vars north.yaml --var keep=7d\n" CLI_EXIT_DOC};
    *self = (struct site){.common.timeout_ms = CLI_PATIENCE_MS, .private_files = cli_must(json_array())};
    cli_parse(&argp, argc, argv, self);
}

int cli_apply(int argc, char **argv)
{
    struct site self;
    read_arguments(&self, argc, argv);
    const int code = run(&self);
    site_deinit(&self);
    return code;
}

json_t *apply_outline(int argc, char **argv)
{
    struct site self;
    json_t *outline = NULL;
    read_arguments(&self, argc, argv);
    const int code = site_read(&self);
    if (self.document.sections != NULL && site_read_services(&self) == CLI_OK && code == CLI_OK)
        outline = cli_must(json_pack("{s:O, s:[]}", "services", self.services, "pools"));
    for (size_t i = 0; outline != NULL && i < self.count; i++)
        if (self.entries[i].section == &site_pools)
            json_array_append_new(json_object_get(outline, "pools"), cli_must(json_string(self.entries[i].name)));
    site_deinit(&self);
    return outline;
}
