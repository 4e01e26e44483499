/* Messages in bulk on their way in: memory for them, within bounds, and what comes, read or sent. */
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/memory/shared.h"
#include "core/base/panic.h"
#include "core/rdma/fabric__provider.h"

#define GRANTS_MAX      8u /* messages of one link on their way at the same time */
#define SLICE_BYTES_MIN (32u << 10)
#define STALL_NS        (10 * NS_PER_S)

/* --- memory for what comes --- */

static uint64_t *account(const struct fabric_link *link)
{
    return &link->fabric->bulk_bytes[link->peer.role == FABRIC_ROLE_NODE ? 0 : 1];
}

static uint32_t room_for(const struct fabric__bulk_in *in)
{
    return in->prefix_size + in->payload_size;
}

static bool under_way(const struct fabric__bulk_in *in)
{
    return in->state == BULK__PULLED || in->state == BULK__PUSHED || in->state == BULK__LOST;
}

/* Where nothing else is under way the next is taken, however large it is. */
static bool fabric_has_room(const struct fabric_link *link, uint64_t bytes)
{
    uint64_t all = *account(link);
    return all == 0 || all + bytes <= link->fabric->options.bulk_bytes_max;
}

static bool link_has_room(const struct fabric_link *link, uint64_t bytes)
{
    uint64_t most = 2 * (uint64_t)link->fabric->options.message_bytes_max;
    return link->bulk.granted == 0 || (link->bulk.granted < GRANTS_MAX && link->bulk.granted_bytes + bytes <= most);
}

static void grant(struct fabric_link *link, struct fabric__bulk_in *in)
{
    struct fabric__bulk *bulk = &link->bulk;
    bulk->granted++;
    bulk->granted_bytes += room_for(in);
    *account(link) += room_for(in);
    bulk->moved_ns = clock_monotonic_ns();
    if (link->timer_at == 0)
        fabric__set_timer(link, bulk->moved_ns + STALL_NS);
    fabric__activate(link);
    if (in->address != 0 && link->provider->pull && !bulk->unreadable) {
        in->state = BULK__PULLED;
        link->fabric->bulk_pulled++;
    } else {
        in->state = BULK__PUSHED;
        in->grant_owed = true;
    }
}

/* A client's request is a log entry's body, whose last part is the value. A node marks such a body by sending
 * its start as the prefix. */
static bool joinable(const struct fabric_link *link, const struct fabric__bulk_in *in)
{
    return (link->peer.role == FABRIC_ROLE_CLIENT ||
            (in->prefix_size > 0 && link->fabric->options.identity.role == FABRIC_ROLE_NODE)) &&
           in->prefix_size % 8 == 0 && in->payload_size % 8 == 0;
}

/* Takes over the reference to `value`, which may be NULL. */
static bool join(struct fabric__bulk_in *in, struct buf *value)
{
    in->buf = value ? shared_join(in->bytes + in->head_size, in->prefix_size, value) : NULL;
    if (in->buf)
        in->value = value;
    else
        buf_unref(value);
    return in->buf != NULL;
}

static void drop_buffer(struct fabric__bulk_in *in)
{
    buf_unref(in->buf);
    buf_unref(in->value);
    in->buf = in->value = NULL;
}

/* Where the next byte of the payload goes. */
static uint8_t *landing(const struct fabric__bulk_in *in)
{
    return (in->value ? in->value->data : in->buf->data + in->prefix_size) + in->have;
}

static void advance(struct fabric_link *link, struct fabric__bulk_in *in, uint32_t length)
{
    in->have += length;
    if (in->value)
        shared_filled(in->value, in->have); /* while the slice is in the cache */
    link->bulk.moved_ns = clock_monotonic_ns();
}

/* Room was kept when it was granted; the buffer itself is taken as late as its first bytes come, when the one that was
 * given back last, which the processor's caches still hold, may do. False: the link has failed. */
