#include "video/input.h"

#include <curl/curl.h>
#include <dlfcn.h>
#include <libavutil/avstring.h>
#include <libavutil/opt.h>
#include <pthread.h>

#include "cli/common/credential.h"
#include "core/base/clock.h"
#include "video/camera.h"
#include "video/mjpeg.h"
#include "video/rtsp/choice.h"
#include "video/rtsp/source.h"

#define DEVICE_LIBRARY "libavdevice.so." AV_STRINGIFY(LIBAVFORMAT_VERSION_MAJOR)
#define UNKNOWN_OPTION "--input-options: FFmpeg has no option %.100s for this source"
#define PASSWORD_BYTES 256

static _Thread_local struct input *current;

/* Whether FFmpeg's warning is about an RTP packet that holds nothing of the video's base layer. */
static bool is_about_foreign_packet(const char *format)
{
    static const char *const starts[] = {"Empty H.264 RTP",        "Undefined type",   "RTP H.264 NAL unit type",
                                         "Unsupported (HEVC) NAL", "Multi-layer HEVC", " is not implemented"};
    for (size_t i = 0; i < FF_ARRAY_ELEMS(starts); i++)
        if (av_strstart(format, starts[i], NULL))
            return true;
    return false;
}

static void on_log(void *context, int level, const char *format, va_list arguments)
{
    if (level > AV_LOG_WARNING)
        return;
    diagnosis_add_message(format, arguments);
    if (current == NULL || context != current->format)
        return;
    if (current->options->kind != SOURCE_RTSP) /* the Matroska reader reports a truncated file only here */
        current->lost |= strstr(format, "File ended prematurely") != NULL;
    else if (is_about_foreign_packet(format))
        current->skipped = true;
    else if (current->rtsp == NULL) /* FFmpeg's client hides the packets' numbers, so its warnings count as losses */
        current->lost |= !av_strstart(format, "CSeq ", NULL);
}

void input_setup(void)
{
    av_log_set_callback(on_log);
    (void)avformat_network_init();
    (void)curl_global_init(CURL_GLOBAL_DEFAULT);
}

enum input_result input_refuse(struct input *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(self->error, sizeof(self->error), format, arguments);
    va_end(arguments);
    return INPUT_REFUSED;
}

enum input_result input_explain(struct input *self, int code)
{
    const enum source_kind kind = self->options->kind;
    if (kind == SOURCE_FILE)
        return input_refuse(self, "cannot read the source as a video file: %s%s", av_err2str(code),
                            code == AVERROR(ENOENT) ? "; a camera's address begins with rtsp:// or http://" : "");
    self->unauthorized = code == AVERROR_HTTP_UNAUTHORIZED || code == AVERROR_HTTP_FORBIDDEN;
    if (self->unauthorized)
        return input_refuse(self, "the camera refused the user name or password%s",
                            self->rtsp == NULL ? "; if they are right, set its digest algorithm to MD5 alone" : "");
    if (code == AVERROR_HTTP_NOT_FOUND)
        return input_refuse(self, "the camera has no stream at this path (404); its manual lists the paths");
    if (self->frozen)
        (void)input_refuse(self, "the camera sent no frame for %u s", self->options->frozen_s);
    else if (self->stream != NULL)
        (void)input_refuse(self, "the stream broke off");
    else if (kind == SOURCE_HTTP && (code == AVERROR_INVALIDDATA || code == AVERROR_EOF))
        return input_refuse(self, "the address does not serve an MJPEG stream (multipart/x-mixed-replace)");
    else if (kind == SOURCE_DEVICE && (code == AVERROR(EINVAL) || code == AVERROR(ENOTTY)))
        return input_refuse(self, "the device is not a V4L2 camera that offers H.264 or MJPEG");
    else if (kind == SOURCE_HTTP && self->verifies && code == AVERROR(EIO))
        (void)input_refuse(self, "cannot connect to the camera: its certificate is not trusted, or its name is "
                                 "unknown; " INPUT_TRUST_ADVICE);
    else
        (void)input_refuse(self, "cannot connect to the camera: %s",
                           code == AVERROR(EIO) ? "unknown host name, or an I/O error" : av_err2str(code));
    return INPUT_UNAVAILABLE;
}

/* Returns NULL, or what is wrong. */
static const char *read_password(const char *path, char out[PASSWORD_BYTES])
{
    struct bytes password = {0};
    const char *why = credential_read_password(path, &password);
    if (why == NULL && snprintf(out, PASSWORD_BYTES, "%s", cli_text(&password)) >= PASSWORD_BYTES)
        why = "its first line is longer than 255 bytes";
    bytes_free(&password);
    return why;
}

