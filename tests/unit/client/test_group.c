/* Clients of one group: what one has seen, the next call of the other reflects, before any node has told it. */
#include "api/sluice_group.h"
#include "tests/unit/client/fake.h"

static struct wire_header last_write;

static void script(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    last_write = *header;
    fake_written(node, link, header, body);
}

static void put(struct bed *bed, const char *key)
{
    struct got got = {0};
    start_put(bed, key, "moo", 0, &got);
    bed_run(bed, &got.done, 2000);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    got_free(&got);
}

Test(group, a_client_that_catches_up_has_the_time_and_the_pools_of_the_others)
{
    struct bed bed;
    bed_open(&bed, 1, script);
    const char *address = bed.nodes[0].address;
    const struct sluice_options options = {.size = sizeof(options), .nodes = &address, .node_count = 1};
    struct sluice_client *first = bed.client, *second;
    struct sluice_group *group = sluice_group_create();
    cr_assert_not_null(group);
    cr_assert_eq(sluice_open(&options, &second), SLUICE_OK);
    sluice_group_join(group, first);
    sluice_group_join(group, second);
    sluice_group_catch_up(second); /* there is nothing yet */

    bed_map(&bed,
            ",{\"prefix\":\"farm\",\"kind\":\"persistent\",\"state\":\"live\",\"replicas\":1,\"affinity\":null,"
            "\"shards\":[9],\"retention\":{},\"lateness\":\"0\"}",
            ",{\"id\":9,\"epoch\":1,\"replicas\":[{\"node\":1,\"incarnation\":\"0\"}]}", 10);
    put(&bed, "farm/cow");
    uint64_t written = sluice_time_ns(first);

    /* From here on the node tells neither its map nor that time. */
    free(bed.map);
    bed.map = NULL;
    bed.time -= NS_PER_S;
    cr_assert_eq(sluice_time_ns(second), 0);
    sluice_group_catch_up(second);
    bed.client = second;
    last_write = (struct wire_header){0};
    put(&bed, "farm/calf");
    cr_expect_eq(last_write.shard, 9);
    cr_expect_geq(last_write.time, written);

    sluice_close(first);
    bed_close(&bed);
    sluice_group_destroy(group);
}
