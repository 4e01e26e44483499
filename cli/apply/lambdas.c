/* The section "lambdas". */
#include <errno.h>
#include <unistd.h>

#include "cli/apply/record.h"
#include "cli/apply/trials.h"
#include "cli/lambda/bundle.h"
#include "cli/lambda/upload.h"
#include "core/base/clock.h"
#include "protocol/lambda/options/conventions.h"
#include "protocol/map/rename.h"

#define LOADING_POLL_US 250000
#define LOADING_WAIT_NS (300 * NS_PER_S)

bool site_runs_in_graph(const struct site *site, const char *name)
{
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++) {
        const json_t *vertices = entry->section == &site_graphs ? json_object_get(entry->fields, "vertices") : NULL;
        for (size_t i = 0; i < json_array_size(vertices); i++) {
            const char *lambda = site_text(json_array_get(vertices, i), "lambda");
            if (lambda != NULL && strcmp(lambda, name) == 0)
                return true;
        }
    }
    return false;
}

static int check_rename(const struct site *site, const struct site_entry *entry)
{
    const char *former = site_text(entry->fields, RENAMED_FROM);
    for (const struct site_entry *other = site->entries; former != NULL && other < site->entries + site->count;
         other++) {
        const char *also = other < entry ? site_text(other->fields, RENAMED_FROM) : NULL;
        if (other != entry && other->section == &site_lambdas &&
            (strcmp(other->name, former) == 0 || (also != NULL && strcmp(also, former) == 0)))
            return site_error(entry->fields, RENAMED_FROM, "renamed_from: the lambda %s of this file also continues %s",
                              other->name, former);
    }
    return CLI_OK;
}

static int check_file(const struct site *site, const struct site_entry *entry)
{
    if (json_object_get(entry->fields, "file") == NULL)
        return site_error(NULL, NULL, "expected \"file\", the path of its code or folder");
    char *path = site_path(site, site_text(entry->fields, "file") ?: ".");
    const int code =
        access(path, R_OK) == 0 ? CLI_OK : site_error(entry->fields, "file", "%s: %s", path, strerror(errno));
    free(path);
    return code;
}

static int read_lambda(struct site *site, struct site_entry *entry)
{
    char error[LAMBDA_OPTION_ERROR_BYTES];
    int code = site_forbid(entry->fields, "name, object, canary, identity, first_name, backfilled, outputs, "
                                          "output_times, missed_ns, dry_run, validate, inherit");
    code |= site_expect_texts(entry->fields, "file, environment, sign, " RENAMED_FROM);
    code |= site_convert_units(entry->fields);
    const char *why = map_lambda_name_error(entry->name);
    struct lambda_options options = {0};
    if (why != NULL || !lambda_options_read(&options, entry->fields, error, sizeof(error))) {
        cli_complain(&site->common, "%s", why != NULL ? why : error);
        code = CLI_ERROR;
    }
    if (options.conventions == LAMBDA_CONVENTIONS_LEVEL_5)
        code = site_error(entry->fields, LAMBDA_CONVENTIONS, "%s", LAMBDA_CONVENTIONS_REFUSED);
    if (json_object_get(entry->fields, "enabled") == NULL && site_runs_in_graph(site, entry->name)) {
        if (json_object_get(entry->fields, "config") != NULL)
            code = site_error(entry->fields, "config",
                              "a graph's stage takes its config from its vertex; move it there, or add enabled: true "
                              "to run the lambda outside the graph too");
        json_object_set(entry->fields, "enabled", json_false());
    }
    code |= check_rename(site, entry);
    return code | check_file(site, entry);
}

/* The field stays in the file after the rename, and is then not sent. */
static int inspect_lambda(struct site *site, struct site_entry *entry)
{
    const char *former = site_text(entry->fields, RENAMED_FROM);
    json_auto_t *status = NULL;
    const int code = former != NULL && strcmp(former, entry->name) != 0 && map_lambda_name_error(former) == NULL
                         ? site_request(site, "GET", "lambdas", former, NULL, &status)
                         : CLI_OK;
    entry->renamed_from = status != NULL ? former : NULL;
    if (status == NULL && map_lambda_name_error(former) == NULL)
        json_object_del(entry->fields, RENAMED_FROM);
    entry->status = json_incref(status);
    return code == CLI_OK && status == NULL ? site_request(site, "GET", "lambdas", entry->name, NULL, &entry->status)
                                            : code;
}