static bool take_buffer(struct fabric_link *link, struct fabric__bulk_in *in)
{
    if (in->buf || (joinable(link, in) && join(in, shared_create(in->payload_size, 0))))
        return true;
    in->buf = buf_create(room_for(in));
    if (!in->buf) {
        fabric__fail(link, FABRIC_DOWN_CLOSED, "no memory for a message of %u bytes", in->head_size + room_for(in));
        return false;
    }
    memcpy(in->buf->data, in->bytes + in->head_size, in->prefix_size);
    return true;
}

/* What waits for the memory of all stands in a line of links, and keeps its place; what waits for another message of
 * its own link does not. */
static void grant_waiting(struct fabric_link *link)
{
    struct fabric__bulk *bulk = &link->bulk;
    for (struct fabric__bulk_in *in = bulk->in_first; in; in = in->next) {
        if (in->state != BULK__WAITING)
            continue;
        if (!link_has_room(link, room_for(in)))
            break;
        if (!fabric_has_room(link, room_for(in))) {
            if (fabric__list_empty(&bulk->waiting))
                fabric__list_push(&link->fabric->bulk_waiting, &bulk->waiting);
            return;
        }
        grant(link, in);
    }
    fabric__list_remove(&bulk->waiting);
}

/* It is on its way no more: whoever waits may go on. */
static void give_back(struct fabric_link *link, struct fabric__bulk_in *in)
{
    if (in->state == BULK__PULLED)
        link->fabric->bulk_pulled--;
    if (in->state == BULK__WAITING || in->state == BULK__DONE)
        return;
    link->bulk.granted--;
    link->bulk.granted_bytes -= room_for(in);
    *account(link) -= room_for(in);
    link->fabric->bulk_freed = true;
}

static void unlink_in(struct fabric_link *link, struct fabric__bulk_in *in)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct fabric__bulk_in *before = NULL;
    for (struct fabric__bulk_in *at = bulk->in_first; at != in; at = at->next)
        before = at;
    if (before)
        before->next = in->next;
    else
        bulk->in_first = in->next;
    if (bulk->in_last == in)
        bulk->in_last = before;
    bulk->in_count--;
    drop_buffer(in);
    free(in);
}

void fabric__bulk_retry(struct fabric *self)
{
    if (!self->bulk_freed)
        return;
    self->bulk_freed = false;
    while (!fabric__list_empty(&self->bulk_waiting)) {
        struct fabric_link *link = FABRIC__LINK_OF(self->bulk_waiting.next, bulk.waiting);
        grant_waiting(link);
        fabric__bulk_pump(link);
        if (self->bulk_waiting.next == &link->bulk.waiting)
            break; /* it still has to wait, and so have those behind it */
    }
}

/* --- what comes --- */

static struct fabric__bulk_in *find_in(const struct fabric_link *link, uint64_t id)
{
    struct fabric__bulk_in *in = link->bulk.in_first;
    while (in && in->id != id)
        in = in->next;
    return in;
}

const char *bulk__on_offer(struct fabric_link *link, const uint8_t *data, uint32_t size)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct bulk__offer offer;
    if (size < sizeof(offer))
        return "an offer is too short";
    memcpy(&offer, data, sizeof(offer));
    uint64_t inlined = (uint64_t)offer.head_size + offer.prefix_size;
    if (inlined != size - sizeof(offer) || inlined > BULK__PARTS_BYTES_MAX || offer.payload_size == 0 ||
        offer.unused != 0)
        return "an offer's sizes do not fit it";
    if (inlined + offer.payload_size > link->reader.message_max)
        return "a message is larger than message_bytes_max";
    if (offer.id != bulk->in_id + 1 || bulk->in_count == BULK__OFFERS_MAX || (offer.address != 0 && offer.proof == 0))
        return "an offer is out of order, or too many are open";
    struct fabric__bulk_in *in = malloc(sizeof(*in) + inlined);
    if (!in) {
        fabric__fail(link, FABRIC_DOWN_CLOSED, "no memory for a message of %u bytes", offer.payload_size);
        return NULL;
    }
    *in = (struct fabric__bulk_in){.id = offer.id,
                                   .state = BULK__WAITING,
                                   .head_size = offer.head_size,
                                   .prefix_size = offer.prefix_size,
                                   .payload_size = offer.payload_size,
                                   .address = offer.address,
                                   .proof_address = offer.proof_address,
                                   .proof = offer.proof};
    memcpy(in->bytes, data + sizeof(offer), inlined);
    bulk->in_id = offer.id;
    bulk->in_count++;
    if (bulk->in_last)
        bulk->in_last->next = in;
    else
        bulk->in_first = in;
    bulk->in_last = in;
    /* Behind others that wait, on whatever link. */
    if (fabric__list_empty(&link->fabric->bulk_waiting))
        grant_waiting(link);
    else if (fabric__list_empty(&link->bulk.waiting))
        fabric__list_push(&link->fabric->bulk_waiting, &link->bulk.waiting);
    return NULL;
}

