/* Messages in bulk on their way out: what is offered and what waits behind it, and slices of what was granted. */
#include <stdlib.h>
#include <string.h>

#include "core/base/memory/shared.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "core/rdma/fabric__provider.h"

#define RING_SLICE_SHARE 8u /* a slice takes so much of the ring at most, and all that are under way twice that */
#define TAIL_BYTES_MAX   (16u << 10)

static uint64_t weight(const struct fabric__bulk_out *out)
{
    return (uint64_t)out->head_size + out->prefix_size + out->payload_size;
}

static struct fabric__bulk_out *last_of(const struct fabric_link *link, uint64_t stream)
{
    struct fabric__bulk_out *last = NULL;
    for (struct fabric__bulk_out *out = stream ? link->bulk.out_first : NULL; out; out = out->next) {
        if (out->stream == stream)
            last = out;
    }
    return last;
}

static void copy_parts(uint8_t *at, const struct slice *parts, unsigned part_count)
{
    for (unsigned i = 0; i < part_count; i++) {
        if (parts[i].size > 0)
            memcpy(at, parts[i].data, parts[i].size);
        at += parts[i].size;
    }
}

static void held_destroy(struct fabric__held *held)
{
    buf_unref(held->buf);
    free(held);
}

static enum sluice_status hold(struct fabric_link *link, struct fabric__bulk_out *behind, const struct slice *parts,
                               unsigned part_count, uint32_t parts_bytes, struct buf *payload, uint32_t offset,
                               uint32_t size)
{
    struct fabric__held *held = malloc(sizeof(*held) + parts_bytes);
    if (!held)
        return SLUICE_MEMORY;
    *held = (struct fabric__held){.buf = payload ? buf_ref(payload) : NULL, .offset = offset, .size = size};
    copy_parts(held->bytes, parts, part_count);
    held->part = (struct slice){held->bytes, parts_bytes};
    if (behind->held_last)
        behind->held_last->next = held;
    else
        behind->held_first = held;
    behind->held_last = held;
    link->bulk.out_bytes += (uint64_t)parts_bytes + size;
    return SLUICE_OK;
}

static enum sluice_status begin(struct fabric_link *link, uint64_t stream, uint32_t head_size,
                                const struct slice *parts, unsigned part_count, uint32_t parts_bytes,
                                struct buf *payload, uint32_t offset, uint32_t size, bool waits)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct fabric__bulk_out *out = malloc(sizeof(*out) + parts_bytes);
    if (!out)
        return SLUICE_MEMORY;
    *out = (struct fabric__bulk_out){.stream = stream,
                                     .buf = buf_ref(payload),
                                     .payload = payload->data + offset,
                                     .head_size = head_size,
                                     .prefix_size = parts_bytes - head_size,
                                     .payload_size = size,
                                     .waits = waits};
    copy_parts(out->bytes, parts, part_count);
    if (bulk->out_last)
        bulk->out_last->next = out;
    else
        bulk->out_first = out;
    bulk->out_last = out;
    bulk->out_bytes += weight(out);
    fabric__bulk_pump(link);
    return link->state == LINK__UP ? SLUICE_OK : SLUICE_CLOSED;
}

/* A shared value may go by reference, which pays at a smaller size. */
static bool worth_bulk(const struct fabric_link *link, const struct buf *payload, uint32_t size)
{
    return size >= FABRIC_BULK_BYTES_MIN || (link->provider->pull && size >= SHARED_BYTES_MIN &&
                                             (shared_is_joined(payload) || shared_is_value(payload)));
}

enum sluice_status fabric_send_stream(struct fabric_link *link, uint64_t stream, uint32_t head_size,
                                      const struct slice *parts, unsigned part_count, struct buf *payload,
                                      uint32_t payload_offset, uint32_t payload_size)
{
    struct fabric__bulk *bulk = &link->bulk;
    if (!bulk->agreed || link->state != LINK__UP)
        return fabric_send(link, parts, part_count, payload, payload_offset, payload_size);
    uint64_t parts_bytes = 0;
    for (unsigned i = 0; i < part_count; i++) {
        if (parts[i].size > UINT32_MAX)
            return SLUICE_TOO_LARGE;
        parts_bytes += parts[i].size;
    }
    uint64_t total = parts_bytes + (payload ? payload_size : 0);
    bool in_bulk =
        payload && worth_bulk(link, payload, payload_size) && head_size <= parts_bytes &&
        parts_bytes <= BULK__PARTS_BYTES_MAX &&
        sizeof(struct ring__frame) + sizeof(struct bulk__offer) + parts_bytes <= ring__frame_max(link->writer.size);
    struct fabric__bulk_out *before = last_of(link, stream);
    if (!in_bulk && !before)
        return fabric_send(link, parts, part_count, payload, payload_offset, payload_size);
    if (total > link->peer_message_max)
        return SLUICE_TOO_LARGE;
    if (bulk->out_first && bulk->out_bytes + total > link->fabric->options.pending_bytes_max) {
        bulk->again_owed = true;
        return SLUICE_AGAIN;
    }
    if (payload)
        ASSERT(payload_offset <= payload->size && payload_size <= payload->size - payload_offset);
    if (!in_bulk)
        return hold(link, before, parts, part_count, (uint32_t)parts_bytes, payload, payload_offset,
                    payload ? payload_size : 0);
    return begin(link, stream, head_size, parts, part_count, (uint32_t)parts_bytes, payload, payload_offset,
                 payload_size, before != NULL);
}

