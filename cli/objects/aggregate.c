#include "cli/objects/aggregate.h"

#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/common/http.h"
#include "cli/dates/date.h"
#include "core/base/calendar.h"
#include "core/base/clock.h"
#include "protocol/series/reading.h"

enum {
    OPTION_STEP = 0x200,
    OPTION_SHIFTS,
    OPTION_MEMBER,
    OPTION_PREFIX,
    OPTION_CLOCK,
    OPTION_GAPS,
    OPTION_ZONE,
    OPTION_INCREASE,
    OPTION_RESETS,
    OPTION_STATES,
    OPTION_FROM, /* these four are in the order of time_names */
    OPTION_TO,
    OPTION_ORIGIN,
    OPTION_AT
};

#define TIMES 4
static const char *const time_names[TIMES] = {"from", "to", "origin", "at"};

struct aggregate {
    struct cli_common common;
    const char *key, *prefix, *step, *member, *clock, *zone, *resets;
    const char *time_texts[TIMES];
    char times[TIMES][CLI_TIME_BYTES]; /* empty: not given */
    bool gaps, increase, states, has_header;
    struct step_length length;
    bool has_steps;
    json_int_t count, skipped; /* of all steps so far */
    json_int_t reset_count, glitch_count, unconfirmed_count;
    json_t *incomplete; /* the last key that was reported as such */
};

/* With --time-zone, an ISO date or time without an offset is a local one. */
static void read_time(const struct argp_state *state, const char *zone, const char *text, char out[CLI_TIME_BYTES])
{
    struct date date;
    uint64_t instants[2] = {0};
    char instant[CLOCK_TEXT_BYTES];
    if (zone == NULL || strspn(text, "0123456789") != 4 || text[4] != '-' ||
        date_read(text, &(struct date_format){0}, &date) != NULL || !date.local || date.zone_name[0] != '\0') {
        cli_store_time(state, text, out);
        return;
    }
    if (!event_time_set_zone(zone))
        argp_error(state, "\"%s\" has no offset, and this host's tzdata lacks the zone %s", text, zone);
    const bool is_day = date.ns % DATE_DAY_NS == 0;
    const size_t count = is_day ? event_time_day_start(date.ns, instants) : event_time_instants(date.ns, instants);
    if (count == 0 || (count == 2 && !is_day))
        argp_error(state, "the clocks of %s %s \"%s\"; add its offset", zone, count == 0 ? "skip" : "repeat", text);
    clock_format_rfc3339(instants[0], instant);
    cli_store_time(state, instant, out);
}

static error_t parse_aggregate(int key, char *arg, struct argp_state *state)
{
    struct aggregate *self = state->input;
    switch (key) {
    case OPTION_STEP:
        if (!calendar_parse_step(arg, &self->length))
            argp_error(state, "--step: expected " STEP_EXPECTED ", but got %s", arg);
        self->step = arg;
        return 0;
    case OPTION_SHIFTS:
        if (!calendar_parse_step(arg, &self->length) || self->length.shifts.count == 0)
            argp_error(state, "--shifts: expected up to 24 times of day, such as 06:00,14:00,22:00, but got %s", arg);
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
    case OPTION_ZONE:
        self->zone = arg;
        return 0;
    case OPTION_INCREASE:
        self->increase = true;
        return 0;
    case OPTION_RESETS:
        if (!counter_resets_parse(arg, &(enum counter_resets){0}))
            argp_error(state, "--resets: expected " COUNTER_RESETS_EXPECTED ", but got %s", arg);
        self->resets = arg;
        self->increase = true;
        return 0;
    case OPTION_STATES:
        self->states = true;
        return 0;
    case OPTION_GAPS:
        self->gaps = true;
        return 0;
    case OPTION_FROM ... OPTION_AT:
        self->time_texts[key - OPTION_FROM] = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY, but got another: %s", arg);
        self->key = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->clock == NULL)
            self->clock = cli_clock(state, "event");
        for (size_t i = 0; i < TIMES; i++)
            if (self->time_texts[i] != NULL)
                read_time(state, self->zone, self->time_texts[i], self->times[i]);
        if ((self->key != NULL) == (self->prefix != NULL) || (self->key != NULL && *self->key == '\0'))
            argp_error(state, "expected either a KEY or --prefix");
        if (self->key != NULL && self->key[strlen(self->key) - 1] == '/') {
            self->prefix = self->key;
            self->key = NULL;
        }
        if (self->step == NULL)
            argp_error(state, "expected --step, such as --step 1h, or --shifts");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* The first row also gets the header, whose other columns are `columns`. */
static void begin_row(struct aggregate *self, const json_t *step, const char *columns)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *start = cli_member(step, self->zone != NULL ? "local_start" : "start", scratch);
    const char *suffix = self->zone != NULL ? "" : "Z";
    const char *zeros = self->length.ns % 1000000000 == 0 ? strstr(start, ".000000000Z") : NULL;
    const size_t size = zeros != NULL ? (size_t)(zeros - start) : strcspn(start, "Z");
    if (!self->has_header)
        printf("%-*s %s%s%s\n", (int)(size + strlen(suffix)), "START", columns, self->increase ? "     INCREASE" : "",
               self->prefix != NULL ? "  KEY" : "");
    self->has_header = true;
    cli_print_text(stdout, start, size);
    (void)fputs(suffix, stdout);
}

