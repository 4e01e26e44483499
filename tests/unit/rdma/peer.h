/* A process of the fabric as the tests see it: counts what happens to it and keeps the last of each. */
#ifndef TEST_PEER_H
#define TEST_PEER_H

#include <criterion/criterion.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/base/clock.h"
#include "core/rdma/fabric.h"

/* Tests run beside others, on machines that have other things to do, and any process may stand still for seconds. So
 * what must happen may take as long as it likes (this ends a test that hangs), and what must happen soon has a bound
 * that tells it from a time-out, of the fabric's or the kernel's, and says nothing of speed. */
#define PATIENCE_NS (100 * NS_PER_S)
#define PROMPT_NS   (5 * NS_PER_S)

struct peer {
    struct fabric *fabric;
    struct fabric_link *link; /* the last that came up */
    unsigned ups, downs, messages, writables;
    uint64_t bytes;
    enum fabric_down reason;
    char text[256];
    void (*on_message)(struct peer *self, const struct fabric_event *event);
    void (*on_event)(struct peer *self, const struct fabric_event *event); /* of any type, after the counting */
    void *arg;
};

/* Options of a node of the tests' cluster; a test changes what it is about. */
struct fabric_options peer_options(uint32_t role);
void peer_create(struct peer *self, const struct fabric_options *options);
void peer_destroy(struct peer *self);
/* Starts to listen; returns the address to connect to. */
const char *peer_listen(struct peer *self, const char *scheme);
void peer_connect(struct peer *self, const char *address);
unsigned peer_poll(struct peer *self);
/* Creates two, connected to each other: `right` listens. */
void peers_connect(struct peer *left, const struct fabric_options *left_options, struct peer *right,
                   const struct fabric_options *right_options, const char *scheme);
void peers_plain(struct peer *left, struct peer *right, const char *scheme);

enum sluice_status peer_send(struct peer *self, const void *data, size_t size);
enum sluice_status peer_send_buf(struct peer *self, struct buf *buf);

/* Polls up to three peers until `condition` holds. In vain is only what goes on without any event. */
#define POLL_UNTIL3(a, b, c, condition)                                                                                \
    do {                                                                                                               \
        uint64_t poll_deadline = clock_monotonic_ns() + PATIENCE_NS;                                                   \
        while (!(condition)) {                                                                                         \
            cr_assert_lt(clock_monotonic_ns(), poll_deadline, "waited in vain for: %s", #condition);                   \
            if (peers_step((a), (b), (c)) == 0)                                                                        \
                peers_rest();                                                                                          \
            else                                                                                                       \
                poll_deadline = clock_monotonic_ns() + PATIENCE_NS;                                                    \
        }                                                                                                              \
    } while (0)
#define POLL_UNTIL(a, b, condition) POLL_UNTIL3(a, b, NULL, condition)
/* Bytes that follow from `seed`. Cheap, since a sanitizer takes its time for each word. */
void peer_fill(uint8_t *data, size_t size, uint64_t seed);
unsigned peers_step(struct peer *a, struct peer *b, struct peer *c);
void peers_rest(void);
/* With nothing to do it sleeps: a wait of `ns` lasts as long, once what was still under way has come. */
void peer_sleeps(struct peer *self, uint64_t ns);
/* How often the calling thread has blocked in the kernel. */
uint64_t sleeps_of_thread(void);

/* From now on peer_options has a certificate of one authority. */
void peers_use_tls(void);

/* A test over the providers that every host has, and over tcp with TLS. */
#define OVER_BOTH(suite, promise)                                                                                      \
    static void promise(const char *scheme);                                                                           \
    Test(suite, promise##_over_shm)                                                                                    \
    {                                                                                                                  \
        promise("shm");                                                                                                \
    }                                                                                                                  \
    Test(suite, promise##_over_tcp)                                                                                    \
    {                                                                                                                  \
        promise("tcp");                                                                                                \
    }                                                                                                                  \
    Test(suite, promise##_over_tls)                                                                                    \
    {                                                                                                                  \
        peers_use_tls();                                                                                               \
        promise("tcp");                                                                                                \
    }                                                                                                                  \
    static void promise(const char *scheme)

/* And over verbs, where SLUICE_VERBS names an address of an RDMA device of this host. */
#define OVER_ALL(suite, promise)                                                                                       \
    static void promise(const char *scheme);                                                                           \
    Test(suite, promise##_over_verbs)                                                                                  \
    {                                                                                                                  \
        peer_require_verbs();                                                                                          \
        promise("verbs");                                                                                              \
    }                                                                                                                  \
    OVER_BOTH(suite, promise)
const char *peer_verbs_host(void);
/* Skips the test unless SLUICE_VERBS is set. */
void peer_require_verbs(void);

/* Runs `body` in a child process; it never returns. */
pid_t in_child(void (*body)(const char *address, int ready), const char *address, int *ready);
void child_kill(pid_t child, int signal);
/* The address that a child listens on, sent through its pipe. */
void child_address(int ready, char *out, size_t out_size);

#endif
