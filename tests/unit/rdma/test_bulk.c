/* Messages in bulk: what is large holds up nothing else, keeps the order of its stream, and costs bounded memory,
 * whatever becomes of the peer. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/random.h"
#include "core/rdma/fabric__provider.h"
#include "core/rdma/tcp/tcp__stream.h"
#include "tests/unit/rdma/peer.h"
#include "tests/unit/seed.h"

#define MIB  (1u << 20)
#define HEAD 24u

/* Over each provider, and over shm with memory that can't be read, so that slices go through the ring. */
static bool unreadable;
#define OVER_EACH(promise)                                                                                             \
    static void each_##promise(const char *scheme);                                                                    \
    Test(bulk, promise##_over_shm_that_cant_be_read)                                                                   \
    {                                                                                                                  \
        unreadable = true;                                                                                             \
        each_##promise("shm");                                                                                         \
    }                                                                                                                  \
    OVER_ALL(bulk, promise)                                                                                            \
    {                                                                                                                  \
        each_##promise(scheme);                                                                                        \
    }                                                                                                                  \
    static void each_##promise(const char *scheme)

static void cover(struct fabric_link *link)
{
    if (unreadable)
        link->shm.may_read = false;
}

static void connect_both(struct peer *left, const struct fabric_options *left_options, struct peer *right,
                         const struct fabric_options *right_options, const char *scheme)
{
    peers_connect(left, left_options, right, right_options, scheme);
    cover(left->link);
    cover(right->link);
}

/* A message says its stream and number, and how long it is; its bytes follow from these. */
struct words {
    uint64_t stream, number, size;
};
_Static_assert(sizeof(struct words) == HEAD, "the head of each message");

static void fill(uint8_t *data, size_t size, const struct words *words)
{
    peer_fill(data, size, words->stream << 32 | words->number);
}

/* `size` bytes behind the head, of which some lie in a part and the rest in a buffer. */
static enum sluice_status send_words(struct fabric_link *link, uint64_t stream, uint64_t number, uint32_t size,
                                     uint32_t in_part)
{
    const struct words words = {stream, number, size};
    struct buf *whole = buf_create(size);
    cr_assert_not_null(whole);
    fill(whole->data, size, &words);
    const struct slice parts[2] = {{&words, sizeof(words)}, {whole->data, in_part}};
    enum sluice_status status =
        fabric_send_stream(link, stream, sizeof(words), parts, 2, whole, in_part, size - in_part);
    buf_unref(whole);
    return status;
}

/* Checks all bytes of a message, however it came. */
static struct words check(const struct fabric_event *event)
{
    struct words words;
    cr_assert_geq(event->size, sizeof(words));
    memcpy(&words, event->data, sizeof(words));
    const uint8_t *data = event->payload ? event->payload->data : event->data + sizeof(words);
    uint64_t size = event->payload ? event->payload->size : event->size - sizeof(words);
    cr_assert_eq(size, words.size);
    if (event->payload)
        cr_assert_eq(event->size, sizeof(words), "the head comes by itself");
    uint8_t *expected = malloc(size + 1);
    fill(expected, size, &words);
    cr_assert(memcmp(data, expected, size) == 0, "message %lu of stream %lu was damaged", words.number, words.stream);
    free(expected);
    return words;
}

#define STREAMS 5u
struct log {
    uint64_t next[STREAMS];
    unsigned bulks, count;
    uint64_t order[64]; /* the numbers of the first */
    uint64_t bytes;
};

static void note(struct peer *self, const struct fabric_event *event)
{
    struct log *log = self->arg;
    struct words words = check(event);
    cr_assert_lt(words.stream, STREAMS);
    if (words.stream != 0)
        cr_assert_eq(words.number, log->next[words.stream], "stream %lu: %lu came, not %lu", words.stream, words.number,
                     log->next[words.stream]);
    log->next[words.stream]++;
    log->bulks += event->payload != NULL;
    if (log->count < 64)
        log->order[log->count] = words.number;
    log->count++;
    log->bytes += words.size;
}

static uint64_t held(const struct peer *self)
{
    return self->fabric->bulk_bytes[0] + self->fabric->bulk_bytes[1];
}

OVER_EACH(what_is_large_is_overtaken_by_all_but_its_stream)
{
    struct peer left = {0}, right = {0};
    struct log log = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    connect_both(&left, &node, &right, &node, scheme);
    right.on_message = note;
    right.arg = &log;
    log.next[1] = 10;
    cr_assert_eq(send_words(left.link, 1, 10, 4 * MIB, 100), SLUICE_OK);
    cr_assert_eq(send_words(left.link, 1, 11, 50, 50), SLUICE_OK);
    cr_assert_eq(send_words(left.link, 1, 12, 3 * MIB, 0), SLUICE_OK);
    cr_assert_eq(send_words(left.link, 1, 13, 5000, 5), SLUICE_OK);
    cr_assert_gt(fabric_bulk_pending(left.link), 7 * (uint64_t)MIB);
    cr_assert_eq(send_words(left.link, 2, 0, 60, 60), SLUICE_OK);
    cr_assert_eq(send_words(left.link, 0, 21, 60, 0), SLUICE_OK);
    const struct words plain = {3, 0, 0};
    cr_assert_eq(peer_send(&left, &plain, sizeof(plain)), SLUICE_OK);
    POLL_UNTIL(&left, &right, log.count == 7);
    const uint64_t expected[] = {0, 21, 0, 10, 11, 12, 13};
    cr_assert_arr_eq(log.order, expected, sizeof(expected));
    cr_assert_eq(log.bulks, 2);
    POLL_UNTIL(&left, &right, fabric_bulk_pending(left.link) == 0);
    cr_assert_eq(held(&right), 0);
    cr_assert_eq(left.downs + right.downs, 0);
    peer_destroy(&left);
    peer_destroy(&right);
}

OVER_EACH(streams_keep_their_order_whatever_is_sent_both_ways)
{
    struct peer left = {0}, right = {0};
    struct log logs[2];
    uint64_t seed = next_seed(), sent[2][STREAMS] = {{0}}, total[2] = {0};
    memset(logs, 0, sizeof(logs));
    cr_log_info("seed %lu", seed);
    struct random random;
    random_seed(&random, seed);
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    node.bulk_bytes_max = 4 * MIB;
    node.ring_bytes = 16u << 10; /* full now and then, so that much is queued before it */
    connect_both(&left, &node, &right, &node, scheme);
    left.on_message = right.on_message = note;
    left.arg = &logs[1];
    right.arg = &logs[0];
    while (total[0] + total[1] < 300) {
        unsigned from = (unsigned)random_below(&random, 2);
        uint64_t stream = random_below(&random, STREAMS);
        uint32_t size = (uint32_t)random_below(&random, random_chance(&random, 200000) ? 2 * MIB : 3000);
        uint32_t in_part = (uint32_t)random_below(&random, size < 2000 ? size + 1 : 2000);
        enum sluice_status status =
            send_words(from ? right.link : left.link, stream, sent[from][stream], size, in_part);
        cr_assert_eq(status, SLUICE_OK);
        sent[from][stream]++;
        total[from]++;
        for (uint64_t polls = random_below(&random, 3); polls > 0; polls--)
            (void)peer_poll(random_chance(&random, 500000) ? &left : &right);
        cr_assert_leq(held(&left), node.bulk_bytes_max);
        cr_assert_leq(held(&right), node.bulk_bytes_max);
    }
    POLL_UNTIL(&left, &right, logs[0].count == total[0] && logs[1].count == total[1]);
    cr_assert_gt(logs[0].bulks + logs[1].bulks, 10);
    POLL_UNTIL(&left, &right, fabric_bulk_pending(left.link) + fabric_bulk_pending(right.link) == 0);
    cr_assert_eq(held(&left) + held(&right), 0);
    peer_destroy(&left);
    peer_destroy(&right);
}

static uint64_t bytes_in(const struct peer *self)
{
    return self->link->bulk.in_first ? self->link->bulk.in_first->have : 0;
}

/* Bytes, not time: what a slice costs is the machine's, how many go before a small message is ours. */
OVER_EACH(beside_64_MiB_a_small_message_waits_for_a_few_slices)
{
    struct peer left = {0}, right = {0};
    struct log log = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    node.ring_bytes = 4 * MIB;
    connect_both(&left, &node, &right, &node, scheme);
    right.on_message = note;
    right.arg = &log;
    cr_assert_eq(send_words(left.link, 1, 0, 64 * MIB, 0), SLUICE_OK);
    uint64_t worst = 0;
    unsigned smalls = 0;
    while (log.bulks == 0) {
        uint64_t count = log.count, before = bytes_in(&right);
        cr_assert_eq(send_words(left.link, 2, smalls, 64, 64), SLUICE_OK);
        POLL_UNTIL(&left, &right, log.count > count);
        uint64_t now = bytes_in(&right); /* none once it is whole */
        worst = now > before && now - before > worst ? now - before : worst;
        smalls++;
    }
    cr_log_info("%u small messages, before the worst went %lu KiB", smalls, worst >> 10);
    cr_assert_gt(smalls, 8, "only %u small messages passed", smalls);
    cr_assert_leq(worst, 8 * MIB);
    POLL_UNTIL(&left, &right, log.count == smalls + 1);
    peer_destroy(&left);
    peer_destroy(&right);
}

OVER_EACH(many_on_their_way_share_and_the_small_ones_are_there_first)
{
    struct peer left = {0}, right = {0};
    struct log log = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    connect_both(&left, &node, &right, &node, scheme);
    right.on_message = note;
    right.arg = &log;
    cr_assert_eq(send_words(left.link, 0, 1, 24 * MIB, 0), SLUICE_OK);
    for (unsigned i = 2; i < 6; i++)
        cr_assert_eq(send_words(left.link, 0, i, MIB, 0), SLUICE_OK);
    POLL_UNTIL(&left, &right, log.count == 5);
    cr_assert_eq(log.order[4], 1, "the large one began first and ends last");
    peer_destroy(&left);
    peer_destroy(&right);
}

OVER_EACH(memory_is_bounded_and_each_gets_its_turn)
{
    struct peer peers[3] = {{0}}, server = {0};
    struct log log = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE), modest = node;
    modest.bulk_bytes_max = 3 * MIB;
    peer_create(&server, &modest);
    server.on_message = note;
    server.arg = &log;
    const char *address = peer_listen(&server, scheme);
    for (unsigned i = 0; i < 3; i++) {
        peer_create(&peers[i], &node);
        peer_connect(&peers[i], address);
        POLL_UNTIL(&peers[i], &server, peers[i].ups == 1 && server.ups == i + 1);
        cover(server.link);
    }
    for (unsigned i = 0; i < 60; i++)
        cr_assert_eq(send_words(peers[i % 3].link, 0, i, i == 30 ? 8 * MIB : MIB, 0), SLUICE_OK);
    uint64_t most = 0;
    uint64_t deadline = clock_monotonic_ns() + PATIENCE_NS;
    while (log.count < 60) {
        cr_assert_lt(clock_monotonic_ns(), deadline, "only %u came", log.count);
        unsigned events = peer_poll(&server);
        uint64_t now = held(&server);
        most = now > most ? now : most;
        cr_assert(now <= modest.bulk_bytes_max || now == 8 * MIB, "%lu bytes are held", now);
        for (unsigned i = 0; i < 3; i++)
            events += peer_poll(&peers[i]);
        if (events == 0)
            peers_rest();
        else
            deadline = clock_monotonic_ns() + PATIENCE_NS;
    }
    cr_assert_eq(most, 8 * MIB, "one that is larger than the bound comes, by itself");
    cr_assert_eq(held(&server), 0);
    for (unsigned i = 0; i < 3; i++)
        peer_destroy(&peers[i]);
    peer_destroy(&server);
}