/* Reads or packs the code, and signs it. */
static int load(struct site *site, struct site_entry *entry, json_t *maybe_secret)
{
    char *path = site_path(site, site_text(entry->fields, "file"));
    char *key = site_text(entry->fields, "sign") != NULL ? site_path(site, site_text(entry->fields, "sign")) : NULL;
    const struct cli_bundle bundle = {.path = path,
                                      .environment = site_text(entry->fields, "environment"),
                                      .secret = key,
                                      .private_files = site->private_files,
                                      .lacks_wheels = site->diff || site->failed ? &entry->lacks_wheels : NULL,
                                      .maybe_secret = maybe_secret};
    struct bytes signature = {0};
    int code = CLI_OK;
    if (cli_folder_holds(path, ".") || bundle.environment != NULL)
        code = cli_bundle_pack(&site->common, &bundle, &entry->content);
    else if (!cli_read_file(&site->common, path, &entry->content))
        code = CLI_ERROR;
    if (code == CLI_OK && key != NULL) {
        code = cli_lambda_sign_file(&site->common, key, entry->name, &entry->content, &signature) ? CLI_OK : CLI_ERROR;
        json_object_set_new(entry->fields, "signature", json_string(cli_text(&signature)));
    }
    bytes_free(&signature);
    free(key);
    free(path);
    return code;
}

static int upload(struct site *site, struct site_entry *entry, json_t *fields, bool dry_run, json_t **out)
{
    json_auto_t *manifest = cli_must(json_pack("{s:s, s:b}", "name", entry->name, "dry_run", dry_run));
    json_object_update(manifest, fields);
    if (entry->status != NULL) /* the file is a complete description */
        json_object_set(manifest, "inherit", json_false());
    if (entry->lacks_wheels)
        json_object_set(manifest, "validate", json_false());
    json_object_del(manifest, "file");
    json_object_del(manifest, "environment");
    json_object_del(manifest, "sign");
    return cli_lambda_upload(&site->common, &(struct http_request){.repeatable = dry_run}, manifest, &entry->content,
                             out);
}

int site_check_lambda(struct site *self, const char *name, json_t *settings, json_t **out)
{
    struct site_entry *entry = site_find(self, &site_lambdas, name);
    json_auto_t *manifest =
        cli_must(json_pack("{s:b, s:o*}", "dry_run", true, "bundle_defaults", entry != NULL ? json_false() : NULL));
    json_object_update(manifest, settings);
    json_object_del(manifest, "sha256");
    return entry != NULL ? upload(self, entry, manifest, true, out)
                         : site_request(self, "PATCH", "lambdas", name, manifest, out);
}

/* It stays so, since an operator or a crash has stopped it. */
static void warn_if_stopped(const struct site_entry *entry)
{
    const char *state = site_text(entry->status, "state");
    if (state != NULL && (strcmp(state, "disabled") == 0 || strcmp(state, "failed") == 0))
        (void)site_error(NULL, NULL, "warning: its state is %s; see `sluice lambda get %s`", state, entry->name);
}

static json_t *backfill_of(json_t *settings)
{
    return cli_must(json_pack("{s:O*, s:O*, s:O*}", "from", json_object_get(settings, "from"), "to",
                              json_object_get(settings, "to"), "replace", json_object_get(settings, "replace")));
}

/* The store knows only the latest backfill, which a command may have started after the file's. */
static void recall_backfill(const struct site *site, struct site_entry *entry)
{
    const json_t *record = record_find(site, entry->section, entry->renamed_from ?: entry->name);
    json_auto_t *backfill = backfill_of(entry->wanted);
    if (entry->current != NULL && json_equal(backfill, json_object_get(record, "written")))
        json_object_update(entry->current, backfill);
}

