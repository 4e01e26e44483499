#include "video/rtsp/source.h"

#include <libavutil/avstring.h>

#include "video/diagnosis.h"
#include "video/rtsp/rtp.h"
#include "video/rtsp/session.h"

#define IO_BUFFER_BYTES 4096
/* --frozen-after takes the place of the timeout. */
#define SETTINGS "rtsp_transport,timeout,user_agent,tls_verify,ca_file,cafile,verifyhost,cert_file,key_file"

struct rtsp_source {
    struct rtsp_session session;
    struct rtp_receiver receiver;
    AVIOContext *io;
    size_t described;   /* bytes of the description that FFmpeg has read */
    bool awaits_output; /* of the last packet */
};

static int read_description(void *arg, uint8_t *out, int capacity)
{
    struct rtsp_source *self = arg;
    const size_t size = FFMIN((size_t)capacity, self->session.description.size - self->described);
    memcpy(out, self->session.description.data + self->described, size);
    self->described += size;
    return size > 0 ? (int)size : AVERROR_EOF;
}

static int copy_packet(const void *data, size_t size, uint8_t *out, int capacity)
{
    if (size > (size_t)capacity)
        return AVERROR(EMSGSIZE);
    memcpy(out, data, size);
    return (int)size;
}

static int read_packet(void *arg, uint8_t *out, int capacity)
{
    struct rtsp_source *self = arg;
    struct input *input = self->session.connection.input;
    /* Each packet of H.264 or H.265 has an output, unless the depacketizer has discarded it. */
    input->lost |= self->awaits_output && !input->skipped;
    input->skipped = false;
    struct rtp_packet packet;
    while (!rtp_pop(&self->receiver, &packet)) {
        struct slice received;
        if (rtsp_session_read(&self->session, &received) != INPUT_OK) {
            if (self->receiver.count == 0)
                return AVERROR(EIO);
            self->receiver.flushing = true;
            continue;
        }
        if (rtp_is_rtcp(&self->receiver, received.data, received.size))
            return copy_packet(received.data, received.size, out, capacity);
        if (!rtp_push(&self->receiver, received.data, received.size, self->session.connection.arrival_ns) &&
            !self->receiver.started)
            diagnosis_set_cause("the camera's packets lack the payload type that it announced; restart the camera, or "
                                "choose another codec in its settings");
    }
    input->lost |= packet.after_loss;
    input->arrival_ns = packet.arrival_ns;
    self->awaits_output = self->receiver.codec != RTP_OTHER;
    const int size = copy_packet(packet.data->data, packet.data->size, out, capacity);
    buf_unref(packet.data);
    return size;
}

#if LIBAVFORMAT_VERSION_MAJOR < 61
static int write_report(void *arg, uint8_t *data, int size)
#else
static int write_report(void *arg, const uint8_t *data, int size)
#endif
{
    rtsp_send_udp(&((struct rtsp_source *)arg)->session.connection, 1, data, (size_t)size);
    return size;
}

static void free_io(struct rtsp_source *self)
{
    if (self->io != NULL)
        av_free(self->io->buffer);
    avio_context_free(&self->io);
}

/* With custom_io, FFmpeg's SDP demuxer reads the description, and from then on one packet in each read. */
static enum input_result open_depacketizer(struct rtsp_source *self, struct input *input)
{
    AVDictionary *settings = NULL;
    if (av_dict_parse_string(&settings, "sdp_flags=custom_io,reorder_queue_size=0", "=", ",", 0) < 0)
        cli_must(NULL);
    input_create_format(input);
    input->format->pb = self->io = cli_must(avio_alloc_context(cli_must(av_malloc(IO_BUFFER_BYTES)), IO_BUFFER_BYTES, 0,
                                                               self, read_description, NULL, NULL));
    const int code = avformat_open_input(&input->format, "", av_find_input_format("sdp"), &settings);
    av_dict_free(&settings);
    if (code < 0 || input->format->nb_streams != 1) {
        (void)input_refuse(input, "the camera does not describe its video as H.264, H.265 or MJPEG over RTP");
        return INPUT_UNSUPPORTED;
    }
    free_io(self);
    input->format->pb = self->io = cli_must(avio_alloc_context(cli_must(av_malloc(IO_BUFFER_BYTES)), IO_BUFFER_BYTES, 1,
                                                               self, read_packet, write_report, NULL));
    const enum AVCodecID codec = input->format->streams[0]->codecpar->codec_id;
    self->receiver.payload_type = self->session.payload_type;
    self->receiver.codec = codec == AV_CODEC_ID_H264 ? RTP_H264 : codec == AV_CODEC_ID_HEVC ? RTP_H265 : RTP_OTHER;
    self->receiver.encrypted = self->session.encrypted;
    self->receiver.reliable = !self->session.connection.uses_udp;
    return INPUT_OK;
}

const char *rtsp_source_unknown_option(const struct input *input)
{
    for (const AVDictionaryEntry *each = NULL; (each = av_dict_get(input->settings, "", each, AV_DICT_IGNORE_SUFFIX));)
        if (!av_match_name(each->key, SETTINGS) || (strcmp(each->key, "rtsp_transport") == 0 &&
                                                    strcmp(each->value, "tcp") != 0 && strcmp(each->value, "udp") != 0))
            return each->key;
    return NULL;
}

enum input_result rtsp_source_open(struct input *input, const char *url)
{
    struct rtsp_source *self = input->rtsp = cli_must(calloc(1, sizeof(*self)));
    self->session.connection.input = input;
    const enum input_result result = rtsp_session_open(&self->session, url);
    return result == INPUT_OK ? open_depacketizer(self, input) : result;
}

int rtsp_source_read(struct input *input, AVPacket *out)
{
    const int code = av_read_frame(input->format, out);
    input->rtsp->awaits_output = false;
    out->pts = input->rtsp->receiver.ticks; /* FFmpeg's own can jump after a timestamp of 0 */
    return code;
}

bool rtsp_source_has_packets(const struct input *input)
{
    return input->rtsp->session.has_packets;
}

bool rtsp_source_is_silent_over_tcp(const struct input *input)
{
    const struct rtsp_source *self = input->rtsp;
    return self->session.playing && !self->receiver.started && !self->session.connection.uses_udp;
}

void rtsp_source_close(struct input *input)
{
    struct rtsp_source *self = input->rtsp;
    if (self == NULL)
        return;
    avformat_close_input(&input->format);
    free_io(self);
    rtp_deinit(&self->receiver);
    rtsp_session_close(&self->session);
    free(self);
    input->rtsp = NULL;
}
