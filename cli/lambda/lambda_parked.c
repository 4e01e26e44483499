/* lambda parked, replay, skip: the dead-letter queue. */
#include <stdlib.h>
#include <string.h>

#include "cli/lambda/lambda.h"

static void show_parked(const json_t *events)
{
    static const char *const members[] = {"key", "version", "shard", "at"};
    static const char *const heading[] = {"KEY", "VERSION", "SHARD", "PARKED"};
    const bool has_retry = json_object_get(json_array_get(events, 0), "retry") != NULL;
    struct cli_table table = {.columns = has_retry ? 6 : 5};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *event;
    for (size_t k = 0; k < sizeof(heading) / sizeof(heading[0]); k++)
        cli_table_cell(&table, heading[k]);
    if (has_retry)
        cli_table_cell(&table, "RETRY");
    cli_table_cell(&table, "ERROR");
    json_array_foreach(events, i, event)
    {
        for (size_t k = 0; k < sizeof(members) / sizeof(members[0]); k++)
            cli_table_cell(&table, cli_member(event, members[k], scratch));
        if (has_retry)
            cli_table_cell(
                &table, cli_member(event, json_object_get(event, "retry_at") != NULL ? "retry_at" : "retry", scratch));
        cli_table_cell(&table, json_is_true(json_object_get(event, "replaying")) ? "(is being replayed)"
                                                                                 : cli_member(event, "error", scratch));
    }
    cli_table_print(&table);
}

int cli_lambda_parked(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = cli_lambda_parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Lists a lambda's parked events (its dead-letter queue), with the last error of each. An event is "
               "parked after five failed attempts or --retry-ms, and so are writes that their target has refused. "
               "Sluice retries them with growing pauses and after an upload, until they succeed or you skip them. "
               "RETRY is the time of the next attempt, after_upload or manual.\v"
               "Example:\n"
               "  sluice lambda parked shapes\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    json_t *json = NULL;
    size_t i;
    const json_t *event;
    cli_parse(&argp, argc, argv, &self);
    cli_lambda_path(&path, self.argument, NULL);
    int code = http_get_json(&self.common, cli_text(&path), self.argument, &json);
    const json_t *events = json_object_get(json, "parked_events");
    if (code == CLI_OK && events == NULL) {
        cli_complain(&self.common, "cannot read the parked events: a shard does not respond; try again");
        code = CLI_ERROR;
    }
    if (code == CLI_OK && !self.common.json)
        show_parked(events);
    else if (code == CLI_OK)
        json_array_foreach(events, i, event) cli_print_json(event);
    if (code == CLI_OK && json_is_true(json_object_get(json, "parked_more")))
        cli_complain(&self.common, "more events are parked than this list shows; replay and skip cover all of them");
    json_decref(json);
    bytes_free(&path);
    return code;
}

static error_t parse_parked(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key == OPTION_PIN) {
        cli_lambda_read_pin(state, self, arg);
        return 0;
    }
    if (key != ARGP_KEY_ARG || self->argument == NULL)
        return cli_lambda_parse(key, arg, state);
    if (self->key != NULL)
        argp_error(state, "expected one KEY; got another: %s", arg);
    self->key = arg;
    return 0;
}

/* KEY or KEY@VERSION; a key that ends like that itself needs its version too. */
static void add_event(struct bytes *path, const char *event)
{
    const char *at = strrchr(event, '@');
    bool version = at != NULL && at[1] != '\0' && strspn(at + 1, "0123456789") == strlen(at + 1);
    char *key = cli_must(strndup(event, version ? (size_t)(at - event) : strlen(event)));
    cli_must_status(bytes_printf(path, "?key="));
    cli_encode(path, key, true);
    if (version)
        cli_must_status(bytes_printf(path, "&version=%s", at + 1));
    free(key);
}

static int change_parked(const struct argp *argp, int argc, char **argv, const char *action, const char *done)
{
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    struct http_answer answer = {0};
    char scratch[CLI_NUMBER_BYTES];
    cli_parse(argp, argc, argv, &self);
    cli_lambda_path(&path, self.argument, action);
    if (self.key != NULL)
        add_event(&path, self.key);
    char *pins = self.pins == NULL ? NULL : cli_must(json_dumps(self.pins, JSON_COMPACT));
    cli_query(&path, "pins", pins);
    free(pins);
    json_decref(self.pins);
    struct http_request request = {
        .method = "POST", .path = cli_text(&path), .what = self.key != NULL ? self.key : self.argument, .body = ""};
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    if (code == CLI_OK && json == NULL)
        code = CLI_ERROR;
    else if (code == CLI_OK && self.common.json)
        cli_print_json(json);
    else if (code == CLI_OK)
        printf("%s: events %s: %s\n", self.argument, done, cli_member(json, "events", scratch));
    cli_lambda_show_pins(&self, self.argument, json);
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

int cli_lambda_replay(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"pin", OPTION_PIN, "KEY[@VERSION]", 0,
         "Give the events this version of a model or other resource (default: the latest); repeatable", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_parked,
        .children = cli_common_child,
        .args_doc = "NAME [KEY[@VERSION]]",
        .doc = "Runs the current version of the lambda on parked events: all of them, those of a key, or one. Each run "
               "reads the store as of its event. An event that fails is parked again. Refused writes are sent again "
               "without a run.\v"
               "Examples:\n"
               "  sluice lambda parked shapes\n"
               "  sluice lambda replay shapes farm/cow1@17\n"
               "  sluice lambda replay shapes --pin models/detector@3\n"
               "  sluice lambda replay shapes\n" CLI_EXIT_DOC};
    return change_parked(&argp, argc, argv, "replay", "to be handled again");
}

int cli_lambda_skip(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_parked,
        .children = cli_common_child,
        .args_doc = "NAME [KEY[@VERSION]]",
        .doc = "Discards parked events and refused writes: all of them, those of a key, or one.\v"
               "Example:\n"
               "  sluice lambda skip shapes farm/cow1@17\n" CLI_EXIT_DOC};
    return change_parked(&argp, argc, argv, "skip", "skipped");
}