static void end_row(const struct aggregate *self, const json_t *key)
{
    if (self->prefix != NULL) {
        (void)fputs("  ", stdout);
        cli_print_text(stdout, json_string_value(key), json_string_length(key));
    }
    (void)putchar('\n');
}

static void print_states(struct aggregate *self, const json_t *key, const json_t *step)
{
    json_t *states = json_object_get(step, "states"), *seconds = NULL;
    const char *name = NULL;
    double total = 0;
    json_object_foreach(states, name, seconds) total += json_number_value(seconds);
    json_object_foreach(states, name, seconds)
    {
        const uint64_t whole = (uint64_t)(json_number_value(seconds) + 0.5);
        const int padding = self->prefix != NULL && strlen(name) < 12 ? 12 - (int)strlen(name) : 0;
        begin_row(self, step, self->prefix != NULL ? "      TIME   SHARE  STATE       " : "      TIME   SHARE  STATE");
        printf(" %4llu:%02u:%02u %6.1f%%  ", (unsigned long long)(whole / 3600), (unsigned)(whole / 60 % 60),
               (unsigned)(whole % 60), 100 * json_number_value(seconds) / total);
        cli_print_text(stdout, name, strlen(name));
        printf("%*s", padding, "");
        end_row(self, key);
    }
}

static void print_row(struct aggregate *self, const json_t *key, const json_t *step)
{
    static const char *const names[] = {"min", "max", "mean", "sum", "first", "last", "increase"};
    begin_row(self, step,
              "   COUNT  SKIPPED          MIN          MAX         MEAN          SUM        FIRST         LAST");
    printf(" %8lld %8lld", json_integer_value(json_object_get(step, "count")),
           json_integer_value(json_object_get(step, "skipped")));
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) - !self->increase; i++) {
        const json_t *number = json_object_get(step, names[i]);
        if (json_is_number(number))
            printf(" %12.10g", json_number_value(number));
        else
            printf(" %12s", "-");
    }
    end_row(self, key);
}

/* A page stays text, because building and printing its tree would take longer than the scan. */
static struct reading_value member_of(struct json_text object, const char *name)
{
    struct reading_path path;
    struct reading_value value = {0};
    const bool found = reading_path_init(&path, name) == NULL && reading_find(object, &path, &value);
    return found && value.kind != READING_MISSING ? value : (struct reading_value){.text = {"", 0}};
}

static json_t *tree_of(struct json_text text)
{
    return json_loadb(text.data, text.size, JSON_DECODE_ANY, NULL);
}

struct series {
    struct aggregate *aggregate;
    struct json_text quoted_key;
    json_t *key;
};

