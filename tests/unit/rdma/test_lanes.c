/* Lanes: what lies in the receiver's memory counts, and whoever seals a lane gets all of it. */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/random.h"
#include "tests/unit/rdma/peer.h"
#include "tests/unit/seed.h"

/* Over the providers that can place: verbs where SLUICE_VERBS names an address of an RDMA device of this host. */
#define OVER_LANES(promise)                                                                                            \
    static void promise(const char *scheme);                                                                           \
    Test(lanes, promise##_over_verbs)                                                                                  \
    {                                                                                                                  \
        peer_require_verbs();                                                                                          \
        cr_assert(fabric_places("verbs:127.0.0.1:1"));                                                                 \
        promise("verbs");                                                                                              \
    }                                                                                                                  \
    Test(lanes, promise##_over_shm)                                                                                    \
    {                                                                                                                  \
        promise("shm");                                                                                                \
    }                                                                                                                  \
    static void promise(const char *scheme)

#define LANE 5u

/* Messages carry their number, and each byte behind it follows from it. */
static uint32_t size_of(uint32_t number)
{
    uint32_t mixed = number * 2654435761u >> 8;
    return mixed % 50 == 0 ? 20000 + mixed % 30000 : 4 + mixed % 700;
}

static enum sluice_status place(struct fabric_link *link, uint32_t number)
{
    static _Thread_local uint8_t data[64 << 10];
    uint32_t size = size_of(number);
    memset(data, (int)(number & 0xff), size);
    memcpy(data, &number, sizeof(number));
    const struct slice part = {data, size};
    return fabric_send(link, &part, 1, NULL, 0, 0);
}

/* Of the receiver: how many came, each the next one and whole. */
static void take(void *arg, const struct fabric_event *event)
{
    uint32_t *next = arg, number;
    cr_assert_eq(event->type, FABRIC_MESSAGE);
    cr_assert_geq(event->size, 4);
    memcpy(&number, event->data, sizeof(number));
    cr_assert_eq(number, *next, "message %u came instead of %u", number, *next);
    cr_assert_eq(event->size, size_of(number));
    if (event->size > 4) /* the rest is one byte again and again */
        cr_assert(event->data[4] == (number & 0xff) && memcmp(event->data + 4, event->data + 5, event->size - 5) == 0,
                  "message %u is damaged", number);
    (*next)++;
}

static void on_message(struct peer *self, const struct fabric_event *event)
{
    take(self->arg, event);
}

/* A lane from `left` to `right`, which counts in *next. */
static void connect_lane(struct peer *left, struct peer *right, uint32_t *next, uint32_t ring_bytes, const char *scheme)
{
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    options.ring_bytes = ring_bytes;
    peer_create(left, &options);
    peer_create(right, &options);
    right->on_message = on_message;
    right->arg = next;
    cr_assert_eq(fabric_connect_lane(left->fabric, peer_listen(right, scheme), LANE, left, &left->link), SLUICE_OK);
    POLL_UNTIL(left, right, left->ups == 1 && right->ups == 1);
}

/* The receiver is not looked at. */
static void wait_placed(struct peer *left, uint64_t count)
{
    fabric_flush(left->fabric);
    POLL_UNTIL(left, NULL, fabric_placed(left->link) >= count);
    cr_assert_eq(fabric_placed(left->link), count);
}

static void destroy(struct peer *left, struct peer *right)
{
    peer_destroy(left);
    peer_destroy(right);
}

OVER_LANES(the_accepting_side_is_told_the_lanes_number)
{
    struct peer left = {0}, right = {0}, other = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    cr_assert_eq(fabric_link_lane(left.link), LANE);
    cr_assert_eq(fabric_link_lane(right.link), LANE);
    cr_assert(fabric_link_places(left.link));
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    peer_create(&other, &options);
    peer_connect(&other, fabric_listen_address(right.fabric, 0));
    POLL_UNTIL(&other, &right, other.ups == 1 && right.ups == 2);
    cr_assert_eq(fabric_link_lane(right.link), 0, "an ordinary link has none");
    peer_destroy(&other);
    destroy(&left, &right);
}

OVER_LANES(what_is_placed_is_counted_before_the_receiver_looks)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    cr_assert_eq(fabric_placed(left.link), 0);
    for (uint32_t i = 0; i < 3; i++)
        cr_assert_eq(place(left.link, i), SLUICE_OK);
    cr_assert_eq(fabric_placed(left.link), 0, "nothing is out before the flush");
    wait_placed(&left, 3);
    cr_assert_eq(next, 0);
    POLL_UNTIL(&left, &right, next == 3);
    cr_assert_eq(fabric_placed(left.link), 3);
    destroy(&left, &right);
}

OVER_LANES(what_waits_for_room_is_not_counted_and_what_goes_in_pieces_only_whole)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0, sent = 0;
    connect_lane(&left, &right, &next, 64u << 10, scheme);
    while (fabric_pending(left.link) < 300000)
        cr_assert_eq(place(left.link, sent++), SLUICE_OK);
    for (int i = 0; i < 50; i++) {
        peer_poll(&left);
        peers_rest();
    }
    uint64_t placed = fabric_placed(left.link), bytes = 0;
    for (uint32_t i = 0; i < placed; i++)
        bytes += size_of(i);
    cr_assert_lt(bytes, 64u << 10, "no more than the ring holds");
    cr_assert_gt(placed, 0);
    cr_assert_lt(placed, sent);
    cr_assert_eq(next, 0);
    POLL_UNTIL(&left, &right, next == sent);
    wait_placed(&left, sent);
    destroy(&left, &right);
}