uint64_t fabric_bulk_pending(const struct fabric_link *link)
{
    return link->bulk.out_bytes;
}

/* Nobody may read the payload from here on: the proof goes first. */
static void out_destroy(struct fabric__bulk_out *out)
{
    bulk__local_unlist(out);
    atomic_store(&out->proof, 0);
    buf_unref(out->buf);
    while (out->held_first) {
        struct fabric__held *held = out->held_first;
        out->held_first = held->next;
        held_destroy(held);
    }
    free(out);
}

static void send_held(struct fabric_link *link, struct fabric__bulk_out *out)
{
    while (out->held_first && link->state == LINK__UP) {
        struct fabric__held *held = out->held_first;
        struct fabric__message message = {.parts = &held->part, .part_count = 1, .total = (uint32_t)held->part.size};
        if (held->buf) {
            message.buf = held->buf;
            message.payload = held->buf->data + held->offset;
            message.payload_size = held->size;
            message.total += held->size;
        }
        out->held_first = held->next;
        link->bulk.out_bytes -= message.total;
        bool sent = fabric__send_held(link, &message);
        held_destroy(held);
        if (!sent)
            return;
    }
}

/* The peer has all of it. */
static void taken(struct fabric_link *link, struct fabric__bulk_out *out)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct fabric__bulk_out *before = NULL;
    for (struct fabric__bulk_out *at = bulk->out_first; at != out; at = at->next)
        before = at;
    if (before)
        before->next = out->next;
    else
        bulk->out_first = out->next;
    if (bulk->out_last == out)
        bulk->out_last = before;
    for (struct fabric__bulk_out *at = out->stream ? out->next : NULL; at; at = at->next) {
        if (at->stream == out->stream) {
            at->waits = false;
            break;
        }
    }
    bulk->offered--;
    bulk->out_bytes -= weight(out);
    send_held(link, out);
    out_destroy(out);
    if (bulk->again_owed && bulk->out_bytes <= link->fabric->options.pending_bytes_max / 2) {
        bulk->again_owed = false;
        link->writable_owed = true;
    }
}

static bool offer(struct fabric_link *link, struct fabric__bulk_out *out)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct bulk__offer frame = {.id = bulk->out_id + 1,
                                .head_size = out->head_size,
                                .prefix_size = out->prefix_size,
                                .payload_size = out->payload_size};
    if (link->provider->pull) {
        uint64_t proof = random_os() | 1;
        atomic_store(&out->proof, proof);
        frame.address = (uint64_t)(uintptr_t)out->payload;
        frame.proof_address = (uint64_t)(uintptr_t)&out->proof;
        frame.proof = proof;
        bulk__local_list(out);
    }
    const struct slice parts[2] = {{&frame, sizeof(frame)}, {out->bytes, out->head_size + out->prefix_size}};
    const struct fabric__message message = {
        .parts = parts, .part_count = 2, .total = (uint32_t)sizeof(frame) + out->head_size + out->prefix_size};
    out->id = ++bulk->out_id;
    bulk->offered++;
    /* Behind what of its stream may still be queued. */
    return fabric__queue_frame(link, RING__OFFER, &message);
}

bool bulk__offer_all(struct fabric_link *link)
{
    struct fabric__bulk *bulk = &link->bulk;
    for (struct fabric__bulk_out *out = bulk->out_first; out && bulk->offered < BULK__OFFERS_MAX; out = out->next) {
        if (out->id == 0 && !out->waits && !offer(link, out))
            return false;
    }
    return true;
}

/* --- slices --- */

static bool unsent(const struct fabric__bulk_out *out)
{
    return out->granted && out->sent < out->payload_size;
}

/* Whose turn it is to send a slice: each in turn, so that what is smaller is there sooner. */
static struct fabric__bulk_out *next_out(const struct fabric_link *link)
{
    struct fabric__bulk_out *first = NULL;
    for (struct fabric__bulk_out *out = link->bulk.out_first; out; out = out->next) {
        if (!unsent(out))
            continue;
        if (out->id > link->bulk.turn)
            return out;
        if (!first)
            first = out;
    }
    return first;
}

