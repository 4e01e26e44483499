/* The fabric under fire: wake-ups, deaths at every point, storms of connections.
 * Short here; SLUICE_STRESS=100 makes it a hundred times as long (`make stress`). */
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/random.h"
#include "core/rdma/fabric__provider.h"
#include "tests/unit/rdma/peer.h"
#include "tests/unit/seed.h"

static unsigned times_as_long(void)
{
    const char *text = getenv("SLUICE_STRESS");
    unsigned long times = text ? strtoul(text, NULL, 10) : 1;
    return times > 0 ? (unsigned)times : 1;
}

static uint64_t seed_of(struct random *random)
{
    uint64_t seed = next_seed();
    cr_log_info("seed %lu", seed);
    random_seed(random, seed);
    return seed;
}

static void answer(struct peer *self, const struct fabric_event *event)
{
    (void)self;
    struct slice part = {event->data, event->size};
    enum sluice_status status = fabric_send(event->link, &part, 1, NULL, 0, 0);
    cr_assert(status == SLUICE_OK || status == SLUICE_CLOSED);
}

/* --- wake-ups --- */

#define LOST_NS     (15 * NS_PER_S) /* nobody sleeps so long while others go on, however busy the machine is */
#define SLEEPERS    3u
#define ROUNDS_EACH 8000u

struct sleeper {
    struct peer peer;
    pthread_t thread;
    uint64_t seed, slept;
    unsigned rounds;
    const char *address;
};

/* As a reactor sleeps, or as a thread that has a loop of its own. */
static void sleep_once(struct sleeper *self, struct random *random)
{
    uint64_t start = clock_monotonic_ns();
    if (random_chance(random, 700000)) {
        fabric_wait(self->peer.fabric, 2 * LOST_NS);
    } else if (fabric_arm(self->peer.fabric)) {
        struct pollfd asleep = {.fd = fabric_fd(self->peer.fabric), .events = POLLIN};
        (void)poll(&asleep, 1, (int)(2 * LOST_NS / NS_PER_MS));
    }
    cr_assert_lt(clock_monotonic_ns() - start, LOST_NS, "a wake-up was lost");
}

static void *wake_and_wait(void *arg)
{
    struct sleeper *self = arg;
    struct random random;
    random_seed(&random, self->seed);
    unsigned sent = 0;
    for (unsigned round = 0; round < self->rounds; round++) {
        for (uint64_t burst = 1 + random_below(&random, 3); burst > 0; burst--, sent++)
            cr_assert_eq(peer_send(&self->peer, &sent, sizeof(sent)), SLUICE_OK);
        fabric_flush(self->peer.fabric);
        /* Now and then long enough for all to let their links rest. */
        if (random_chance(&random, 3000))
            peers_rest();
        for (uint64_t pause = random_below(&random, 300); pause > 0; pause--)
            __asm__ volatile("" ::: "memory");
        while (self->peer.messages < sent) {
            if (peer_poll(&self->peer) == 0)
                sleep_once(self, &random);
        }
    }
    self->slept = sleeps_of_thread();
    fabric_link_close(self->peer.link);
    return NULL;
}

static void *serve_asleep(void *arg)
{
    struct sleeper *self = arg;
    struct random random;
    random_seed(&random, self->seed);
    self->peer.on_message = answer;
    while (self->peer.downs < SLEEPERS) {
        if (peer_poll(&self->peer) == 0 && self->peer.downs < SLEEPERS)
            sleep_once(self, &random);
    }
    self->slept = sleeps_of_thread();
    return NULL;
}

/* Several who send, one who answers, all of them asleep whenever they can be. */
OVER_ALL(stress, no_wake_up_is_lost)
{
    struct random random;
    seed_of(&random);
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    struct sleeper server = {.seed = random_next(&random)}, senders[SLEEPERS] = {0};
    peer_create(&server.peer, &node);
    const char *address = peer_listen(&server.peer, scheme);
    for (unsigned i = 0; i < SLEEPERS; i++) {
        senders[i].seed = random_next(&random);
        /* Over verbs this runs on an emulated processor, where a round takes milliseconds. */
        senders[i].rounds = (strcmp(scheme, "verbs") == 0 ? ROUNDS_EACH / 8 : ROUNDS_EACH) * times_as_long();
        peer_create(&senders[i].peer, &node);
        peer_connect(&senders[i].peer, address);
        POLL_UNTIL(&senders[i].peer, &server.peer, senders[i].peer.ups == 1 && server.peer.ups == i + 1);
    }
    cr_assert_eq(pthread_create(&server.thread, NULL, serve_asleep, &server), 0);
    for (unsigned i = 0; i < SLEEPERS; i++)
        cr_assert_eq(pthread_create(&senders[i].thread, NULL, wake_and_wait, &senders[i]), 0);
    uint64_t slept = 0;
    for (unsigned i = 0; i < SLEEPERS; i++) {
        cr_assert_eq(pthread_join(senders[i].thread, NULL), 0);
        slept += senders[i].slept;
    }
    /* Over verbs a close reaches the peer only when the fabric is polled again. */
    while (pthread_tryjoin_np(server.thread, NULL) == EBUSY) {
        for (unsigned i = 0; i < SLEEPERS; i++)
            peer_poll(&senders[i].peer);
        peers_rest();
    }
    slept += server.slept;
    cr_log_info("%s: %lu sleeps", scheme, slept);
    cr_assert_geq(slept, senders[0].rounds, "hardly anybody slept, so nothing was shown");
    for (unsigned i = 0; i < SLEEPERS; i++)
        peer_destroy(&senders[i].peer);
    peer_destroy(&server.peer);
}

