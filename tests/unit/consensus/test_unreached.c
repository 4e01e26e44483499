/* A node that some clients cannot reach leads only if no other can. */
#include <criterion/criterion.h>

#include "tests/unit/consensus/one.h"

TestSuite(unreached, .init = open_paxos);

/* Node 3 leads and falls silent. Returns the time from node 1's first won pre-vote to its candidacy. */
static uint64_t hesitation(void)
{
    cr_assert_eq(receive(accept(3, 1, 1, 1)), SLUICE_OK);
    persist();
    uint64_t won = 0;
    for (const uint64_t end = now + 5000 * MS; self.role != PAXOS_CANDIDATE;) {
        now += MS;
        cr_assert_lt(now, end);
        cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TICK}), SLUICE_OK);
        if (sent(2, PAXOS_PREVOTE) == NULL)
            continue;
        won = won != 0 ? won : now;
        cr_assert_eq(receive(from(2, PAXOS_PREVOTE_REPLY, self.standing)), SLUICE_OK);
    }
    return now - won;
}

Test(unreached, it_stands_only_after_eight_election_timeouts)
{
    pairs.unreached = paxos_mask(1);
    const uint64_t waited = hesitation();
    cr_assert(waited >= 8 * self.options.election_ns && waited <= 10 * self.options.election_ns);
}

Test(unreached, the_others_stand_at_once)
{
    pairs.unreached = paxos_mask(2);
    cr_assert_eq(hesitation(), 0);
}

Test(unreached, it_takes_part_in_the_first_election_of_a_group)
{
    pairs.unreached = paxos_mask(1);
    lead();
    cr_assert_eq(self.role, PAXOS_LEADER);
}

static void step_down(uint64_t unreached)
{
    lead();
    persist();
    for (uint16_t node = 2; node <= 3; node++) {
        grant(node);
        accepted(node, 1);
    }
    pairs.unreached = unreached;
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TRANSFER}), SLUICE_OK);
}

Test(unreached, a_leader_prefers_another_successor)
{
    step_down(paxos_mask(2));
    cr_assert_not_null(sent(3, PAXOS_TRANSFER));
}

Test(unreached, a_leader_prefers_it_to_a_successor_with_a_wrong_clock)
{
    pairs.peers[2].skewed = true;
    step_down(paxos_mask(3));
    cr_assert_not_null(sent(3, PAXOS_TRANSFER));
}
