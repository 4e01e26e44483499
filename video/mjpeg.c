#include "video/mjpeg.h"

#include <libavutil/avstring.h>
#include <libavutil/opt.h>

#define READ_BYTES     65536
#define PREAMBLE_BYTES 4096

static int read_more(struct input *input)
{
    struct bytes *data = &input->jpeg.data;
    cli_must_status(bytes_reserve(data, READ_BYTES));
    const int size = avio_read_partial(input->format->pb, data->data + data->size, READ_BYTES);
    data->size += (size_t)FFMAX(size, 0);
    return size == 0 ? AVERROR_EOF : size;
}

static int next_picture(struct input *input, struct slice *out)
{
    int code = 0;
    while (code >= 0 && !jpeg_scan(&input->jpeg, out)) {
        /* The framer refuses it. */
        *out = (struct slice){input->jpeg.data.data, input->jpeg.data.size};
        if (out->size > INPUT_FRAME_BYTES_MAX)
            return 0;
        code = read_more(input);
    }
    return FFMIN(code, 0);
}

/* Without the right content type, a stream has to show two pictures in a row. That rules out pages and snapshots. */
static int check_content(struct input *input)
{
    uint8_t *type = NULL;
    (void)av_opt_get(input->format->pb, "mime_type", AV_OPT_SEARCH_CHILDREN, &type);
    const bool multipart = type != NULL && av_stristart((const char *)type, "multipart/", NULL);
    av_free(type);
    if (multipart)
        return 0;
    const struct bytes *data = &input->jpeg.data;
    int code = 0;
    while (code >= 0 && data->size < PREAMBLE_BYTES)
        code = read_more(input);
    if (code >= 0 && memmem(data->data, PREAMBLE_BYTES, "\xff\xd8\xff", 3) == NULL)
        code = AVERROR_INVALIDDATA;
    for (int i = 0; i < 2 && code >= 0; i++)
        code = next_picture(input, &(struct slice){0});
    return code < 0 ? AVERROR_INVALIDDATA : 0;
}

int mjpeg_open(struct input *input, const char *url, AVDictionary **settings)
{
    AVFormatContext *format = input->format;
    AVStream *stream = cli_must(avformat_new_stream(format, NULL));
    stream->codecpar->codec_type = AVMEDIA_TYPE_VIDEO;
    stream->codecpar->codec_id = AV_CODEC_ID_MJPEG;
    (void)av_dict_set(settings, "strict_mime_boundary", NULL, 0); /* FFmpeg's multipart reader takes this one */
    int code = av_opt_set_dict(format, settings);
    if (code >= 0)
        code = avio_open2(&format->pb, url, AVIO_FLAG_READ, &format->interrupt_callback, settings);
    return code < 0 ? code : check_content(input);
}

int mjpeg_read(struct input *input, AVPacket *out)
{
    struct slice picture;
    int code = next_picture(input, &picture);
    if (code >= 0)
        code = av_new_packet(out, (int)picture.size);
    if (code >= 0)
        memcpy(out->data, picture.data, picture.size);
    input->lost |= input->jpeg.lost;
    input->jpeg.lost = false;
    return code;
}
