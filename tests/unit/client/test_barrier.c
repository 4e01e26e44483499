/* A client whose map is behind the upgrade barrier. */
#include "protocol/map/barrier.h"
#include "tests/unit/client/fake.h"

static void finds_nothing(struct fake *node, struct fabric_link *link, const struct wire_header *header,
                          const uint8_t *body)
{
    (void)body;
    fake_refuse(node, link, header, SLUICE_NOT_FOUND, "nothing");
}

static void set_level(struct bed *bed, unsigned level)
{
    bed->level = level;
    bed_map(bed, "", "", 5);
}

static void get(struct bed *bed, uint32_t timeout_ms, struct got *got)
{
    sluice_get(bed->client, &(struct sluice_get){.call.timeout_ms = timeout_ms, .key = "cow", .key_size = 3},
               got_answer, got);
}

Test(barrier, a_read_and_a_change_of_the_map_get_the_reason_and_reach_no_node)
{
    struct bed bed;
    struct got read = {0}, change = {0};
    bed_open(&bed, 1, finds_nothing);
    set_level(&bed, BARRIER_LEVEL - 1);
    bed_idle(&bed, 50);
    get(&bed, 200, &read);
    sluice_node_change(bed.client, &(struct sluice_call){.timeout_ms = 200}, "balancing_set", NULL, got_answer,
                       &change);
    bed_run(&bed, &read.done, 2000);
    bed_run(&bed, &change.done, 2000);
    cr_assert(read.status == SLUICE_UNAVAILABLE && strstr(read.detail, "stop all nodes") != NULL, "%s", read.detail);
    cr_assert_eq(change.status, SLUICE_UNAVAILABLE);
    cr_assert_str_eq(change.detail, read.detail);
    cr_assert_eq(bed.nodes[0].asked[WIRE_GET] + bed.nodes[0].asked[WIRE_MAP_CHANGE], 0);
    cr_assert_not(sluice_ready(bed.client));
    bed_close(&bed);
    got_free(&read);
    got_free(&change);
}

Test(barrier, a_waiting_read_continues_once_the_level_has_risen)
{
    struct bed bed;
    struct got read = {0};
    bed_open(&bed, 1, finds_nothing);
    set_level(&bed, BARRIER_LEVEL - 1);
    bed_idle(&bed, 50);
    get(&bed, 5000, &read);
    bed_idle(&bed, 20);
    cr_assert_not(read.done);
    set_level(&bed, BARRIER_LEVEL);
    bed_run(&bed, &read.done, 5000);
    cr_assert_eq(read.status, SLUICE_NOT_FOUND, "%s", read.detail);
    bed_close(&bed);
    got_free(&read);
}