OVER_LANES(who_seals_gets_all_that_was_placed_and_nothing_is_placed_after)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0, sent = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    while (sent < 40)
        cr_assert_eq(place(left.link, sent++), SLUICE_OK);
    wait_placed(&left, sent);
    cr_assert_eq(fabric_link_seal(right.link, take, &next), SLUICE_OK);
    cr_assert_eq(next, sent);
    /* The sender has not looked yet, and takes more; it finds out as it flushes. */
    (void)place(left.link, sent);
    fabric_flush(left.fabric);
    POLL_UNTIL(&left, &right, left.downs == 1);
    cr_assert_eq(left.reason, FABRIC_DOWN_CLOSED);
    cr_assert_eq(next, sent);
    cr_assert_eq(right.downs, 0, "who seals closes");
    destroy(&left, &right);
}

OVER_LANES(half_a_message_is_none)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0;
    static uint8_t large[150000];
    connect_lane(&left, &right, &next, 64u << 10, scheme);
    cr_assert_eq(place(left.link, 0), SLUICE_OK);
    const struct slice part = {large, sizeof(large)};
    cr_assert_eq(fabric_send(left.link, &part, 1, NULL, 0, 0), SLUICE_OK);
    cr_assert_eq(place(left.link, 1), SLUICE_OK);
    wait_placed(&left, 1);
    cr_assert_gt(fabric_pending(left.link), 0);
    cr_assert_eq(fabric_link_seal(right.link, take, &next), SLUICE_OK);
    cr_assert_eq(next, 1);
    POLL_UNTIL(&left, &right, left.downs == 1);
    cr_assert_eq(next, 1);
    destroy(&left, &right);
}

static struct fabric_link *lane_to_seal;

static void seal_it(struct peer *self, const struct fabric_event *event)
{
    if (fabric_link_lane(event->link) == 0)
        cr_assert_eq(fabric_link_seal(lane_to_seal, take, self->arg), SLUICE_OK);
    else
        take(self->arg, event);
}

OVER_LANES(a_lane_may_be_sealed_within_a_message_of_another_link)
{
    struct peer left = {0}, right = {0}, other = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    lane_to_seal = right.link;
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    peer_create(&other, &options);
    peer_connect(&other, fabric_listen_address(right.fabric, 0));
    POLL_UNTIL3(&left, &other, &right, other.ups == 1 && right.ups == 2);
    right.on_message = seal_it;
    cr_assert_eq(peer_send(&other, "seal", 4), SLUICE_OK);
    fabric_flush(other.fabric);
    for (uint32_t i = 0; i < 100; i++)
        cr_assert_eq(place(left.link, i), SLUICE_OK);
    fabric_flush(left.fabric);
    POLL_UNTIL(&right, &other, right.messages > 0 && next > 0);
    POLL_UNTIL3(&left, &other, &right, left.downs == 1);
    cr_assert_eq(right.downs, 0);
    peer_destroy(&other);
    destroy(&left, &right);
}

OVER_LANES(what_was_placed_arrives_before_a_sender_is_reported_down)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    for (uint32_t i = 0; i < 50; i++)
        cr_assert_eq(place(left.link, i), SLUICE_OK);
    wait_placed(&left, 50);
    fabric_link_close(left.link);
    POLL_UNTIL(&left, &right, right.downs == 1);
    cr_assert_eq(next, 50);
    destroy(&left, &right);
}

OVER_LANES(a_closed_lane_takes_nothing_more)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, scheme);
    fabric_link_close(right.link);
    for (uint64_t until = clock_monotonic_ns() + PATIENCE_NS; left.downs == 0; (void)peers_step(&left, NULL, NULL)) {
        cr_assert_lt(clock_monotonic_ns(), until);
        enum sluice_status status = place(left.link, 0);
        cr_assert(status == SLUICE_OK || status == SLUICE_AGAIN || status == SLUICE_CLOSED);
        peers_rest();
    }
    destroy(&left, &right);
}

