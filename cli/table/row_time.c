/* The event time of a row. */
#include "cli/bridge/event_time.h"
#include "cli/table/convert.h"

static const char ambiguous_abbreviation[] =
    "abbreviations of time zones are ambiguous; give --time-zone, such as Europe/Berlin";
static const char other_abbreviation[] =
    "the zone has another abbreviation at that time; give --time-zone by its name, or "
    "--time-format with %* to ignore the abbreviation";
static const char occurs_twice[] =
    "it occurs twice, as daylight saving time ends; give --repeated-hour order, first or second";
static const char unknown_pass[] =
    "it occurs twice, and the order of the key's rows does not show which is meant; if they mix several "
    "series, name their column in --key, or else give --repeated-hour first or second";

static bool is_ambiguous(const char *why)
{
    return date_lacks_order(why) || why == date_pattern_goes_back || why == ambiguous_abbreviation ||
           why == other_abbreviation || why == occurs_twice || why == unknown_pass;
}

static const char *read_date(struct conversion *self, const char *text, struct date *out)
{
    *out = (struct date){0};
    if (self->pattern.text != NULL)
        return date_pattern_read(&self->pattern, text, out);
    if (self->start_ns != 0)
        return date_read_elapsed(text, self->dates.unit, self->start_ns, &out->ns);
    return date_read(text, &self->dates, out);
}

/* event_time_instants, with few lookups for the rows of one hour. */
static size_t look_up(struct conversion *self, uint64_t wall_ns, uint64_t out[2])
{
    const uint64_t hour = wall_ns / DATE_HOUR_NS, start = hour * DATE_HOUR_NS;
    uint64_t first[2] = {0}, last[2] = {0};
    if (hour != self->zone.hour) {
        self->zone.hour = hour;
        self->zone.steady = false;
    } else if (!self->zone.steady) {
        self->zone.steady = event_time_instants(start, first) == 1 &&
                            event_time_instants(start + DATE_HOUR_NS - 1, last) == 1 &&
                            last[0] - first[0] == DATE_HOUR_NS - 1;
        self->zone.offset_ns = first[0] - start;
    }
    out[0] = wall_ns + self->zone.offset_ns;
    return self->zone.steady ? 1 : event_time_instants(wall_ns, out);
}

/* Finds the one or two instants that a date can mean. If there is one, both results are equal. */
static const char *find_instants(struct conversion *self, const struct date *date, uint64_t out[2])
{
    out[0] = out[1] = date->ns;
    if (!date->local)
        return NULL;
    if (!self->has_zone)
        return date->zone_name[0] != '\0'
                   ? ambiguous_abbreviation
                   : "it has no time zone; give --time-zone, such as UTC, Europe/Berlin or +01:00";
    const size_t count = self->has_days ? event_time_day_start(date->ns, out) : look_up(self, date->ns, out);
    if (count == 0)
        return "the zone's clocks skip that time; if the logger ignores daylight saving time, give --time-zone as an "
               "offset";
    out[1] = out[count - 1];
    if (date->zone_name[0] == '\0')
        return NULL;
    const bool first = event_time_zone_is(out[0], date->zone_name),
               second = event_time_zone_is(out[1], date->zone_name);
    out[0] = out[!first];
    out[1] = out[second];
    return first || second ? NULL : other_abbreviation;
}

const char *conversion_set_start(struct conversion *self, const char *text)
{
    struct date date;
    uint64_t instants[2];
    if (date_read(text, &(struct date_format){.order = self->dates.order, .now_ns = self->dates.now_ns}, &date) !=
            NULL ||
        date.year_guessed || date.ns == 0 || date.ns > INT64_MAX)
        return "expected a time such as 2024-03-01T06:00Z, after the start of 1970";
    if (self->pattern.text != NULL) {
        self->pattern.latest_ns = date.ns;
        return date.local ? NULL : "with --time-format, expected the first row's date, such as 2024-03-01";
    }
    const char *why = find_instants(self, &date, instants);
    self->start_ns = instants[0];
    return why == NULL && instants[0] != instants[1] ? "it occurs twice; add its offset" : why;
}

