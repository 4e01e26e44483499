/* What passes between processes of one host without the kernel: frames into the peer's ring, and the bell. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/rdma/shm/shm__memory.h"

#define COLD_VISITS         1000u /* visits that find nothing before a link is no longer looked at */
#define COLD_VISITS_CROWDED 16u   /* the same when many are looked at */
#define CROWD               32u
#define LANE_WAKE_NS        (500 * NS_PER_US)
#define LANE_WAKE_FRAMES    32u
#define LANE_WAKE_SHARE     16u /* of the ring */

/* --- slots and the bell --- */

bool shm__slot_take(struct fabric_link *link)
{
    struct fabric *self = link->fabric;
    uint32_t slot = self->slot_free;
    while (slot < self->slot_count && self->slots[slot])
        slot++;
    if (slot == self->slot_count) {
        uint32_t count = slot ? 2 * slot : 64;
        if (count > FABRIC__SLOTS_MAX)
            count = FABRIC__SLOTS_MAX;
        struct fabric_link **slots = slot < count ? realloc(self->slots, count * sizeof(struct fabric_link *)) : NULL;
        if (!slots)
            return false;
        memset(slots + slot, 0, (count - slot) * sizeof(struct fabric_link *));
        self->slots = slots;
        self->slot_count = count;
    }
    self->slots[slot] = link;
    self->slot_free = slot + 1;
    link->shm.slot = slot;
    link->shm.has_slot = true;
    return true;
}

static void unattend(struct fabric_link *link)
{
    struct fabric *self = link->fabric;
    uint64_t bit = UINT64_C(1) << (link->shm.slot % 64);
    link->shm.attended = false;
    self->attended[link->shm.slot / 64] &= ~bit;
    atomic_fetch_and(&self->bell->words[link->shm.slot / 64], ~bit);
}

void shm__attend(struct fabric_link *link)
{
    struct fabric *self = link->fabric;
    uint64_t bit = UINT64_C(1) << (link->shm.slot % 64);
    link->shm.attended = true;
    link->shm.cold = 0;
    self->attended[link->shm.slot / 64] |= bit;
    if (!(atomic_load_explicit(&self->bell->words[link->shm.slot / 64], memory_order_relaxed) & bit))
        atomic_fetch_or(&self->bell->words[link->shm.slot / 64], bit);
    fabric__activate(link);
}

void shm__slot_give_back(struct fabric_link *link)
{
    if (!link->shm.has_slot)
        return;
    unattend(link);
    link->shm.has_slot = false;
    link->fabric->slots[link->shm.slot] = NULL;
    if (link->shm.slot < link->fabric->slot_free)
        link->fabric->slot_free = link->shm.slot;
}

bool fabric__bell_work(const struct fabric *self)
{
    uint32_t words = (self->slot_count + 63) / 64;
    for (uint32_t i = 0; i < words; i++) {
        if (atomic_load(&self->bell->words[i]) & ~self->attended[i])
            return true;
    }
    return false;
}

void fabric__bell_scan(struct fabric *self)
{
    uint32_t words = (self->slot_count + 63) / 64;
    for (uint32_t i = 0; i < words; i++) {
        uint64_t fresh = atomic_load_explicit(&self->bell->words[i], memory_order_relaxed) & ~self->attended[i];
        while (fresh) {
            uint32_t slot = i * 64 + (uint32_t)__builtin_ctzll(fresh);
            uint64_t bit = fresh & -fresh;
            fresh &= ~bit;
            struct fabric_link *link = slot < self->slot_count ? self->slots[slot] : NULL;
            /* A bit of nobody's, or of a link whose handshake is not over: the first look at it comes with LINK_UP. */
            if (link && link->state >= LINK__ANSWERED && link->state < LINK__ENDING)
                shm__attend(link);
            else
                atomic_fetch_and(&self->bell->words[i], ~bit);
        }
    }
}

static void mark_bell(struct fabric_link *link)
{
    _Atomic uint64_t *word = &link->shm.bell->words[link->shm.peer_slot / 64];
    uint64_t bit = UINT64_C(1) << (link->shm.peer_slot % 64);
    if (!(atomic_load(word) & bit))
        atomic_fetch_or(word, bit);
}

