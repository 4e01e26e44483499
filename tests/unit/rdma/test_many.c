/* Many links in one fabric, and what they cost when they are quiet. */
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "core/rdma/fabric__provider.h"
#include "tests/unit/rdma/peer.h"

static void answer(struct peer *self, const struct fabric_event *event)
{
    (void)self;
    struct slice part = {event->data, event->size};
    cr_assert_eq(fabric_send(event->link, &part, 1, NULL, 0, 0), SLUICE_OK);
}

static struct fabric_link **connect_many(struct peer *left, struct peer *right, const char *scheme, unsigned count)
{
    struct fabric_options client = peer_options(FABRIC_ROLE_CLIENT), node = peer_options(FABRIC_ROLE_NODE);
    client.ring_bytes = node.ring_bytes = 16u << 10;
    client.spin_ns = node.spin_ns = UINT32_MAX;
    struct rlimit limit;
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    peer_create(left, &client);
    peer_create(right, &node);
    const char *address = peer_listen(right, scheme);
    struct fabric_link **links = calloc(count, sizeof(*links));
    for (unsigned i = 0; i < count; i++)
        cr_assert_eq(fabric_connect(left->fabric, address, NULL, &links[i]), SLUICE_OK);
    POLL_UNTIL(left, right, left->ups == count && right->ups == count);
    return links;
}

static void all_work(const char *scheme, unsigned count)
{
    struct peer left = {0}, right = {0};
    struct fabric_link **links = connect_many(&left, &right, scheme, count);
    right.on_message = answer;
    for (unsigned round = 1; round <= 3; round++) {
        for (unsigned i = 0; i < count; i++) {
            struct slice part = {"moo", 3};
            cr_assert_eq(fabric_send(links[i], &part, 1, NULL, 0, 0), SLUICE_OK);
        }
        POLL_UNTIL(&left, &right, left.messages == round * count);
    }
    for (unsigned i = 0; i < count; i += 2)
        fabric_link_close(links[i]);
    POLL_UNTIL(&left, &right, right.downs == count / 2);
    for (unsigned i = 1; i < count; i += 2) {
        struct slice part = {"moo", 3};
        cr_assert_eq(fabric_send(links[i], &part, 1, NULL, 0, 0), SLUICE_OK);
    }
    POLL_UNTIL(&left, &right, left.messages == 3 * count + count / 2);
    free(links);
    peer_destroy(&left);
    peer_destroy(&right);
}

/* A sanitizer makes each of so many TLS handshakes ten times as dear, and finds nothing in the later ones. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define MANY 300u
#else
#define MANY 2000u
#endif

OVER_BOTH(many, two_thousand_links_in_one_fabric_all_work)
{
    all_work(scheme, MANY);
}

Test(many, a_hundred_links_in_one_fabric_all_work_over_verbs)
{
    peer_require_verbs();
    all_work("verbs", 100);
}

struct sleeper {
    struct peer *peer;
    unsigned waits;
    uint64_t sleeps;
};

static void *idle_for_a_second(void *arg)
{
    struct sleeper *self = arg;
    const uint64_t until = clock_monotonic_ns() + NS_PER_S, sleeps = sleeps_of_thread();
    self->waits = 0;
    for (uint64_t now; (now = clock_monotonic_ns()) < until; self->waits++) {
        cr_assert_eq(peer_poll(self->peer), 0);
        fabric_wait(self->peer->fabric, until - now);
    }
    self->sleeps = sleeps_of_thread() - sleeps;
    return NULL;
}

static bool slept_through(const struct sleeper *self)
{
    return self->waits == 1 && self->sleeps > 0;
}

OVER_ALL(many, a_hundred_idle_links_are_not_polled_and_wake_nobody)
{
    struct peer left = {0}, right = {0};
    free(connect_many(&left, &right, scheme, 100));
    POLL_UNTIL(&left, &right, left.fabric->active_count == 0 && right.fabric->active_count == 0);
    struct sleeper ends[2] = {{.peer = &left}, {.peer = &right}};
    /* The last completions of the handshakes can fall into a second, and so can the probes of verbs. */
    for (unsigned second = 0; !slept_through(&ends[0]) || !slept_through(&ends[1]); second++) {
        cr_assert_lt(second, 10, "in a second, the ends waited %u and %u times, and slept %lu and %lu times",
                     ends[0].waits, ends[1].waits, ends[0].sleeps, ends[1].sleeps);
        pthread_t thread;
        cr_assert_eq(pthread_create(&thread, NULL, idle_for_a_second, &ends[1]), 0);
        (void)idle_for_a_second(&ends[0]);
        cr_assert_eq(pthread_join(thread, NULL), 0);
    }
    peer_destroy(&left);
    peer_destroy(&right);
}
