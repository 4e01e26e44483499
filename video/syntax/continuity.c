#include "video/syntax/continuity.h"

#include <stdlib.h>
#include <sys/param.h>

#include "video/bitstream.h"

#define RECOVERY_POINT   6                    /* an SEI message of both codecs */
#define SAME_LAYOUTS     8                    /* until fewer slices count as a loss */
#define MISSES_MAX       3                    /* in a row, until they count as a new layout */
#define PAUSE_NS_MAX     INT64_C(60000000000) /* a longer one is a step of the camera's clock */
#define PAUSE_FRAMES_MIN 4
#define PAUSE_WEIGHT     500 /* frames */
#define GROUP_FRAMES_MIN 10  /* assumed until a group has ended */

struct summary {
    struct unit_header first;
    unsigned slices, layout;
    bool disordered, lacks_reference;
    bool recovers;
    int recovery; /* after how many of the frames' numbers */
};

static unsigned read_sei_number(struct bits *bits)
{
    unsigned sum = 0, byte;
    do
        sum += byte = bits_read(bits, 8);
    while (byte == 0xff);
    return sum;
}

static void read_sei(struct bits *bits, bool is_h265, struct summary *out)
{
    while (!bits->failed && !out->recovers) {
        const unsigned type = read_sei_number(bits), size = read_sei_number(bits);
        if (type == RECOVERY_POINT) {
            out->recovery = is_h265 ? bits_signed(bits) : (int)bits_number(bits, UINT16_MAX);
            out->recovers = !bits->failed;
        } else {
            (void)bits_read(bits, 8 * size);
        }
    }
}

static struct summary read_units(struct continuity *self, struct slice data)
{
    struct summary summary = {0};
    unsigned address = 0;
    for (struct slice unit; annex_b_next(&data, &unit);) {
        struct bits bits = {.at = unit.data, .end = (const uint8_t *)unit.data + unit.size};
        const struct unit_header header =
            self->is_h265 ? h265_read_unit(&self->h265, &bits) : h264_read_unit(&self->h264, &bits);
        if (header.kind == UNIT_SEI)
            read_sei(&bits, self->is_h265, &summary);
        if (header.kind != UNIT_SLICE || header.modulus == 0)
            continue;
        if (summary.slices == 0)
            summary.first = header;
        if (header.address != 0)
            summary.disordered |=
                summary.slices == 0 || header.address <= address || header.number != summary.first.number;
        summary.lacks_reference |= header.lacks_reference;
        summary.slices++;
        summary.layout = summary.layout * 31 + header.address;
        address = header.address;
    }
    return summary;
}

void continuity_read_sets(struct continuity *self, struct slice data)
{
    (void)read_units(self, data);
}

/* A header does not say where its slice ends, but most encoders cut every frame at the same places. */
static bool lacks_slices(struct continuity *self, const struct summary *frame, bool key)
{
    struct slice_layout *usual = &self->layouts[key];
    if (frame->layout == usual->hash) {
        usual->repeats = MIN(usual->repeats + 1, SAME_LAYOUTS);
        usual->misses = 0;
        return false;
    }
    const struct slice_layout *others = &self->layouts[false];
    const bool fixed = others->repeats == SAME_LAYOUTS && usual->hash == others->hash && !self->layout_varies;
    if (fixed && frame->slices < usual->slices && ++usual->misses < MISSES_MAX)
        return true;
    /* An encoder that limits a slice's bytes can keep one layout for a while. */
    self->layout_varies |= !key && usual->slices > 0 && frame->slices == usual->slices;
    *usual = (struct slice_layout){.hash = frame->layout, .slices = frame->slices};
    return false;
}

