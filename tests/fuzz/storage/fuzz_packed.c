/* Columns, pages, copies, blocks and directories. The input is encoded and must come back. The decoders then get that
 * encoding with some bytes changed, and the input itself, both with their checksums put right. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/versions/packed/page.h"
#include "core/versions/packed/shredded.h"
#include "core/versions/packed/span.h"

#define INPUT_BYTES_MAX 4096u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct slice name = {"I\0\0\0\1key\0\xff\xff\xff\xff\xff\xff\xff\xf0", 17};
static uint8_t encoded[16 * INPUT_BYTES_MAX];
static struct page page;

static bool same(const void *a, const void *b, size_t size)
{
    return size == 0 || memcmp(a, b, size) == 0;
}

static struct slice values[PAGE_ROWS_MAX]; /* of the last copy */
static size_t value_count;

static bool decode_copy(struct slice stored, struct slice *out)
{
    struct reading_path path;
    struct shredded input = {.stored = stored, .count = value_count, .size = 1};
    for (size_t i = 0; i < value_count; i++)
        input.size += values[i].size;
    input.room = malloc(2 * input.size);
    ASSERT(reading_path_init(&path, "/1") == NULL);
    bool good = shredded_member(&input, &path, out);
    memcpy(out, values, value_count * sizeof(*out));
    good &= shredded_values(&input, out);
    for (size_t i = 0; good && i < value_count; i++)
        good = same(out[i].data, values[i].data, values[i].size);
    free(input.room);
    return good;
}

/* From a copy of the exact size, so that the sanitizer sees a read beyond it. */
static void decode_as_anything(const uint8_t *data, size_t size)
{
    struct span span;
    struct block *block = NULL;
    uint8_t *copy = memcpy(malloc(size), data, size), again[PAGE_BYTES_MAX];
    const struct slice stored = {copy, size};
    if (block_decode(stored, 1, &block) == SLUICE_OK)
        free(block);
    (void)decode_copy(stored, (struct slice[PAGE_ROWS_MAX]){});
    if (size >= COLD_SEAL_BYTES)
        cold__seal(name, copy, size);
    if (page_decode(name, stored, &page) == SLUICE_OK)
        ASSERT(page_encode(name, page.rows, page.count, again, &size) > 0);
    if (span_decode(name, stored, &span))
        ASSERT(span_decode(name, (struct slice){again, span_encode(&span, name, again)}, &span));
    free(copy);
}

static void mutate(size_t size, const uint8_t *choices)
{
    for (size_t i = 0; i < 8; i += 2) {
        encoded[choices[i] * size / 256] ^= choices[i + 1];
        decode_as_anything(encoded, size);
    }
}

static void try_columns(const uint64_t *numbers, const struct slice *strings, size_t count)
{
    uint64_t got[PAGE_ROWS_MAX];
    struct slice words[PAGE_ROWS_MAX];
    struct column_writer writer = {.data = encoded, .capacity = sizeof(encoded)};
    column_put_near(&writer, numbers, numbers + 1, count);
    column_put_strings(&writer, strings, count);
    struct column_reader reader = {encoded, encoded + writer.size, page.text, sizeof(page.text), false};
    column_get_near(&reader, numbers + 1, count, got);
    column_get_strings(&reader, count, words);
    ASSERT(column_done(&reader) && same(got, numbers, count * sizeof(*got)));
    for (size_t i = 0; i < count; i++)
        ASSERT(words[i].size == strings[i].size && same(words[i].data, strings[i].data, words[i].size));
}

static uint16_t format_of(uint64_t number, struct slice value)
{
    static const uint16_t outside[] = {1, COLD_RECORD_COPIED, COLD_RECORD_PENDING};
    return number % 5 != 0 ? COLD_RECORD_INLINE : outside[value.size % 3];
}

static size_t try_page(const uint64_t *numbers, const struct slice *strings, size_t count)
{
    struct page_row rows[PAGE_ROWS_MAX] = {0};
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        rows[i] = (struct page_row){{.format = format_of(numbers[i], strings[i]),
                                     .revision = i,
                                     .time = numbers[i],
                                     .object_time = numbers[i + 1],
                                     .operation = (uint32_t)(numbers[i] % 3),
                                     .key_offset = (uint16_t)numbers[i / 4],
                                     .value_size = (uint32_t)strings[i].size,
                                     .type_size = (uint32_t)strings[i / 8].size},
                                    strings[i / 8].data,
                                    numbers[i] % 5 == 0 ? NULL : strings[i].data};
    count = page_encode(name, rows, count, encoded, &size);
    const uint32_t copied = (uint32_t)page_copied_bytes(rows, count);
    if (copied > 0)
        page_set_copy(name, encoded, size, (struct page_copy){copied, copied, 0});
    ASSERT(size <= COLD_TABLE_BYTES_MAX && page_decode(name, (struct slice){encoded, size}, &page) == SLUICE_OK);
    for (size_t i = 0; i < count; i++)
        ASSERT(page.count == count && same(&page.rows[i].record, &rows[i].record, sizeof(rows[i].record)) &&
               same(page.rows[i].type, rows[i].type, rows[i].record.type_size) &&
               (rows[i].value == NULL || same(page.rows[i].value, rows[i].value, strings[i].size)));
    return size;
}

