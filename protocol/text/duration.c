#include "protocol/text/duration.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
#define DAY    (86400 * SECOND)

/* From the largest to the smallest. */
static const struct unit {
    const char *name;
    uint64_t ns;
    bool stored;
} units[] = {{"d", DAY, true},    {"h", 3600 * SECOND, true}, {"m", 60 * SECOND, true}, {"min", 60 * SECOND, false},
             {"s", SECOND, true}, {"ms", 1000000, true},      {"us", 1000, false},      {"ns", 1, false}};

/* Of the units that are never stored or printed; 0 for any other. */
static uint64_t days_in(const char *unit)
{
    return strcmp(unit, "w") == 0 ? 7 : strcmp(unit, "y") == 0 ? 365 : 0;
}

/* 0: there is no such unit. */
static uint64_t unit_named(const char *name, bool stored)
{
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (strcmp(name, units[i].name) == 0 && (units[i].stored || !stored))
            return units[i].ns;
    return stored ? 0 : days_in(name) * DAY;
}

bool duration_parse(const char *text, uint64_t bare_ns, uint64_t *out_ns)
{
    char *end = NULL;
    errno = 0;
    const long double count = strtold(text, &end); /* exact for all 64-bit integers, on x86-64 and on ARM64 */
    if (end == text || errno != 0 || !(count >= 0))
        return false;
    const uint64_t unit = *end != '\0' ? unit_named(end + strspn(end, " "), false) : count == 0 ? 1 : bare_ns;
    const long double ns = count * (long double)unit;
    if (unit == 0 || ns > (long double)UINT64_MAX || (ns > 0 && ns < 0.5L))
        return false;
    const uint64_t whole = (uint64_t)ns;
    *out_ns = whole + (ns - (long double)whole >= 0.5L);
    return true;
}

bool duration_parse_count(const char *text, uint64_t unit_ns, uint64_t *out)
{
    uint64_t ns = 0;
    if (!duration_parse(text, unit_ns, &ns) || ns % unit_ns != 0)
        return false;
    *out = ns / unit_ns;
    return true;
}

bool duration_parse_stored(const char *text, uint64_t bare_ns, uint64_t *out_ns)
{
    char *end = NULL;
    if (*text < '0' || *text > '9')
        return false;
    const uint64_t count = strtoull(text, &end, 10);
    const uint64_t unit = *end != '\0' ? unit_named(end, true) : bare_ns;
    return unit != 0 && !__builtin_mul_overflow(count, unit, out_ns);
}

const char *duration_to_stored(const char *text, char scratch[DURATION_TEXT_BYTES])
{
    uint64_t ns = 0;
    if (text == NULL || days_in(text + strspn(text, "0123456789")) == 0 ||
        !duration_parse(text, DURATION_NEEDS_UNIT, &ns))
        return text;
    duration_format(ns, scratch);
    return scratch;
}

void duration_member_to_stored(json_t *object, const char *name)
{
    char scratch[DURATION_TEXT_BYTES];
    if (duration_to_stored(json_string_value(json_object_get(object, name)), scratch) == scratch)
        json_object_set_new(object, name, json_string(scratch));
}

void duration_format(uint64_t ns, char out[DURATION_TEXT_BYTES])
{
    const struct unit *unit = units;
    while ((ns != 0 ? ns : SECOND) % unit->ns != 0)
        unit++;
    (void)snprintf(out, DURATION_TEXT_BYTES, "%llu%s", (unsigned long long)(ns / unit->ns), unit->name);
}
