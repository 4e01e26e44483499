/* Layout: the mark, the numbers of rows and of shapes, and a column with each row's shape. Each shape then has its
 * skeleton, which is its text with 0 for each scalar, the offsets of those in it, and a column for each.
 *
 * Such a column has its size, the fewest and the most decimals of its numbers, which rows hold text instead, the
 * numbers as integers with the most decimals, and the texts. A number is written without trailing zeros beyond the
 * fewest decimals. Any scalar that would not come back that way is text. */
#include "core/versions/packed/shredded.h"

#include <string.h>
#include <sys/param.h>

#include "core/versions/packed/columns.h"
#include "protocol/text/json_parse.h"

#define MARK             0xc1u /* a zstd frame begins with 0x28 */
#define SHAPE_ROWS_MIN   12u   /* on average */
#define SHAPES_MAX       (PAGE_ROWS_MAX / SHAPE_ROWS_MIN)
#define SLOTS_MAX        COLUMN_ROWS_MAX
#define DIGITS_MAX       18u
#define NUMBER_BYTES_MAX 24u

static const uint64_t powers[DIGITS_MAX + 1] = {1,
                                                10,
                                                100,
                                                1000,
                                                10000,
                                                100000,
                                                1000000,
                                                10000000,
                                                100000000,
                                                1000000000,
                                                10000000000,
                                                100000000000,
                                                1000000000000,
                                                10000000000000,
                                                100000000000000,
                                                1000000000000000,
                                                10000000000000000,
                                                100000000000000000,
                                                1000000000000000000};

struct decimals {
    uint64_t fewest, most;
};

/* Lists the rows that have this shape. */
static size_t rows_of(const uint64_t *shapes, size_t count, uint64_t shape, uint8_t out[PAGE_ROWS_MAX])
{
    size_t found = 0;
    for (size_t row = 0; row < count; row++)
        if (shapes[row] == shape)
            out[found++] = (uint8_t)row;
    return found;
}

/* ---- Finding the shapes ---- */

struct shape {
    const char *example; /* its first value */
    size_t size, slots;
    const struct scalar *scalars;
};

struct splitter {
    struct json_parser parser;
    const char *value;
    struct scalar *scalars;
    size_t count, room;
};

static bool is_container(const struct splitter *self, const char *at)
{
    return at < self->parser.end && (*at == '{' || *at == '[');
}

static inline const char *take_scalar(struct splitter *self, const char *at)
{
    const char *after = self->count == self->room ? nullptr : json_parse_value(&self->parser, at, 0);
    if (after != nullptr)
        self->scalars[self->count++] = (struct scalar){(uint16_t)(at - self->value), (uint16_t)(after - at)};
    return after;
}

/* NOLINTNEXTLINE(misc-no-recursion): at most READING_DEPTH_MAX deep. */
static const char *take_container(struct splitter *self, const char *at, size_t depth)
{
    struct json_items items;
    for (bool more = json_items_first(&self->parser, at, depth, &items); more;
         more = json_items_next(&self->parser, &items))
        items.at =
            is_container(self, items.at) ? take_container(self, items.at, depth + 1) : take_scalar(self, items.at);
    return items.at;
}

static bool take_any_shape(struct splitter *self)
{
    const char *at = json_skip_space(self->value, self->parser.end);
    self->count = 0;
    at = is_container(self, at) ? take_container(self, at, 0) : nullptr;
    return at != nullptr && json_skip_space(at, self->parser.end) == self->parser.end;
}

/* The text before a slot, or after the last one. */
static inline struct slice text_before(const struct shape *shape, size_t slot)
{
    const size_t from = slot == 0 ? 0 : (size_t)shape->scalars[slot - 1].offset + shape->scalars[slot - 1].size;
    return (struct slice){shape->example + from,
                          (slot == shape->slots ? shape->size : shape->scalars[slot].offset) - from};
}

static bool take_shape(struct splitter *self, const struct shape *shape)
{
    const char *at = self->value;
    for (self->count = 0; at != nullptr; at = is_container(self, at) ? nullptr : take_scalar(self, at)) {
        const struct slice text = text_before(shape, self->count);
        if (text.size > (size_t)(self->parser.end - at) || memcmp(at, text.data, text.size) != 0)
            return false;
        at += text.size;
        if (self->count == shape->slots)
            return at == self->parser.end;
    }
    return false;
}

struct layout {
    size_t shape_count;
    struct shape shapes[SHAPES_MAX];
    uint64_t row_shapes[PAGE_ROWS_MAX];
    const struct scalar *row_scalars[PAGE_ROWS_MAX];
};

