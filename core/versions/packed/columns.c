#include "core/versions/packed/columns.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/varint.h"
#include "core/versions/hash.h"

/* A column of numbers is a tag, [two widths], [the first number], the base, [the scale] and the bits. Tag 0 stands for
 * all zeros. */
#define TAG_WIDTH           63u /* the width plus one; all bits set: 64 */
#define TAG_TWO_WIDTHS      62u /* in place of that: a bit before each number chooses the second one */
#define TWO_WIDTHS_ROWS_MIN 8u
#define TAG_DELTAS          64u
#define TAG_SCALED          128u
#define WIDTH_MAX           56u  /* that one load can read at any bit offset */
#define PLACES_MAX          256u /* of strings that are packed by position */
#define DICTIONARY_ROWS_MIN 4u
#define REPEAT_BYTES        16u /* above which comparing two strings costs less than measuring one */

enum strings_mode { STRINGS_SAME, STRINGS_PLAIN, STRINGS_PLACES, STRINGS_DICTIONARY };

static uint32_t width_of(uint64_t value)
{
    return value == 0 ? 0 : 64 - (uint32_t)__builtin_clzll(value);
}

/* ---- Writing ---- */

static void put_byte(struct column_writer *self, uint8_t byte)
{
    if (self->size < self->capacity)
        self->data[self->size] = byte;
    self->size++;
}

void column_put_bytes(struct column_writer *self, const void *data, size_t size)
{
    if (size > 0 && self->size + size <= self->capacity)
        memcpy(self->data + self->size, data, size);
    self->size += size;
}

void column_put_varint(struct column_writer *self, uint64_t value)
{
    uint8_t bytes[VARINT_BYTES_MAX];
    for (size_t i = 0, size = varint_write(value, bytes); i < size; i++)
        put_byte(self, bytes[i]);
}

static void put_signed(struct column_writer *self, uint64_t value)
{
    column_put_varint(self, (value << 1) ^ -(value >> 63));
}

struct bits {
    uint64_t pending;
    uint32_t count;
};

static inline void put_bits(struct column_writer *self, struct bits *bits, uint64_t value, uint32_t width)
{
    bits->pending |= value << bits->count;
    for (bits->count += width; bits->count >= NBBY; bits->count -= NBBY, bits->pending >>= NBBY)
        put_byte(self, (uint8_t)bits->pending);
}

static void end_bits(struct column_writer *self, struct bits *bits)
{
    put_bits(self, bits, 0, NBBY - 1);
}

struct frame {
    uint64_t base, scale;
    uint64_t inverse;       /* of the scale's odd part, modulo 2^64 */
    uint32_t width, narrow; /* equal: there is one width */
    bool deltas;
    size_t bits; /* of the whole column, about */
};

static inline uint64_t term(const uint64_t *values, size_t i, bool deltas)
{
    return deltas ? values[i] - values[i - 1] : values[i];
}

static uint64_t common_divisor(uint64_t a, uint64_t b)
{
    while (b != 0) {
        const uint64_t rest = a % b;
        a = b;
        b = rest;
    }
    return a;
}

/* Divisions would take half of the time. Each of Newton's steps doubles the inverse's correct bits, from 3 on. */
static uint64_t inverse_of(uint64_t odd)
{
    uint64_t inverse = odd;
    while (inverse * odd != 1)
        inverse *= 2 - inverse * odd;
    return inverse;
}

static void set_scale(struct frame *frame, uint64_t scale)
{
    frame->scale = scale;
    frame->inverse = inverse_of(scale >> __builtin_ctzll(scale));
}

/* Only right if the scale divides the term's distance from the base. */
static inline uint64_t offset_of(const struct frame *frame, const uint64_t *values, size_t i)
{
    const uint64_t offset = term(values, i, frame->deltas) - frame->base;
    return (offset >> __builtin_ctzll(frame->scale)) * frame->inverse;
}

