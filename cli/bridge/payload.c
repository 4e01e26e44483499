#include "cli/bridge/payload.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/text.h"
#include "protocol/text/bom.h"
#include "protocol/text/json_scan.h"

#define JSON_BYTES_MAX   (16u << 20)
#define TYPE_BYTES_MAX   255u
#define SCALAR_BYTES_MAX 4096u
#define ESCAPE_BYTES     6u /* as in \u00e4 */

/* The object or array that the payload starts with; empty if there is none. */
static struct json_text outer_value(struct slice payload, struct json_text *rest)
{
    if (payload.size == 0 || payload.size > JSON_BYTES_MAX)
        return (struct json_text){0};
    const size_t mark = bom_size(payload.data, payload.size);
    *rest = (struct json_text){(const char *)payload.data + mark, payload.size - mark};
    const struct json_text value = json_scan_value(rest);
    return value.size > 0 && (*value.data == '{' || *value.data == '[') ? value : (struct json_text){0};
}

/* Where a tree would be too large, matching brackets suffice. */
static bool is_json(struct slice payload)
{
    struct json_text rest = {0};
    const struct json_text value = outer_value(payload, &rest);
    if (value.size == 0 || json_scan_token(&rest).size > 0 || rest.size > 0)
        return false;
    if (!json_scan_fits(value, JSON_SCAN_VALUES_MAX))
        return true;
    json_auto_t *document = json_loadb(value.data, value.size, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    return document != NULL;
}

static bool is_name(struct json_text token, const char *name, size_t size)
{
    if (token.size < 2 || token.size - 2 < size || token.size > size * ESCAPE_BYTES + 2 || *token.data != '"')
        return false;
    if (memchr(token.data, '\\', token.size) == NULL)
        return token.size == size + 2 && memcmp(token.data + 1, name, size) == 0;
    json_auto_t *text = json_loadb(token.data, token.size, JSON_DECODE_ANY, NULL);
    return text != NULL && json_string_length(text) == size && memcmp(json_string_value(text), name, size) == 0;
}

static struct json_text member(struct json_text rest, const char *name, size_t size)
{
    struct json_text found = {0}, previous = {0};
    for (struct json_text item; (item = json_scan_value(&rest)).size > 0; previous = item)
        if (*item.data == ':' && is_name(previous, name, size))
            found = json_scan_value(&rest);
    return found;
}

static struct json_text element(struct json_text rest, unsigned long index)
{
    struct json_text item;
    while ((item = json_scan_value(&rest)).size > 0 && index > 0)
        index -= *item.data == ',';
    return item;
}

static struct json_text child(struct json_text parent, const char *name, size_t size)
{
    const bool is_index = size > 0 && strspn(name, "0123456789") == size;
    if (*parent.data != '{' && !(*parent.data == '[' && is_index))
        return (struct json_text){0};
    const struct json_text inside = {parent.data + 1, parent.size - 2};
    return *parent.data == '{' ? member(inside, name, size) : element(inside, strtoul(name, NULL, 10));
}

static json_t *scalar(struct json_text text)
{
    json_auto_t *value =
        text.size <= SCALAR_BYTES_MAX ? json_loadb(text.data, text.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
    if (json_is_null(value))
        return NULL;
    return json_is_string(value) || json_is_number(value) ? json_incref(value) : json_false();
}

json_t *payload_field(struct slice payload, const char *path)
{
    struct json_text rest;
    for (struct json_text parent = outer_value(payload, &rest); parent.size > 0;) {
        /* The last name can itself contain dots. */
        const struct json_text value = child(parent, path, strlen(path));
        const char *dot = strchr(path, '.');
        if (value.size > 0 || dot == NULL)
            return value.size > 0 ? scalar(value) : NULL;
        parent = child(parent, path, (size_t)(dot - path));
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

const char *payload_type(struct slice payload, const char *declared)
{
    if (declared != NULL && is_media_type(declared))
        return declared;
    if (!is_text(payload))
        return "application/octet-stream";
    return is_json(payload) ? "application/json" : "text/plain";
}

void payload_crc(struct slice payload, char out[PAYLOAD_CRC_BYTES])
{
    (void)snprintf(out, PAYLOAD_CRC_BYTES, "%08x", crc32c(payload.data, payload.size));
}

static const char *crc_label(const json_t *version)
{
    return json_string_value(json_object_get(json_object_get(version, "labels"), "mqtt-crc"));
}

bool payload_crc_is_label(const char *crc, const json_t *version)
{
    const char *label = crc_label(version);
    return label != NULL && strcmp(label, crc) == 0;
}

bool payload_matches_label(struct slice payload, const json_t *version)
{
    if (crc_label(version) == NULL)
        return false;
    char crc[PAYLOAD_CRC_BYTES];
    payload_crc(payload, crc);
    return payload_crc_is_label(crc, version);
}
