/* Options that every command takes, and arguments that several understand. */
#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "core/base/clock.h"
#include "core/base/options/option.h"
#include "core/base/timestamp.h"
#include "protocol/text/file_type.h"

#define DEFAULT_URL        "http://127.0.0.1:8080"
#define DEFAULT_TIMEOUT_MS 5000u
#define TIMEOUT_MS_MAX     60000u

enum { OPTION_URL = 1000, OPTION_JSON, OPTION_TIMEOUT };

void *cli_must(void *memory)
{
    if (memory == NULL) {
        fputs("sluice: out of memory\n", stderr);
        exit(CLI_ERROR);
    }
    return memory;
}

void cli_must_status(enum sluice_status status)
{
    if (status != SLUICE_OK)
        cli_must(NULL);
}

void cli_ignore(const char *message)
{
    (void)message;
}

void cli_complain(const struct cli_common *common, const char *format, ...)
{
    struct bytes text = {0};
    char *message = NULL;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&message, format, arguments);
    va_end(arguments);
    if (length < 0)
        cli_must(NULL);
    if (common != NULL && common->divert != NULL) {
        common->divert(message);
        free(message);
        return;
    }
    fflush(stdout);
    cli_must_status(bytes_printf(&text, "%s: %s\n", common != NULL ? common->command : "sluice", message));
    flockfile(stderr);
    cli_print_text(stderr, (const char *)text.data, text.size);
    funlockfile(stderr);
    bytes_free(&text);
    free(message);
}

/* --- options ----------------------------------------------------------------------------------------------------- */

void (*cli_shift_times)(const struct cli_common *common);
static bool by_object_clock;
static char not_a_commit_time[TIMESTAMP_ERROR_BYTES]; /* an error, unless a later option selects the object clock */

static void set_url(const struct argp_state *state, struct cli_common *common, const char *url)
{
    if (strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0)
        argp_error(state, "expected the store's URL, such as %s; got: %s", DEFAULT_URL,
                   strchr(url, '@') != NULL ? "an address with credentials" : url);
    size_t length = strlen(url);
    while (length > 0 && url[length - 1] == '/')
        length--;
    if (length >= sizeof(common->url))
        argp_error(state, "the store's URL is longer than %zu bytes", sizeof(common->url) - 1);
    memcpy(common->url, url, length);
    common->url[length] = '\0';
}

static void set_timeout(const struct argp_state *state, struct cli_common *common, const char *text)
{
    uint64_t ns = 0;
    if (!duration_parse(text, NS_PER_S, &ns) || ns < NS_PER_MS || ns > TIMEOUT_MS_MAX * NS_PER_MS)
        argp_error(state, "--timeout: expected seconds from 0.001 to %u, such as 5, 2s or 500ms; got: %s",
                   TIMEOUT_MS_MAX / 1000, text);
    common->timeout_ms = (uint32_t)(ns / NS_PER_MS);
    common->timeout_implied = false;
}

/* argp gives a child parser no input unless each command's parser passes it on. */
static struct cli_common *being_parsed;

