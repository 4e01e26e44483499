/* Elections, transfers and ceilings while syncs take a second. */
#include <criterion/criterion.h>

#include "tests/unit/consensus/one.h"

TestSuite(slow_disks, .init = open_paxos);

/* Time passes, and node 2 stays in contact. */
static void pass(uint64_t ms)
{
    static struct pairs_effects ignored;
    now += ms * MS;
    const struct pairs_message ack = {.type = PAIRS_BEAT_ACK,
                                      .incarnation = 1,
                                      .peer_incarnation = pairs.options.incarnation,
                                      .sent_ns = now,
                                      .lease_ns = 60 * MS};
    grant(2);
    cr_assert_eq(pairs_receive(&pairs, 2, &ack, now, now, &ignored), SLUICE_OK);
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TICK}), SLUICE_OK);
}

static void stand(void)
{
    pass(0);
    cr_assert_eq(receive(from(2, PAXOS_PREVOTE_REPLY, ballot(1, 1))), SLUICE_OK);
    cr_assert_eq(self.role, PAXOS_CANDIDATE);
}

Test(slow_disks, a_candidate_waits_for_its_own_disk_and_supports_no_rival_meanwhile)
{
    stand();
    pass(10000);
    cr_assert_eq(self.role, PAXOS_CANDIDATE);
    cr_assert_eq(receive(from(3, PAXOS_PREVOTE, ballot(2, 3))), SLUICE_OK);
    cr_assert_not(sent(3, PAXOS_PREVOTE_REPLY)->granted);
}

Test(slow_disks, a_candidate_asks_a_slower_voter_again_but_not_forever)
{
    stand();
    persist();
    pass(2000);
    cr_assert_not_null(sent(2, PAXOS_PREPARE));
    cr_assert_eq(sent(2, PAXOS_PREPARE)->ballot, ballot(1, 1));
    pass(4000);
    cr_assert_not_null(sent(2, PAXOS_PREVOTE));
}

Test(slow_disks, a_candidate_does_not_wait_for_a_voter_that_has_refused)
{
    stand();
    persist();
    cr_assert_eq(receive(from(2, PAXOS_REJECT, 0)), SLUICE_OK);
    pass(300);
    cr_assert_not_null(sent(2, PAXOS_PREVOTE));
}

Test(slow_disks, a_voter_stands_at_once_if_its_candidate_did_not_wait)
{
    struct paxos_message prepare = from(2, PAXOS_PREPARE, ballot(1, 2));
    prepare.first = 1;
    cr_assert_eq(receive(prepare), SLUICE_OK);
    pass(1000);
    cr_assert_eq(receive(from(2, PAXOS_PREVOTE, ballot(2, 2))), SLUICE_OK);
    persist();
    pass(0);
    cr_assert_not_null(sent(2, PAXOS_PREVOTE));
}

Test(slow_disks, a_transfer_waits_for_the_writes_in_flight)
{
    lead();
    persist();
    accepted(2, 1);
    const struct paxos_proposal proposal = {.time = paxos_time_floor(&self) + 1};
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_PROPOSE, .proposals = &proposal, .proposal_count = 1}),
                 SLUICE_OK);
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TRANSFER, .node = 2}), SLUICE_OK);
    pass(1000);
    persist();
    accepted(3, 2);
    pass(900);
    accepted(2, 2);
    cr_assert_not_null(sent(2, PAXOS_TRANSFER));
}

Test(slow_disks, entries_that_wait_for_a_followers_disk_are_not_sent_again)
{
    lead();
    struct paxos_message receipt = from(2, PAXOS_ACCEPTED, self.ballot);
    receipt.received = 1;
    cr_assert_eq(receive(receipt), SLUICE_OK);
    pass(100);
    cr_assert_eq(sent(2, PAXOS_ACCEPT)->entry_count, 0);
}

Test(slow_disks, each_ceiling_counts_once_it_is_durable_and_never_before)
{
    static struct pairs_effects out;
    const uint64_t count = CEILINGS_UNSYNCED_MAX + 10;
    for (uint64_t i = 1; i <= count; i++) {
        const struct pairs_message beat = {.type = PAIRS_BEAT, .incarnation = 1, .ceiling = 1000 + i};
        cr_assert_eq(pairs_receive(&pairs, 2, &beat, now, now, &out), SLUICE_OK);
    }
    for (uint64_t i = 1; i <= count; i++) {
        pairs_persisted(&pairs, i);
        cr_assert_eq(pairs.peers[2].ceiling_durable,
                     1000 + (i < CEILINGS_UNSYNCED_MAX || i == count ? i : CEILINGS_UNSYNCED_MAX - 1));
    }
}