Test(lanes, a_sleeping_receiver_is_woken_while_the_sender_waits_for_long)
{
    struct peer left = {0}, right = {0};
    uint32_t next = 0;
    connect_lane(&left, &right, &next, 1u << 20, "shm");
    struct pollfd woken = {.fd = fabric_fd(right.fabric), .events = POLLIN};
    cr_assert_eq(fabric_watch(left.fabric, woken.fd), SLUICE_OK); /* ends the sender's wait */
    for (uint32_t number = 0; number < 3; number++) {
        POLL_UNTIL(&left, &right, poll(&woken, 1, 0) == 0 && fabric_arm(right.fabric));
        cr_assert_eq(place(left.link, number), SLUICE_OK);
        fabric_flush(left.fabric);
        cr_assert_eq(fabric_placed(left.link), number + 1);
        while (poll(&woken, 1, 0) == 0) {
            fabric_wait(left.fabric, UINT64_MAX);
            fabric_flush(left.fabric);
        }
        POLL_UNTIL(&right, NULL, next == number + 1);
    }
    fabric_unwatch(left.fabric, woken.fd);
    destroy(&left, &right);
}

Test(lanes, over_tcp_there_are_none)
{
    struct peer left = {0}, right = {0};
    peers_plain(&left, &right, "tcp");
    struct fabric_link *link = NULL;
    const char *address = fabric_listen_address(right.fabric, 0);
    cr_assert_eq(fabric_connect_lane(left.fabric, address, LANE, NULL, &link), SLUICE_INVALID);
    cr_assert_eq(fabric_connect_lane(left.fabric, "shm:x", 0, NULL, &link), SLUICE_INVALID, "0 is no number");
    cr_assert_eq(fabric_connect_lane(left.fabric, "nowhere", LANE, NULL, &link), SLUICE_INVALID);
    cr_assert_not(fabric_places(address));
    cr_assert_not(fabric_places("nowhere"));
    cr_assert(fabric_places("shm:x"));
    cr_assert_not(fabric_link_places(left.link));
    destroy(&left, &right);
}

/* ---- Under fire ---- */

struct sender {
    char address[128];
    _Atomic bool up;
    uint64_t placed; /* when it has ended */
};

/* Places as fast as it can, until the other side ends it. */
static void *fire(void *arg)
{
    struct sender *sender = arg;
    struct peer left = {0};
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    uint32_t sent = 0;
    peer_create(&left, &options);
    cr_assert_eq(fabric_connect_lane(left.fabric, sender->address, LANE, &left, &left.link), SLUICE_OK);
    while (left.downs == 0) {
        if (left.ups == 1) {
            atomic_store(&sender->up, true);
            for (uint32_t i = 1 + sent % 7; i > 0 && fabric_pending(left.link) < 200000; i--)
                sent += place(left.link, sent) == SLUICE_OK;
            fabric_flush(left.fabric);
            uint64_t placed = fabric_placed(left.link);
            cr_assert_geq(placed, sender->placed);
            cr_assert_leq(placed, sent);
            sender->placed = placed;
        }
        peer_poll(&left);
        if (left.downs == 0 && left.ups == 1)
            sender->placed = fabric_placed(left.link);
    }
    peer_destroy(&left);
    return NULL;
}