static void keep(struct peer *self, const struct fabric_event *event)
{
    (void)check(event);
    *(struct buf **)self->arg = buf_ref(event->payload);
    fabric_link_close(event->link);
    (void)check(event);
    self->link = NULL;
}

OVER_EACH(who_keeps_the_payload_needs_no_copy_and_may_close_the_link)
{
    struct peer left = {0}, right = {0};
    struct buf *kept = NULL;
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    connect_both(&left, &node, &right, &node, scheme);
    right.on_message = keep;
    right.arg = &kept;
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(send_words(left.link, 1, i, 2 * MIB, 10), SLUICE_OK);
    POLL_UNTIL(&left, &right, left.downs == 1);
    cr_assert_eq(right.messages, 1);
    cr_assert_eq(held(&right), 0);
    peer_destroy(&left);
    peer_destroy(&right);
    cr_assert_eq(kept->size, 2 * MIB);
    const struct words words = {1, 0, 2 * MIB};
    uint8_t *expected = malloc(2 * MIB);
    fill(expected, 2 * MIB, &words);
    cr_assert(memcmp(kept->data, expected, 2 * MIB) == 0);
    free(expected);
    cr_assert_eq(atomic_load(&kept->refs), 1);
    buf_unref(kept);
}

OVER_EACH(a_payload_is_let_go_of_when_the_peer_has_it_and_when_the_link_ends)
{
    struct peer left = {0}, right = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    connect_both(&left, &node, &right, &node, scheme);
    struct buf *payload = buf_create(24 * MIB);
    memset(payload->data, 5, payload->size);
    cr_assert_eq(fabric_send_stream(left.link, 1, 0, NULL, 0, payload, 1, 2 * MIB), SLUICE_OK);
    cr_assert_eq(atomic_load(&payload->refs), 2);
    POLL_UNTIL(&left, &right, right.messages == 1 && fabric_bulk_pending(left.link) == 0);
    POLL_UNTIL(&left, &right, atomic_load(&payload->refs) == 1);
    for (unsigned i = 0; i < 4; i++)
        cr_assert_eq(fabric_send_stream(left.link, 1, 0, NULL, 0, payload, 0, payload->size), SLUICE_OK);
    for (int i = 0; i < 5; i++)
        peers_step(&left, &right, NULL);
    fabric_link_close(left.link);
    cr_assert_eq(atomic_load(&payload->refs), 1, "nothing more goes out");
    POLL_UNTIL(&left, &right, right.downs == 1);
    cr_assert_eq(right.messages, 1, "what was not whole is lost");
    cr_assert_eq(held(&right), 0);
    buf_unref(payload);
    peer_destroy(&left);
    peer_destroy(&right);
}

