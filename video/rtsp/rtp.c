#include "video/rtsp/rtp.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/common/cli.h"
#include "protocol/text/fnv.h"

#define HEADER_BYTES   12
#define CHECKSUM_BYTES 32
#define REORDER_NS     100000000 /* how long packets wait for an earlier one */
#define SKIPS_MAX      16        /* until the camera seems not to count in ones */
#define STRAYS_MAX     3         /* until the camera seems to have restarted its numbers */

enum { PADDING = 0x20, EXTENSION = 0x10, MARKER = 0x80, FRAGMENT_START = 0x80, FRAGMENT_END = 0x40 };
enum { H264_FU_A = 28, H264_FU_B = 29 };
enum { H265_FU = 49, H265_PACI = 50 };

static uint16_t read_16(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

/* How many packets are missing before this one. */
static int distance(const struct rtp_receiver *self, const uint8_t *packet)
{
    return (int16_t)(read_16(packet + 2) - self->expected);
}

bool rtp_is_rtcp(const struct rtp_receiver *self, const uint8_t *data, size_t size)
{
    /* RFC 5761, section 4. Some cameras take their payload type from this range. */
    return size >= 2 && data[1] >= 192 && data[1] <= 223 && (data[1] & ~MARKER) != self->payload_type;
}

static bool is_duplicate(struct rtp_receiver *self, const uint8_t *data, size_t size)
{
    const uint64_t sum = fnv1a(size, data, MIN(size, CHECKSUM_BYTES));
    uint64_t *known = &self->recent[read_16(data + 2) % RTP_WINDOW];
    const bool duplicate = *known == sum;
    *known = sum;
    return duplicate;
}

bool rtp_push(struct rtp_receiver *self, const uint8_t *data, size_t size, int64_t arrival_ns)
{
    ASSERT(self->count < RTP_WINDOW);
    if (size < HEADER_BYTES || data[0] >> 6 != 2)
        return false;
    const uint16_t number = read_16(data + 2);
    self->now_ns = arrival_ns;
    if ((data[1] & ~MARKER) != self->payload_type) {
        if (distance(self, data) >= 0 && distance(self, data) < RTP_WINDOW)
            self->foreign[number % RTP_WINDOW] = number + 1U;
        return false;
    }
    if (is_duplicate(self, data, size))
        return true;
    if (!self->started || (distance(self, data) == -1 && self->count == 0)) /* some cameras repeat a number */
        self->expected = number;
    self->started = true;
    const int ahead = distance(self, data);
    self->strays = ahead < 0 ? self->strays + 1 : 0;
    if (ahead < 0 && ahead > -RTP_WINDOW && self->strays < STRAYS_MAX) {
        self->lost = true;
        return true;
    }
    self->flushing = ahead < 0 || ahead >= RTP_WINDOW;
    size_t at = self->count++;
    for (; at > 0 && !self->flushing && distance(self, self->waiting[at - 1].data->data) > ahead; at--)
        self->waiting[at] = self->waiting[at - 1];
    self->waiting[at] = (struct rtp_packet){cli_must(buf_dup(data, (uint32_t)size)), .arrival_ns = arrival_ns};
    return true;
}

/* `skips`: sequence numbers are missing before the packet. */
static void check_frame(struct rtp_receiver *self, const uint8_t *packet, bool skips)
{
    const uint32_t timestamp = (uint32_t)read_16(packet + 4) << 16 | read_16(packet + 6);
    const uint32_t step = timestamp - self->timestamp;
    /* Some cameras number packets that they send elsewhere. No frame fits between two that keep the rhythm. */
    const uint32_t longest = MAX(step, MAX(self->steps[0], self->steps[1]));
    const bool in_rhythm = longest < INT32_MAX && longest / 3 < MIN(step, MIN(self->steps[0], self->steps[1])) / 2;
    self->skips = skips ? MIN(self->skips + 1, SKIPS_MAX) : 0;
    self->lost |= skips && !(self->reliable && ((self->marker && in_rhythm) || self->skips == SKIPS_MAX));
    if (step != 0) {
        self->steps[1] = self->steps[0];
        self->steps[0] = step;
    }
    self->timestamp = timestamp;
    self->ticks += (int32_t)step;
    self->marker = (packet[1] & MARKER) != 0;
}

/* False: the depacketizer has no use for the packet. */
static bool check_payload(struct rtp_receiver *self, uint8_t *payload, size_t size)
{
    const bool h265 = self->codec == RTP_H265;
    const size_t header = h265 ? 2 : 1;
    const int type = h265 ? payload[0] >> 1 & 0x3f : payload[0] & 0x1f;
    const bool fragment = type == (h265 ? H265_FU : H264_FU_A) && size > header;
    const bool starts = !fragment || (payload[header] & FRAGMENT_START) != 0;
    const bool ends = !fragment || (payload[header] & FRAGMENT_END) != 0;
    if (type > (h265 ? H265_PACI : H264_FU_B)) /* a vendor's own */
        return false;
    self->lost |= starts ? self->in_fragment && self->ends_fragments : !self->in_fragment;
    self->in_fragment = !ends;
    self->ends_fragments |= fragment && ends;
    if (fragment && starts) /* FFmpeg discards an H.265 fragment with both bits */
        payload[header] &= (uint8_t)~FRAGMENT_END;
    return size > header + fragment;
}

/* Also renumbers the packet. False: the depacketizer has no use for it. */
static bool check_packet(struct rtp_receiver *self, struct buf *packet)
{
    uint8_t *data = packet->data;
    size_t start = HEADER_BYTES + 4 * (size_t)(data[0] & 0x0f);
    if ((data[0] & EXTENSION) != 0)
        start += 4 + (start + 4 <= packet->size ? 4 * (size_t)read_16(data + start + 2) : 0);
    const size_t padding = (data[0] & PADDING) != 0 ? data[packet->size - 1] : 0;
    self->lost |= start + padding > packet->size;
    if (start + padding >= packet->size ||
        (self->codec != RTP_OTHER && !check_payload(self, data + start, packet->size - start - padding)))
        return false;
    data[2] = (uint8_t)(++self->delivered >> 8);
    data[3] = (uint8_t)self->delivered;
    return true;
}

bool rtp_pop(struct rtp_receiver *self, struct rtp_packet *out)
{
    while (self->count > 0) {
        *out = self->waiting[0];
        uint8_t *data = out->data->data;
        while (distance(self, data) > 0 && self->foreign[self->expected % RTP_WINDOW] == self->expected + 1U)
            self->foreign[self->expected++ % RTP_WINDOW] = 0;
        const bool skips = distance(self, data) != 0;
        if (skips && !self->flushing && self->count < RTP_WINDOW && llabs(self->now_ns - out->arrival_ns) < REORDER_NS)
            return false;
        memmove(self->waiting, self->waiting + 1, --self->count * sizeof(*out));
        self->foreign[read_16(data + 2) % RTP_WINDOW] = 0;
        self->expected = (uint16_t)(read_16(data + 2) + 1);
        check_frame(self, data, skips);
        if (self->encrypted || check_packet(self, out->data)) {
            out->after_loss = self->lost;
            self->lost = false;
            return true;
        }
        buf_unref(out->data);
    }
    return false;
}

void rtp_deinit(struct rtp_receiver *self)
{
    while (self->count > 0)
        buf_unref(self->waiting[--self->count].data);
}
