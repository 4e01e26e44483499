/* Reads the syntax elements of an H.264 or H.265 NAL unit. After an error, every read returns 0. */
#ifndef VIDEO_SYNTAX_BITS_H
#define VIDEO_SYNTAX_BITS_H

#include <stdbool.h>
#include <stdint.h>

/* Start with zeros and the first two members. */
struct bits {
    const uint8_t *at, *end;
    unsigned byte, left, zeros;
    bool failed;
};

static inline bool bits_flag(struct bits *self)
{
    if (self->left == 0) {
        if (self->zeros >= 2 && self->at < self->end && *self->at == 3) { /* emulation prevention */
            self->at++;
            self->zeros = 0;
        }
        self->failed |= self->at == self->end;
        self->byte = self->failed ? 0 : *self->at++;
        self->zeros = self->byte == 0 ? self->zeros + 1 : 0;
        self->left = 8;
    }
    return (self->byte >> --self->left & 1) != 0 && !self->failed;
}

/* u(n). Of more than 32 bits, it returns the last. */
static inline unsigned bits_read(struct bits *self, unsigned count)
{
    unsigned value = 0;
    for (; count > 0 && !self->failed; count--)
        value = value << 1 | bits_flag(self);
    return self->failed ? 0 : value;
}

/* ue(v). A value above `max` is an error. */
static inline unsigned bits_number(struct bits *self, unsigned max)
{
    unsigned zeros = 0;
    while (zeros < 32 && !bits_flag(self))
        zeros++;
    const uint64_t value = (UINT64_C(1) << zeros) - 1 + bits_read(self, zeros);
    self->failed |= value > max;
    return self->failed ? 0 : (unsigned)value;
}

/* se(v), of up to 16 bits. */
static inline int bits_signed(struct bits *self)
{
    const int code = (int)bits_number(self, 1U << 16);
    return code % 2 != 0 ? (code + 1) / 2 : -code / 2;
}

/* Skips ue(v) or se(v). */
static inline void bits_skip_numbers(struct bits *self, unsigned count)
{
    for (; count > 0; count--)
        (void)bits_number(self, UINT32_MAX);
}

#endif
