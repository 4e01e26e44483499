#include "protocol/text/time_unit.h"

#include <string.h>
#include <strings.h>

/* The last two are the micro sign and the Greek letter, which look the same. */
static const struct {
    const char *name;
    uint64_t ns;
} units[] = {{"s", 1000000000}, {"ms", 1000000}, {"us", 1000}, {"ns", 1}, {"\u00b5s", 1000}, {"\u03bcs", 1000}};

uint64_t time_unit_parse(const char *text, size_t size)
{
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (size == strlen(units[i].name) && strncasecmp(text, units[i].name, size) == 0)
            return units[i].ns;
    return 0;
}

const char *time_unit_name(uint64_t unit_ns)
{
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (units[i].ns == unit_ns)
            return units[i].name;
    return NULL;
}

bool time_unit_read(const json_t *value, uint32_t *out_ns)
{
    size_t size = json_string_length(value);
    *out_ns = size == 0 ? 0 : (uint32_t)time_unit_parse(json_string_value(value), size);
    return value == NULL || json_is_null(value) || (json_is_string(value) && (size == 0 || *out_ns != 0));
}
