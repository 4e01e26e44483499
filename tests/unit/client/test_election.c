/* Requests that queue up while their shard has no leader. Time is simulated. */
#include "tests/unit/client/fake.h"

#define REQUESTS 100U

static enum sluice_status verdict;
static unsigned answers;

static void responds(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    (void)body;
    if (verdict == SLUICE_NOT_LEADER)
        fake_not_leader(node, link, header, 0);
    else
        fake_refuse(node, link, header, verdict, "refused");
}

static void count_answer(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    cr_assert_eq(answer->status, verdict, "after %u answers: %s", answers, answer->detail);
    answers++;
}

static void expect_all_answered(bool writes, enum sluice_status status)
{
    const struct sluice_operation put = {.kind = SLUICE_PUT, .key = "cow", .key_size = 3, .data = "x", .data_size = 1};
    struct bed bed;
    verdict = SLUICE_NOT_LEADER;
    bed_open(&bed, 3, responds);
    for (unsigned i = 0; i < REQUESTS; i++) {
        if (writes)
            sluice_write(bed.client, &(struct sluice_write){.operations = &put, .operation_count = 1}, count_answer,
                         NULL);
        else
            sluice_get(bed.client, &(struct sluice_get){.key = "cow", .key_size = 3}, count_answer, NULL);
    }
    bed_idle(&bed, 500);
    cr_assert_eq(answers, 0);
    verdict = status;
    bed_wait(&bed, &answers, REQUESTS, 10000);
    bed_close(&bed);
}

Test(election, writes_that_are_out_of_turn_do_not_time_out)
{
    expect_all_answered(true, SLUICE_CONFLICT);
}

Test(election, writes_to_a_full_disk_do_not_time_out)
{
    expect_all_answered(true, SLUICE_STORAGE_FULL);
}

Test(election, writes_that_any_replica_refuses_do_not_time_out)
{
    expect_all_answered(true, SLUICE_INVALID);
}

Test(election, reads_of_a_missing_key_do_not_time_out)
{
    expect_all_answered(false, SLUICE_NOT_FOUND);
}
