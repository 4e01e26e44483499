/* Calls that are in flight while the history changes, and the heartbeats behind readiness. */
#include "tests/unit/client/fake.h"

static unsigned writes;
static uint64_t last_condition;

static void never_takes_a_write(struct fake *node, struct fabric_link *link, const struct wire_header *header,
                                const uint8_t *body)
{
    struct wire_operation operation;
    memcpy(&operation, body + sizeof(struct wire_command), sizeof(operation));
    last_condition = operation.if_version;
    writes++;
    fake_refuse(node, link, header, SLUICE_AGAIN, "later");
}

Test(history_change, a_conditional_write_that_is_retried_into_another_history_matches_nothing)
{
    struct bed bed;
    struct got got = {0};
    bed_open(&bed, 1, never_takes_a_write);
    const struct sluice_operation operation = {
        .kind = SLUICE_PUT, .key = "farm/cow", .key_size = 8, .if_match = true, .if_version = 3, .if_epoch = 1};
    const struct sluice_write request = {.operations = &operation, .operation_count = 1};
    sluice_write(bed.client, &request, got_answer, &got);
    bed_wait(&bed, &writes, 2, 1000);
    cr_assert_eq(last_condition, 3);

    /* The text goes into the list of lambdas, which it closes to add a member to the map. */
    bed.lambdas = "],\"history\":{\"id\":\"7\",\"cause\":\"restored\",\"removals\":[]},\"holds\":[";
    bed_map(&bed, "", "", 5);
    bed_wait(&bed, &writes, writes + 2, 1000);
    cr_assert_eq(last_condition, UINT64_MAX);
    bed_close(&bed);
    got_free(&got);
}

Test(history_change, nodes_that_respond_without_a_quorum_are_reachable_but_not_ready)
{
    struct bed bed;
    bed_open(&bed, 3, never_takes_a_write);
    cr_assert_eq(sluice_monitor(bed.client), SLUICE_OK);
    bed_idle(&bed, 500);
    cr_assert(sluice_ready(bed.client));
    bed.old = true; /* every node then refuses the time of the map group */
    bed_idle(&bed, 1500);
    cr_assert(sluice_ready(bed.client), "an election does not count");
    bed_idle(&bed, 2000);
    cr_assert_not(sluice_ready(bed.client));
    cr_assert(sluice_reachable(bed.client));
    bed.old = false;
    bed_idle(&bed, 1100);
    cr_assert(sluice_ready(bed.client));
    bed_close(&bed);
}