enum input_result input_url(struct input *self, struct bytes *out)
{
    const struct camera_options *options = self->options;
    if (options->kind == SOURCE_FILE || options->kind == SOURCE_DEVICE) {
        cli_must_status(bytes_printf(out, "%s%s", options->kind == SOURCE_FILE ? "file:" : "", options->source));
        return INPUT_OK;
    }
    char password[PASSWORD_BYTES];
    const char *path = options->password_file, *why = path != NULL ? read_password(path, password) : NULL;
    if (why != NULL)
        return input_refuse(self, "cannot use the password file %.300s: %s", path, why);
    why = camera_address_url(options->source, options->username, path != NULL ? password : NULL, out);
    return why != NULL ? input_refuse(self, "%s", why) : INPUT_OK;
}

void input_extend_deadline(struct input *self)
{
    self->deadline_ns = clock_monotonic_ns() + self->options->frozen_s * NS_PER_S;
}

int input_is_interrupted(void *input)
{
    struct input *self = input;
    self->frozen = self->options->kind != SOURCE_FILE && clock_monotonic_ns() > self->deadline_ns;
    return self->frozen || (*self->stopping && !self->closing);
}

const char *input_setting(const struct input *self, const char *name, const char *otherwise)
{
    const AVDictionaryEntry *entry = av_dict_get(self->settings, name, NULL, 0);
    return entry != NULL ? entry->value : otherwise;
}

/* Runs before a connection is made, because a misspelled option may have been meant to protect the password. */
static enum input_result read_settings(struct input *self)
{
    if (av_dict_parse_string(&self->settings, self->options->input_options, "=", ",", 0) < 0)
        return input_refuse(self, "--input-options: expected NAME=VALUE, separated by commas");
    if (self->options->kind != SOURCE_RTSP && self->options->kind != SOURCE_HTTP)
        return INPUT_OK;
    const AVClass *all = avformat_get_class();
    bool names_trust = false;
    for (const AVDictionaryEntry *each = NULL; (each = av_dict_get(self->settings, "", each, AV_DICT_IGNORE_SUFFIX));) {
        if (av_opt_find(&all, each->key, NULL, 0, AV_OPT_SEARCH_CHILDREN | AV_OPT_SEARCH_FAKE_OBJ) == NULL)
            return input_refuse(self, UNKNOWN_OPTION, each->key);
        names_trust |= av_match_name(each->key, "ca_file,cafile,verifyhost") != 0;
    }
    const char *source = self->options->source;
    const bool secure = av_stristart(source, "rtsps:", NULL) || av_stristart(source, "https:", NULL);
    const char *verify = input_setting(self, "tls_verify", secure || names_trust ? "1" : "0");
    self->verifies = !av_match_name(verify, "0,false,no,off");
    if (self->verifies && av_dict_set(&self->settings, "tls_verify", "1", 0) < 0)
        cli_must(NULL);
    if (self->verifies && !secure)
        return input_refuse(self, "--input-options asks to verify a certificate, which needs rtsps:// or https://");
    return INPUT_OK;
}

void input_create_format(struct input *self)
{
    self->format = cli_must(avformat_alloc_context());
    self->format->interrupt_callback = (AVIOInterruptCB){input_is_interrupted, self};
    /* libavformat's own parsing loses the first frame's timestamp, and gives each frame the next one's RTCP time. */
    if (self->options->kind != SOURCE_FILE)
        self->format->flags |= AVFMT_FLAG_NOPARSE | AVFMT_FLAG_NOFILLIN;
    if (self->options->kind == SOURCE_DEVICE)
        self->format->flags |= AVFMT_FLAG_NONBLOCK; /* its blocking reads cannot be interrupted */
}

enum input_result input_open_as(struct input *self, const char *url, const char *demuxer, const char *defaults)
{
    AVDictionary *settings = NULL;
    if (av_dict_parse_string(&settings, defaults, "=", ",", 0) < 0 || av_dict_copy(&settings, self->settings, 0) < 0)
        cli_must(NULL);
    input_create_format(self);
    const int code = self->options->kind == SOURCE_HTTP
                         ? mjpeg_open(self, url, &settings)
                         : avformat_open_input(&self->format, url,
                                               demuxer != NULL ? av_find_input_format(demuxer) : NULL, &settings);
    const AVDictionaryEntry *unused = av_dict_get(settings, "", NULL, AV_DICT_IGNORE_SUFFIX);
    enum input_result result = code < 0 ? input_explain(self, code) : INPUT_OK;
    if (result == INPUT_OK && unused != NULL)
        result = input_refuse(self, UNKNOWN_OPTION, unused->key);
    av_dict_free(&settings);
    return result;
}

/* libavdevice depends on a desktop's worth of libraries, so only users of a device need to install it. */
static void load_devices(void)
{
    void *library = dlopen(DEVICE_LIBRARY, RTLD_NOW);
    void (*register_all)(void) = library != NULL ? (void (*)(void))dlsym(library, "avdevice_register_all") : NULL;
    if (register_all != NULL)
        register_all();
}