/* --- deaths --- */

static unsigned open_descriptors(void)
{
    unsigned count = 0;
    DIR *directory = opendir("/proc/self/fd");
    cr_assert_not_null(directory);
    while (readdir(directory))
        count++;
    (void)closedir(directory);
    return count;
}

/* What a peer does from its first word to its last. It stops itself where the tracer is to take over. */
static void whole_life(const char *address, int ready)
{
    (void)ready;
    struct peer self = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    static uint8_t data[20000];
    (void)ptrace(PTRACE_TRACEME, 0, NULL, NULL);
    (void)raise(SIGSTOP);
    peer_create(&self, &node);
    peer_connect(&self, address);
    POLL_UNTIL(&self, NULL, self.ups == 1);
    for (unsigned i = 0; i < 12; i++)
        cr_assert_eq(peer_send(&self, data, 100 + 1700 * i), SLUICE_OK);
    (void)raise(SIGSTOP);
    fabric_flush(self.fabric);
    (void)raise(SIGSTOP);
    POLL_UNTIL(&self, NULL, self.messages == 12);
    fabric_link_close(self.link);
    peer_destroy(&self);
    _exit(0);
}

struct deaths {
    struct peer server;
    const char *address;
    unsigned descriptors, serves;
};

static void deaths_begin(struct deaths *self, const char *scheme)
{
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    peer_create(&self->server, &node);
    self->address = peer_listen(&self->server, scheme);
    self->server.on_message = answer;
    self->descriptors = open_descriptors();
}

/* Runs the child up to its next stop, while the server serves. False: it has ended. */
static bool goes_on(struct deaths *self, pid_t child, enum __ptrace_request how)
{
    int status;
    cr_assert_eq(ptrace(how, child, NULL, NULL), 0, "%s", strerror(errno));
    uint64_t deadline = clock_monotonic_ns() + PATIENCE_NS;
    while (waitpid(child, &status, WNOHANG) == 0) {
        cr_assert_lt(clock_monotonic_ns(), deadline, "the peer stands still");
        if (peer_poll(&self->server) == 0 && how != PTRACE_SINGLESTEP)
            peers_rest();
    }
    return WIFSTOPPED(status);
}

static pid_t born(struct deaths *self)
{
    int ready;
    pid_t child = in_child(whole_life, self->address, &ready);
    (void)close(ready);
    cr_assert_eq(waitpid(child, NULL, 0), child);
    return child;
}

/* Nothing of the dead is left, and others are served. */
static void buried(struct deaths *self)
{
    POLL_UNTIL(&self->server, NULL, fabric__list_empty(&self->server.fabric->links));
    cr_assert_eq(self->server.ups, self->server.downs);
    cr_assert_eq(open_descriptors(), self->descriptors, "descriptors of the dead are left");
    if (self->serves++ % 16 != 0)
        return;
    struct peer healthy = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    peer_create(&healthy, &node);
    peer_connect(&healthy, self->address);
    POLL_UNTIL(&healthy, &self->server, healthy.ups == 1);
    cr_assert_eq(peer_send(&healthy, "moo", 3), SLUICE_OK);
    POLL_UNTIL(&healthy, &self->server, healthy.messages == 1);
    peer_destroy(&healthy);
    POLL_UNTIL(&self->server, NULL, fabric__list_empty(&self->server.fabric->links));
}