/* Returns the bits that the numbers then take. */
static size_t choose_narrow(struct frame *frame, const uint64_t *values, size_t count)
{
    const size_t terms = count - frame->deltas;
    size_t best = frame->width * terms;
    frame->narrow = frame->width;
    if (count < TWO_WIDTHS_ROWS_MIN || frame->width < 2 || frame->width >= WIDTH_MAX)
        return best;
    uint16_t counts[WIDTH_MAX] = {0};
    for (size_t i = frame->deltas; i < count; i++)
        counts[width_of(offset_of(frame, values, i))]++;
    for (size_t narrow = 0, fitting = 0; narrow < frame->width; narrow++) {
        fitting += counts[narrow];
        const size_t bits = (size_t)2 * NBBY + terms + fitting * narrow + (terms - fitting) * frame->width;
        frame->narrow = bits < best ? (uint32_t)narrow : frame->narrow;
        best = MIN(best, bits);
    }
    return best;
}

static inline struct frame frame_of(const uint64_t *values, size_t count, bool deltas)
{
    int64_t low = INT64_MAX, high = INT64_MIN;
    for (size_t i = deltas; i < count; i++) {
        low = MIN(low, (int64_t)term(values, i, deltas));
        high = MAX(high, (int64_t)term(values, i, deltas));
    }
    const uint64_t range = (uint64_t)high - (uint64_t)low;
    struct frame frame = {.base = (uint64_t)low, .deltas = deltas};
    set_scale(&frame, MAX(range, 1));
    for (size_t i = deltas; i < count && frame.scale > 1; i++) {
        const uint64_t distance = term(values, i, deltas) - frame.base;
        if ((__uint128_t)offset_of(&frame, values, i) * frame.scale != distance)
            set_scale(&frame, common_divisor(distance, frame.scale));
    }
    frame.width = width_of(frame.scale <= 1 ? range : range / frame.scale);
    frame.width = frame.width > WIDTH_MAX ? 64 : frame.width;
    frame.bits = choose_narrow(&frame, values, count);
    frame.bits += width_of(low < 0 ? -frame.base : frame.base) + width_of(frame.scale) +
                  (deltas ? NBBY + width_of(values[0]) : 0);
    return frame;
}

static struct frame best_frame(const uint64_t *values, size_t count)
{
    const struct frame plain = frame_of(values, count, false);
    if (plain.width == 0)
        return plain;
    const struct frame deltas = frame_of(values, count, true);
    return deltas.bits < plain.bits ? deltas : plain;
}

static void put_frame(struct column_writer *self, const struct frame *frame, const uint64_t *values, size_t count)
{
    if (frame->width == 0 && frame->base == 0 && !frame->deltas) {
        put_byte(self, 0);
        return;
    }
    const bool two = frame->narrow < frame->width;
    put_byte(self, (uint8_t)((two ? TAG_TWO_WIDTHS : MIN(frame->width + 1, TAG_WIDTH)) |
                             (frame->deltas ? TAG_DELTAS : 0) | (frame->scale > 1 ? TAG_SCALED : 0)));
    if (two) {
        put_byte(self, (uint8_t)frame->narrow);
        put_byte(self, (uint8_t)frame->width);
    }
    if (frame->deltas)
        put_signed(self, values[0]);
    put_signed(self, frame->base);
    if (frame->scale > 1)
        column_put_varint(self, frame->scale);
    struct bits bits = {0};
    for (size_t i = frame->deltas; i < count && frame->width > 0; i++) {
        const uint64_t offset = offset_of(frame, values, i);
        const bool wide = two && offset >> frame->narrow != 0;
        put_bits(self, &bits, offset << two | wide, (wide ? frame->width : frame->narrow) + two);
    }
    end_bits(self, &bits);
}

void column_put_numbers(struct column_writer *self, const uint64_t *values, size_t count)
{
    if (count == 0)
        return;
    const struct frame frame = best_frame(values, count);
    put_frame(self, &frame, values, count);
}