static void end_in_mid_transfer(const char *address, int ready)
{
    struct peer peer = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    (void)ready;
    peer_create(&peer, &node);
    peer_connect(&peer, address);
    while (peer.ups == 0)
        peer_poll(&peer);
    cover(peer.link);
    struct buf *payload = buf_create(64 * MIB);
    for (unsigned i = 0; i < 3; i++)
        (void)!fabric_send_stream(peer.link, 1, 0, NULL, 0, payload, 0, payload->size);
    for (;;)
        peer_poll(&peer);
}

OVER_EACH(a_sender_that_dies_leaves_nothing_behind)
{
    struct peer server = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    peer_create(&server, &node);
    char address[128];
    strcpy(address, peer_listen(&server, scheme));
    for (unsigned round = 0; round < 3; round++) {
        int ready;
        pid_t child = in_child(end_in_mid_transfer, address, &ready);
        POLL_UNTIL(&server, NULL, server.ups == round + 1);
        cover(server.link);
        POLL_UNTIL(&server, NULL, held(&server) > 0);
        for (unsigned i = 0; i < 20 * round; i++)
            peer_poll(&server);
        child_kill(child, SIGKILL);
        POLL_UNTIL(&server, NULL, server.downs == round + 1);
        cr_assert_eq(server.messages, 0, "what was not whole is never seen");
        cr_assert_eq(held(&server), 0);
        cr_assert_eq(server.fabric->bulk_pulled, 0);
        (void)close(ready);
    }
    peer_destroy(&server);
}