const char *bulk__on_slice(struct fabric_link *link, const uint8_t *data, uint32_t size)
{
    struct bulk__slice slice;
    if (size <= sizeof(slice))
        return "a slice is too short";
    memcpy(&slice, data, sizeof(slice));
    uint32_t length = size - (uint32_t)sizeof(slice);
    uint8_t *into = fabric__bulk_place(link, slice.id, slice.offset, length);
    if (!into)
        return link->state == LINK__UP ? "a slice does not fit what was granted" : NULL;
    memcpy(into, data + sizeof(slice), length);
    fabric__bulk_landed(link, slice.id, length);
    return NULL;
}

uint8_t *fabric__bulk_place(struct fabric_link *link, uint64_t id, uint64_t offset, uint32_t length)
{
    struct fabric__bulk_in *in = find_in(link, id);
    if (!in || in->state != BULK__PUSHED || in->grant_owed || offset != in->have || length == 0 ||
        length > in->payload_size - in->have || !take_buffer(link, in))
        return NULL;
    return landing(in);
}

void fabric__bulk_landed(struct fabric_link *link, uint64_t id, uint32_t length)
{
    struct fabric__bulk_in *in = find_in(link, id);
    ASSERT(in && in->state == BULK__PUSHED && length <= in->payload_size - in->have);
    advance(link, in, length);
    if (in->have == in->payload_size)
        in->state = BULK__WHOLE;
}

static struct fabric__bulk_in *next_pulled(const struct fabric_link *link)
{
    struct fabric__bulk_in *first = NULL;
    for (struct fabric__bulk_in *in = link->bulk.in_first; in; in = in->next) {
        if (in->state != BULK__PULLED)
            continue;
        if (in->id > link->bulk.pull_turn)
            return in;
        if (!first)
            first = in;
    }
    return first;
}

/* Its memory can't be read after all: it shall send. */
static void fall_back(struct fabric_link *link)
{
    link->bulk.unreadable = true;
    for (struct fabric__bulk_in *in = link->bulk.in_first; in; in = in->next) {
        if (in->state != BULK__PULLED)
            continue;
        link->fabric->bulk_pulled--;
        in->state = BULK__PUSHED;
        in->grant_owed = true;
        in->have = 0;
        drop_buffer(in);
    }
}

static enum sluice_status read_proof(struct fabric_link *link, const struct fabric__bulk_in *in)
{
    _Atomic uint64_t order = 0;
    (void)atomic_exchange(&order, 1); /* nothing of the payload is read after this */
    uint64_t word = 0;
    enum sluice_status status = link->provider->pull(link, in->proof_address, &word, sizeof(word));
    return status == SLUICE_OK && word != in->proof ? SLUICE_CLOSED : status;
}

static bool take_reference(const struct fabric_link *link, struct fabric__bulk_in *in)
{
    struct buf *taken = bulk__local_take(in);
    if (shared_is_joined(taken))
        in->buf = taken;
    else if (joinable(link, in))
        return join(in, taken);
    else if (link->fabric->options.detaches)
        in->value = taken;
    else
        buf_unref(taken);
    return in->buf != NULL || in->value != NULL;
}