/* The strings become scalars: as they are if they are valid ones, or else their sizes as text. */
static size_t try_copy(const struct slice *strings, size_t count)
{
    static struct shredder shredder;
    static char texts[PAGE_ROWS_MAX][128];
    for (size_t i = 0; i < count; i++) {
        const struct json_text text = {strings[i].data, strings[i].size};
        struct reading_value value;
        const int size =
            reading_find(text, &reading_root, &value) && value.kind < READING_OBJECT
                ? snprintf(texts[i], sizeof(texts[i]), "[%zu,%.*s]", i, (int)value.text.size, value.text.data)
                : snprintf(texts[i], sizeof(texts[i]), "[%zu,\"%zu\"]", i, text.size);
        values[i] = (struct slice){texts[i], (size_t)size};
    }
    value_count = count;
    const size_t size = shredded_encode(&shredder, values, count, encoded, sizeof(encoded));
    ASSERT(size == 0 || decode_copy((struct slice){encoded, size}, (struct slice[PAGE_ROWS_MAX]){}));
    return MAX(size, 1);
}

/* A put, of which one byte may be off. */
static struct buf *command_of(uint64_t number, struct slice key)
{
    const struct wire_operation operation = {
        .key_size = (uint16_t)key.size, .size = (uint32_t)wire_operation_bytes(key.size, 0, 0), .object_time = number};
    const struct wire_command command = {.version = 1,
                                         .operation_count = 1,
                                         .size = (uint32_t)sizeof(command) + operation.size,
                                         .client = number % 3,
                                         .sequence = number};
    struct buf *body = buf_create(command.size);
    uint8_t *at = mempcpy(memset(body->data, 0, body->size), &command, sizeof(command));
    memcpy(mempcpy(at, &operation, sizeof(operation)), key.data, key.size);
    if (number % 251 < body->size)
        body->data[number % 251] ^= (uint8_t)(number >> 8);
    return body;
}

static size_t try_block(const uint64_t *numbers, const struct slice *strings, size_t count)
{
    struct entry entries[BLOCK_ENTRIES_MAX] = {0};
    struct column_writer writer = {.data = encoded, .capacity = sizeof(encoded)};
    struct block *block = NULL;
    for (size_t i = 0; i < count; i++) {
        struct buf *body = command_of(numbers[i], strings[i]);
        entries[i] =
            (struct entry){.index = i, .time = numbers[i], .body_crc = crc32c(body->data, body->size), .body = body};
    }
    block_encode(entries, count, &writer);
    ASSERT(block_decode((struct slice){encoded, writer.size}, 0, &block) == SLUICE_OK);
    for (size_t i = 0; i < count; i++) {
        ASSERT(block->entries[i].time == numbers[i] && block->bodies[i].size == entries[i].body->size &&
               same(block->bodies[i].data, entries[i].body->data, entries[i].body->size));
        buf_unref(entries[i].body);
    }
    free(block);
    return writer.size;
}

static size_t try_directory(const uint64_t *numbers, size_t count)
{
    struct span span = {0}, got = {0};
    for (size_t slot = 0; slot < count; slot++) {
        span.block[slot] = span_block_id(slot, numbers[slot] % 2 == 0);
        span.left[slot] = numbers[slot] % (SPAN_VERSIONS_MAX + 1);
        span.size[slot] = 1 + numbers[slot] % (span_in_file(&span, slot) ? SPAN_ENTRY_BYTES_MAX : SPAN_PARTS_MAX);
    }
    const size_t size = span_encode(&span, name, encoded);
    ASSERT(span_decode(name, (struct slice){encoded, size}, &got) && same(got.block, span.block, sizeof(got.block)) &&
           same(got.left, span.left, sizeof(got.left)) && same(got.size, span.size, sizeof(got.size)));
    return size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t numbers[PAGE_ROWS_MAX + 1] = {0};
    struct slice strings[PAGE_ROWS_MAX] = {0};
    uint8_t choices[11] = {0};
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;
    memcpy(choices, data, MIN(size, sizeof(choices)));
    const size_t count = 1u + choices[0] % PAGE_ROWS_MAX;
    for (size_t i = 0; i < count; i++) {
        const size_t at = i * choices[1] % size;
        memcpy(&numbers[i], data + at, MIN(size - at, 1u + choices[2] % 8u));
        strings[i] = (struct slice){data + at, MIN(size - at, data[at] % (1u + choices[2] / 4u))};
    }
    decode_as_anything(data, size);
    try_columns(numbers, strings, count);
    mutate(try_page(numbers, strings, count), choices + 3);
    mutate(try_copy(strings, count), choices + 3);
    mutate(try_block(numbers, strings, count), choices + 3);
    mutate(try_directory(numbers, count), choices + 3);
    return 0;
}
