#include "protocol/lambda/options/wait_for.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/map/map__.h"
#include "protocol/map/timing.h"
#include "protocol/wire.h"

static size_t first_size(const char *prefixes)
{
    return strcspn(prefixes, "\n");
}

/* "/" stands for all keys. Other prefixes are stored without a leading slash. */
size_t wait_for_size(const char *prefixes)
{
    return prefixes[0] == '/' ? 0 : first_size(prefixes);
}

const char *wait_for_next(const char *prefixes)
{
    return prefixes + first_size(prefixes) + 1;
}

static const char *append(char prefixes[WAIT_FOR_BYTES], const json_t *item)
{
    const char *text = json_string_value(item);
    size_t size = json_string_length(item);
    if (size == 0)
        return "expected a prefix such as \"sensors/\", or a list of them";
    if (text[size - 1] == '*')
        return "a prefix is not a pattern; \"sensors/\" covers every key below sensors";
    const bool all = size == 1 && text[0] == '/';
    if (!all && text[0] == '/') {
        text++;
        size--;
    }
    const size_t used = strlen(prefixes);
    if (used + size + 1 > WIRE_KEY_BYTES_MAX)
        return "the limit is 1,024 bytes for all prefixes, counting one more for each";
    char bare[WAIT_FOR_BYTES] = "";
    memcpy(bare, text, size - (text[size - 1] == '/'));
    if (!all && (text[0] == '/' || strlen(text) != size || !map__prefix_good(bare)))
        return "a prefix is written like a key: no control characters, and no segment that is empty, . or ..";
    if (memmem(text, size, "/,", 2) != NULL || memmem(text, size, "/ ", 2) != NULL)
        return "give each prefix separately";
    (void)snprintf(prefixes + used, WAIT_FOR_BYTES - used, "%.*s\n", (int)size, text);
    return NULL;
}

const char *wait_for_read(const json_t *json, char out[WAIT_FOR_BYTES])
{
    char prefixes[WAIT_FOR_BYTES] = "";
    const char *error = json_is_array(json) ? NULL : append(prefixes, json);
    for (size_t i = 0; error == NULL && i < json_array_size(json); i++)
        error = append(prefixes, json_array_get(json, i));
    if (error == NULL)
        memcpy(out, prefixes, sizeof(prefixes));
    return error;
}

bool wait_for_covers(const char *prefixes, const char *key, bool is_prefix)
{
    for (; *prefixes != '\0'; prefixes = wait_for_next(prefixes)) {
        const size_t size = wait_for_size(prefixes);
        if (strncmp(prefixes, key, is_prefix ? strnlen(key, size) : size) == 0)
            return true;
    }
    return false;
}

static void raise_lateness(void *arg, const struct map_timing *timing)
{
    uint64_t *lateness = arg;
    *lateness = MAX(*lateness, timing->lateness_ns);
}

static uint64_t first_lateness(const char *prefixes, const struct map *map)
{
    uint64_t lateness = 0;
    map_timings_each(map, prefixes, wait_for_size(prefixes), raise_lateness, &lateness);
    return lateness;
}

uint64_t wait_for_lateness(const char *prefixes, const struct map *map)
{
    uint64_t largest = 0;
    for (; *prefixes != '\0'; prefixes = wait_for_next(prefixes)) {
        const uint64_t lateness = first_lateness(prefixes, map);
        largest = MAX(largest, lateness);
    }
    return largest;
}

bool wait_for_check(const char *prefixes, const struct map *map, char *error, size_t size)
{
    while (*prefixes != '\0' && first_lateness(prefixes, map) != 0)
        prefixes = wait_for_next(prefixes);
    if (*prefixes == '\0')
        return true;
    size_t shown = MIN(first_size(prefixes), 80);
    while (((unsigned char)prefixes[shown] & 0xc0U) == 0x80U) /* within a character */
        shown--;
    (void)snprintf(error, size,
                   "wait_for: the pool of %.*s has no lateness, so no event time is ever final there; set one with "
                   "`sluice pool set POOL --lateness 1s`, or `pool put` for a prefix that is no pool yet",
                   (int)shown, prefixes);
    return false;
}