/* The numbers wrap, and restart at key frames, so they miss a loss of just the right length. The timestamps do not. */
static bool pause_hides_loss(struct continuity *self, const struct continuity_frame *frame,
                             const struct summary *summary)
{
    const int64_t modulus = summary->first.modulus;
    self->pause_score -= self->pause_score > 0;
    const int64_t step = frame->pts - self->latest_pts, group = self->group_frames;
    if (step <= 0 && step > -PAUSE_NS_MAX && frame->order < self->latest_order && !frame->key) {
        self->reordered_frames++;
        self->reorders = true;
        return false;
    }
    const int64_t interval = self->step / (self->reordered_frames + 1);
    self->step = step > 0 && step < PAUSE_NS_MAX ? step : 0;
    self->latest_pts = frame->pts;
    self->latest_order = frame->order;
    self->reordered_frames = 0;
    /* The longer of two, because a single step can be short by jitter. */
    const int64_t usual = MAX(interval, self->interval), spread = llabs(interval - self->interval);
    self->interval = interval;
    if (usual == 0 || spread > usual / 2 || frame->key || modulus == 0)
        return false;
    const int64_t fewest = (self->step + usual / 2) / usual - 1, most = (self->step + usual / 2) / (usual - spread) - 1;
    if (fewest < PAUSE_FRAMES_MIN || frame->after_loss || summary->lacks_reference)
        return false;
    /* A loss seldom has just that length. If pauses keep coming, they are the camera's way of stamping. */
    self->pause_score = MIN(self->pause_score + PAUSE_WEIGHT, 3 * PAUSE_WEIGHT);
    if (self->pause_score > 2 * PAUSE_WEIGHT)
        return false;
    if (self->reorders || group <= self->index || most - fewest >= modulus)
        return most >= MIN(group > self->index ? group : MAX(self->index, GROUP_FRAMES_MIN), modulus);
    for (int64_t lost = fewest; lost <= most; lost++)
        if (((self->index + lost) % group - self->index) % modulus == 0)
            return true;
    return false;
}

/* Returns whether the frame starts a group. It does so only after the last refresh has ended, so that no picture needs
 * more than two groups. */
static bool start_refresh(struct continuity *self, const struct summary *summary)
{
    if (self->refresh == REFRESH_DUE && !summary->first.is_disposable) {
        self->refresh = REFRESH_AWAITED;
        return true;
    }
    if (!summary->recovers || (self->refresh == REFRESH_RUNNING && self->refresh_left > 0))
        return false;
    /* FFmpeg's H.264 decoder cannot start at a P-frame with the number 0. If every recovery point has it, a group
     * starts one frame later, and includes the next refresh. */
    const bool starts = self->refresh != REFRESH_AWAITED, repeats = self->recovered_at_zero;
    self->recovered_at_zero = !self->is_h265 && summary->first.modulus > 0 && summary->first.number == 0;
    if (starts && self->recovered_at_zero) {
        self->refresh = repeats ? REFRESH_DUE : self->refresh;
        return false;
    }
    self->refresh = REFRESH_RUNNING;
    self->refresh_left = summary->recovery;
    return starts;
}

static void follow_refresh(struct continuity *self, const struct continuity_frame *frame, const struct summary *summary,
                           struct continuity_verdict *verdict)
{
    const unsigned modulus = MAX(summary->first.modulus, 1), step = (summary->first.number - self->number) % modulus;
    self->number = summary->first.number;
    if (self->refresh == REFRESH_RUNNING)
        self->refresh_left -= (int)step - (step > modulus / 2 ? (int)modulus : 0);
    if (frame->key || verdict->after_loss || verdict->incomplete)
        self->refresh = REFRESH_NONE;
    if (!frame->key)
        verdict->key = start_refresh(self, summary);
    if (self->refresh == REFRESH_RUNNING && self->refresh_left <= 0 && !summary->first.is_disposable) {
        self->refresh = REFRESH_ENDING;
        self->recovered_order = frame->order;
    }
    if (self->refresh == REFRESH_ENDING && frame->order > self->recovered_order)
        self->refresh = REFRESH_NONE;
    verdict->refreshing = self->refresh == REFRESH_AWAITED || self->refresh == REFRESH_RUNNING ||
                          (self->refresh == REFRESH_ENDING && frame->order < self->recovered_order);
}

struct continuity_verdict continuity_next(struct continuity *self, const struct continuity_frame *frame)
{
    const struct summary summary = read_units(self, frame->data);
    const bool live = frame->pts != CONTINUITY_NO_TIME;
    struct continuity_verdict verdict = {
        .incomplete = summary.disordered || (live && summary.slices > 0 && lacks_slices(self, &summary, frame->key)),
        .after_loss = frame->after_loss || summary.lacks_reference,
        .key = frame->key,
    };
    self->index++;
    if (live && pause_hides_loss(self, frame, &summary))
        verdict.after_loss = true;
    self->counts_group &= !verdict.after_loss;
    if (frame->key) {
        self->group_frames = self->counts_group ? self->index : self->group_frames;
        self->counts_group = true;
        self->index = 0;
    }
    follow_refresh(self, frame, &summary, &verdict);
    return verdict;
}

void continuity_deinit(struct continuity *self)
{
    h265_stream_deinit(&self->h265);
}