OVER_BOTH(stress, a_peer_that_dies_at_any_system_call_leaves_nothing_behind)
{
    struct deaths deaths = {0};
    struct random random;
    seed_of(&random);
    deaths_begin(&deaths, scheme);
    unsigned step = times_as_long() > 1 ? 1 : 5, last = 0;
    for (unsigned at = (unsigned)random_below(&random, step); at >= last; at += step) {
        pid_t child = born(&deaths);
        for (; last < at; last++) {
            if (!goes_on(&deaths, child, PTRACE_SYSCALL))
                break;
        }
        if (last < at)
            break; /* it lived to its end */
        child_kill(child, SIGKILL);
        buried(&deaths);
        last = 0;
    }
    cr_log_info("%s: a life has %u stops", scheme, last);
    cr_assert_gt(last, 20);
    buried(&deaths);
    peer_destroy(&deaths.server);
}

OVER_BOTH(stress, a_peer_that_dies_at_any_instruction_of_a_flush_is_noticed_by_a_sleeper)
{
    struct deaths deaths = {0};
    struct random random;
    seed_of(&random);
    deaths_begin(&deaths, scheme);
    for (unsigned round = 0; round < 20 * times_as_long(); round++) {
        pid_t child = born(&deaths);
        cr_assert(goes_on(&deaths, child, PTRACE_CONT)); /* all is placed, nothing published */
        while (peer_poll(&deaths.server))
            continue;
        unsigned messages = deaths.server.messages;
        cr_assert(fabric_arm(deaths.server.fabric));
        int status = 0;
        for (uint64_t step = random_below(&random, 1500); step > 0; step--) {
            cr_assert_eq(ptrace(PTRACE_SINGLESTEP, child, NULL, NULL), 0);
            cr_assert_eq(waitpid(child, &status, 0), child);
            cr_assert(WIFSTOPPED(status));
            if (WSTOPSIG(status) == SIGSTOP)
                break;
        }
        child_kill(child, SIGKILL);
        struct pollfd asleep = {.fd = fabric_fd(deaths.server.fabric), .events = POLLIN};
        cr_assert_eq(poll(&asleep, 1, (int)(PATIENCE_NS / NS_PER_MS)), 1, "the sleeper was not woken");
        buried(&deaths);
        unsigned came = deaths.server.messages - messages - (deaths.serves % 16 == 1);
        cr_assert_leq(came, 12u);
    }
    peer_destroy(&deaths.server);
}

/* --- storms --- */

OVER_ALL(stress, storms_of_connections_end_and_leave_nothing_behind)
{
    enum { CROWD = 100 };
    struct peer server = {0}, crowd = {0};
    struct random random;
    seed_of(&random);
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE), client = peer_options(FABRIC_ROLE_CLIENT);
    node.ring_bytes = client.ring_bytes = 16u << 10;
    peer_create(&server, &node);
    const char *address = peer_listen(&server, scheme);
    server.on_message = answer;
    if (strcmp(scheme, "verbs") == 0) { /* the first link opens the device, which stays open */
        peer_create(&crowd, &client);
        peer_connect(&crowd, address);
        POLL_UNTIL(&crowd, &server, crowd.ups == 1 && server.ups == 1);
        peer_destroy(&crowd);
        POLL_UNTIL(&server, NULL, fabric__list_empty(&server.fabric->links));
    }
    unsigned before = open_descriptors();
    for (unsigned storm = 0; storm < 3 * times_as_long(); storm++) {
        struct fabric_link *links[CROWD];
        crowd = (struct peer){0};
        peer_create(&crowd, &client);
        unsigned until = 1 + (unsigned)random_below(&random, 60);
        for (unsigned i = 0; i < CROWD; i++) {
            cr_assert_eq(fabric_connect(crowd.fabric, address, NULL, &links[i]), SLUICE_OK);
            if (random_chance(&random, 300000))
                peers_step(&crowd, &server, NULL);
        }
        for (unsigned i = 0; i < until; i++)
            peers_step(&crowd, &server, NULL);
        cr_assert_eq(crowd.downs, 0, "%s", crowd.text);
        /* Some leave, whatever state they are in; the others all come through, or all are dropped with their fabric. */
        unsigned gone = 0;
        for (unsigned i = 0; i < CROWD; i++) {
            if (random_chance(&random, 500000)) {
                fabric_link_close(links[i]);
                gone++;
            }
        }
        if (storm % 3 != 2) {
            POLL_UNTIL(&crowd, &server, crowd.ups >= CROWD - gone);
        }
        peer_destroy(&crowd);
        POLL_UNTIL(&server, NULL, fabric__list_empty(&server.fabric->links));
        cr_assert_eq(server.ups, server.downs);
        cr_assert_eq(server.fabric->greeting, 0);
    }
    cr_assert_eq(open_descriptors(), before, "descriptors are left behind");
    peer_destroy(&server);
}