static enum input_result open_device(struct input *self, const char *path)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_devices);
    if (av_find_input_format("v4l2") == NULL)
        return input_refuse(self, "a V4L2 device needs " DEVICE_LIBRARY "; install the package ffmpeg");
    /* FFmpeg falls back to a raw format if the device lacks the one that was asked for. */
    if (input_open_as(self, path, "v4l2", "input_format=h264") == INPUT_OK &&
        codec_content_type(self->format->streams[0]->codecpar->codec_id) != NULL)
        return INPUT_OK;
    avformat_close_input(&self->format);
    return input_open_as(self, path, "v4l2", "input_format=mjpeg");
}

static enum input_result open_url(struct input *self, const char *url)
{
    switch (self->options->kind) {
    case SOURCE_RTSP:
        return rtsp_choice_open(self, url);
    case SOURCE_HTTP:
        return input_open_as(self, url, NULL, NULL);
    case SOURCE_DEVICE:
        return open_device(self, url);
    default: {
        const enum input_result result = input_open_as(self, url, NULL, NULL);
        const int code = result == INPUT_OK ? avformat_find_stream_info(self->format, NULL) : 0;
        return code < 0 ? input_explain(self, code) : result;
    }
    }
}

static enum input_result choose_stream(struct input *self)
{
    for (unsigned i = 0; i < self->format->nb_streams; i++) {
        AVStream *stream = self->format->streams[i];
        if (self->stream == NULL && stream->codecpar->codec_type == AVMEDIA_TYPE_VIDEO &&
            (stream->disposition & AV_DISPOSITION_ATTACHED_PIC) == 0)
            self->stream = stream;
        else
            stream->discard = AVDISCARD_ALL;
    }
    if (self->stream == NULL)
        return input_refuse(self, "the source has no video");
    const enum AVCodecID codec = self->stream->codecpar->codec_id;
    if (codec_content_type(codec) != NULL)
        return INPUT_OK;
    return input_refuse(self, "the codec is %s, but only H.264, H.265 and MJPEG can be stored; %s",
                        codec == AV_CODEC_ID_NONE ? "unknown" : avcodec_get_name(codec),
                        self->options->kind == SOURCE_FILE ? "convert it: ffmpeg -i FILE -c:v libx264 new.mp4"
                                                           : "change it in the camera's settings");
}

enum input_result input_open(struct input *self)
{
    struct bytes url = {0};
    input_extend_deadline(self);
    enum input_result result = input_url(self, &url);
    diagnosis_hide(cli_text(&url));
    if (result == INPUT_OK)
        result = read_settings(self);
    if (result == INPUT_OK)
        result = open_url(self, cli_text(&url));
    bytes_free(&url);
    return result == INPUT_OK ? choose_stream(self) : result;
}

static int read_packet(struct input *self, AVPacket *out)
{
    if (self->rtsp != NULL)
        return rtsp_source_read(self, out);
    const int code = self->options->kind == SOURCE_HTTP ? mjpeg_read(self, out) : av_read_frame(self->format, out);
    self->arrival_ns = (int64_t)clock_realtime_ns();
    return code;
}

enum input_result input_read(struct input *self, AVPacket *out)
{
    current = self;
    if (self->options->kind == SOURCE_RTSP && rtsp_choice_gives_up(self)) {
        self->frozen = true;
        (void)input_refuse(self, "data was lost in every key frame");
        return INPUT_UNAVAILABLE;
    }
    for (;;) {
        av_packet_unref(out);
        const int code = input_is_interrupted(self) ? AVERROR_EXIT : read_packet(self, out);
        if (code == AVERROR(EAGAIN))
            (void)nanosleep(&(struct timespec){.tv_nsec = 5 * NS_PER_MS}, NULL);
        else if (code < 0)
            return code == AVERROR_EOF && self->options->kind == SOURCE_FILE ? INPUT_END : input_explain(self, code);
        else if (out->stream_index == self->stream->index && (out->flags & AV_PKT_FLAG_CORRUPT) != 0)
            self->lost = true;
        else if (out->stream_index == self->stream->index && out->size > 0)
            return INPUT_OK;
    }
}

void input_close(struct input *self)
{
    /* Cameras allow few sessions, so the request that ends this one must not be interrupted. */
    self->closing = true;
    self->deadline_ns = clock_monotonic_ns() + NS_PER_S;
    if (self->options->kind == SOURCE_RTSP)
        rtsp_choice_close(self);
    avformat_close_input(&self->format);
    av_dict_free(&self->settings);
    bytes_free(&self->jpeg.data);
    current = NULL;
}
