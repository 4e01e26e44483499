/* Bulk messages whose payload is, or becomes, a shared value. */
#include <string.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "tests/unit/rdma/peer.h"

#define SIZE 700000u
#define HEAD 16u

static const char parts[] = "the message head"
                            "and a prefix of 24 bytes";
static struct fabric_event came;

static void keep(struct peer *self, const struct fabric_event *event)
{
    (void)self;
    cr_assert_eq(memcmp(event->data, parts, event->size), 0);
    came = *event;
    buf_ref(event->payload != NULL ? event->payload : event->detached);
}

static struct buf *value_create(bool shared)
{
    shared_enable(true);
    struct buf *value = shared ? shared_create(SIZE, 0) : buf_create(SIZE);
    peer_fill(value->data, SIZE, 26);
    return value;
}

/* Both fabrics are gone when it returns; what came must outlive them. */
static void transfer(const char *scheme, uint32_t sender_role, struct buf *value, size_t parts_size)
{
    struct peer sender = {0}, receiver = {0};
    struct fabric_options from = peer_options(sender_role);
    struct fabric_options to = peer_options(sender_role == FABRIC_ROLE_NODE ? FABRIC_ROLE_CLIENT : FABRIC_ROLE_NODE);
    const struct slice part = {parts, parts_size};
    to.detaches = sender_role == FABRIC_ROLE_NODE;
    if (to.detaches)
        peers_connect(&receiver, &to, &sender, &from, scheme);
    else
        peers_connect(&sender, &from, &receiver, &to, scheme);
    receiver.on_message = keep;
    cr_assert_eq(fabric_send_stream(sender.link, 0, HEAD, &part, 1, value, 0, SIZE), SLUICE_OK);
    POLL_UNTIL(&sender, &receiver, receiver.messages == 1);
    peer_destroy(&sender);
    peer_destroy(&receiver);
}

/* The shared value that the payload ends with. */
static struct buf *check_payload(const struct buf *sent, size_t prefix_size)
{
    cr_assert_eq(came.payload->size, prefix_size + SIZE);
    cr_assert_eq(memcmp(came.payload->data, parts + HEAD, prefix_size), 0);
    cr_assert_eq(memcmp(came.payload->data + prefix_size, sent->data, SIZE), 0);
    cr_assert_eq(shared_crc_extend(0, came.payload, came.payload->size),
                 crc32c(came.payload->data, came.payload->size));
    return shared_find(came.payload, came.payload->data + prefix_size, SIZE);
}

OVER_BOTH(shared_values, a_clients_payload_arrives_in_one)
{
    struct buf *value = value_create(false);
    transfer(scheme, FABRIC_ROLE_CLIENT, value, HEAD + 24);
    cr_assert_not_null(check_payload(value, 24));
    buf_unref(came.payload);
    buf_unref(value);
}

Test(shared_values, a_node_takes_one_of_its_own_process_by_reference)
{
    struct buf *value = value_create(true);
    transfer("shm", FABRIC_ROLE_CLIENT, value, HEAD + 24);
    cr_assert_eq(check_payload(value, 24), value);
    buf_unref(came.payload);
    cr_assert_eq(value->refs, 1);
    buf_unref(value);
}

Test(shared_values, one_behind_an_unaligned_prefix_is_copied)
{
    struct buf *value = value_create(true);
    transfer("shm", FABRIC_ROLE_CLIENT, value, HEAD + 21);
    cr_assert_null(check_payload(value, 21));
    buf_unref(came.payload);
    buf_unref(value);
}

Test(shared_values, a_client_that_asks_for_it_gets_one_detached)
{
    struct buf *value = value_create(true);
    transfer("shm", FABRIC_ROLE_NODE, value, HEAD + 21);
    cr_assert(came.detached == value && came.payload == NULL && came.size == HEAD + 21);
    buf_unref(came.detached);
    cr_assert_eq(value->refs, 1);
    buf_unref(value);
}