static bool find_shapes(struct shredder *self, const struct slice *values, size_t count, struct layout *out)
{
    out->shape_count = 0;
    for (size_t row = 0, used = 0; row < count; row++) {
        const char *value = values[row].data;
        struct splitter splitter = {.parser = reading_parser((struct json_text){value, values[row].size}),
                                    .value = value,
                                    .scalars = self->scalars + used,
                                    .room = MIN(SLOTS_MAX, sizeof(self->scalars) / sizeof(*self->scalars) - used)};
        size_t shape = 0;
        while (shape < out->shape_count && !take_shape(&splitter, &out->shapes[shape]))
            shape++;
        if (shape == out->shape_count) {
            if (shape == count / SHAPE_ROWS_MIN || !take_any_shape(&splitter))
                return false;
            out->shapes[out->shape_count++] = (struct shape){value, values[row].size, splitter.count, splitter.scalars};
        }
        out->row_shapes[row] = shape;
        out->row_scalars[row] = splitter.scalars;
        used += splitter.count;
    }
    return count > 0;
}

/* ---- Encoding ---- */

struct number {
    uint64_t digits;
    uint8_t length, decimals; /* of the digits; length 0: it is no plain number */
    bool negative;
};

static inline struct number read_number(struct slice scalar)
{
    const char *at = scalar.data, *end = at + scalar.size, *point = nullptr;
    struct number number = {.negative = *at == '-'};
    const char *first = at + number.negative;
    for (at = first; at < end; at++) {
        if (json_is_digit(*at))
            number.digits = number.digits * 10 + (uint64_t)(*at - '0');
        else if (*at == '.' && point == nullptr && at > first && at + 1 < end)
            point = at;
        else
            return (struct number){};
    }
    const size_t length = (size_t)(end - first) - (point != nullptr);
    if (length == 0 || length > DIGITS_MAX || (*first == '0' && length > 1 && point != first + 1))
        return (struct number){};
    number.length = (uint8_t)length;
    number.decimals = (uint8_t)(point == nullptr ? 0 : end - point - 1);
    return number;
}

static bool comes_back(struct number number, struct decimals decimals)
{
    return number.length != 0 && number.length + decimals.most - number.decimals <= DIGITS_MAX &&
           (number.decimals == decimals.fewest || number.digits % 10 != 0);
}

/* Moves the texts to the start of `scalars`. */
static void put_column(struct column_writer *writer, struct slice *scalars, size_t count)
{
    struct number read[PAGE_ROWS_MAX];
    uint64_t is_text[PAGE_ROWS_MAX], numbers[PAGE_ROWS_MAX];
    struct decimals decimals = {.fewest = DIGITS_MAX};
    size_t number_count = 0, text_count = 0;
    for (size_t i = 0; i < count; i++) {
        read[i] = read_number(scalars[i]);
        if (read[i].length != 0)
            decimals = (struct decimals){MIN(decimals.fewest, read[i].decimals), MAX(decimals.most, read[i].decimals)};
    }
    for (size_t i = 0; i < count; i++) {
        is_text[i] = !comes_back(read[i], decimals);
        if (is_text[i] != 0)
            scalars[text_count++] = scalars[i];
        else /* the complement leaves room for -0 */
            numbers[number_count++] =
                read[i].digits * powers[decimals.most - read[i].decimals] ^ -(uint64_t)read[i].negative;
    }
    const size_t start = writer->size;
    uint16_t size = 0;
    column_put_bytes(writer, &size, sizeof(size));
    column_put_varint(writer, MIN(decimals.fewest, decimals.most));
    column_put_varint(writer, decimals.most);
    column_put_numbers(writer, is_text, count);
    column_put_numbers(writer, numbers, number_count);
    column_put_strings(writer, scalars, text_count);
    size = htole16((uint16_t)(writer->size - start - sizeof(size)));
    if (writer->size <= writer->capacity)
        memcpy(writer->data + start, &size, sizeof(size));
}

static void put_skeleton(struct column_writer *writer, const struct shape *shape)
{
    uint64_t offsets[SLOTS_MAX];
    size_t size = 0;
    for (size_t slot = 0; slot < shape->slots; slot++) {
        size += text_before(shape, slot).size;
        offsets[slot] = size++;
    }
    column_put_varint(writer, size + text_before(shape, shape->slots).size);
    for (size_t slot = 0; slot <= shape->slots; slot++) {
        const struct slice text = text_before(shape, slot);
        column_put_bytes(writer, text.data, text.size);
        column_put_bytes(writer, "0", slot < shape->slots);
    }
    column_put_varint(writer, shape->slots);
    column_put_numbers(writer, offsets, shape->slots);
}

