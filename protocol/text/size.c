#include "protocol/text/size.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define FRACTION_SCALE_MAX 1000000000u

static const char prefixes[] = "KMGTP";

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_word(const char *text, size_t length, const char *word)
{
    return length == strlen(word) && strncasecmp(text, word, length) == 0;
}

/* Returns 0 for an unknown unit. */
static uint64_t unit_bytes(const char *text, size_t length)
{
    if (length == 0 || is_word(text, length, "B"))
        return 1;
    const char *rest = text + 1;
    bool binary = length == 1 || is_word(rest, length - 1, "i") || is_word(rest, length - 1, "iB");
    if (!binary && !is_word(rest, length - 1, "B"))
        return 0;
    uint64_t bytes = 1;
    for (const char *prefix = prefixes; *prefix != '\0'; prefix++) {
        bytes *= binary ? 1024 : 1000;
        if (strncasecmp(text, prefix, 1) == 0)
            return bytes;
    }
    return 0;
}

bool size_parse(const char *text, size_t length, uint64_t *out)
{
    uint64_t whole = 0, fraction = 0, scale = 1;
    size_t at = 0;
    for (; at < length && is_digit(text[at]); at++)
        if (__builtin_mul_overflow(whole, 10u, &whole) ||
            __builtin_add_overflow(whole, (uint64_t)(text[at] - '0'), &whole))
            return false;
    if (at == 0)
        return false;
    if (at < length && text[at] == '.') {
        for (at++; at < length && is_digit(text[at]) && scale < FRACTION_SCALE_MAX; at++) {
            fraction = fraction * 10 + (uint64_t)(text[at] - '0');
            scale *= 10;
        }
        if (scale == 1)
            return false;
    }
    while (at + 1 < length && (text[at] == ' ' || text[at] == '\t'))
        at++;
    uint64_t unit = unit_bytes(text + at, length - at), size = 0;
    if (unit == 0 || (unit == 1 && scale > 1))
        return false;
    uint64_t part = (uint64_t)((unsigned __int128)fraction * unit / scale);
    if (__builtin_mul_overflow(whole, unit, &size) || __builtin_add_overflow(size, part, &size))
        return false;
    /* Zero often means "no limit", so rounding must not produce it. */
    if (size == 0 && fraction > 0)
        return false;
    *out = size;
    return true;
}

void size_format(uint64_t size, char out[SIZE_TEXT_BYTES])
{
    size_t steps = 0;
    for (; size != 0 && size % 1024 == 0 && steps < strlen(prefixes); steps++)
        size /= 1024;
    if (steps == 0)
        snprintf(out, SIZE_TEXT_BYTES, "%llu", (unsigned long long)size);
    else
        snprintf(out, SIZE_TEXT_BYTES, "%llu%ciB", (unsigned long long)size, prefixes[steps - 1]);
}
