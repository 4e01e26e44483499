#include "cli/bridge/topic.h"

#include <openssl/sha.h>
#include <string.h>

#include "cli/common/cli.h"
#include "core/base/text.h"
#include "protocol/text/hex.h"

#define HASH_MARK    "%~" /* no escape produces it */
#define SHARED_START "$share/"

enum side { IN_TOPIC, IN_KEY };

static bool continues_character(uint8_t byte)
{
    return (byte & 0xc0) == 0x80;
}

/* These two take the position of a byte in valid UTF-8. */
static bool starts_control(const uint8_t *at)
{
    return at[0] < 0x20 || at[0] == 0x7f || (at[0] == 0xc2 && at[1] < 0xa0);
}

/* U+FDD0 to U+FDEF, and the last two code points of each plane. */
static bool starts_noncharacter(const uint8_t *at)
{
    if (at[0] == 0xef)
        return (at[1] == 0xb7 && at[2] >= 0x90 && at[2] <= 0xaf) || (at[1] == 0xbf && at[2] >= 0xbe);
    return at[0] >= 0xf0 && (at[1] & 0x0f) == 0x0f && at[2] == 0xbf && at[3] >= 0xbe;
}

bool topic_text_valid(const char *text, size_t size)
{
    bool valid = size <= UINT16_MAX && text_utf8_valid(text, size);
    for (size_t i = 0; valid && i < size; i++)
        valid = !starts_control((const uint8_t *)text + i) && !starts_noncharacter((const uint8_t *)text + i);
    return valid;
}

/* Appends the other side's spelling if this is one of the levels that a key cannot have. */
static bool translate_level(const char *level, size_t size, enum side side, struct bytes *out)
{
    static const char *const spellings[][2] = {{"", "%"}, {".", "%2E"}, {"..", "%2E%2E"}};
    for (size_t i = 0; i < sizeof(spellings) / sizeof(spellings[0]); i++) {
        if (strlen(spellings[i][side]) == size && memcmp(spellings[i][side], level, size) == 0) {
            cli_must_status(bytes_printf(out, "%s", spellings[i][side == IN_KEY ? IN_TOPIC : IN_KEY]));
            return true;
        }
    }
    return false;
}

/* Appends the other side's spelling of the character or escape at `at`, and returns its size. */
static size_t translate_character(const char *at, enum side side, struct bytes *out)
{
    if (side == IN_KEY && strncmp(at, "%25", 3) == 0) {
        cli_must_status(bytes_append(out, "%", 1));
        return 3;
    }
    size_t size = 1;
    while ((uint8_t)*at >= 0x80 && continues_character((uint8_t)at[size]))
        size++;
    const bool escaped = *at == '+' || *at == '#' || (side == IN_TOPIC && *at == '%') || !topic_text_valid(at, size);
    for (size_t i = 0; i < size; i++)
        cli_must_status(escaped ? bytes_printf(out, "%%%02X", (uint8_t)at[i]) : bytes_append(out, at + i, 1));
    return size;
}

static void translate(const char *at, enum side side, struct bytes *out)
{
    for (;; at++) {
        const char *end = strchrnul(at, '/');
        if (translate_level(at, (size_t)(end - at), side, out))
            at = end;
        while (at < end)
            at += translate_character(at, side, out);
        if (*at == '\0')
            return;
        cli_must_status(bytes_append(out, "/", 1));
    }
}

void topic_to_text(const char *topic, struct bytes *out)
{
    if (text_utf8_valid(topic, strlen(topic)))
        cli_must_status(bytes_printf(out, "%s", topic));
    else
        translate(topic, IN_TOPIC, out);
}

bool topic_to_key(const char *prefix, const char *topic, struct bytes *out)
{
    cli_must_status(bytes_printf(out, "%s", prefix));
    translate(topic, IN_TOPIC, out);
    if (out->size <= KEY_BYTES_MAX)
        return true;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char digits[TOPIC_HASH_DIGITS + 1];
    hex_write(cli_must(SHA256((const uint8_t *)topic, strlen(topic), hash)), sizeof(hash), digits);
    out->size = KEY_BYTES_MAX - strlen(HASH_MARK) - TOPIC_HASH_DIGITS;
    while (continues_character(out->data[out->size]))
        out->size--;
    cli_must_status(bytes_printf(out, "%s%s", HASH_MARK, digits));
    return false;
}

void topic_from_key(const char *rest, struct bytes *out)
{
    translate(rest, IN_KEY, out);
    if (out->size == 0) /* a topic cannot be one empty level */
        cli_must_status(bytes_printf(out, "%s", rest));
}

bool topic_filter_reaches(const char *filter, const char *start)
{
    if (strncmp(filter, SHARED_START, strlen(SHARED_START)) == 0) {
        filter = strchrnul(filter + strlen(SHARED_START), '/');
        filter += *filter == '/';
    }
    while (*start != '\0' && *filter != '#') {
        const size_t filter_size = strcspn(filter, "/"), start_size = strcspn(start, "/");
        if (filter[filter_size] == '\0' || (*filter != '+' && strncmp(filter, start, start_size + 1) != 0))
            return false;
        filter += filter_size + 1;
        start += start_size + 1;
    }
    return true;
}
