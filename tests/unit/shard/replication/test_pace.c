/* The pause between pages for a follower that lags. */
#include <criterion/criterion.h>

#include "core/shard/replication/replication__.h"
#include "tests/unit/shard/small.h"

/* The pause after so many pages of 1 MiB, beside clients. */
static uint64_t pause_after(unsigned pages, uint64_t each_ns)
{
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    const uint16_t leader = small_wait_leader();
    struct replica *replica = small_replica(leader);
    struct host *host = replica->host;
    for (unsigned i = 0; i < pages; i++) {
        const uint64_t began_ns = host__now(host);
        small.now += each_ns;
        host->refill.pace.client_ns = host__now(host);
        pace__page_sent(replica, (uint16_t)(leader % 3 + 1), began_ns, 1, 0, 1u << 20);
    }
    const uint64_t now = host__now(host), due = host->pace.due_ns;
    small_close();
    return due > now ? due - now : 0;
}

Test(pace, a_page_costs_its_bytes)
{
    const uint64_t pause_ns = pause_after(1, 0);
    cr_assert(pause_ns > 60 * NS_PER_MS && pause_ns < 65 * NS_PER_MS);
}

Test(pace, a_stall_of_the_process_does_not_stop_later_pages)
{
    cr_assert_leq(pause_after(1, 12 * NS_PER_S), NS_PER_S);
}

Test(pace, urgent_pages_do_not_stop_later_pages)
{
    cr_assert_leq(pause_after(1000, 0), 2 * NS_PER_S);
}