void column_put_near(struct column_writer *self, const uint64_t *values, const uint64_t *reference, size_t count)
{
    uint64_t distances[COLUMN_ROWS_MAX];
    ASSERT(count <= COLUMN_ROWS_MAX);
    if (count == 0)
        return;
    for (size_t i = 0; i < count; i++)
        distances[i] = values[i] - reference[i];
    const struct frame own = best_frame(values, count), relative = best_frame(distances, count);
    const bool near = relative.bits < own.bits;
    put_byte(self, near);
    put_frame(self, near ? &relative : &own, near ? distances : values, count);
}

static bool same_string(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

/* The range of bytes at each position of some strings. */
struct places {
    size_t count, prefix; /* the first `prefix` positions have one value each */
    uint8_t low[PLACES_MAX], width[PLACES_MAX];
    bool pays;
    size_t bytes; /* of the strings, packed if that pays */
};

static void measure(const struct slice *strings, size_t count, struct places *out)
{
    uint8_t high[PLACES_MAX] = {0};
    size_t bits_before[PLACES_MAX + 1], bits = 0;
    *out = (struct places){0};
    for (size_t i = 0; i < count; i++) {
        out->count = MAX(out->count, strings[i].size);
        out->bytes += strings[i].size;
    }
    if (out->count > PLACES_MAX)
        return;
    memset(out->low, UINT8_MAX, out->count);
    for (size_t i = 0; i < count; i++) {
        const uint8_t *bytes = strings[i].data;
        if (i > 0 && strings[i].size > REPEAT_BYTES && same_string(strings[i], strings[i - 1]))
            continue;
        for (size_t at = 0, size = strings[i].size; at < size; at++) {
            out->low[at] = MIN(out->low[at], bytes[at]);
            high[at] = MAX(high[at], bytes[at]);
        }
    }
    bits_before[0] = 0;
    for (size_t at = 0; at < out->count; at++) {
        out->width[at] = (uint8_t)width_of((uint64_t)(high[at] - out->low[at]));
        bits_before[at + 1] = bits_before[at] + out->width[at];
        out->prefix += bits_before[at + 1] == 0;
    }
    for (size_t i = 0; i < count; i++)
        bits += bits_before[strings[i].size];
    /* RocksDB can compress longer strings only as long as they are not bit-packed. */
    const size_t packed = 2 * out->count - out->prefix + bits / NBBY + 2;
    out->pays = packed < (out->count <= sizeof(uint64_t) ? out->bytes : out->bytes / 2);
    out->bytes = out->pays ? packed : out->bytes;
}

static void put_measured(struct column_writer *self, const struct slice *strings, size_t count,
                         const struct places *places)
{
    uint64_t sizes[COLUMN_ROWS_MAX];
    for (size_t i = 0; i < count; i++)
        sizes[i] = strings[i].size;
    put_byte(self, places->pays ? STRINGS_PLACES : STRINGS_PLAIN);
    if (count > 0)
        column_put_numbers(self, sizes, count);
    if (!places->pays) {
        for (size_t i = 0; i < count; i++)
            column_put_bytes(self, strings[i].data, strings[i].size);
        return;
    }
    struct bits bits = {0};
    column_put_varint(self, places->prefix);
    column_put_bytes(self, places->low, places->count);
    column_put_bytes(self, places->width + places->prefix, places->count - places->prefix);
    for (size_t i = 0; i < count; i++) {
        const uint8_t *bytes = strings[i].data;
        for (size_t at = places->prefix; at < strings[i].size; at++)
            put_bits(self, &bits, (uint64_t)(bytes[at] - places->low[at]), places->width[at]);
    }
    end_bits(self, &bits);
}

/* Writes nothing unless at most half of the strings are distinct, and the result is shorter than `bytes`. */
static bool put_dictionary(struct column_writer *self, const struct slice *strings, size_t count, size_t bytes)
{
    struct slice words[COLUMN_ROWS_MAX / 2];
    uint64_t codes[COLUMN_ROWS_MAX];
    uint16_t table[COLUMN_ROWS_MAX] = {0}; /* a word's code plus one */
    uint16_t word_count = 0;
    if (count < DICTIONARY_ROWS_MIN)
        return false;
    words[0] = strings[0];
    for (size_t i = 0; i < count; i++) {
        size_t slot = hash_key(UINT64_C(0xd6e8feb86659fd93), strings[i]) % COLUMN_ROWS_MAX;
        while (table[slot] != 0 && !same_string(words[table[slot] - 1], strings[i]))
            slot = (slot + 1) % COLUMN_ROWS_MAX;
        if (table[slot] == 0) {
            if (word_count == count / 2)
                return false;
            words[word_count++] = strings[i];
            table[slot] = word_count;
        }
        codes[i] = table[slot] - 1u;
    }
    struct places places;
    measure(words, word_count, &places);
    if (places.bytes + count * width_of(word_count - 1u) / NBBY >= bytes)
        return false;
    put_byte(self, STRINGS_DICTIONARY);
    column_put_varint(self, word_count);
    put_measured(self, words, word_count, &places);
    column_put_numbers(self, codes, count);
    return true;
}

void column_put_strings(struct column_writer *self, const struct slice *strings, size_t count)
{
    size_t same = 1;
    ASSERT(count <= COLUMN_ROWS_MAX);
    if (count == 0)
        return;
    while (same < count && same_string(strings[0], strings[same]))
        same++;
    if (same == count) {
        put_byte(self, STRINGS_SAME);
        column_put_varint(self, strings[0].size);
        column_put_bytes(self, strings[0].data, strings[0].size);
        return;
    }
    struct places places;
    measure(strings, count, &places);
    if (!put_dictionary(self, strings, count, places.bytes))
        put_measured(self, strings, count, &places);
}

/* ---- Reading ---- */

struct slice column_get_bytes(struct column_reader *self, uint64_t size)
{
    if (size > (uint64_t)(self->end - self->at)) {
        self->failed = true;
        size = 0;
    }
    self->at += size;
    return (struct slice){self->at - size, size};
}

static uint8_t get_byte(struct column_reader *self)
{
    if (self->at < self->end)
        return *self->at++;
    self->failed = true;
    return 0;
}

uint64_t column_get_varint(struct column_reader *self)
{
    uint64_t value = 0;
    for (uint32_t shift = 0; shift < 64; shift += 7) {
        const uint8_t byte = get_byte(self);
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return value;
    }
    self->failed = true;
    return 0;
}

static uint64_t get_signed(struct column_reader *self)
{
    const uint64_t zigzag = column_get_varint(self);
    return (zigzag >> 1) ^ -(zigzag & 1);
}

/* At least WIDTH_MAX bits from this offset on. Beyond the input they are zero. */
static inline uint64_t peek_bits(const struct column_reader *self, size_t bit)
{
    const size_t byte = bit / NBBY, size = (size_t)(self->end - self->at);
    uint64_t word = 0;
    if (byte + sizeof(word) <= size)
        return hash__load(self->at + byte) >> bit % NBBY;
    for (size_t i = size; i > byte; i--)
        word = word << NBBY | self->at[i - 1];
    return word >> bit % NBBY;
}

void column_get_numbers(struct column_reader *self, size_t count, uint64_t *out)
{
    const uint32_t tag = count == 0 ? 0 : get_byte(self);
    const bool two = (tag & TAG_WIDTH) == TAG_TWO_WIDTHS;
    const uint32_t narrow = two ? get_byte(self) : 0;
    const uint32_t width = two ? get_byte(self) : (tag & TAG_WIDTH) == TAG_WIDTH ? 64 : (tag & TAG_WIDTH) - 1;
    if (two ? narrow >= width || width >= WIDTH_MAX : width > WIDTH_MAX && width != 64) {
        self->failed = self->failed || tag != 0;
        memset(out, 0, count * sizeof(*out));
        return;
    }
    const bool deltas = (tag & TAG_DELTAS) != 0;
    if (deltas)
        out[0] = get_signed(self);
    const uint64_t base = get_signed(self), scale = (tag & TAG_SCALED) != 0 ? column_get_varint(self) : 1;
    const uint64_t mask = width == 64 ? UINT64_MAX : (UINT64_C(1) << width) - 1;
    for (size_t i = deltas; width == 0 && i < count; i++)
        out[i] = base;
    size_t bit = 0;
    for (size_t i = deltas; !two && width > 0 && i < count; i++, bit += width)
        out[i] = base + (peek_bits(self, bit) & mask) * scale;
    for (size_t i = deltas; two && i < count; i++) {
        const uint64_t word = peek_bits(self, bit);
        const uint32_t own = (word & 1) != 0 ? width : narrow;
        out[i] = base + (word >> 1 & ((UINT64_C(1) << own) - 1)) * scale;
        bit += own + 1;
    }
    for (size_t i = 1; deltas && i < count; i++)
        out[i] += out[i - 1];
    (void)column_get_bytes(self, howmany(bit, NBBY));
}

void column_get_near(struct column_reader *self, const uint64_t *reference, size_t count, uint64_t *out)
{
    const bool near = count > 0 && get_byte(self) != 0;
    column_get_numbers(self, count, out);
    for (size_t i = 0; near && i < count; i++)
        out[i] += reference[i];
}

static bool get_places(struct column_reader *self, const uint64_t *sizes, size_t count, struct slice *out)
{
    uint64_t longest = 0, total = 0;
    for (size_t i = 0; i < count; i++) {
        longest = MAX(longest, sizes[i]);
        total += sizes[i];
    }
    const uint64_t prefix = column_get_varint(self);
    if (longest > PLACES_MAX || prefix > longest || total > self->text_room)
        return false;
    const uint8_t *low = column_get_bytes(self, longest).data, *widths = column_get_bytes(self, longest - prefix).data;
    for (size_t at = 0; !self->failed && at < longest - prefix; at++)
        self->failed = widths[at] > NBBY;
    if (self->failed)
        return false;
    const struct column_reader input = *self; /* the compiler cannot know that the text is not the reader */
    size_t bit = 0;
    for (size_t i = 0; i < count; i++) {
        uint8_t *text = memcpy(self->text, low, sizes[i]);
        for (size_t at = prefix, size = sizes[i]; at < size; bit += widths[at++ - prefix])
            text[at] = (uint8_t)(low[at] + (peek_bits(&input, bit) & ((1u << widths[at - prefix]) - 1)));
        out[i] = (struct slice){text, sizes[i]};
        self->text += sizes[i];
    }
    self->text_room -= total;
    (void)column_get_bytes(self, howmany(bit, NBBY));
    return true;
}

static bool get_measured(struct column_reader *self, uint8_t mode, size_t count, struct slice *out)
{
    uint64_t sizes[COLUMN_ROWS_MAX];
    column_get_numbers(self, count, sizes);
    if (mode == STRINGS_PLACES)
        return get_places(self, sizes, count, out);
    for (size_t i = 0; i < count; i++)
        out[i] = column_get_bytes(self, sizes[i]);
    return mode == STRINGS_PLAIN;
}

static bool get_dictionary(struct column_reader *self, size_t count, struct slice *out)
{
    struct slice words[COLUMN_ROWS_MAX / 2];
    uint64_t codes[COLUMN_ROWS_MAX];
    const uint64_t word_count = column_get_varint(self);
    if (word_count > count / 2 || !get_measured(self, get_byte(self), word_count, words))
        return false;
    column_get_numbers(self, count, codes);
    for (size_t i = 0; i < count; i++) {
        if (codes[i] >= word_count)
            return false;
        out[i] = words[codes[i]];
    }
    return true;
}

void column_get_strings(struct column_reader *self, size_t count, struct slice *out)
{
    ASSERT(count <= COLUMN_ROWS_MAX);
    if (count == 0)
        return;
    const uint8_t mode = get_byte(self);
    struct slice same = {self->at, 0};
    if (mode == STRINGS_SAME)
        same = column_get_bytes(self, column_get_varint(self));
    else if (mode == STRINGS_DICTIONARY ? get_dictionary(self, count, out) : get_measured(self, mode, count, out))
        return;
    else
        self->failed = true;
    for (size_t i = 0; i < count; i++)
        out[i] = same;
}
