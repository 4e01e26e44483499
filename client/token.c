/* Cursors as users carry them: base64url (RFC 4648, section 5, without padding) of a version, a kind, the bytes, and a
 * CRC32C over all that. The checksum is against mistakes; whoever forges one reads what it may read anyway. */
#include <stdlib.h>
#include <string.h>

#include "client/client__.h"
#include "core/base/crc.h"
#include "core/base/panic.h"
#include "protocol/text/base64.h"

#define TOKEN_VERSION   1u
#define TOKEN_BYTES_MAX 4096u

void token__encode(enum token_kind kind, const void *bytes, size_t size, char *out)
{
    uint8_t raw[TOKEN_BYTES_MAX];
    ASSERT(2 + size + sizeof(uint32_t) <= sizeof(raw));
    raw[0] = TOKEN_VERSION;
    raw[1] = (uint8_t)kind;
    memcpy(raw + 2, bytes, size);
    const uint32_t crc = crc32c(raw, 2 + size);
    memcpy(raw + 2 + size, &crc, sizeof(crc));
    base64_encode(BASE64_URL, raw, 2 + size + sizeof(crc), out);
}

char *token__write(enum token_kind kind, const void *bytes, size_t size)
{
    char *text = malloc(TOKEN_TEXT_BYTES(size));
    if (text != NULL)
        token__encode(kind, bytes, size, text);
    return text;
}

bool token__read(enum token_kind kind, const char *text, void *bytes, size_t room, size_t *size)
{
    uint8_t raw[TOKEN_BYTES_MAX];
    size_t length = strlen(text), at = 0;
    if (length * 3 / 4 > sizeof(raw) || !base64_decode(BASE64_URL, text, length, raw, &at))
        return false;
    uint32_t crc;
    if (at < 2 + sizeof(crc) || raw[0] != TOKEN_VERSION || raw[1] != kind)
        return false;
    memcpy(&crc, raw + at - sizeof(crc), sizeof(crc));
    if (crc != crc32c(raw, at - sizeof(crc)) || at - 2 - sizeof(crc) > room)
        return false;
    *size = at - 2 - sizeof(crc);
    if (*size > 0)
        memcpy(bytes, raw + 2, *size);
    return true;
}
