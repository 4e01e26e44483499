/* Sends to many sockets at once give the same results with and without io_uring. */
#include <criterion/criterion.h>
#include <errno.h>
#include <seccomp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gateway/http/common/send_ring.h"

enum state { OPEN, FULL, CLOSED, STATES };

static void open_pair(int pair[2], enum state state)
{
    static const char filler[4096];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    while (state == FULL && send(pair[0], filler, sizeof(filler), MSG_DONTWAIT) > 0)
        continue;
    if (state == CLOSED)
        shutdown(pair[1], SHUT_RDWR);
}

/* The counts make the ring wrap around at different places. */
static void check_runs(void)
{
    static const unsigned counts[] = {0, 1, 5, SEND_RING_ITEMS_MAX, 100, 77, 2};
    static const char text[] = "abcdefghij";
    static const ssize_t expected[STATES] = {[OPEN] = 2, [FULL] = 0, [CLOSED] = -1};
    int pairs[SEND_RING_ITEMS_MAX][2];
    struct send_item items[SEND_RING_ITEMS_MAX];
    struct send_ring *ring = send_ring_create();
    cr_assert_not_null(ring);
    for (unsigned i = 0; i < SEND_RING_ITEMS_MAX; i++)
        open_pair(pairs[i], i % STATES);
    for (unsigned run = 0; run < sizeof(counts) / sizeof(counts[0]); run++) {
        for (unsigned i = 0; i < counts[run]; i++)
            items[i] = (struct send_item){.fd = pairs[i][0], .data = text + (i + run) % 8, .size = 2, .sent = 99};
        send_ring_run(ring, items, counts[run]);
        for (unsigned i = 0; i < counts[run]; i++) {
            char got[8];
            cr_assert_eq(items[i].sent, expected[i % STATES], "run %u, socket %u: %zd", run, i, items[i].sent);
            if (i % STATES == OPEN)
                cr_assert(recv(pairs[i][1], got, sizeof(got), MSG_DONTWAIT) == 2 && got[0] == items[i].data[0]);
        }
    }
    send_ring_destroy(ring);
    for (unsigned i = 0; i < SEND_RING_ITEMS_MAX; i++) {
        close(pairs[i][0]);
        close(pairs[i][1]);
    }
}

/* As a container's runtime does. Each test has a process of its own. */
static void refuse(int call)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    cr_assert(filter != NULL && seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), call, 0) == 0);
    cr_assert_eq(seccomp_load(filter), 0);
    seccomp_release(filter);
}

Test(send_ring, open_full_and_closed_sockets_get_their_own_results)
{
    check_runs();
}

Test(send_ring, it_sends_where_no_ring_can_be_made)
{
    refuse(SCMP_SYS(io_uring_setup));
    check_runs();
}

Test(send_ring, it_sends_once_where_the_ring_takes_nothing)
{
    refuse(SCMP_SYS(io_uring_enter));
    check_runs();
}