OVER_EACH(a_sender_is_told_to_wait_and_then_to_go_on)
{
    struct peer left = {0}, right = {0};
    struct log log = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    node.pending_bytes_max = 4 * MIB;
    connect_both(&left, &node, &right, &node, scheme);
    right.on_message = note;
    right.arg = &log;
    unsigned sent = 0;
    for (unsigned round = 0; round < 3; round++) {
        unsigned writables = left.writables;
        while (send_words(left.link, 1, sent, MIB, 0) == SLUICE_OK)
            cr_assert_leq(++sent, 100, "nothing holds the sender back");
        cr_assert_eq(send_words(left.link, 1, sent, MIB, 0), SLUICE_AGAIN);
        cr_assert_leq(fabric_bulk_pending(left.link), node.pending_bytes_max);
        POLL_UNTIL(&left, &right, left.writables > writables);
    }
    POLL_UNTIL(&left, &right, log.count == sent);
    cr_assert_geq(sent, 7);
    peer_destroy(&left);
    peer_destroy(&right);
}

OVER_ALL(bulk, with_a_release_that_does_not_know_of_it_all_goes_in_order)
{
    for (unsigned who = 0; who < 2; who++) {
        struct peer left = {0}, right = {0};
        struct log log = {0};
        struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
        peer_create(&left, &node);
        peer_create(&right, &node);
        (who ? &left : &right)->fabric->bulk_unknown = true;
        peer_connect(&left, peer_listen(&right, scheme));
        POLL_UNTIL(&left, &right, left.ups == 1 && right.ups == 1);
        cr_assert_eq(fabric_link_peer(left.link)->features, 6, "what the fabric itself agrees on is its own");
        right.on_message = note;
        right.arg = &log;
        for (unsigned i = 0; i < 4; i++)
            cr_assert_eq(send_words(left.link, 0, i, i % 2 ? 40 : MIB, 8), SLUICE_OK);
        POLL_UNTIL(&left, &right, log.count == 4);
        cr_assert_eq(log.bulks, 0);
        for (unsigned i = 0; i < 4; i++)
            cr_assert_eq(log.order[i], i);
        peer_destroy(&left);
        peer_destroy(&right);
    }
}