static bool show_step(void *arg, struct json_text name, const struct reading_value *step)
{
    const struct series *series = arg;
    struct aggregate *self = series->aggregate;
    (void)name;
    if (step->kind != READING_OBJECT)
        return false;
    self->has_steps = true;
    if (self->common.json) {
        printf("%.*s,\"key\":%.*s}\n", (int)step->text.size - 1, step->text.data, (int)series->quoted_key.size,
               series->quoted_key.data);
    } else {
        json_auto_t *tree = tree_of(step->text);
        (self->states ? print_states : print_row)(self, series->key, tree);
    }
    self->count += (json_int_t)member_of(step->text, "count").number;
    self->skipped += (json_int_t)member_of(step->text, "skipped").number;
    if (self->increase) {
        self->reset_count += (json_int_t)member_of(step->text, "resets").number;
        self->glitch_count += (json_int_t)member_of(step->text, "glitches").number;
        self->unconfirmed_count += member_of(step->text, "unconfirmed").kind != READING_MISSING;
    }
    return true;
}

static bool show_series(void *arg, struct json_text name, const struct reading_value *series)
{
    struct aggregate *self = arg;
    struct reading_value steps = member_of(series->text, "steps");
    const struct json_text quoted_key = member_of(series->text, "key").text;
    json_auto_t *key = tree_of(quoted_key);
    json_auto_t *incomplete = tree_of(member_of(series->text, "incomplete").text);
    (void)name;
    if (!json_is_string(key))
        return false;
    if (json_is_true(incomplete) && !json_equal(key, self->incomplete)) {
        cli_complain(&self->common, "%s: versions after --from may have been removed", json_string_value(key));
        json_decref(self->incomplete);
        self->incomplete = json_incref(key);
    }
    return reading_each(steps.text, show_step, &(struct series){self, quoted_key, key}, &steps);
}

static int show_page(struct aggregate *self, struct json_text page, json_t **cursor)
{
    struct reading_value series = member_of(page, "series");
    json_decref(*cursor);
    *cursor = tree_of(member_of(page, "cursor").text);
    if (reading_each(series.text, show_series, self, &series))
        return CLI_OK;
    cli_complain(&self->common, "the response is not a page of aggregates in JSON");
    return CLI_ERROR;
}

