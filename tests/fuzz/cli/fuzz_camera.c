/* What the camera bridge parses itself: addresses, the sections of its configuration, RTSP, RTP, NAL units and JPEG
 * markers. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/video/address.h"
#include "core/base/options/option.h"
#include "video/bitstream.h"
#include "video/files/name_time.h"
#include "video/rtsp/auth.h"
#include "video/rtsp/rtp.h"
#include "video/syntax/continuity.h"
#include "video/syntax/jpeg.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_address(const uint8_t *data, size_t size)
{
    struct bytes source = {0}, url = {0};
    enum source_kind kind;
    cli_must_status(bytes_printf(&source, "rtsp://"));
    cli_must_status(bytes_append(&source, data, size));
    if (camera_address_kind(cli_text(&source), &kind) == NULL) {
        if (camera_address_url(cli_text(&source), NULL, "p@/", &url) == NULL)
            ASSERT(strstr(cli_text(&url), ":p%40%2F@") != NULL);
        url.size = 0;
        if (camera_address_url(cli_text(&source), "user", NULL, &url) == NULL)
            ASSERT(strncmp(cli_text(&url), "rtsp://user:", 12) == 0);
    }
    bytes_free(&url);
    bytes_free(&source);
}

static void check_file_name(const uint8_t *data, size_t size)
{
    char *path = cli_must(strndup(size > 0 ? (const char *)data : "", size));
    struct name_time start;
    if (name_time_read(path, 0, &start))
        ASSERT(start.ns > 0 && start.ns < INT64_MAX / 2 && start.resolution_ns > 0);
    free(path);
}

static void check_frame(const uint8_t *data, size_t size, bool h265)
{
    static const uint8_t slice[] = {0, 0, 1, 0x25, 0x88}; /* in both codecs */
    struct parameter_sets sets = {.h265 = h265};
    const bool complete = parameter_sets_read(&sets, data, size);
    struct buf *copy = parameter_sets_insert(&sets, data, size),
               *key = parameter_sets_insert(&sets, slice, sizeof(slice));
    ASSERT(parameter_sets_read(&sets, key->data, key->size) == complete);
    h265_mark_splice(copy->data, copy->size);
    buf_unref(key);
    buf_unref(copy);
    parameter_sets_deinit(&sets);
}

/* Each NAL unit counts as a frame, with a time and an order from its last byte. */
static void check_continuity(const uint8_t *data, size_t size, bool h265)
{
    struct continuity continuity = {.is_h265 = h265};
    struct continuity_frame frame = {.data = {data, size}};
    (void)continuity_next(&continuity, &frame);
    for (struct slice rest = frame.data, unit; annex_b_next(&rest, &unit);) {
        const int last = ((const uint8_t *)unit.data)[unit.size - 1];
        frame.data = (struct slice){(const uint8_t *)unit.data - 3, unit.size + 3};
        frame.pts += frame.order = last - 16;
        frame.key = last % 8 == 1;
        const struct continuity_verdict verdict = continuity_next(&continuity, &frame);
        ASSERT(!frame.key || (verdict.key && !verdict.refreshing));
    }
    continuity_deinit(&continuity);
}

static void check_rtsp(const uint8_t *data, size_t size, enum rtp_codec codec)
{
    struct rtp_receiver receiver = {
        .payload_type = 96, .codec = codec, .reliable = size % 2 == 0, .encrypted = size % 5 == 0};
    struct rtsp_auth auth = {.user = "user", .password = "password"};
    struct rtsp_message message;
    for (size_t at = 0, used; (used = rtsp_message_parse(data + at, size - at, 100, &message)) > 0; at += used) {
        ASSERT(used <= size - at);
        if (message.kind == RTSP_PACKET)
            (void)rtp_push(&receiver, message.body.data, message.body.size, (int64_t)at * 1000000);
        for (struct rtp_packet packet; rtp_pop(&receiver, &packet);)
            buf_unref(packet.data);
        struct sdp_video video;
        if (sdp_find_video(message.body, &video))
            ASSERT(video.session.size + video.media.size <= message.body.size);
        (void)rtsp_auth_leads_with_basic(message.head);
        if (rtsp_auth_choose(&auth, message.head)) {
            struct bytes header = {0};
            rtsp_auth_append(&auth, "PLAY", "rtsp://camera/", &header);
            ASSERT(strcspn(cli_text(&header), "\r\n") == header.size - 2);
            ASSERT(!auth.shuns_basic || strncmp(cli_text(&header), "Authorization: Digest ", 22) == 0);
            bytes_free(&header);
        }
    }
    rtp_deinit(&receiver);
}

/* Returns the bytes of all pictures. */
static size_t scan_jpegs(const uint8_t *data, size_t size, size_t step)
{
    struct jpeg_scanner scanner = {0};
    size_t total = 0;
    for (size_t at = 0; at < size; at += step) {
        cli_must_status(bytes_append(&scanner.data, data + at, step < size - at ? step : size - at));
        for (struct slice picture; jpeg_scan(&scanner, &picture); total += picture.size)
            ASSERT(jpeg_is_complete(picture.data, picture.size));
    }
    bytes_free(&scanner.data);
    return total;
}

static bool check_section(void *settings, const char *name, char error[OPTION_ERROR_BYTES])
{
    (void)settings, (void)error;
    ASSERT(strpbrk(name, "]\n") == NULL && *name != ' ');
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct option_reader reader = {.table = &(const struct option_row){0}, .section = check_section};
    char error[OPTION_ERROR_BYTES];
    if (memchr(data, 0, size) == NULL)
        (void)option_read_ini(&reader, "fuzz.conf", (const char *)data, size, error);
    check_address(data, size);
    check_file_name(data, size);
    check_frame(data, size, false);
    check_frame(data, size, true);
    check_continuity(data, size, false);
    check_continuity(data, size, true);
    check_rtsp(data, size, RTP_H264);
    check_rtsp(data, size, RTP_H265);
    ASSERT(scan_jpegs(data, size, 1) == scan_jpegs(data, size, size));
    (void)h264_is_idr(data, size);
    (void)jpeg_is_complete(data, size);
    return 0;
}