size_t shredded_encode(struct shredder *self, const struct slice *values, size_t count, uint8_t *out, size_t capacity)
{
    struct column_writer writer = {.data = out, .capacity = MIN(capacity, UINT16_MAX)};
    struct layout layout;
    ASSERT(count <= PAGE_ROWS_MAX);
    if (!find_shapes(self, values, count, &layout))
        return 0;
    column_put_bytes(&writer, &(uint8_t){MARK}, 1);
    column_put_varint(&writer, count);
    column_put_varint(&writer, layout.shape_count);
    column_put_numbers(&writer, layout.row_shapes, count);
    for (size_t shape = 0; shape < layout.shape_count; shape++) {
        uint8_t rows[PAGE_ROWS_MAX];
        const size_t row_count = rows_of(layout.row_shapes, count, shape, rows);
        put_skeleton(&writer, &layout.shapes[shape]);
        for (size_t slot = 0; slot < layout.shapes[shape].slots && writer.size <= writer.capacity; slot++) {
            struct slice scalars[PAGE_ROWS_MAX];
            for (size_t i = 0; i < row_count; i++) {
                const struct scalar scalar = layout.row_scalars[rows[i]][slot];
                scalars[i] = (struct slice){(const char *)values[rows[i]].data + scalar.offset, scalar.size};
            }
            put_column(&writer, scalars, row_count);
        }
    }
    return writer.size <= writer.capacity ? writer.size : 0;
}

/* ---- Decoding ---- */

bool shredded_has_mark(struct slice stored)
{
    return stored.size > 0 && *(const uint8_t *)stored.data == MARK;
}

struct decoder {
    struct column_reader reader;
    size_t count, shape_count, shape;
    size_t skipped; /* rows before those that are asked for */
    uint64_t row_shapes[PAGE_ROWS_MAX];
    /* Of the current shape: */
    struct slice skeleton;
    size_t slots, row_count;
    uint64_t offsets[SLOTS_MAX];
    uint8_t rows[PAGE_ROWS_MAX];
};

static bool decoder_init(struct decoder *self, const struct shredded *input)
{
    const uint8_t *stored = input->stored.data;
    if (!shredded_has_mark(input->stored))
        return false;
    self->reader = (struct column_reader){.at = stored + 1,
                                          .end = stored + input->stored.size,
                                          .text = input->room + input->size,
                                          .text_room = input->size};
    self->count = column_get_varint(&self->reader);
    self->shape_count = column_get_varint(&self->reader);
    if (self->count > PAGE_ROWS_MAX || self->count < input->count || self->shape_count > SHAPES_MAX)
        return false;
    self->skipped = self->count - input->count;
    self->shape = 0;
    column_get_numbers(&self->reader, self->count, self->row_shapes);
    for (size_t row = 0; row < self->count; row++)
        self->reader.failed |= self->row_shapes[row] >= self->shape_count;
    return !self->reader.failed;
}

/* The caller then takes each of its columns. */
static bool next_shape(struct decoder *self)
{
    if (self->shape == self->shape_count || self->reader.failed)
        return false;
    self->row_count = rows_of(self->row_shapes, self->count, self->shape++, self->rows);
    self->skeleton = column_get_bytes(&self->reader, column_get_varint(&self->reader));
    self->slots = column_get_varint(&self->reader);
    self->reader.failed |= self->slots > SLOTS_MAX;
    if (!self->reader.failed)
        column_get_numbers(&self->reader, self->slots, self->offsets);
    for (size_t slot = 0; slot < self->slots && !self->reader.failed; slot++)
        self->reader.failed =
            self->offsets[slot] >= self->skeleton.size || (slot > 0 && self->offsets[slot] <= self->offsets[slot - 1]);
    return !self->reader.failed;
}

static struct slice next_column(struct decoder *self)
{
    const struct slice head = column_get_bytes(&self->reader, sizeof(uint16_t));
    uint16_t size = 0;
    memcpy(&size, head.data, head.size);
    return column_get_bytes(&self->reader, le16toh(size));
}

/* The text ends at the end of `out`. */
static inline struct slice write_number(uint64_t number, struct decimals decimals, char out[NUMBER_BYTES_MAX])
{
    const bool negative = number >> 63 != 0;
    uint64_t digits = number ^ -(uint64_t)negative, left = decimals.most;
    char *at = out + NUMBER_BYTES_MAX;
    for (; left > decimals.fewest && digits % 10 == 0; left--)
        digits /= 10;
    if (left > 0) {
        for (; left > 0; left--, digits /= 10)
            *--at = (char)('0' + digits % 10);
        *--at = '.';
    }
    do
        *--at = (char)('0' + digits % 10);
    while ((digits /= 10) != 0);
    at[-1] = '-';
    at -= negative;
    return (struct slice){at, (size_t)(out + NUMBER_BYTES_MAX - at)};
}