static uint32_t window(const struct fabric_link *link)
{
    if (link->provider->push)
        return link->provider->push_window(link);
    return link->writer.size / RING_SLICE_SHARE * 2;
}

/* Of `left` bytes, with `room` in the window. On a socket each slice costs a system call and a reply, so a slice is
 * larger if the window allows, and takes a short tail with it: a value of a round size has one, after its header. */
static uint32_t slice_size(const struct fabric_link *link, uint32_t left, uint64_t room)
{
    if (link->provider->push) {
        uint32_t most = room >= 2 * BULK__SLICE_BYTES ? 2 * BULK__SLICE_BYTES : BULK__SLICE_BYTES;
        return left <= most + TAIL_BYTES_MAX ? left : most;
    }
    uint32_t share = link->writer.size / RING_SLICE_SHARE - 64;
    uint32_t most = share < BULK__SLICE_BYTES ? share : BULK__SLICE_BYTES;
    return left < most ? left : most;
}

static bool push_through_ring(struct fabric_link *link, const struct fabric__bulk_out *out, uint32_t size)
{
    const struct bulk__slice slice = {.id = out->id, .offset = out->sent};
    const struct slice part = {&slice, sizeof(slice)};
    const struct fabric__message message = {.parts = &part,
                                            .part_count = 1,
                                            .buf = out->buf,
                                            .payload = out->payload + out->sent,
                                            .payload_size = size,
                                            .total = (uint32_t)sizeof(slice) + size};
    return fabric__place_frame(link, RING__SLICE, &message);
}

/* One slice. So little is under way at a time that what is small waits for no more than a moment. */
void bulk__push_slice(struct fabric_link *link)
{
    struct fabric__bulk *bulk = &link->bulk;
    struct fabric__bulk_out *out = next_out(link);
    uint32_t most = out ? window(link) : 0;
    if (!out || bulk->flight >= most)
        return;
    uint32_t size = slice_size(link, out->payload_size - out->sent, most - bulk->flight);
    if (link->provider->push) {
        enum sluice_status status =
            link->provider->push(link, out->id, out->sent, out->buf, out->payload + out->sent, size);
        if (status == SLUICE_AGAIN)
            return;
        if (status != SLUICE_OK) {
            fabric__fail(link, FABRIC_DOWN_CLOSED, "no memory to send");
            return;
        }
    } else if (!push_through_ring(link, out, size)) {
        bulk->wants_room = link->state == LINK__UP;
        return;
    }
    out->sent += size;
    bulk->flight += size;
    bulk->turn = out->id;
}

bool bulk__may_push(const struct fabric_link *link)
{
    return next_out(link) && link->bulk.flight < window(link) && link->provider->backlog(link) == 0;
}

/* --- what the peer says --- */

static struct fabric__bulk_out *find_out(const struct fabric_link *link, uint64_t id)
{
    struct fabric__bulk_out *out = id ? link->bulk.out_first : NULL;
    while (out && out->id != id)
        out = out->next;
    return out;
}

const char *bulk__on_grant(struct fabric_link *link, const uint8_t *data, uint32_t size)
{
    struct bulk__grant grant;
    if (size != sizeof(grant))
        return "a grant has the wrong size";
    memcpy(&grant, data, sizeof(grant));
    struct fabric__bulk_out *out = find_out(link, grant.id);
    if (!out || out->granted)
        return "a grant matches no offer";
    out->granted = true;
    return NULL;
}

const char *bulk__on_taken(struct fabric_link *link, const uint8_t *data, uint32_t size)
{
    struct bulk__taken word;
    if (size != sizeof(word))
        return "an acknowledgment has the wrong size";
    memcpy(&word, data, sizeof(word));
    struct fabric__bulk_out *out = find_out(link, word.id);
    if (!out || word.have <= out->taken || word.have > (out->granted ? out->sent : out->payload_size) ||
        (!out->granted && word.have != out->payload_size))
        return "an acknowledgment covers data that was never sent";
    if (out->granted)
        link->bulk.flight -= word.have - out->taken;
    out->taken = (uint32_t)word.have;
    if (out->taken == out->payload_size)
        taken(link, out);
    return NULL;
}

void bulk__end_out(struct fabric_link *link)
{
    struct fabric__bulk *bulk = &link->bulk;
    while (bulk->out_first) {
        struct fabric__bulk_out *out = bulk->out_first;
        bulk->out_first = out->next;
        out_destroy(out);
    }
    bulk->out_last = NULL;
    bulk->out_bytes = bulk->flight = 0;
    bulk->offered = 0;
}