void fabric__bulk_pull(struct fabric_link *link)
{
    struct fabric__bulk_in *in = link->bulk.in_first && link->state == LINK__UP ? next_pulled(link) : NULL;
    if (in && !in->buf && take_reference(link, in)) {
        in->have = in->payload_size;
        in->state = BULK__WHOLE;
        link->fabric->bulk_pulled--;
        return;
    }
    if (!in || !take_buffer(link, in))
        return;
    uint32_t size = BULK__SLICE_BYTES / link->fabric->bulk_pulled;
    size = size < SLICE_BYTES_MIN ? SLICE_BYTES_MIN : size;
    if (size > in->payload_size - in->have)
        size = in->payload_size - in->have;
    link->bulk.pull_turn = in->id;
    enum sluice_status status = link->provider->pull(link, in->address + in->have, landing(in), size);
    if (status == SLUICE_OK) {
        advance(link, in, size);
        if (in->have < in->payload_size)
            return;
        status = read_proof(link, in);
    }
    if (status == SLUICE_UNPROCESSABLE) {
        fall_back(link);
        return;
    }
    /* A peer that ends, or closes the link, takes its memory with it, and the link's end follows. One that offers what
     * it has not got is given up when its time is over. */
    in->state = status == SLUICE_OK ? BULK__WHOLE : BULK__LOST;
    link->fabric->bulk_pulled--;
}

struct fabric__bulk_in *fabric__bulk_next(const struct fabric_link *link)
{
    struct fabric__bulk_in *in = link->bulk.in_first;
    while (in && in->state != BULK__WHOLE)
        in = in->next;
    return in;
}

void fabric__bulk_delivered(struct fabric_link *link, struct fabric__bulk_in *in)
{
    give_back(link, in);
    drop_buffer(in);
    in->state = BULK__DONE;
    if (!fabric__list_empty(&link->bulk.waiting))
        return;
    for (const struct fabric__bulk_in *at = link->bulk.in_first; at; at = at->next) {
        if (at->state != BULK__WAITING)
            continue;
        fabric__list_push(&link->fabric->bulk_waiting, &link->bulk.waiting);
        return;
    }
}

bool bulk__may_pull(const struct fabric_link *link)
{
    return next_pulled(link) != NULL;
}

/* What the peer is to know: that it may send, and what is here. False: there is no room for it now. */
bool bulk__tell(struct fabric_link *link)
{
    for (struct fabric__bulk_in *in = link->bulk.in_first, *next; in; in = next) {
        next = in->next;
        const struct bulk__grant grant = {in->id};
        if (in->grant_owed && !bulk__place(link, RING__GRANT, &grant, sizeof(grant), NULL, 0))
            return false;
        in->grant_owed = false;
        bool all = in->state == BULK__DONE;
        /* What is whole is told when it is delivered, and of what is read nothing before that. */
        if (in->have == in->told || (!all && in->state != BULK__PUSHED))
            continue;
        const struct bulk__taken word = {in->id, in->have};
        if (!bulk__place(link, RING__TAKEN, &word, sizeof(word), NULL, 0))
            return false;
        in->told = in->have;
        if (all)
            unlink_in(link, in);
    }
    return true;
}

void fabric__bulk_look(struct fabric_link *link)
{
    bool any = false;
    for (const struct fabric__bulk_in *in = link->bulk.in_first; in; in = in->next)
        any = any || under_way(in);
    if (!any)
        return;
    if (clock_monotonic_ns() >= link->bulk.moved_ns + STALL_NS)
        fabric__fail(link, FABRIC_DOWN_CLOSED, "the peer stopped sending in the middle of a large message");
    else
        fabric__set_timer(link, link->bulk.moved_ns + STALL_NS);
}

void bulk__end_in(struct fabric_link *link)
{
    fabric__list_remove(&link->bulk.waiting);
    for (struct fabric__bulk_in *in = link->bulk.in_first, *next; in; in = next) {
        next = in->next;
        if (in->state == BULK__WHOLE)
            continue; /* the handler may be looking at it */
        give_back(link, in);
        unlink_in(link, in);
    }
}

void fabric__bulk_drop(struct fabric_link *link)
{
    fabric__bulk_end(link);
    while (link->bulk.in_first) {
        give_back(link, link->bulk.in_first);
        unlink_in(link, link->bulk.in_first);
    }
}