static error_t parse_common(int key, char *arg, struct argp_state *state)
{
    struct cli_common *common = being_parsed;
    switch (key) {
    case OPTION_URL:
        set_url(state, common, arg);
        return 0;
    case OPTION_JSON:
        common->json = true;
        return 0;
    case OPTION_TIMEOUT:
        set_timeout(state, common, arg);
        return 0;
    case ARGP_KEY_SUCCESS: {
        const char *given = getenv("SLUICE_URL");
        if (common->url[0] == '\0')
            set_url(state, common, given != NULL && *given != '\0' ? given : DEFAULT_URL);
        return 0;
    }
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static char timeout_help[64]; /* with the default of the command */
static const struct argp_option common_options[] = {
    {NULL, 0, NULL, 0, "Common options:", 100},
    {"json", OPTION_JSON, NULL, 0, "Print JSON, one document per line", 100},
    {"url", OPTION_URL, "URL", 0, "Gateway URL (overrides SLUICE_URL)", 100},
    {"timeout", OPTION_TIMEOUT, "DURATION", 0, timeout_help, 100},
    {0},
};
static const struct argp common_argp = {.options = common_options, .parser = parse_common};
const struct argp_child cli_common_child[] = {{&common_argp, 0, NULL, 100}, {0}};

/* Replaces all arguments but the first if CLI_ARGUMENTS_VARIABLE is set. */
static void read_private_arguments(int *argc, char ***argv)
{
    static char **arguments; /* the options point into them until the process exits */
    const char *number = getenv(CLI_ARGUMENTS_VARIABLE);
    if (number == NULL)
        return;
    const int fd = (int)strtol(number, NULL, 10);
    json_auto_t *texts = json_loadfd(fd, 0, NULL);
    const size_t count = json_array_size(texts);
    arguments = cli_must(calloc(count + 1, sizeof(*arguments)));
    size_t read = 0;
    for (; json_is_string(json_array_get(texts, read)); read++)
        arguments[read] = read == 0 ? **argv : cli_must(strdup(json_string_value(json_array_get(texts, read))));
    if (count == 0 || read < count) {
        cli_complain(NULL, CLI_ARGUMENTS_VARIABLE " is for the processes of `sluice run`; unset it");
        exit(CLI_USAGE);
    }
    (void)close(fd);
    (void)unsetenv(CLI_ARGUMENTS_VARIABLE);
    *argc = (int)count;
    *argv = arguments;
}

void cli_parse(const struct argp *argp, int argc, char **argv, void *input)
{
    read_private_arguments(&argc, &argv);
    struct cli_common *common = being_parsed = input;
    common->command = argv[0];
    common->timeout_implied = common->timeout_ms == 0;
    if (common->timeout_implied)
        common->timeout_ms = DEFAULT_TIMEOUT_MS;
    snprintf(timeout_help, sizeof(timeout_help), "How long to keep trying, at most 60s (default: %us)",
             common->timeout_ms / 1000);
    argp_err_exit_status = CLI_USAGE;
    error_t failed = argp_parse(argp, argc, argv, 0, NULL, input);
    if (failed != 0) {
        cli_complain(common, "%s", strerror(failed));
        exit(CLI_ERROR);
    }
    if (not_a_commit_time[0] != '\0' && !by_object_clock) {
        cli_complain(common, "%s", not_a_commit_time);
        exit(CLI_USAGE);
    }
    if (cli_shift_times != NULL)
        cli_shift_times(common);
}

/* --- arguments --------------------------------------------------------------------------------------------------- */

/* Returns the name that the gateway accepts. */
static const char *select_clock(const struct argp_state *state, const char *text, const char *expected)
{
    by_object_clock = strcmp(text, "event") == 0;
    if (!by_object_clock && strcmp(text, "commit") != 0)
        argp_error(state, "--clock: expected %s; got: %s", expected, text);
    return by_object_clock ? "object" : "platform";
}

const char *cli_clock(const struct argp_state *state, const char *text)
{
    return select_clock(state, text, "commit or event");
}

const char *cli_at_clock(const struct argp_state *state, const char *text)
{
    by_object_clock = false;
    return strcmp(text, "source") == 0 ? text : select_clock(state, text, "source, commit or event");
}

void cli_tell_open(const struct cli_common *common)
{
    cli_complain(common, "this may still change: versions with such event times can arrive until the pool's lateness "
                         "has passed; read at an earlier time, or give the pool a lateness");
}

/* Stands in for the store's time until that is known. A machine without a battery starts in 1970. */
static uint64_t present_ns(void)
{
    const uint64_t now = clock_realtime_ns(), year_2020 = 1577836800 * NS_PER_S;
    return now > year_2020 ? now : year_2020;
}

bool cli_age(const char *text, uint64_t *out_ns)
{
    return text[0] == '-' && isdigit((unsigned char)text[1]) && duration_parse(text + 1, DURATION_NEEDS_UNIT, out_ns) &&
           *out_ns < present_ns();
}

static struct timestamp convert_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    struct timestamp time = {.ns = present_ns(), .form = TIMESTAMP_CALENDAR};
    const char *why = NULL;
    uint64_t age = 0;
    if (cli_age(text, &age))
        time.ns -= age;
    else if (strcmp(text, "now") != 0)
        why = timestamp_parse(text, strlen(text), &time);
    if (why != NULL)
        argp_error(state, "\"%s\": %s\n(expected a time, or \"now\", or an age such as -5m, in ms, s, m, h, d, w or y)",
                   text, why);
    /* The gateway may take a small number for a version, or for a time in the pool's unit. */
    if (time.form == TIMESTAMP_BARE || time.ns >= TIMESTAMP_SMALL || time.ns == 0)
        snprintf(out, CLI_TIME_BYTES, "%llu", (unsigned long long)time.ns);
    else if (time.form == TIMESTAMP_DECIMAL)
        snprintf(out, CLI_TIME_BYTES, "%llu.%09u", (unsigned long long)(time.ns / NS_PER_S),
                 (unsigned)(time.ns % NS_PER_S));
    else
        clock_format_rfc3339(time.ns, out);
    return time;
}

void cli_read_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    (void)timestamp_check_commit(convert_time(state, text, out), not_a_commit_time);
}

