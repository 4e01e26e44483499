/* lambda get. Scripts parse its JSON, so a pipe gets the summary only if it asks for it. */
#include "cli/lambda/get.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/lambda/health.h"
#include "cli/lambda/lambda.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/options/lambda_options.h"

#define VALUE_BYTES_MAX 144 /* with its heading, a row fills at most two lines of 80 columns */
#define COUNT(array)    (sizeof(array) / sizeof((array)[0]))

struct get {
    struct lambda lambda; /* first, for cli_lambda_parse */
    bool summary;
};

/* Prints nothing for an empty value, and ends a shortened one with an ellipsis. */
static void print_row(const char *heading, const char *value)
{
    if (value == NULL || value[0] == '\0')
        return;
    size_t size = strnlen(value, VALUE_BYTES_MAX);
    while (size > 0 && ((unsigned char)value[size] & 0xc0) == 0x80)
        size--;
    printf("%-11s ", heading);
    cli_print_line(stdout, value, size);
    puts(value[size] != '\0' ? "..." : "");
}

static void add_item(struct bytes *list, const char *name, const char *value)
{
    cli_must_status(bytes_printf(list, "%s%s %s", list->size > 0 ? ", " : "", name, value));
}

/* Frees the list. */
static void print_list(const char *heading, struct bytes *list)
{
    print_row(heading, cli_text(list));
    bytes_free(list);
}

/* The members that are present and not 0. `names` ends with NULL. */
static void print_members(const char *heading, const json_t *object, const char *const *names)
{
    struct bytes list = {0};
    for (; *names != NULL; names++) {
        char scratch[CLI_NUMBER_BYTES];
        const char *value = cli_member(object, *names, scratch);
        if (strcmp(value, "-") != 0 && strcmp(value, "0") != 0)
            add_item(&list, *names, value);
    }
    print_list(heading, &list);
}
#define NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

static void print_triggers(const json_t *lambda)
{
    static const char *const kinds[] = {"pattern", "key", "prefix", "glob", "regex"};
    const json_t *watches = json_object_get(lambda, "watches"), *timers = json_object_get(lambda, "timers");
    char scratch[CLI_NUMBER_BYTES];
    struct bytes list = {0};
    for (size_t i = 0; i < json_array_size(watches); i++) {
        const json_t *watch = json_array_get(watches, i);
        const size_t kind = (size_t)json_integer_value(json_object_get(watch, "kind"));
        add_item(&list, kinds[kind < COUNT(kinds) ? kind : 0], cli_member(watch, "pattern", scratch));
    }
    (void)snprintf(scratch, sizeof(scratch), "%zu", json_array_size(timers));
    print_list("watches", &list);
    print_row("timers", json_array_size(timers) > 0 ? scratch : NULL);
}

static void print_counters(json_t *counters)
{
    char scratch[CLI_NUMBER_BYTES];
    struct bytes list = {0};
    for (void *at = json_object_iter(counters); at != NULL; at = json_object_iter_next(counters, at))
        add_item(&list, json_object_iter_key(at), cli_member(counters, json_object_iter_key(at), scratch));
    print_list("counters", &list);
}

/* An upload keeps these without naming them. Of the configuration, which can hold secrets, it prints only the names. */
static void print_kept_settings(const json_t *lambda)
{
    struct lambda_options options = {0};
    char error[LAMBDA_OPTION_ERROR_BYTES];
    json_auto_t *chosen = cli_must(json_object());
    struct bytes list = {0};
    const char *name;
    json_t *value;
    if (lambda_options_read(&options, lambda, error, sizeof(error)) && lambda_options_write(&options, false, chosen)) {
        json_object_del(chosen, "conventions"); /* these two have their own rows */
        json_object_del(chosen, "deletes");
        json_object_foreach(chosen, name, value)
        {
            char *text = cli_must(json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT));
            add_item(&list, name, json_is_string(value) ? json_string_value(value) : text);
            free(text);
        }
    }
    print_list("settings", &list);
    list = (struct bytes){0};
    json_object_foreach(json_object_get(lambda, "config"), name, value)
        cli_must_status(bytes_printf(&list, "%s%s", list.size > 0 ? ", " : "", name));
    print_list("config", &list);
}