static bool note_day(void *arg)
{
    struct conversion *self = arg;
    struct date date;
    if (self->table.defect == NULL && !conversion__is_partial(self) &&
        read_date(self, conversion__time_text(self), &date) == NULL && date.local)
        self->has_days = date.ns % DATE_DAY_NS == 0;
    return self->has_days;
}

bool conversion__survey_days(struct conversion *self)
{
    const struct date_pattern unread = self->pattern;
    self->has_days = self->has_zone;
    const bool good = !self->has_days || table_read(&self->table, note_day, self) || !self->has_days;
    self->pattern = unread;
    return good;
}

static bool note_order(void *arg)
{
    struct conversion *self = arg;
    struct date date;
    uint64_t instants[2];
    if (self->table.defect == NULL && !conversion__is_partial(self) && conversion__read_key(self) == NULL &&
        read_date(self, conversion__time_text(self), &date) == NULL && date.local &&
        find_instants(self, &date, instants) == NULL)
        repeated_hours_add(&self->repeated, cli_text(&self->key), date.ns, instants[0] != instants[1]);
    return true;
}

bool conversion__survey_order(struct conversion *self)
{
    const struct date_pattern unread = self->pattern;
    const bool good = self->repeated_hour != REPEATED_ORDER || table_read(&self->table, note_order, self);
    self->pattern = unread;
    return good;
}

static const char *apply_zone(struct conversion *self, const struct date *date, uint64_t *out)
{
    uint64_t instants[2];
    const char *why = find_instants(self, date, instants);
    *out = instants[0];
    if (why != NULL || instants[0] == instants[1])
        return why;
    if (self->repeated_hour == REPEATED_REFUSE && self->has_days) /* a day starts at its first midnight */
        return NULL;
    if (self->repeated_hour == REPEATED_REFUSE)
        return occurs_twice;
    const int pass = self->repeated_hour == REPEATED_ORDER
                         ? repeated_hours_next(&self->repeated, cli_text(&self->key), date->ns)
                         : self->repeated_hour == REPEATED_SECOND;
    if (pass < 0)
        return unknown_pass;
    *out = instants[pass];
    self->other_instant_ns = self->repeated_hour == REPEATED_ORDER ? instants[!pass] : 0;
    return NULL;
}

const char *conversion__read_time(struct conversion *self, uint64_t *out)
{
    struct date date;
    const char *text = conversion__time_text(self), *why = read_date(self, text, &date);
    self->other_instant_ns = 0;
    if (text[0] == '\0')
        return "the row has no time";
    if (why == NULL && date.year_guessed && !self->warned_of_year) {
        (void)table_complain(&self->table, self->table.line,
                             "warning: \"%s\" is read with the year last; give --date-order if that is wrong", text);
        self->warned_of_year = true;
    }
    if (why == NULL)
        why = apply_zone(self, &date, out);
    if (why == NULL && (*out == 0 || *out > INT64_MAX))
        why = "it must be after the start of 1970, and before 2262";
    self->ambiguous = is_ambiguous(why);
    return why == NULL ? NULL : conversion__problem(self, "the time", text, why);
}

bool conversion__instants(struct conversion *self, uint64_t out[2])
{
    struct date date;
    return read_date(self, conversion__time_text(self), &date) == NULL && find_instants(self, &date, out) == NULL &&
           out[0] != 0 && out[1] <= INT64_MAX;
}

bool conversion__has_time(struct conversion *self)
{
    const struct date_pattern unread = self->pattern;
    struct date date;
    const bool good = read_date(self, conversion__time_text(self), &date) == NULL;
    self->pattern = unread;
    return good;
}

uint64_t conversion__other_time(struct conversion *self, uint64_t time_ns)
{
    const struct date_format usual = {.unit = self->dates.unit, .now_ns = self->dates.now_ns};
    struct date date;
    uint64_t instants[2];
    if (self->other_instant_ns != 0 || !self->order_guessed || self->dates.order == DATE_DMY)
        return self->other_instant_ns;
    const bool valid =
        date_read(conversion__time_text(self), &usual, &date) == NULL && find_instants(self, &date, instants) == NULL;
    return valid && instants[0] != time_ns && instants[1] != time_ns ? instants[0] : 0;
}
