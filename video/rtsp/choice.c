#include "video/rtsp/choice.h"

#include "core/base/clock.h"
#include "video/camera.h"
#include "video/rtsp/source.h"

#define LOSSES_MIN          3  /* before the first key frame; fewer may be the network's */
#define FAILURES_MAX        2  /* then FFmpeg's client goes first */
#define FAILURES_MAX_PROVEN 10 /* a camera that has worked is more likely to be restarting */
#define REFUSALS_PER_TRY    10 /* some cameras lock an account after a few wrong passwords */

/* Without a queue, FFmpeg does not check the sequence numbers of packets over TCP. */
#define FFMPEG_DEFAULTS "rtsp_transport=tcp+udp_multicast,allowed_media_types=video,reorder_queue_size=2"

static enum input_result open_ffmpeg(struct input *input, const char *url, const char *reason)
{
    (void)av_dict_set(&input->settings, "tls_verify", NULL, 0); /* it is off, and this client lacks the option */
    input_extend_deadline(input);
    const enum input_result result = input_open_as(input, url, "rtsp", FFMPEG_DEFAULTS);
    if (result == INPUT_OK)
        LOG_WARN_ONCE(CAMERA_LOG, "%s: using FFmpeg's RTSP client, which detects losses less exactly: %s",
                      input->options->key != NULL ? input->options->key : "--probe", reason);
    else
        avformat_close_input(&input->format);
    return result;
}

static enum input_result open_for_option(struct input *input, const char *url, const char *option)
{
    if (input->verifies)
        return input_refuse(input,
                            "--input-options: %.100s cannot be combined with certificate verification; remove it, or "
                            "accept any certificate with tls_verify=0",
                            option);
    char reason[INPUT_ERROR_BYTES];
    (void)snprintf(reason, sizeof(reason), "--input-options has %.100s", option);
    return open_ffmpeg(input, url, reason);
}

static bool has_alternative(const struct input *input)
{
    return !input->choice->fixed && !input->choice->reveals_password && !input->unreachable && !*input->stopping;
}

/* Sluice's client has failed with `own`. Its error stands, unless it only says that the dialect is unknown. */
static enum input_result fall_back(struct input *input, const char *url, enum input_result own)
{
    char reason[INPUT_ERROR_BYTES];
    memcpy(reason, input->error, sizeof(reason));
    const bool frozen = input->frozen;
    rtsp_source_close(input);
    const enum input_result result = open_ffmpeg(input, url, reason);
    /* Other failures would cost a timeout or a failed login on each connection. */
    input->choice->prefers_ffmpeg = result == INPUT_OK && own != INPUT_UNSUPPORTED;
    if (result == INPUT_OK || (result == INPUT_REFUSED && own == INPUT_UNSUPPORTED))
        return result;
    memcpy(input->error, reason, sizeof(reason));
    input->frozen = frozen;
    return own;
}

static enum input_result open_either(struct input *input, const char *url)
{
    struct rtsp_choice *self = input->choice;
    const bool ffmpeg_first = self->prefers_ffmpeg;
    if (ffmpeg_first && open_ffmpeg(input, url, "Sluice's client got no key frame from this camera") == INPUT_OK)
        return INPUT_OK;
    input_extend_deadline(input);
    input->unauthorized = self->reveals_password = false;
    const enum input_result result = rtsp_source_open(input, url);
    self->prefers_ffmpeg &= input->unreachable;
    if (result == INPUT_UNSUPPORTED && self->reveals_password) {
        const size_t size = strlen(input->error);
        (void)snprintf(input->error + size, sizeof(input->error) - size,
                       "; FFmpeg's client was not tried, because it would send the password as Basic");
    }
    if (result == INPUT_OK || ffmpeg_first || !has_alternative(input) ||
        (result != INPUT_UNSUPPORTED && self->proven) ||
        (input->unauthorized && self->refusals++ % REFUSALS_PER_TRY != 0))
        return result;
    return fall_back(input, url, result);
}

enum input_result rtsp_choice_open(struct input *input, const char *url)
{
    const char *option = rtsp_source_unknown_option(input);
    input->choice->fixed = option != NULL || input->verifies;
    const enum input_result result = option != NULL ? open_for_option(input, url, option) : open_either(input, url);
    input->opened_ns = clock_monotonic_ns();
    return result == INPUT_UNSUPPORTED ? INPUT_UNAVAILABLE : result;
}

bool rtsp_choice_gives_up(const struct input *input)
{
    return !input->has_key_frame && input->losses >= LOSSES_MIN && !input->choice->proven && has_alternative(input) &&
           clock_monotonic_ns() - input->opened_ns > 2 * NS_PER_S * input->options->frozen_s;
}

void rtsp_choice_close(struct input *input)
{
    struct rtsp_choice *self = input->choice;
    const bool own = input->rtsp != NULL;
    if (own)
        self->prefers_udp = rtsp_source_is_silent_over_tcp(input);
    if (input->has_key_frame) {
        self->proven = own;
        self->failures = self->refusals = 0;
    } else if (!own) {
        self->prefers_ffmpeg = false;
    } else if (has_alternative(input) && !input->unauthorized) {
        /* A stream that is silent or breaks off may work next time, perhaps over UDP. */
        const bool misread = input->losses >= LOSSES_MIN || (input->frozen && rtsp_source_has_packets(input));
        const bool played = input->stream != NULL && codec_content_type(input->stream->codecpar->codec_id) != NULL;
        if (++self->failures >= (self->proven ? FAILURES_MAX_PROVEN
                                 : misread    ? 1
                                              : FAILURES_MAX) &&
            (self->proven || played))
            *self = (struct rtsp_choice){.prefers_ffmpeg = true, .prefers_udp = self->prefers_udp};
    }
    rtsp_source_close(input);
}
