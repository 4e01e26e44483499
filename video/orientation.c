#include "video/orientation.h"

#include "cli/common/cli.h"

#define ONE          (1 << 16) /* in a display matrix */
#define MATRIX_BYTES (9 * sizeof(int32_t))

/* The pixel (x, y) is shown at (ax + cy, bx + dy). */
static const struct matrix {
    int a, b, c, d;
} matrices[ORIENTATION_MAX + 1] = {{1, 0, 0, 1}, {1, 0, 0, 1},  {-1, 0, 0, 1},  {-1, 0, 0, -1}, {1, 0, 0, -1},
                                   {0, 1, 1, 0}, {0, 1, -1, 0}, {0, -1, -1, 0}, {0, -1, 1, 0}};

/* FFmpeg 7 keeps a stream's side data in its codec parameters. */
static const void *find_matrix(const AVStream *stream, size_t *size)
{
#if LIBAVFORMAT_VERSION_MAJOR < 61
    return av_stream_get_side_data(stream, AV_PKT_DATA_DISPLAYMATRIX, size);
#else
    const AVPacketSideData *side = av_packet_side_data_get(
        stream->codecpar->coded_side_data, stream->codecpar->nb_coded_side_data, AV_PKT_DATA_DISPLAYMATRIX);
    *size = side != NULL ? side->size : 0;
    return side != NULL ? side->data : NULL;
#endif
}

static void *add_matrix(AVStream *stream)
{
#if LIBAVFORMAT_VERSION_MAJOR < 61
    return cli_must(av_stream_new_side_data(stream, AV_PKT_DATA_DISPLAYMATRIX, MATRIX_BYTES));
#else
    const AVPacketSideData *side =
        cli_must(av_packet_side_data_new(&stream->codecpar->coded_side_data, &stream->codecpar->nb_coded_side_data,
                                         AV_PKT_DATA_DISPLAYMATRIX, MATRIX_BYTES, 0));
    return side->data;
#endif
}

int orientation_of_stream(const AVStream *stream)
{
    size_t size = 0;
    const int32_t *given = find_matrix(stream, &size);
    int nearest = 1;
    int64_t most = 0;
    for (int each = 1; given != NULL && size >= MATRIX_BYTES && each <= ORIENTATION_MAX; each++) {
        const struct matrix m = matrices[each];
        const int64_t product =
            (int64_t)given[0] * m.a + (int64_t)given[1] * m.b + (int64_t)given[3] * m.c + (int64_t)given[4] * m.d;
        nearest = product > most ? each : nearest;
        most = FFMAX(most, product);
    }
    return nearest;
}

/* Moves a coordinate with these factors back into the picture. */
static int shift(int by_x, int by_y, int width, int height)
{
    return by_x < 0 ? width : by_y < 0 ? height : 0;
}

void orientation_set(AVStream *stream, int orientation)
{
    if (orientation <= 1)
        return;
    const struct matrix m = matrices[orientation];
    const int width = FFMIN(stream->codecpar->width, INT16_MAX) * ONE,
              height = FFMIN(stream->codecpar->height, INT16_MAX) * ONE;
    const int32_t display[3][3] = {{m.a * ONE, m.b * ONE, 0},
                                   {m.c * ONE, m.d * ONE, 0},
                                   {shift(m.a, m.c, width, height), shift(m.b, m.d, width, height), 1 << 30}};
    memcpy(add_matrix(stream), display, MATRIX_BYTES);
}

bool orientation_swaps_sides(int orientation)
{
    return matrices[orientation].a == 0;
}

/* libavfilter would add dozens of libraries to the package for this loop. */
void orientation_apply(AVFrame **picture, int orientation)
{
    if (orientation <= 1)
        return;
    const struct matrix m = matrices[orientation];
    AVFrame *in = *picture, *out = cli_must(av_frame_alloc());
    out->format = in->format;
    out->width = m.a != 0 ? in->width : in->height;
    out->height = m.a != 0 ? in->height : in->width;
    if (av_frame_get_buffer(out, 0) < 0)
        cli_must(NULL);
    for (int plane = 0; plane < 3; plane++) {
        const int right = (in->width - 1) >> (plane > 0), bottom = (in->height - 1) >> (plane > 0);
        const int left = shift(m.a, m.c, right, bottom), top = shift(m.b, m.d, right, bottom);
        for (int y = 0; y <= bottom; y++)
            for (int x = 0; x <= right; x++)
                out->data[plane][(top + m.b * x + m.d * y) * out->linesize[plane] + left + m.a * x + m.c * y] =
                    in->data[plane][y * in->linesize[plane] + x];
    }
    av_frame_free(picture);
    *picture = out;
}

void orientation_tag_jpeg(struct buf **jpeg, int orientation)
{
    static const char head[] = "\xff\xd8\xff\xe1\0\x22"      /* the start of the image, and APP1 with its size */
                               "Exif\0\0MM\0*\0\0\0\x08\0\1" /* a big-endian TIFF directory of one entry */
                               "\1\x12\0\3\0\0\0\1\0";       /* Orientation, one 16-bit number */
    const uint8_t tail[7] = {(uint8_t)orientation};
    struct buf *in = *jpeg;
    if (orientation <= 1 || in->size < 2 || memcmp(in->data, head, 2) != 0)
        return;
    *jpeg = cli_must(buf_create((uint32_t)(sizeof(head) - 1 + sizeof(tail) + in->size - 2)));
    memcpy(mempcpy(mempcpy((*jpeg)->data, head, sizeof(head) - 1), tail, sizeof(tail)), in->data + 2, in->size - 2);
    buf_unref(in);
}
