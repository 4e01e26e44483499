/* Nodes of the previous release refuse these policies, so every replica must while one of them may be a member. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"

static struct map *map;

static enum sluice_status change(const char *text)
{
    struct change done = {.map = map, .time = 77};
    cr_assert_eq(change_apply(&done, text, strlen(text)), SLUICE_OK);
    if (done.text != NULL) {
        map_destroy(map);
        map = done.result;
    }
    free(done.text);
    free(done.reply);
    return done.outcome;
}

Test(event_time_unit, it_and_sizes_with_units_need_level_4)
{
    static const char unit[] = "{\"change\":\"pool_begin\",\"prefix\":\"\",\"policy\":{\"event_time_unit\":\"ms\"}}";
    static const char size[] =
        "{\"change\":\"pool_begin\",\"prefix\":\"\",\"policy\":{\"retention\":{\"bytes\":\"1G\"}}}";
    char *bootstrap = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1}, 1, CLUSTER_ROOT_SHARDS, 1, 0);
    cr_assert_eq(change(bootstrap), SLUICE_OK);
    free(bootstrap);
    cr_assert_eq(change("{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"1\",\"levels\":[1,3]}"), SLUICE_OK);
    cr_assert(change(unit) == SLUICE_INVALID && change(size) == SLUICE_INVALID);

    cr_assert_eq(change("{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"1\",\"addresses\":[\"shm:n\"],"
                        "\"levels\":[1,4]}"),
                 SLUICE_OK);
    cr_assert(change(unit) == SLUICE_OK && change(size) == SLUICE_OK);
    const struct map_pool *root = map_pool_find(map, "", 0);
    cr_assert(root->event_time_unit_ns == 1000000 && root->retention_bytes == 1u << 30);
    map_destroy(map);
}
