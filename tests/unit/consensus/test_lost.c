/* Quorums after a forced recovery. */
#include <criterion/criterion.h>

#include "core/consensus/paxos__.h"
#include "tests/unit/consensus/one.h"

#define RECOVERED process(1000)

TestSuite(lost, .init = open_paxos);

/* Every set of survivors of every group size, against every set of nodes that have acknowledged. */
Test(lost, a_quorum_is_a_true_majority_or_all_survivors)
{
    for (uint32_t size = 1; size <= PAXOS_REPLICAS_MAX; size++) {
        uint64_t voters = (UINT64_C(2) << size) - 2;
        self.members = (struct paxos_members){.voters = voters};
        for (uint64_t survivors = 0; survivors <= voters; survivors += 2) {
            paxos_set_lost(&self, ~survivors, RECOVERED);
            for (uint64_t nodes = 0; nodes <= voters; nodes += 2) {
                uint64_t reached[PAXOS_NODES_MAX] = {0};
                for (uint32_t node = 1; node <= size; node++)
                    reached[node] = nodes >> node & 1;
                uint32_t count = paxos_mask_count(nodes & survivors);
                bool wanted = count > size / 2 || (count > 0 && count == paxos_mask_count(survivors));
                if (members__quorum(&self, &self.members, nodes) != wanted ||
                    members__reached(&self, reached) != wanted)
                    cr_assert_fail("%u voters, survivors %x, nodes %x", size, (unsigned)survivors, (unsigned)nodes);
            }
        }
    }
}

Test(lost, a_node_that_was_added_again_counts)
{
    paxos_set_lost(&self, ~paxos_mask(1), RECOVERED);
    self.members = (struct paxos_members){.voters = 0x6, .instances = {0, process(1001)}};
    cr_assert_not(members__quorum(&self, &self.members, paxos_mask(1)));
    cr_assert(members__quorum(&self, &self.members, 0x6));
}

Test(lost, the_survivor_leads_alone_and_first_removes_the_lost_voters)
{
    uint64_t voters, instance;
    paxos_set_lost(&self, ~paxos_mask(1), RECOVERED);
    (void)paxos_set_wanted(&self, 0xe, NULL);
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TICK}), SLUICE_OK);
    persist();
    persist();
    cr_assert(self.leading);
    cr_assert_not(paxos_settled(&self));
    cr_assert(paxos_next_members(&self, &voters, &instance));
    cr_assert_eq(voters, 0xa, "although node 2 is wanted");
}

Test(lost, a_lost_voter_does_not_stand)
{
    paxos_set_lost(&self, ~paxos_mask(2), RECOVERED);
    cr_assert_eq(step((struct paxos_event){.type = PAXOS_EVENT_TICK}), SLUICE_OK);
    cr_assert_eq(self.role, PAXOS_FOLLOWER);
}
