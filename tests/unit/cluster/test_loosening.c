#include <stdio.h>

#include "core/cluster/cluster.h"
#include "protocol/map/map.h"
#include "tests/unit/cluster/applied.h"

static void start_release(unsigned level)
{
    char json[256];
    (void)snprintf(json, sizeof(json),
                   "{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"%u\",\"addresses\":[\"shm:n\"],"
                   "\"levels\":[1,%u]}",
                   level, level);
    cr_assert_eq(apply(json), SLUICE_OK);
    cr_assert_eq(map->level, level);
}

static void bootstrap(void)
{
    char *change = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1}, 1, 1, 1, 0);
    cr_assert_eq(apply(change), SLUICE_OK);
    free(change);
}

static void destroy(void)
{
    map_destroy(map);
    free(last.reply);
}

/* Sets the limits of the root pool, or of a shared pool in it. NULL removes that pool. */
static void limit(const char *prefix, const char *retention)
{
    char json[256];
    (void)snprintf(json, sizeof(json),
                   "{\"change\":\"%s\",\"prefix\":\"%s\",\"knows_shared\":true,"
                   "\"policy\":{\"shared\":%s,\"retention\":{%s}}}",
                   retention != NULL ? "pool_begin" : "pool_unshare", prefix, prefix[0] != '\0' ? "true" : "false",
                   retention != NULL ? retention : "");
    cr_assert_eq(apply(json), SLUICE_OK, "%s", last.words);
}

TestSuite(loosening, .init = bootstrap, .fini = destroy);

Test(loosening, only_a_change_that_lets_some_key_keep_more_is_recorded)
{
    static const struct {
        const char *prefix, *retention;
        bool loosens;
    } steps[] = {
        {"", "\"count\":5", false},
        {"", "\"count\":5", false},
        {"", "\"count\":6", true},
        {"", "\"count\":6,\"ttl\":\"1h\"", false},
        {"", "\"count\":6,\"ttl\":\"1h\",\"age\":\"2h\"", true}, /* the age was the TTL */
        {"", "\"count\":6,\"ttl\":\"2h\",\"age\":\"2h\"", true},
        {"", "\"count\":6,\"ttl\":\"2h\"", false},
        {"", "\"count\":6", true},
        {"a", "\"count\":6", false},
        {"a", "\"count\":2", false},
        {"a/b", "\"count\":3", true}, /* than a, though not than the root */
        {"a/b", "\"count\":2", false},
        {"a/b", NULL, false},
        {"a/b", "\"count\":1", false},
        {"a/b", NULL, true},
        {"a", NULL, true},
        {"a", "", true},
        {"a", "\"bytes\":5000", false},
        {"a", "\"bytes\":6000", true},
        {"a/c", "\"bytes\":1000", true}, /* the other keys of a get its bytes */
        {"a/c", "\"bytes\":1000,\"max_bytes\":2000", false},
        {"a/c", "\"bytes\":1000,\"max_bytes\":3000", true},
        {"a/c", "\"count\":1,\"bytes\":1000", true},
    };
    start_release(MAP_LEVEL_LOOSENED);
    cr_assert_eq(map->loosened_known_ns, 0);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        map->pools[0].loosened_ns = 1;
        limit(steps[i].prefix, steps[i].retention);
        cr_expect_eq(map->pools[0].loosened_ns, steps[i].loosens ? last.time : 1, "step %zu", i);
    }
}

Test(loosening, an_earlier_level_records_nothing_and_the_upgrade_says_so)
{
    start_release(MAP_LEVEL_LOOSENED - 1);
    limit("a", "\"count\":1");
    limit("a", "");
    char *text = map_format(map);
    cr_expect_null(strstr(text, "loosened"));
    free(text);
    start_release(MAP_LEVEL_LOOSENED);
    cr_expect_eq(map->loosened_known_ns, last.time);
    map->loosened_known_ns = 1;
    limit("a", "\"count\":1");
    cr_expect_eq(map->loosened_known_ns, 1);
    cr_expect_eq(map->pools[0].loosened_ns, 0);
}
