#include "video/rtsp/message.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define HEAD_BYTES_MAX   16384
#define BODY_BYTES_MAX   65536
#define PACKET_PREFIX    4 /* "$", the channel and the size */
#define LOW_CHANNELS     32
#define PARAMETER_MAX    65535
#define PAYLOAD_TYPE_MAX 127

/* The line includes its end. */
static struct slice take_line(struct slice *lines)
{
    const char *start = lines->data, *end = memchr(start, '\n', lines->size);
    const size_t size = end != NULL ? (size_t)(end - start) + 1 : lines->size;
    *lines = (struct slice){start + size, lines->size - size};
    return (struct slice){start, size};
}

static struct slice trim(const char *text, size_t size)
{
    while (size > 0 && (unsigned char)text[size - 1] <= ' ')
        size--;
    for (; size > 0 && (unsigned char)*text <= ' '; size--)
        text++;
    return (struct slice){text, size};
}

static bool starts_with(struct slice line, const char *name)
{
    return line.size >= strlen(name) && strncasecmp(line.data, name, strlen(name)) == 0;
}

bool rtsp_next_value(struct slice *lines, const char *name, char out[RTSP_VALUE_BYTES])
{
    while (lines->size > 0) {
        const struct slice line = take_line(lines);
        if (!starts_with(line, name) || line.size >= RTSP_VALUE_BYTES)
            continue;
        const struct slice value = trim((const char *)line.data + strlen(name), line.size - strlen(name));
        *(char *)mempcpy(out, value.data, value.size) = '\0';
        out[strcspn(out, "\r")] = '\0';
        return true;
    }
    *out = '\0';
    return false;
}

bool rtsp_value(struct slice lines, const char *name, char out[RTSP_VALUE_BYTES])
{
    return rtsp_next_value(&lines, name, out);
}

int rtsp_parameter(const char *value, const char *name, int otherwise)
{
    const char *found = strcasestr(value, name);
    char *end = NULL;
    const long number = found != NULL ? strtol(found + strlen(name), &end, 10) : -1;
    return number >= 0 && number <= PARAMETER_MAX && end != found + strlen(name) ? (int)number : otherwise;
}

/* Returns 0 if it is incomplete, and 1 if it is not text. */
static size_t head_size(const uint8_t *data, size_t size)
{
    const bool responds = starts_with((struct slice){data, size}, "RTSP/"); /* its reason may be in any language */
    bool first = true;
    for (size_t i = 0, start = 0; i < size; i++) {
        if (i == HEAD_BYTES_MAX || (first && !responds && !isprint(data[i]) && !isspace(data[i])))
            return 1;
        if (data[i] != '\n')
            continue;
        if (first && memmem(data, i, "RTSP/", 5) == NULL)
            return 1;
        if (i - start <= 1)
            return i + 1;
        first = false;
        start = i + 1;
    }
    return 0;
}

size_t rtsp_message_parse(const uint8_t *data, size_t size, int channel, struct rtsp_message *out)
{
    *out = (struct rtsp_message){.kind = RTSP_JUNK};
    if (size <= PACKET_PREFIX)
        return 0;
    if (data[0] == '$' && (data[1] < LOW_CHANNELS || (unsigned)(data[1] - channel) < 2) &&
        data[PACKET_PREFIX] >> 6 == 2) {
        const size_t length = (size_t)data[2] << 8 | data[3];
        *out = (struct rtsp_message){RTSP_PACKET, data[1], .body = {data + PACKET_PREFIX, length}};
        return size >= PACKET_PREFIX + length ? PACKET_PREFIX + length : 0;
    }
    const struct slice head = {data, isupper(data[0]) ? head_size(data, size) : 1};
    if (head.size <= 1)
        return head.size;
    char value[RTSP_VALUE_BYTES];
    const size_t length = rtsp_value(head, "Content-Length:", value) ? strtoul(value, NULL, 10) : 0;
    if (length > BODY_BYTES_MAX)
        return 1;
    const bool responds = rtsp_value(head, "RTSP/", value);
    *out = (struct rtsp_message){
        responds ? RTSP_RESPONSE : RTSP_REQUEST, rtsp_parameter(value, " ", 0), head, {data + head.size, length}};
    return size >= head.size + length ? head.size + length : 0;
}

bool sdp_find_video(struct slice description, struct sdp_video *out)
{
    *out = (struct sdp_video){.session.data = description.data};
    struct slice other = {0}, *section = &out->session;
    while (description.size > 0) {
        const struct slice line = take_line(&description);
        if (starts_with(line, "m=")) {
            section = out->media.size == 0 && starts_with(line, "m=video") ? &out->media : &other;
            section->data = line.data;
        }
        section->size += line.size;
    }
    char value[RTSP_VALUE_BYTES];
    const char *profile = rtsp_value(out->media, "m=video", value) ? strstr(value, "RTP/") : NULL;
    out->payload_type = profile != NULL ? rtsp_parameter(profile, " ", -1) : -1;
    out->encrypted = rtsp_value(out->media, "a=crypto:", value);
    return out->payload_type >= 0 && out->payload_type <= PAYLOAD_TYPE_MAX;
}