/* The scalars of the shape's rows. */
struct column {
    struct slice scalars[PAGE_ROWS_MAX];
    char numbers[PAGE_ROWS_MAX][NUMBER_BYTES_MAX];
};

static bool read_column(struct decoder *self, struct column *out)
{
    const struct slice stored = next_column(self);
    struct column_reader reader = self->reader;
    uint64_t is_text[PAGE_ROWS_MAX], numbers[PAGE_ROWS_MAX];
    struct slice texts[PAGE_ROWS_MAX];
    struct decimals decimals;
    size_t text_count = 0;
    reader.at = stored.data;
    reader.end = reader.at + stored.size;
    decimals.fewest = column_get_varint(&reader);
    decimals.most = column_get_varint(&reader);
    column_get_numbers(&reader, self->row_count, is_text);
    for (size_t i = 0; i < self->row_count; i++)
        text_count += is_text[i] != 0;
    column_get_numbers(&reader, self->row_count - text_count, numbers);
    column_get_strings(&reader, text_count, texts);
    if (!column_done(&reader) || decimals.most > DIGITS_MAX)
        return false;
    for (size_t i = 0, text = 0; i < self->row_count; i++)
        out->scalars[i] = is_text[i] != 0 ? texts[text++] : write_number(numbers[i - text], decimals, out->numbers[i]);
    return true;
}

/* Where a value, or all members, are being written. */
struct place {
    uint8_t *at, *end;
};

static inline bool append(struct place *self, struct slice text)
{
    if (text.size > (size_t)(self->end - self->at))
        return false;
    self->at = mempcpy(self->at, text.data, text.size);
    return true;
}

static bool write_shape(struct decoder *self, struct place *places)
{
    struct column column;
    for (size_t slot = 0, from = 0; slot <= self->slots; slot++) {
        const bool is_end = slot == self->slots;
        const size_t to = is_end ? self->skeleton.size : self->offsets[slot];
        const struct slice before = {(const char *)self->skeleton.data + from, to - from};
        if (!is_end && !read_column(self, &column))
            return false;
        for (size_t i = 0; i < self->row_count; i++) {
            if (self->rows[i] < self->skipped)
                continue;
            struct place *place = &places[self->rows[i] - self->skipped];
            if (!append(place, before) || !(is_end ? place->at == place->end : append(place, column.scalars[i])))
                return false;
        }
        from = to + 1;
    }
    return true;
}

bool shredded_values(const struct shredded *self, struct slice *values)
{
    struct decoder decoder;
    struct place places[PAGE_ROWS_MAX];
    if (!decoder_init(&decoder, self))
        return false;
    for (size_t i = 0, used = 0; i < self->count; used += values[i++].size) {
        if (values[i].size > self->size - used)
            return false;
        places[i] = (struct place){self->room + used, self->room + used + values[i].size};
        values[i].data = places[i].at;
    }
    while (next_shape(&decoder))
        if (!write_shape(&decoder, places))
            return false;
    return column_done(&decoder.reader);
}

/* The slot to which the path leads in the current shape. SIZE_MAX: none. */
static size_t find_slot(const struct decoder *self, const struct reading_path *path)
{
    const struct json_text skeleton = {self->skeleton.data, self->skeleton.size};
    struct reading_value found;
    if (reading_find(skeleton, path, &found) && found.kind == READING_INTEGER)
        for (size_t slot = 0; slot < self->slots; slot++)
            if (skeleton.data + self->offsets[slot] == found.text.data)
                return slot;
    return SIZE_MAX;
}

static bool write_members(struct decoder *self, struct place *place, struct slice *out)
{
    struct column column;
    if (!read_column(self, &column))
        return false;
    for (size_t i = 0; i < self->row_count; i++) {
        if (self->rows[i] < self->skipped)
            continue;
        out[self->rows[i] - self->skipped] = (struct slice){place->at, column.scalars[i].size};
        if (!append(place, column.scalars[i]))
            return false;
    }
    return true;
}

bool shredded_member(const struct shredded *self, const struct reading_path *path, struct slice *out)
{
    struct decoder decoder;
    struct place place = {self->room, self->room + self->size};
    if (!decoder_init(&decoder, self))
        return false;
    memset(out, 0, self->count * sizeof(*out));
    while (next_shape(&decoder))
        for (size_t slot = 0, wanted = find_slot(&decoder, path); slot < decoder.slots; slot++) {
            if (slot != wanted)
                (void)next_column(&decoder);
            else if (!write_members(&decoder, &place, out))
                return false;
        }
    return column_done(&decoder.reader);
}