void cli_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    (void)convert_time(state, text, out);
}

uint64_t cli_number(const struct argp_state *state, const char *name, const char *text, uint64_t low, uint64_t high)
{
    char *end = NULL;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (*text < '0' || *text > '9' || *end != '\0' || errno != 0 || value < low || value > high)
        argp_error(state, "%s: expected a number from %llu to %llu; got: %s", name, (unsigned long long)low,
                   (unsigned long long)high, text);
    return value;
}

uint64_t cli_duration(const struct argp_state *state, const char *name, const char *text, uint64_t unit_ns,
                      uint64_t low, uint64_t high)
{
    char error[OPTION_ERROR_BYTES];
    uint64_t count = 0;
    if (!option_parse_duration(text, unit_ns, low, high, &count, error))
        argp_error(state, "%s: %s", name, error);
    return count;
}

const char *cli_duration_text(const char *text, char scratch[DURATION_TEXT_BYTES])
{
    uint64_t ns = 0;
    if (duration_parse_stored(text, DURATION_NEEDS_UNIT, &ns) || !duration_parse(text, DURATION_NEEDS_UNIT, &ns))
        return text;
    duration_format(ns, scratch);
    return scratch;
}

const char *cli_content_type(const char *path)
{
    const char *type = file_type_of(path);
    return type != NULL ? type : "application/octet-stream";
}

/* --- URLs -------------------------------------------------------------------------------------------------------- */

void cli_encode(struct bytes *out, const char *text, bool slashes)
{
    for (const char *at = text; *at != '\0'; at++) {
        unsigned char c = (unsigned char)*at;
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     strchr("-._~", c) != NULL || (c == '/' && !slashes);
        cli_must_status(plain ? bytes_append(out, &c, 1) : bytes_printf(out, "%%%02X", c));
    }
}

void cli_query(struct bytes *url, const char *name, const char *value)
{
    if (value == NULL)
        return;
    bool first = url->size == 0 || memchr(url->data, '?', url->size) == NULL;
    cli_must_status(bytes_printf(url, "%c%s=", first ? '?' : '&', name));
    cli_encode(url, value, true);
}

void cli_key_path(struct bytes *out, const char *prefix, const char *key)
{
    cli_must_status(bytes_printf(out, "%s", prefix));
    cli_encode(out, key[0] == '/' ? key + 1 : key, false);
}

void cli_prefix_path(struct bytes *out, const char *route, const char *prefix)
{
    cli_key_path(out, route, prefix);
    if (prefix[prefix[0] == '/'] == '\0')
        cli_encode(out, "/", true);
}

const char *cli_text(struct bytes *bytes)
{
    cli_must_status(bytes_reserve(bytes, 1));
    bytes->data[bytes->size] = '\0';
    return (const char *)bytes->data;
}

static void list(FILE *file, const char *parent, const char *about, const struct cli_command *of)
{
    fprintf(file, "Usage: %s COMMAND [ARGUMENT...]\n%s\n", parent, about);
    for (const struct cli_command *command = of; command->name != NULL; command++) {
        if (command->run == NULL)
            fprintf(file, "%s%s:\n", command == of ? "" : "\n", command->name);
        else
            fprintf(file, "  %-10s %s\n", command->name, command->summary);
    }
    fprintf(file, "\n\"%s COMMAND --help\" explains a command, with examples.\n", parent);
}

int cli_dispatch(const char *parent, const char *about, const struct cli_command *of, int argc, char **argv)
{
    if (argc < 2) {
        list(stderr, parent, about, of);
        return CLI_USAGE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "help") == 0) {
        if (argc < 3) {
            list(stdout, parent, about, of);
            return CLI_OK;
        }
        argv[1] = argv[2]; /* sluice help put */
        argv[2] = (char *)(uintptr_t) "--help";
    }
    for (const struct cli_command *command = of; command->name != NULL; command++) {
        if (command->run == NULL || strcmp(argv[1], command->name) != 0)
            continue;
        struct bytes name = {0};
        cli_must_status(bytes_printf(&name, "%s %s", parent, command->name));
        argv[1] = (char *)(uintptr_t)cli_text(&name);
        int code = command->run(argc - 1, argv + 1);
        bytes_free(&name);
        return code;
    }
    fprintf(stderr, "%s: there is no command \"%s\"; \"%s --help\" lists them\n", parent, argv[1], parent);
    return CLI_USAGE;
}
