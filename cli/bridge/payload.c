#include "cli/bridge/payload.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/text.h"
#include "protocol/bom.h"

#define JSON_BYTES_MAX (16u << 20)
#define TYPE_BYTES_MAX 255u

json_t *payload_parse(struct slice payload)
{
    const char *text = payload.data;
    if (payload.size == 0 || payload.size > JSON_BYTES_MAX)
        return NULL;
    const size_t size = payload.size - (text[payload.size - 1] == '\0'); /* firmware in C may send the terminator */
    json_error_t error = {0};
    json_t *document = bom_json_load(text, size, JSON_ALLOW_NUL, &error);
    /* An unsigned 64-bit device address must not hide the time beside it. */
    if (document == NULL && json_error_code(&error) == json_error_numeric_overflow)
        document = bom_json_load(text, size, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    return document;
}

static const json_t *child(const json_t *parent, const char *name, size_t size)
{
    if (json_is_array(parent) && size > 0 && strspn(name, "0123456789") == size)
        return json_array_get(parent, strtoul(name, NULL, 10));
    return json_object_getn(parent, name, size);
}

const json_t *payload_field(const json_t *document, const char *path)
{
    while (document != NULL) {
        /* The last name can itself contain dots. */
        const json_t *value = child(document, path, strlen(path));
        const char *dot = strchr(path, '.');
        if (value != NULL || dot == NULL)
            return json_is_null(value) ? NULL : value;
        document = child(document, path, (size_t)(dot - path));
        path = dot + 1;
    }
    return NULL;
}

static bool is_media_type(const char *text)
{
    size_t size = 0;
    while (text[size] >= ' ' && text[size] <= '~')
        size++;
    return text[size] == '\0' && size <= TYPE_BYTES_MAX && strchr(text, '/') != NULL;
}

static bool is_text(struct slice payload)
{
    const uint8_t *bytes = payload.data;
    for (size_t i = 0; i < payload.size; i++)
        if (iscntrl(bytes[i]) && !isspace(bytes[i]))
            return false;
    return text_utf8_valid(payload.data, payload.size);
}

const char *payload_type(struct slice payload, const json_t *document, const char *declared)
{
    if (declared != NULL && is_media_type(declared))
        return declared;
    if (!is_text(payload))
        return "application/octet-stream";
    return document != NULL ? "application/json" : "text/plain";
}

void payload_crc(struct slice payload, char out[PAYLOAD_CRC_BYTES])
{
    (void)snprintf(out, PAYLOAD_CRC_BYTES, "%08x", crc32c(payload.data, payload.size));
}

bool payload_matches_label(struct slice payload, const json_t *version)
{
    const char *label = json_string_value(json_object_get(json_object_get(version, "labels"), "mqtt-crc"));
    if (label == NULL)
        return false;
    char crc[PAYLOAD_CRC_BYTES];
    payload_crc(payload, crc);
    return strcmp(label, crc) == 0;
}
