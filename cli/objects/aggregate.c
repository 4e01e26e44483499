#include "cli/objects/aggregate.h"

#include <float.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"

enum {
    OPTION_STEP = 0x200,
    OPTION_MEMBER,
    OPTION_PREFIX,
    OPTION_CLOCK,
    OPTION_GAPS,
    OPTION_FROM, /* these four are in the order of time_names */
    OPTION_TO,
    OPTION_ORIGIN,
    OPTION_AT
};

#define TIMES 4
static const char *const time_names[TIMES] = {"from", "to", "origin", "at"};

struct aggregate {
    struct cli_common common;
    const char *key, *prefix, *step, *member, *clock;
    char times[TIMES][CLI_TIME_BYTES]; /* empty: not given */
    bool gaps;
    uint64_t step_ns;
    json_int_t count, skipped; /* of all steps so far */
    json_t *incomplete;        /* the last key that was reported as such */
};

static error_t parse_aggregate(int key, char *arg, struct argp_state *state)
{
    struct aggregate *self = state->input;
    switch (key) {
    case OPTION_STEP:
        if (!duration_parse(arg, DURATION_NEEDS_UNIT, &self->step_ns) || self->step_ns == 0)
            argp_error(state, "--step: expected " DURATION_EXPECTED ", but got %s", arg);
        self->step = arg;
        return 0;
    case OPTION_MEMBER:
        self->member = arg;
        return 0;
    case OPTION_PREFIX:
        self->prefix = arg;
        return 0;
    case OPTION_CLOCK:
        self->clock = cli_clock(state, arg);
        return 0;
    case OPTION_GAPS:
        self->gaps = true;
        return 0;
    case OPTION_FROM ... OPTION_AT:
        cli_store_time(state, arg, self->times[key - OPTION_FROM]);
        return 0;
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY, but got another: %s", arg);
        self->key = arg;
        return 0;
    case ARGP_KEY_END:
        if ((self->key != NULL) == (self->prefix != NULL) || (self->key != NULL && *self->key == '\0'))
            argp_error(state, "expected either a KEY or --prefix");
        if (self->step == NULL)
            argp_error(state, "expected --step, such as --step 1h");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void print_row(const struct aggregate *self, const json_t *key, const json_t *step)
{
    static const char *const names[] = {"min", "max", "mean", "sum", "first", "last"};
    char scratch[CLI_NUMBER_BYTES];
    const char *start = cli_member(step, "start", scratch);
    const char *zeros = self->step_ns % 1000000000 == 0 ? strstr(start, ".000000000Z") : NULL;
    const size_t size = zeros != NULL ? (size_t)(zeros - start) : strcspn(start, "Z");
    if (self->count + self->skipped == 0)
        printf("%-*s %8s %8s %12s %12s %12s %12s %12s %12s%s\n", (int)size + 1, "START", "COUNT", "SKIPPED", "MIN",
               "MAX", "MEAN", "SUM", "FIRST", "LAST", self->prefix != NULL ? "  KEY" : "");
    cli_print_text(stdout, start, size);
    printf("Z %8lld %8lld", json_integer_value(json_object_get(step, "count")),
           json_integer_value(json_object_get(step, "skipped")));
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const json_t *number = json_object_get(step, names[i]);
        if (json_is_number(number))
            printf(" %12.10g", json_number_value(number));
        else
            printf(" %12s", "-");
    }
    if (self->prefix != NULL) {
        (void)fputs("  ", stdout);
        cli_print_text(stdout, json_string_value(key), json_string_length(key));
    }
    (void)putchar('\n');
}

/* cli_print_json would round to 15 digits. */
static void print_exactly(const json_t *step)
{
    bool exact = false;
    for (size_t digits = DBL_DIG; !exact; digits++) {
        char *text = cli_must(json_dumps(step, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(digits)));
        json_auto_t *back = json_loads(text, 0, NULL);
        exact = digits == DBL_DECIMAL_DIG || json_equal(back, step);
        if (exact)
            (void)puts(text);
        free(text);
    }
}

static void show_series(struct aggregate *self, const json_t *series)
{
    json_t *key = json_object_get(series, "key"), *steps = json_object_get(series, "steps");
    if (json_is_true(json_object_get(series, "incomplete")) && !json_equal(key, self->incomplete)) {
        cli_complain(&self->common, "%s: versions after --from may have been removed", json_string_value(key));
        json_decref(self->incomplete);
        self->incomplete = json_incref(key);
    }
    for (size_t i = 0; i < json_array_size(steps); i++) {
        json_t *step = json_array_get(steps, i);
        json_object_set(step, "key", key);
        if (self->common.json)
            print_exactly(step);
        else
            print_row(self, key, step);
        self->count += json_integer_value(json_object_get(step, "count"));
        self->skipped += json_integer_value(json_object_get(step, "skipped"));
    }
}

/* Replaces `*page` by the next one. */
static int fetch_page(const struct aggregate *self, json_t **page)
{
    struct bytes path = {0};
    cli_key_path(&path, self->key != NULL ? "/v1/aggregates/" : "/v1/aggregates", self->key != NULL ? self->key : "");
    cli_query(&path, "prefix", self->prefix);
    cli_query(&path, "step", self->step);
    cli_query(&path, "member", self->member);
    cli_query(&path, "clock", self->clock);
    cli_query(&path, "gaps", self->gaps ? "true" : NULL);
    for (size_t i = 0; i < TIMES; i++)
        cli_query(&path, time_names[i], self->times[i][0] != '\0' ? self->times[i] : NULL);
    cli_query(&path, "cursor", json_string_value(json_object_get(*page, "cursor")));
    json_decref(*page);
    *page = NULL;
    const int code = http_get_json(&self->common, cli_text(&path), self->key != NULL ? self->key : self->prefix, page);
    bytes_free(&path);
    return code;
}

int cli_aggregate(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"step", OPTION_STEP, "DURATION", 0, "The length of a step, such as 10s, 1h or 7d (required)", 0},
        {"member", OPTION_MEMBER, "NAME", 0, "Use this member of JSON objects; a nested one is /outer/inner", 0},
        {"prefix", OPTION_PREFIX, "PREFIX", 0, "Aggregate each key under this prefix", 0},
        {"clock", OPTION_CLOCK, "CLOCK", 0, "platform (commit timestamp, the default) or object (event time)", 0},
        {"from", OPTION_FROM, "TIME", 0, "Start at this time", 0},
        {"to", OPTION_TO, "TIME", 0, "End at this time, inclusive", 0},
        {"origin", OPTION_ORIGIN, "TIME", 0, "A time at which a step starts (default: 1970-01-01T00:00Z)", 0},
        {"at", OPTION_AT, "TIME", 0, "Ignore versions that were committed after this time", 0},
        {"gaps", OPTION_GAPS, NULL, 0, "If retention has passed --from, use the remaining versions", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_aggregate,
        .children = cli_common_child,
        .args_doc = "KEY\n--prefix PREFIX",
        .doc = "Shows the count, minimum, maximum, mean, sum, first and last of a key's numbers for each step of "
               "time.\v"
               "Values that are not numbers count as skipped, and empty steps are left out. The table rounds to 10 "
               "digits; --json prints one exact line for each step.\n"
               "Examples:\n"
               "  sluice aggregate barn/north --member celsius --step 1h --clock object\n"
               "  sluice aggregate --prefix meters/ --step 1d --from -7d\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct aggregate self = {0};
    json_t *page = NULL;
    int code;
    cli_parse(&argp, argc, argv, &self);
    do {
        code = fetch_page(&self, &page);
        const json_t *series = json_object_get(page, "series");
        for (size_t i = 0; i < json_array_size(series); i++)
            show_series(&self, json_array_get(series, i));
    } while (json_is_string(json_object_get(page, "cursor")) && !ferror(stdout));
    (void)fflush(stdout);
    if (self.skipped > 0)
        cli_complain(&self.common, "skipped %lld of %lld values, which are not numbers%s", self.skipped,
                     self.count + self.skipped,
                     self.count > 0        ? ""
                     : self.member == NULL ? "; for JSON objects, give --member"
                                           : "; check the spelling of --member");
    if (code == CLI_OK && self.count + self.skipped == 0)
        cli_complain(&self.common,
                     "no readings in this range; imported ones need --clock object, by which late ones do not count");
    json_decref(page);
    json_decref(self.incomplete);
    return code;
}