/* Shows the page at `*cursor`, and replaces that by the next one. */
static int fetch_page(struct aggregate *self, json_t **cursor)
{
    struct bytes path = {0};
    cli_key_path(&path, self->key != NULL ? "/v1/aggregates/" : "/v1/aggregates", self->key != NULL ? self->key : "");
    cli_query(&path, "prefix", self->prefix);
    cli_query(&path, "step", self->step);
    cli_query(&path, "member", self->member);
    cli_query(&path, "clock", self->clock);
    cli_query(&path, "time_zone", self->zone);
    cli_query(&path, "increase", self->increase ? "true" : NULL);
    cli_query(&path, "states", self->states ? "true" : NULL);
    cli_query(&path, "resets", self->resets);
    cli_query(&path, "gaps", self->gaps ? "true" : NULL);
    for (size_t i = 0; i < TIMES; i++)
        cli_query(&path, time_names[i], self->times[i][0] != '\0' ? self->times[i] : NULL);
    cli_query(&path, "cursor", json_string_value(*cursor));
    struct http_request request = {
        .method = "GET", .path = cli_text(&path), .what = self->key != NULL ? self->key : self->prefix};
    struct http_answer answer = {0};
    int code = http_call(&self->common, &request, &answer);
    if (code == CLI_OK)
        code = show_page(self, (struct json_text){cli_text(&answer.body), answer.body.size}, cursor);
    else if (answer.status == 410 && !self->gaps && *cursor == NULL)
        cli_complain(&self->common, "if retention has passed --from, --gaps uses the readings that remain");
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

int cli_aggregate(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"step", OPTION_STEP, "DURATION", 0,
         "The length of a step, such as 10s, 1h, 1d, 1w, 3mo or 1y (this or --shifts is required)", 0},
        {"shifts", OPTION_SHIFTS, "TIMES", 0, "Start a step at these times of each day, such as 06:00,14:00,22:00", 0},
        {"states", OPTION_STATES, NULL, 0,
         "Show the time in each state, such as running or idle, instead of statistics", 0},
        {"time-zone", OPTION_ZONE, "ZONE", 0,
         "Follow the clocks of this zone, such as Europe/Berlin (default: UTC), also in times without an offset", 0},
        {"increase", OPTION_INCREASE, NULL, 0, "Also show the increase of a counter, such as an energy meter", 0},
        {"resets", OPTION_RESETS, "WHEN", 0,
         "Which falls are resets to 0: auto (the default; it ignores glitches), always, or never (for a meter that can "
         "run backward); implies --increase",
         0},
        {"member", OPTION_MEMBER, "NAME", 0, "Use this member of JSON objects; a nested one is /outer/inner", 0},
        {"prefix", OPTION_PREFIX, "PREFIX", 0, "Aggregate each key under this prefix", 0},
        {"clock", OPTION_CLOCK, "CLOCK", 0, "event (the default) or commit", 0},
        {"from", OPTION_FROM, "TIME", 0, "Start at this time", 0},
        {"to", OPTION_TO, "TIME", 0, "End at this time, inclusive", 0},
        {"origin", OPTION_ORIGIN, "TIME", 0, "A time at which a step starts (default: midnight, Monday, January 1)", 0},
        {"at", OPTION_AT, "TIME", 0, "Ignore versions that were committed after this time", 0},
        {"gaps", OPTION_GAPS, NULL, 0, "If retention has passed --from, use the remaining versions", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_aggregate,
        .children = cli_common_child,
        .args_doc = "KEY\nPREFIX/\n--prefix PREFIX",
        .doc = "Shows the count, minimum, maximum, mean, sum, first and last of a key's numbers for each step of "
               "time.\v"
               "Values that are not numbers count as skipped, and empty steps are left out. The table rounds to 10 "
               "digits; --json prints one exact line for each step.\n"
               "Examples:\n"
               "  sluice aggregate barn/north --member celsius --step 1h\n"
               "  sluice aggregate --prefix meters/ --step 1mo --time-zone Europe/Berlin --increase\n"
               "  sluice aggregate plc/press --member state --states --shifts 06:00,14:00,22:00\n" CLI_TIME_DOC
                   CLI_EXIT_DOC};
    struct aggregate self = {0};
    json_t *cursor = NULL;
    int code;
    cli_parse(&argp, argc, argv, &self);
    do
        code = fetch_page(&self, &cursor);
    while (code == CLI_OK && json_is_string(cursor) && !ferror(stdout));
    (void)fflush(stdout);
    if (self.skipped > 0)
        cli_complain(&self.common, "skipped %lld of %lld values, which are not numbers%s", self.skipped,
                     self.count + self.skipped,
                     self.count > 0        ? ""
                     : self.member == NULL ? "; for JSON objects, give --member"
                                           : "; check the spelling of --member");
    if (code == CLI_OK && !self.has_steps && self.states)
        cli_complain(&self.common, "no states in this range; JSON objects need --member");
    else if (code == CLI_OK && !self.has_steps)
        cli_complain(&self.common, "no readings in this range");
    if (self.reset_count + self.glitch_count > 0)
        cli_complain(&self.common, "found %lld reset%s to 0 and %lld glitch%s, whose steps --json shows%s",
                     self.reset_count, self.reset_count == 1 ? "" : "s", self.glitch_count,
                     self.glitch_count == 1 ? "" : "es",
                     self.resets == NULL ? "; if the meter can run backward, give --resets never" : "");
    if (self.unconfirmed_count > 0)
        cli_complain(&self.common, "a key's last reading may be a glitch, so its step's increase can change with the "
                                   "next reading; --json marks that step as unconfirmed");
    json_decref(cursor);
    json_decref(self.incomplete);
    return code;
}
