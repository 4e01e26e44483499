#include "protocol/text/base64.h"

#include <openssl/evp.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* OpenSSL writes whole groups, and its sizes are of type int, so it gets one block at a time. */
constexpr size_t BLOCK_DIGITS = 4096;
constexpr size_t BLOCK_BYTES = BLOCK_DIGITS / 4 * 3;

/* The alphabets differ in their last two digits. */
static void replace_digits(char *text, const char *from, const char *to)
{
    for (text = strpbrk(text, from); text != nullptr; text = strpbrk(text + 1, from))
        *text = to[*text == from[1]];
}

size_t base64_encode(enum base64_form form, const void *data, size_t size, char *out)
{
    char block[BLOCK_DIGITS + 1];
    size_t length = 0;
    for (size_t at = 0; at < size; at += BLOCK_BYTES) {
        const size_t taken = MIN(size - at, BLOCK_BYTES);
        size_t count = (size_t)EVP_EncodeBlock((uint8_t *)block, (const uint8_t *)data + at, (int)taken);
        if (form == BASE64_URL) {
            replace_digits(block, "+/", "-_");
            count = howmany(4 * taken, 3);
        }
        memcpy(out + length, block, count);
        length += count;
    }
    out[length] = '\0';
    return length;
}

/* OpenSSL alone would also accept white space, padding anywhere, and several texts for one value. */
static bool decode_block(enum base64_form form, const char *digits, size_t count, uint8_t *out)
{
    char block[BLOCK_DIGITS + 4];
    uint8_t bytes[BLOCK_BYTES];
    memcpy(block, digits, count);
    memcpy(block + count, "AAA", 4);
    if (strspn(block, form == BASE64_URL ? ALPHANUMERIC "-_" : ALPHANUMERIC "+/") < count)
        return false;
    if (form == BASE64_URL)
        replace_digits(block, "-_", "+/");
    if (EVP_DecodeBlock(bytes, (const uint8_t *)block, (int)(4 * howmany(count, 4))) < 0)
        return false;
    const size_t size = count * 3 / 4;
    memcpy(out, bytes, size);
    return form == BASE64_LENIENT || count % 4 == 0 || bytes[size] == 0;
}

bool base64_decode(enum base64_form form, const char *text, size_t length, void *out, size_t *out_size)
{
    if (form == BASE64_URL ? length % 4 == 1 : length % 4 != 0)
        return false;
    if (form != BASE64_URL && length > 0 && text[length - 1] == '=')
        length -= text[length - 2] == '=' ? 2 : 1;
    for (size_t at = 0; at < length; at += BLOCK_DIGITS)
        if (!decode_block(form, text + at, MIN(length - at, BLOCK_DIGITS), (uint8_t *)out + at / 4 * 3))
            return false;
    *out_size = length * 3 / 4;
    return true;
}