static int plan_lambda(struct site *site, struct site_entry *entry)
{
    json_auto_t *response = NULL, *maybe_secret = cli_must(json_array());
    int code = load(site, entry, maybe_secret);
    if (code == CLI_OK)
        code = upload(site, entry, entry->fields, true, &response);
    if (code != CLI_OK)
        return code;
    if (site_text(response, "warning") != NULL)
        (void)site_error(NULL, NULL, "warning: %s", site_text(response, "warning"));
    if (entry->lacks_wheels)
        (void)site_error(NULL, NULL, "warning: its code was not validated, because %s stores no new wheels",
                         site->diff ? "--diff" : "a file with errors");
    json_t *current = json_object_get(response, "current");
    entry->current = json_is_object(current) ? json_incref(current) : NULL;
    entry->wanted = json_incref(json_object_get(response, "settings"));
    recall_backfill(site, entry);
    if (record_disabled(site, entry) && json_is_false(json_object_get(entry->status, "enabled")) &&
        json_is_true(json_object_get(entry->wanted, "enabled")))
        site_change(entry, "enabled again");
    if (entry->renamed_from != NULL)
        site_change(entry, "name: %s -> %s", entry->renamed_from, entry->name);
    if (!json_equal(json_object_get(current, "sha256"), json_object_get(entry->wanted, "sha256")))
        cli_bundle_warn_of_secrets(&site->common, maybe_secret);
    site_compare(entry, "", entry->current, entry->current != NULL ? entry->wanted : entry->fields);
    if (json_equal(json_object_get(current, "from"), json_object_get(entry->wanted, "from")) &&
        json_object_get(current, "replace") == json_object_get(entry->wanted, "replace") &&
        (site_text(current, "to") == NULL ||
         json_equal(json_object_get(current, "to"), json_object_get(entry->wanted, "to")))) {
        json_object_del(entry->fields, "from"); /* an upload with it would repeat the backfill */
        json_object_del(entry->fields, "to");
        json_object_del(entry->fields, "in_order");
        json_object_del(entry->fields, "skip_backlog");
        json_object_del(entry->fields, "replace");
        json_object_del(entry->fields, "pins");
        entry->written = backfill_of(entry->wanted);
    } else if (site_text(response, "drops") != NULL) {
        (void)site_error(NULL, NULL, "warning: %s", site_text(response, "drops"));
    }
    if (site_changes(entry)) {
        entry->preview = cli_must(json_copy(entry->wanted));
        json_object_set(entry->preview, RENAMED_FROM, json_object_get(entry->fields, RENAMED_FROM));
    } else if (json_is_true(json_object_get(entry->wanted, "enabled"))) {
        warn_if_stopped(entry);
    }
    return site_check_pins(site, entry->fields, json_object_get(entry->wanted, "permissions"));
}

static bool has_state(const json_t *status, const char *state)
{
    return site_text(status, "state") != NULL && strcmp(site_text(status, "state"), state) == 0;
}

/* The store waits about as long as validation took, but the other nodes may have yet to unpack the wheels. */
int site_await_loaded(const struct site *self, const struct site_entry *entry, json_t *response)
{
    const uint64_t deadline = clock_monotonic_ns() + LOADING_WAIT_NS;
    json_auto_t *status = json_incref(response);
    if (self->defers)
        return CLI_OK;
    int code =
        has_state(status, "failed") || has_state(status, "disabled") ? CLI_OK : verdicts_await(self, entry, deadline);
    if (code != CLI_OK)
        return code;
    while (has_state(status, "loading") && clock_monotonic_ns() < deadline) {
        json_decref(status);
        status = NULL;
        (void)usleep(LOADING_POLL_US);
        code = site_request(self, "GET", entry->section->name, entry->name, NULL, &status);
    }
    if (has_state(status, "loading"))
        (void)site_error(NULL, NULL, "warning: a node is still loading it; see `sluice lambda ls`");
    return has_state(status, "failed")
               ? site_error(NULL, NULL, "it was stored, but a node could not load it; see `sluice lambda ls`")
               : code;
}

static int apply_lambda(struct site *site, struct site_entry *entry)
{
    json_auto_t *response = NULL;
    const int code = upload(site, entry, entry->fields, false, &response);
    if (code != CLI_OK)
        return code;
    entry->uploaded = json_integer_value(json_object_get(response, "version"));
    entry->written = entry->written ?: backfill_of(entry->wanted);
    cli_lambda_tell_waiting(&site->common, entry->name, entry->fields, "`to: now`");
    return site_await_loaded(site, entry, response);
}

const struct site_section site_lambdas = {.name = "lambdas",
                                          .kind = "lambda",
                                          .has_file = true,
                                          .read = read_lambda,
                                          .inspect = inspect_lambda,
                                          .plan = plan_lambda,
                                          .apply = apply_lambda};
