#include "cli/lambda/cause.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/common/http.h"
#include "core/base/clock.h"

struct cause {
    struct cli_common common;
    const char *key;
    uint64_t version; /* 0: the latest */
};

static error_t parse_cause(int key, char *arg, struct argp_state *state)
{
    struct cause *self = state->input;
    switch (key) {
    case 'v':
        self->version = cli_number(state, "--version", arg, 1, INT64_MAX);
        return 0;
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY, but got another: %s", arg);
        self->key = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL || *self->key == '\0')
            argp_error(state, "expected a KEY");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void print_member(const json_t *object, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *text = cli_member(object, name, scratch);
    cli_print_text(stdout, text, strlen(text));
}

static void print_time(const json_t *object, const char *name)
{
    char scratch[CLI_NUMBER_BYTES], text[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(strtoull(cli_member(object, name, scratch), NULL, 10), text);
    (void)fputs(text, stdout);
}

static void print_version(const char *before, const json_t *version)
{
    (void)fputs(before, stdout);
    print_member(version, "key");
    (void)fputs(" version ", stdout);
    print_member(version, "version");
    (void)fputs(json_is_true(json_object_get(version, "deleted")) ? " (deleted), " : ", ", stdout);
    print_time(version, "time_ns");
    (void)putchar('\n');
}

static void print_cut(const char *before, const json_t *cut)
{
    size_t i;
    const json_t *version;
    if (!json_is_object(cut))
        return;
    (void)fputs(before, stdout);
    print_time(cut, "at_ns");
    (void)putchar('\n');
    json_array_foreach(json_object_get(cut, "also"), i, version) print_version("    and ", version);
    if (json_is_true(json_object_get(cut, "more")))
        (void)puts("    and perhaps more");
}

static void print_writer(const json_t *step)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *writer = cli_member(step, "written_by", scratch);
    if (json_is_string(json_object_get(step, "lambda"))) {
        (void)fputs("  written by lambda ", stdout);
        print_member(step, "lambda");
    } else {
        (void)fputs(strcmp(writer, "lambda") == 0   ? "  written by a lambda"
                    : strcmp(writer, "client") == 0 ? "  written by a client"
                    : strcmp(writer, "expiry") == 0 ? "  deleted by the pool's expiry"
                                                    : "  the writer is unknown",
                    stdout);
    }
    (void)puts(json_is_true(json_object_get(step, "batch"))      ? ", for a batch that ended with the event below"
               : json_is_true(json_object_get(step, "replayed")) ? ", in the replay of a parked event"
                                                                 : "");
}

static void print_step(const json_t *step)
{
    print_version("", json_object_get(step, "object"));
    print_writer(step);
    print_cut("  which saw the store at ", json_object_get(step, "cut"));
    print_cut("  which presumably saw the store at ", json_object_get(step, "presumed_cut"));
    if (json_object_get(step, "reason") != NULL) {
        (void)fputs("  ", stdout);
        print_member(step, "reason");
        (void)putchar('\n');
    }
}

/* `*out` is the caller's. */
static int fetch_step(const struct cli_common *common, const char *key, uint64_t version, json_t **out)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/cause/", key);
    if (version != 0)
        cli_must_status(bytes_printf(&path, "?version=%llu", (unsigned long long)version));
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = key, .repeatable = true};
    int code = http_call(common, &request, &answer);
    *out = code == CLI_OK ? http_json(common, &answer) : NULL;
    http_answer_free(&answer);
    bytes_free(&path);
    return code == CLI_OK && *out == NULL ? CLI_ERROR : code;
}

int cli_cause(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"version", 'v', "N", 0, "Start at this version (default: the latest)", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_cause,
        .children = cli_common_child,
        .args_doc = "KEY",
        .doc = "Shows who wrote a version. If a lambda did, it goes on with the event that the lambda handled, back to "
               "the write of a client.\v"
               "With --json, each step is one line. If the chain cannot be followed to its start, the last step says "
               "why.\n"
               "Example:\n"
               "  sluice cause farm/alarms/north --version 3\n" CLI_EXIT_DOC};
    struct cause self = {0};
    json_t *step = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = fetch_step(&self.common, self.key, self.version, &step);
    while (step != NULL) {
        json_t *next = NULL;
        const json_t *event = json_object_get(step, "event");
        const char *key = json_string_value(json_object_get(event, "key"));
        if (self.common.json)
            cli_print_json(step);
        else
            print_step(step);
        if (key != NULL)
            code =
                fetch_step(&self.common, key, (uint64_t)json_integer_value(json_object_get(event, "version")), &next);
        json_decref(step);
        step = next;
    }
    return code;
}
