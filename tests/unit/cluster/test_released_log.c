/* A log of map changes must give the same maps as with each release that could have stored it.
 *
 * released_log.txt was recorded from three nodes of 0.7.0, and ends with their upgrade. Each line has five checksums,
 * a commit timestamp and a change. The checksums are those of the map after the change, in a cluster whose members
 * first registered with level 3, 4, 5, 6 or 7. The release of that level computed them, and 0.7.0 those from the
 * upgrade on. They must never change. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/cluster/changes.h"

constexpr int FIRST_LEVEL = 3;
constexpr int LAST_LEVEL = 7;

static const char released_log[] = {
#embed "released_log.txt"
    , 0};

/* The text of the change, as the members of a cluster at `level` would have sent it. */
static char *change_at(const char *text, int level)
{
    json_auto_t *change = json_loads(text, JSON_DISABLE_EOF_CHECK, nullptr);
    const char *incarnation = json_string_value(json_object_get(change, "incarnation"));
    if (incarnation != nullptr && strcmp(incarnation, "1") == 0)
        cr_assert_eq(json_array_set_new(json_object_get(change, "levels"), 1, json_integer(level)), 0);
    char *out = json_dumps(change, JSON_COMPACT);
    cr_assert_not_null(out);
    return out;
}

static void replay(int level)
{
    struct map *map = nullptr;
    uint32_t crc = 0;
    for (const char *line = released_log; *line != '\0'; line = strchr(line, '\n') + 1) {
        char *at = nullptr;
        unsigned long expected[LAST_LEVEL + 1] = {};
        for (int column = FIRST_LEVEL; column <= LAST_LEVEL; column++)
            expected[column] = strtoul(at != nullptr ? at : line, &at, 16);
        struct change change = {.map = map, .time = strtoull(at, &at, 10)};
        char *text = change_at(at, level);
        cr_assert_eq(change_apply(&change, text, strlen(text)), SLUICE_OK);
        if (change.text != nullptr) {
            map_destroy(map);
            map = change.result;
            crc = crc32c(change.text, strlen(change.text));
        }
        cr_assert_eq(crc, expected[level], "level %d: another map after %s: %s", level, text,
                     change.text != nullptr ? change.text : change.words);
        free(change.text);
        free(change.reply);
        free(text);
    }
    cr_assert(map != nullptr && map->level == LAST_LEVEL);
    map_destroy(map);
}

Test(released_log, replays_to_the_maps_of_every_release)
{
    for (int level = FIRST_LEVEL; level <= LAST_LEVEL; level++)
        replay(level);
}