/* --- peers that break the rules --- */

static void say(struct peer *peer, enum ring__kind kind, const void *data, size_t size, size_t more)
{
    static const uint8_t zeros[64u << 10];
    const struct slice parts[2] = {{data, size}, {zeros, more}};
    const struct fabric__message message = {.parts = parts, .part_count = 2, .total = (uint32_t)(size + more)};
    cr_assert(fabric__place_frame(peer->link, kind, &message));
}

static struct bulk__offer an_offer(uint64_t id)
{
    return (struct bulk__offer){.id = id, .head_size = 8, .payload_size = MIB};
}

struct lie {
    const char *what;
    enum ring__kind kind;
    uint32_t size, more;
    union {
        struct bulk__offer offer;
        struct bulk__grant grant;
        struct bulk__slice slice;
        struct bulk__taken taken;
    };
};

OVER_ALL(bulk, a_peer_that_breaks_the_rules_loses_its_link)
{
    struct lie lies[] = {
        {"an offer that is cut short", RING__OFFER, 48, 0, {.offer = an_offer(1)}},
        {"an offer with a head that is not there", RING__OFFER, 56, 0, {.offer = an_offer(1)}},
        {"an offer with more than it says", RING__OFFER, 56, 16, {.offer = an_offer(1)}},
        {"an offer out of its order", RING__OFFER, 56, 8, {.offer = an_offer(2)}},
        {"an offer of nothing", RING__OFFER, 56, 8, {.offer = {.id = 1, .head_size = 8}}},
        {"an offer of too much", RING__OFFER, 56, 8, {.offer = {.id = 1, .head_size = 8, .payload_size = UINT32_MAX}}},
        {"sizes that wrap", RING__OFFER, 56, 8, {.offer = {.id = 1, .head_size = 16, .prefix_size = UINT32_MAX - 7}}},
        {"memory without a proof",
         RING__OFFER,
         56,
         8,
         {.offer = {.id = 1, .head_size = 8, .payload_size = 9, .address = 64}}},
        {"a grant of what was not offered", RING__GRANT, 8, 0, {.grant = {1}}},
        {"a grant of another size", RING__GRANT, 16, 0, {.grant = {1}}},
        {"a slice of what was not granted", RING__SLICE, 16, 8, {.slice = {1, 0}}},
        {"a slice without bytes", RING__SLICE, 16, 0, {.slice = {1, 0}}},
        {"a word about what was not sent", RING__TAKEN, 16, 0, {.taken = {1, 1}}},
        {"the same for number 0", RING__TAKEN, 16, 0, {.taken = {0, 1}}},
    };
    for (size_t i = 0; i < sizeof(lies) / sizeof(lies[0]); i++) {
        struct peer left = {0}, right = {0};
        peers_plain(&left, &right, scheme);
        say(&left, lies[i].kind, &lies[i].offer, lies[i].size, lies[i].more);
        POLL_UNTIL(&left, &right, right.downs == 1);
        cr_assert_eq(right.reason, FABRIC_DOWN_PROTOCOL, "%s: %s", lies[i].what, right.text);
        cr_assert_eq(right.messages, 0);
        peer_destroy(&left);
        peer_destroy(&right);
    }
}