static void ring_bell(struct fabric_link *link)
{
    struct fabric__bell *bell = link->shm.bell;
    mark_bell(link);
    uint64_t sleep = atomic_load(&bell->sleeping);
    if (sleep) {
        uint64_t one = 1;
        link->fabric->woke_peer = true;
        ssize_t written = write(link->shm.wake_fd, &one, sizeof(one));
        (void)written; /* it can't be full but by a peer that fills it itself, and then that peer is awake */
        /* In this order, so that who is stopped between the two keeps nobody else from waking the peer; and only this
         * sleep is ended, not one that has begun since. */
        (void)atomic_compare_exchange_strong(&bell->sleeping, &sleep, 0);
    }
}

bool shm__rest(struct fabric_link *link)
{
    if (!link->shm.attended)
        return true;
    if (++link->shm.cold < (link->fabric->active_count > CROWD ? COLD_VISITS_CROWDED : COLD_VISITS))
        return false;
    unattend(link);
    /* Clear the bit, then look once more: a sender stores its tail, then looks at the bit. One of the two sees the
     * other. */
    if (!fabric__link_work(link))
        return true;
    shm__attend(link);
    return false;
}

/* --- memory --- */

enum sluice_status shm__place(struct fabric_link *link, const struct ring__plan *plan,
                              const struct fabric__message *message, uint32_t offset)
{
    const struct ring__memory *ring = &link->shm.peer;
    fabric__copy_frame(ring->bytes + (link->writer.tail & (ring->size - 1)), plan, message, offset);
    return SLUICE_OK;
}

bool shm__place_whole(struct fabric_link *link, const struct fabric__message *message, uint32_t bytes)
{
    (void)bytes;
    const struct ring__memory *ring = &link->shm.peer;
    fabric__copy_whole(ring->bytes + (link->writer.tail & (ring->size - 1)), message);
    return true;
}

/* Nobody waits for a follower to read its lane, and waking it takes longer than a whole put. It sleeps on until
 * LANE_WAKE_NS have passed, or the lane holds enough for a round. */
static void wake_later(struct fabric_link *link)
{
    struct fabric *self = link->fabric;
    struct fabric__shm *shm = &link->shm;
    uint64_t sleep = atomic_load(&shm->bell->sleeping);
    mark_bell(link);
    if (fabric__list_empty(&self->waking))
        self->wake_at = clock_monotonic_ns() + LANE_WAKE_NS;
    if (fabric__list_empty(&link->waking) || sleep != shm->unwoken.sleep) {
        shm->unwoken.sleep = sleep;
        shm->unwoken.sent = link->placed;
        shm->unwoken.tail = link->writer.published;
    }
    fabric__list_push(&self->waking, &link->waking);
    if (link->sent - shm->unwoken.sent >= LANE_WAKE_FRAMES ||
        link->writer.tail - shm->unwoken.tail >= link->writer.size / LANE_WAKE_SHARE)
        self->wake_at = 0;
}

void shm__publish(struct fabric_link *link)
{
    struct ring__control *control = link->shm.peer.control;
    if (link->reader.credited != link->reader.head) {
        link->reader.credited = link->reader.head;
        atomic_store_explicit(&control->credit, link->reader.head, memory_order_release);
    }
    /* Not where the receiver has sealed its ring. Sequentially consistent: the tail is out before the bell is looked
     * at. See fabric_arm and shm__rest. */
    uint64_t before = link->writer.published;
    if (!atomic_compare_exchange_strong(&control->tail, &before, link->writer.tail)) {
        fabric__fail(link, FABRIC_DOWN_CLOSED, "the peer has closed the link");
        return;
    }
    if (link->lane != 0 && !link->accepted && atomic_load(&link->shm.bell->sleeping))
        wake_later(link);
    else
        ring_bell(link);
    link->writer.published = link->writer.tail;
    link->placed = link->sent;
}

uint64_t fabric__wake_owed(struct fabric *self, bool at_once)
{
    if (fabric__list_empty(&self->waking))
        return UINT64_MAX;
    uint64_t now = at_once ? UINT64_MAX : clock_monotonic_ns();
    if (now < self->wake_at)
        return self->wake_at - now;
    while (!fabric__list_empty(&self->waking)) {
        struct fabric_link *link = FABRIC__LINK_OF(self->waking.next, waking);
        fabric__list_remove(&link->waking);
        ring_bell(link);
    }
    return UINT64_MAX;
}

void shm__seal(struct fabric_link *link)
{
    if (link->ring.control)
        atomic_fetch_or(&link->ring.control->tail, RING__SEALED);
}

void shm__credit(struct fabric_link *link)
{
    link->reader.credited = link->reader.head;
    atomic_store(&link->shm.peer.control->credit, link->reader.head);
    ring_bell(link);
}