static void print_summary(const json_t *lambda)
{
    char scratch[CLI_NUMBER_BYTES];
    const struct cli_health health = cli_health_of(lambda);
    const char *error = json_string_value(json_object_get(lambda, "error"));
    print_row("name", cli_member(lambda, "name", scratch));
    print_row("version", cli_member(lambda, "version", scratch));
    print_row("state", cli_member(lambda, "state", scratch));
    print_row("health", health.summary[0] != '\0' ? health.summary : health.status);
    print_triggers(lambda);
    print_members("options", lambda, NAMES("isolation", "placement", "order"));
    print_kept_settings(lambda);
    const char *mark = json_string_value(json_object_get(lambda, "conventions"));
    print_row("outdated", mark != NULL && strcmp(mark, "level-5") == 0 ? "from before 0.6.0; upload it again" : NULL);
    print_row("deletes", json_is_true(json_object_get(lambda, "deletes")) ? "yes" : NULL);
    print_row("events", cli_member(lambda, "events", scratch));
    print_members("work", lambda, NAMES("runs", "effects", "queued", "superseded"));
    print_members(
        "problems", lambda,
        NAMES("failures", "parked", "crashes", "stalled", "overdue", "skipped", "refused", "denied", "stale_writes"));
    print_counters(json_object_get(lambda, "counters"));
    print_members("backfill", json_object_get(lambda, "backfill"),
                  NAMES("done", "total", "finished", "cancelled", "gap"));
    const size_t ahead = json_array_size(json_object_get(json_object_get(lambda, "backfill"), "waits_for"));
    (void)snprintf(scratch, sizeof(scratch), "waits for %zu", ahead);
    print_row("backfill queue", ahead > 0 ? scratch : NULL);
    const size_t incomplete = json_array_size(json_object_get(json_object_get(lambda, "backfill"), "incomplete"));
    (void)snprintf(scratch, sizeof(scratch), "%u earlier", (unsigned)incomplete);
    print_row("backfill gaps", incomplete > 0 ? scratch : NULL);
    print_row("results",
              json_is_true(json_object_get(lambda, "results_outdated")) ? "outdated; see `sluice doctor`" : NULL);
    print_row("canary", json_is_object(json_object_get(lambda, "canary")) ? "see `sluice lambda canary`" : NULL);
    print_row("warning", json_string_value(json_object_get(lambda, "warning")));
    print_row("warning", json_string_value(json_object_get(lambda, "batch_warning")));
    print_row("last error", error != NULL ? error : json_string_value(json_object_get(lambda, "last_error")));
    puts("--json shows the whole status.");
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct get *self = state->input;
    if (key != 's')
        return cli_lambda_parse(key, arg, state);
    self->summary = true;
    return 0;
}

int cli_lambda_get(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"summary", 's', NULL, 0, "Show the summary even if the output is not a terminal", 0}, {0}};
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Shows a lambda's state, watches, counters and errors. A terminal gets a summary, and a pipe or a file "
               "gets the whole status as JSON.\v"
               "Examples:\n"
               "  sluice lambda get shapes --summary\n"
               "  sluice lambda get shapes | jq .counters\n" CLI_EXIT_DOC};
    struct get self = {.lambda.expected = "NAME", .summary = isatty(STDOUT_FILENO) != 0};
    struct bytes path = {0};
    json_auto_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    cli_lambda_path(&path, self.lambda.argument, NULL);
    const int code = http_get_json(&self.lambda.common, cli_text(&path), self.lambda.argument, &json);
    bytes_free(&path);
    if (code != CLI_OK)
        return code;
    if (self.lambda.common.json)
        cli_print_json(json);
    else if (self.summary)
        print_summary(json);
    else if (json_dumpf(json, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(15)) == 0)
        putchar('\n');
    return CLI_OK;
}