OVER_ALL(bulk, slices_must_come_in_order_and_fit)
{
    const struct bulk__slice wrong[] = {{1, 8}, {1, UINT64_MAX}, {2, 0}, {0, 0}};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct peer left = {0}, right = {0};
        peers_plain(&left, &right, scheme);
        const struct bulk__offer offer = an_offer(1);
        left.link->bulk.out_id = 1; /* it means to lie */
        say(&left, RING__OFFER, &offer, sizeof(offer), 8);
        fabric_flush(left.fabric);
        POLL_UNTIL(NULL, &right, right.link->bulk.in_first && right.link->bulk.in_first->state == BULK__PUSHED);
        cr_assert_eq(held(&right), MIB);
        say(&left, RING__SLICE, &wrong[i], sizeof(wrong[i]), 8);
        fabric_flush(left.fabric);
        POLL_UNTIL(NULL, &right, right.downs == 1);
        cr_assert_eq(right.reason, FABRIC_DOWN_PROTOCOL);
        cr_assert_eq(held(&right), 0);
        peer_destroy(&left);
        peer_destroy(&right);
    }
}

OVER_ALL(bulk, a_thousand_offers_at_once_end_the_link)
{
    struct peer left = {0}, right = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    node.ring_bytes = MIB;
    peers_connect(&left, &node, &right, &node, scheme);
    for (uint64_t id = 1; id <= 1000; id++) {
        const struct bulk__offer offer = an_offer(id);
        say(&left, RING__OFFER, &offer, sizeof(offer), 8);
    }
    fabric_flush(left.fabric);
    POLL_UNTIL(NULL, &right, right.downs == 1);
    cr_assert_eq(right.reason, FABRIC_DOWN_PROTOCOL, "%s", right.text);
    cr_assert_eq(held(&right), 0);
    peer_destroy(&left);
    peer_destroy(&right);
}

OVER_ALL(bulk, a_peer_that_never_finishes_is_given_up)
{
    struct peer left = {0}, right = {0};
    peers_plain(&left, &right, scheme);
    const struct bulk__offer offer = an_offer(1);
    say(&left, RING__OFFER, &offer, sizeof(offer), 8);
    fabric_flush(left.fabric);
    POLL_UNTIL(NULL, &right, held(&right) == MIB);
    cr_assert_neq(right.link->timer_at, 0, "somebody looks after it");
    for (int i = 0; i < 20; i++)
        peer_poll(&right);
    cr_assert_eq(right.downs, 0);
    /* As if its time were over. */
    right.link->bulk.moved_ns -= 11 * NS_PER_S;
    fabric__set_timer(right.link, clock_monotonic_ns());
    POLL_UNTIL(NULL, &right, right.downs == 1);
    cr_assert_eq(right.reason, FABRIC_DOWN_CLOSED);
    cr_assert_not_null(strstr(right.text, "stopped sending"), "%s", right.text);
    cr_assert_eq(held(&right), 0);
    peer_destroy(&left);
    peer_destroy(&right);
}

/* --- shm: what is read out of the peer's memory --- */

