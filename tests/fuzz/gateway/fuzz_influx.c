/* Line protocol: a point gives a valid key and valid JSON, and neither the size of the pieces nor gzip changes where
 * points end. The input is also read as gzip. */
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "core/base/panic.h"
#include "core/base/text.h"
#include "gateway/text/gzip.h"
#include "gateway/text/influx/point.h"
#include "gateway/text/influx/split.h"
#include "protocol/text/json_members.h"

#define INFLATED_BYTES_MAX (1U << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* New buffers and an exact copy let the sanitizer see any access beyond them. */
static void check_point(const char *text, size_t size, uint64_t precision_ns)
{
    struct influx_point point = {0};
    const char *why = NULL;
    char *copy = malloc(size + (size == 0));
    ASSERT(copy != NULL);
    memcpy(copy, text, size);
    const enum sluice_status status = influx_point_read(&point, (struct slice){copy, size}, "db", precision_ns, &why);
    ASSERT((status == SLUICE_INVALID) == (why != NULL));
    if (status == SLUICE_OK) {
        ASSERT(text_key_error((const char *)point.key.out.data, point.key.out.size) == NULL);
        ASSERT(json_text_is_valid((struct json_text){(const char *)point.value.out.data, point.value.out.size}));
        ASSERT(point.time_ns < INT64_MAX && point.time_ns % precision_ns == 0);
    }
    influx_point_deinit(&point);
    free(copy);
}

static void check_points(const char *text, size_t size)
{
    struct influx_splitter whole = {0}, bytewise = {0};
    while (size > 0) {
        bool ended = false, ended_too = false;
        const size_t taken = influx_split(&whole, text, size, &ended);
        for (size_t i = 0; i < taken; i++)
            ASSERT(!ended_too && influx_split(&bytewise, text + i, 1, &ended_too) == 1);
        ASSERT(ended == ended_too && whole.line_breaks == bytewise.line_breaks);
        check_point(text, taken - ended, influx_precision_ns(size % 2 == 0 ? "ns" : "s"));
        text += taken;
        size -= taken;
    }
}

/* False: it is corrupt, cut off or too long. */
static bool inflate_in_pieces(const uint8_t *data, size_t size, size_t piece, struct bytes *out)
{
    struct gzip *gzip = gzip_create();
    bool good = gzip != NULL;
    for (size_t at = 0; good && at < size; at += piece) {
        struct slice input = {data + at, size - at < piece ? size - at : piece};
        char block[61];
        for (size_t made = 1; good && made > 0;) {
            made = sizeof(block);
            good = gzip_read(gzip, &input, block, &made) == SLUICE_OK && out->size < INFLATED_BYTES_MAX &&
                   bytes_append(out, block, made) == SLUICE_OK;
        }
        ASSERT(!good || input.size == 0);
    }
    good = good && gzip_is_complete(gzip);
    gzip_destroy(gzip);
    return good;
}

static void check_round_trip(const uint8_t *data, size_t size)
{
    z_stream stream = {.next_in = (Bytef *)(uintptr_t)data, .avail_in = (uInt)size};
    ASSERT(deflateInit2(&stream, 1, Z_DEFLATED, 16 + 9, 1, Z_DEFAULT_STRATEGY) == Z_OK);
    stream.avail_out = (uInt)deflateBound(&stream, size);
    uint8_t *packed = stream.next_out = malloc(stream.avail_out);
    ASSERT(packed != NULL && deflate(&stream, Z_FINISH) == Z_STREAM_END);
    struct bytes text = {0};
    ASSERT(inflate_in_pieces(packed, stream.total_out, 1 + size % 17, &text));
    ASSERT(text.size == size && memcmp(text.data, data, size) == 0);
    ASSERT(!inflate_in_pieces(packed, stream.total_out - 1, size, &text));
    bytes_free(&text);
    free(packed);
    (void)deflateEnd(&stream);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes text = {0};
    if (size == 0 || size >= INFLATED_BYTES_MAX)
        return 0;
    check_points((const char *)data, size);
    check_round_trip(data, size);
    if (inflate_in_pieces(data, size, 7, &text))
        check_points((const char *)text.data, text.size);
    bytes_free(&text);
    return 0;
}
