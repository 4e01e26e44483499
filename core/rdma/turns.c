/* Waiting on a host that runs more nodes than it has cores to spare. A spin there holds the core that the awaited peer
 * needs, and a sleep costs a wake-up. While requests are frequent, the processes therefore poll in turns: each yields
 * its core when it finds nothing. */
#include <sched.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/rdma/fabric__provider.h"

#define PERIOD_NS        (20 * NS_PER_MS)
#define PERIOD_WAITS_MIN 60u /* fewer: the time between requests is too long to poll through */
#define POLL_NS          (150 * NS_PER_US)
#define WATCH_TURNS      4u
/* A process that has yielded is not woken for a message. If another one keeps the core for so long, it sleeps again. */
#define TURN_NS_MAX  (500 * NS_PER_US)
#define PAUSE_NS_MIN PERIOD_NS
#define PAUSE_NS_MAX (10 * NS_PER_S)

static bool crowded(const struct fabric *self)
{
    long nodes = 0;
    for (const struct fabric__node *node = self->links.next; node != &self->links; node = node->next) {
        const struct fabric_link *link = FABRIC__LINK_OF(node, all);
        nodes += link->provider == &fabric__shm_provider && link->state == LINK__UP && link->lane == 0 &&
                 link->peer.role == FABRIC_ROLE_NODE;
    }
    return nodes >= 2 && nodes >= sysconf(_SC_NPROCESSORS_ONLN);
}

bool fabric__takes_turns(struct fabric *self, uint64_t now)
{
    struct fabric__turns *turns = &self->turns;
    turns->waits++;
    if (now >= turns->period_end) {
        turns->on = turns->waits >= PERIOD_WAITS_MIN && now < turns->period_end + PERIOD_NS && crowded(self);
        turns->waits = 0;
        turns->period_end = now + PERIOD_NS;
    }
    return turns->on && now >= turns->pause_end;
}

static void pause_turns(struct fabric__turns *turns, uint64_t now)
{
    bool again = turns->pause_ns != 0 && now < turns->pause_end + 2 * PERIOD_NS;
    turns->pause_ns = !again ? PAUSE_NS_MIN : 2 * turns->pause_ns < PAUSE_NS_MAX ? 2 * turns->pause_ns : PAUSE_NS_MAX;
    turns->pause_end = now + turns->pause_ns;
}

uint64_t fabric__take_turns(struct fabric *self, uint64_t began, uint64_t timeout_ns)
{
    uint64_t until = began + (timeout_ns < POLL_NS ? timeout_ns : POLL_NS), now = began;
    for (unsigned turn = 1; now < until; turn++) {
        uint64_t before = now;
        (void)sched_yield();
        now = clock_monotonic_ns();
        if (now - before > TURN_NS_MAX)
            pause_turns(&self->turns, now);
        if (fabric__has_work(self))
            return 0;
        if (self->watches && turn % WATCH_TURNS == 0 && fabric__collect(self, 0)) {
            self->fresh = true;
            return 0;
        }
    }
    return timeout_ns > now - began ? timeout_ns - (now - began) : 0;
}