Test(bulk, memory_that_is_not_there_or_was_let_go_of_is_not_delivered)
{
    static uint8_t bytes[MIB];
    uint64_t proof = 77;
    const struct bulk__offer offers[] = {
        {.id = 1, .address = 4096, .proof_address = 4096, .proof = 5, .head_size = 8, .payload_size = MIB},
        {.id = 1, .address = (uintptr_t)bytes, .proof_address = 4096, .proof = 5, .head_size = 8, .payload_size = MIB},
        {.id = 1,
         .address = (uintptr_t)bytes,
         .proof_address = (uintptr_t)&proof,
         .proof = 78,
         .head_size = 8,
         .payload_size = MIB},
        {.id = 1,
         .address = UINT64_MAX - 8,
         .proof_address = (uintptr_t)&proof,
         .proof = 77,
         .head_size = 8,
         .payload_size = MIB},
    };
    for (size_t i = 0; i < sizeof(offers) / sizeof(offers[0]); i++) {
        struct peer left = {0}, right = {0};
        peers_plain(&left, &right, "shm");
        say(&left, RING__OFFER, &offers[i], sizeof(offers[i]), 8);
        fabric_flush(left.fabric);
        POLL_UNTIL(NULL, &right, right.link->bulk.in_first && right.link->bulk.in_first->state == BULK__LOST);
        for (int polls = 0; polls < 20; polls++)
            peer_poll(&right);
        cr_assert_eq(right.messages + right.downs, 0);
        right.link->bulk.moved_ns -= 11 * NS_PER_S;
        fabric__set_timer(right.link, clock_monotonic_ns());
        POLL_UNTIL(NULL, &right, right.downs == 1);
        cr_assert_eq(held(&right) + right.fabric->bulk_pulled, 0);
        peer_destroy(&left);
        peer_destroy(&right);
    }
}

Test(bulk, what_the_sender_lets_go_of_in_mid_read_is_not_delivered)
{
    struct peer left = {0}, right = {0};
    peers_plain(&left, &right, "shm");
    struct buf *payload = buf_create(4 * MIB);
    memset(payload->data, 1, payload->size);
    cr_assert_eq(fabric_send_stream(left.link, 1, 0, NULL, 0, payload, 0, payload->size), SLUICE_OK);
    fabric_flush(left.fabric);
    POLL_UNTIL(NULL, &right, right.link->bulk.in_first && right.link->bulk.in_first->have > 0);
    fabric_link_close(left.link);
    memset(payload->data, 2, payload->size); /* it has other uses by now */
    POLL_UNTIL(NULL, &right, right.downs == 1);
    cr_assert_eq(right.messages, 0);
    buf_unref(payload);
    peer_destroy(&left);
    peer_destroy(&right);
}

Test(bulk, reading_that_is_forbidden_half_way_begins_again_by_sending)
{
    struct peer left = {0}, right = {0};
    struct log log = {0};
    peers_plain(&left, &right, "shm");
    right.on_message = note;
    right.arg = &log;
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(send_words(left.link, 1 + i, 0, 4 * MIB, 7), SLUICE_OK);
    fabric_flush(left.fabric);
    POLL_UNTIL(NULL, &right, right.link->bulk.in_first && right.link->bulk.in_first->have > 0);
    right.link->shm.may_read = false;
    POLL_UNTIL(&left, &right, log.count == 3);
    cr_assert_eq(log.bulks, 3);
    cr_assert_eq(right.fabric->bulk_pulled, 0);
    POLL_UNTIL(&left, &right, fabric_bulk_pending(left.link) == 0);
    peer_destroy(&left);
    peer_destroy(&right);
}

Test(bulk, what_is_under_way_on_a_slow_path_delays_a_beat_by_less_than_a_lease)
{
    const uint64_t megabyte = 1000000;
    cr_assert_leq(tcp__window(200, 12 * megabyte), 123000u, "100 Mbit/s");
    cr_assert_leq(tcp__window(200, 125 * megabyte), 1280000u, "1 Gbit/s");
    cr_assert_gt(tcp__window(200, 125 * megabyte), 1000000u);
    cr_assert_geq(tcp__window(30000, 12 * megabyte), 360000u, "what fills a long path waits for nothing");
    cr_assert_eq(tcp__window(50, 5000 * megabyte), tcp__window(50, 0), "a fast one has its bound all the same");
}
