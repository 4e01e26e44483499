/* FFmpeg's dump_extra filter cannot replace this: it keeps inserting the first sets after a camera has changed them. */
#include "video/bitstream.h"

#include <string.h>

#include "cli/common/cli.h"

#define START_CODE_BYTES 3

enum { VPS, SPS, PPS, DELIMITER, SLICE, OTHER };
enum { H264_IDR = 5, H264_SPS = 7, H264_AUD = 9 };                        /* ITU-T H.264, table 7-1 */
enum { H265_BLA_N_LP = 18, H265_CRA = 21, H265_VPS = 32, H265_AUD = 35 }; /* ITU-T H.265, table 7-1 */
enum { JPEG_END_OF_IMAGE = 0xd9, JPEG_START_OF_SCAN = 0xda };

/* The offset of the next start code, or `size`. memchr is vectorized, and memmem is not. */
static size_t next_code(const uint8_t *data, size_t size, size_t from)
{
    for (size_t at = from + 2; at < size; at++) {
        const uint8_t *one = memchr(data + at, 1, size - at);
        if (one == NULL)
            break;
        at = (size_t)(one - data);
        if (one[-1] == 0 && one[-2] == 0)
            return at - 2;
    }
    return size;
}

/* The offset of the next NAL unit's header, or `size`. */
static size_t next_unit(const uint8_t *data, size_t size, size_t from)
{
    const size_t code = next_code(data, size, from);
    return code < size ? code + START_CODE_BYTES : size;
}

static size_t unit_end(const uint8_t *data, size_t size, size_t unit)
{
    size_t end = next_code(data, size, unit + 1);
    while (end > unit + 1 && data[end - 1] == 0)
        end--;
    return end;
}

bool annex_b_next(struct slice *rest, struct slice *out_unit)
{
    const uint8_t *data = rest->data;
    const size_t unit = next_unit(data, rest->size, 0);
    if (unit == rest->size)
        return false;
    const size_t end = unit_end(data, rest->size, unit);
    *out_unit = (struct slice){data + unit, end - unit};
    *rest = (struct slice){data + end, rest->size - end};
    return true;
}

static int role_of(bool h265, uint8_t header)
{
    const int type = h265 ? header >> 1 & 0x3f : header & 0x1f;
    if (h265)
        return type < H265_VPS ? SLICE : type <= H265_AUD ? VPS + type - H265_VPS : OTHER;
    return type <= H264_IDR ? SLICE : type >= H264_SPS && type <= H264_AUD ? SPS + type - H264_SPS : OTHER;
}

bool parameter_sets_read(struct parameter_sets *self, const uint8_t *data, size_t size)
{
    struct bytes found[PARAMETER_SET_TYPES] = {0};
    for (size_t unit = next_unit(data, size, 0); unit < size; unit = next_unit(data, size, unit)) {
        const int role = role_of(self->h265, data[unit]);
        if (role == SLICE)
            break;
        if (role <= PPS) {
            cli_must_status(bytes_append(&found[role], "\0\0\0\1", 1 + START_CODE_BYTES));
            cli_must_status(bytes_append(&found[role], data + unit, unit_end(data, size, unit) - unit));
        }
    }
    for (int role = VPS; role <= PPS; role++) {
        struct bytes *known = &self->units[role];
        if (found[role].size == 0)
            continue;
        if (role == SPS && (known->size != found[role].size || memcmp(known->data, found[role].data, known->size) != 0))
            self->changed = true;
        bytes_free(known);
        *known = found[role];
    }
    return (found[VPS].size > 0 || !self->h265) && found[SPS].size > 0 && found[PPS].size > 0;
}

struct buf *parameter_sets_insert(const struct parameter_sets *self, const uint8_t *data, size_t size)
{
    /* An access unit delimiter must stay first. */
    const size_t first = next_unit(data, size, 0);
    const size_t head = first < size && role_of(self->h265, data[first]) == DELIMITER ? unit_end(data, size, first) : 0;
    const struct bytes *units = self->units;
    struct buf *copy = cli_must(buf_create((uint32_t)(size + units[VPS].size + units[SPS].size + units[PPS].size)));
    uint8_t *at = mempcpy(copy->data, data, head);
    for (int role = VPS; role <= PPS; role++)
        if (units[role].size > 0)
            at = mempcpy(at, units[role].data, units[role].size);
    memcpy(at, data + head, size - head);
    return copy;
}

bool parameter_sets_include(const struct parameter_sets *self, const struct parameter_sets *others)
{
    for (int role = VPS; role <= PPS; role++) {
        const struct bytes *own = &self->units[role], *other = &others->units[role];
        if (other->size > 0 && (own->size == 0 || memmem(own->data, own->size, other->data, other->size) == NULL))
            return false;
    }
    return true;
}

void parameter_sets_deinit(struct parameter_sets *self)
{
    for (int role = VPS; role <= PPS; role++)
        bytes_free(&self->units[role]);
}

bool h264_is_idr(const uint8_t *data, size_t size)
{
    size_t unit = next_unit(data, size, 0);
    while (unit < size && role_of(false, data[unit]) != SLICE)
        unit = next_unit(data, size, unit);
    return unit < size && (data[unit] & 0x1f) == H264_IDR;
}

void h265_mark_splice(uint8_t *data, size_t size)
{
    for (size_t unit = next_unit(data, size, 0); unit < size; unit = next_unit(data, size, unit))
        if (data[unit] == H265_CRA << 1)
            data[unit] = H265_BLA_N_LP << 1;
}

bool jpeg_is_complete(const uint8_t *data, size_t size)
{
    /* Padding may follow the end marker, and a thumbnail has one of its own. */
    for (; size >= 2; size--)
        if (data[size - 2] == 0xff && (data[size - 1] == JPEG_END_OF_IMAGE || data[size - 1] == JPEG_START_OF_SCAN))
            return data[size - 1] == JPEG_END_OF_IMAGE;
    return false;
}