OVER_LANES(a_sender_is_told_no_more_than_a_receiver_gets_that_seals_at_any_moment)
{
    uint64_t seed = next_seed(), told = 0, at_seal = 0;
    cr_log_info("seed %lu", seed);
    /* An emulated card places in milliseconds what shared memory does in microseconds. */
    bool slow = strcmp(scheme, "verbs") == 0;
    uint64_t window = slow ? 20 * NS_PER_MS : 300 * NS_PER_US;
    uint64_t rounds = slow ? 20 : 200, deadline = clock_monotonic_ns() + 5 * PATIENCE_NS;
    struct random random;
    random_seed(&random, seed);
    struct peer right = {.on_message = on_message};
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    peer_create(&right, &options);
    struct sender sender = {0};
    (void)snprintf(sender.address, sizeof(sender.address), "%s", peer_listen(&right, scheme));
    /* Where the sender seldom had a processor in time, it takes more rounds to see what this is about. */
    for (uint64_t round = 0; round < rounds || told <= rounds || at_seal <= (slow ? 0 : rounds); round++) {
        cr_assert(round < rounds || clock_monotonic_ns() < deadline, "%lu were said to be placed, %lu came by a seal",
                  told, at_seal);
        uint32_t next = 0, before;
        unsigned ups = right.ups;
        pthread_t thread;
        right.arg = &next;
        sender.placed = 0;
        atomic_store(&sender.up, false);
        cr_assert_eq(pthread_create(&thread, NULL, fire, &sender), 0);
        POLL_UNTIL(&right, NULL, right.ups > ups && atomic_load(&sender.up));
        uint64_t until = clock_monotonic_ns() + random_below(&random, window);
        uint64_t looks = random_below(&random, 4);
        while (clock_monotonic_ns() < until)
            if (looks > 0 && random_below(&random, looks) == 0)
                peer_poll(&right);
        before = next;
        cr_assert_eq(fabric_link_seal(right.link, take, &next), SLUICE_OK);
        at_seal += next - before;
        before = next;
        POLL_UNTIL(&right, NULL, pthread_tryjoin_np(thread, NULL) == 0);
        cr_assert_eq(next, before, "nothing comes behind the seal");
        cr_assert_leq(sender.placed, next, "round %lu: %lu were said to be placed, %u came", round, sender.placed,
                      next);
        told += sender.placed;
    }
    peer_destroy(&right);
}

/* What a child was told, where it outlives it. */
static struct shared {
    _Atomic uint64_t placed;
} * shared;

static void place_in_child(const char *address, int ready)
{
    struct peer left = {0};
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    uint32_t sent = 0;
    peer_create(&left, &options);
    if (fabric_connect_lane(left.fabric, address, LANE, &left, &left.link) != SLUICE_OK)
        _exit(1);
    while (left.ups == 0)
        peer_poll(&left);
    (void)!write(ready, "x", 1);
    while (left.downs == 0) {
        for (uint32_t i = 0; i < 3 && fabric_pending(left.link) < 200000; i++)
            sent += place(left.link, sent) == SLUICE_OK;
        fabric_flush(left.fabric);
        atomic_store(&shared->placed, fabric_placed(left.link));
        peer_poll(&left);
    }
    for (;;)
        (void)pause();
}

/* Both ends of a child that is killed, or stopped and later killed, while it places. */
static void child_while_it_places(const char *scheme, int signal)
{
    uint64_t seed = next_seed(), told = 0, deadline = clock_monotonic_ns() + 5 * PATIENCE_NS;
    cr_log_info("seed %lu", seed);
    struct random random;
    random_seed(&random, seed);
    shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    cr_assert_neq((void *)shared, MAP_FAILED);
    struct peer right = {.on_message = on_message};
    struct fabric_options options = peer_options(FABRIC_ROLE_NODE);
    peer_create(&right, &options);
    const char *address = peer_listen(&right, scheme);
    for (int round = 0; round < 30 || told <= 30; round++) {
        cr_assert(round < 30 || clock_monotonic_ns() < deadline, "only %lu were placed", told);
        uint32_t next = 0;
        int ready;
        unsigned ups = right.ups, downs = right.downs;
        right.arg = &next;
        atomic_store(&shared->placed, 0);
        pid_t child = in_child(place_in_child, address, &ready);
        POLL_UNTIL(&right, NULL, right.ups > ups);
        char byte;
        cr_assert_eq(read(ready, &byte, 1), 1);
        (void)close(ready);
        uint64_t until = clock_monotonic_ns() + random_below(&random, 1000000);
        bool looks = random_below(&random, 2) == 0;
        while (clock_monotonic_ns() < until)
            if (looks)
                peer_poll(&right);
        child_kill(child, signal);
        if (signal == SIGKILL && random_below(&random, 2) == 0)
            POLL_UNTIL(&right, NULL, right.downs > downs);
        else
            cr_assert_eq(fabric_link_seal(right.link, take, &next), SLUICE_OK);
        uint32_t got = next;
        cr_assert_leq(atomic_load(&shared->placed), got);
        if (signal != SIGKILL) {
            child_kill(child, SIGCONT);
            for (int i = 0; i < 20; i++) {
                peer_poll(&right);
                peers_rest();
            }
            child_kill(child, SIGKILL);
        }
        cr_assert_leq(atomic_load(&shared->placed), got, "round %d", round);
        cr_assert_eq(next, got);
        told += got;
    }
    peer_destroy(&right);
    (void)munmap(shared, sizeof(*shared));
}

OVER_LANES(what_a_process_was_told_to_be_placed_outlives_it)
{
    child_while_it_places(scheme, SIGKILL);
}

OVER_LANES(a_stopped_process_places_nothing_once_its_lane_is_sealed)
{
    child_while_it_places(scheme, SIGSTOP);
}
