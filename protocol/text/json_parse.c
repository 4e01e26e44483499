#include "protocol/text/json_parse.h"

#include <ctype.h>

#include "protocol/text/hex.h"

const char json_parse_too_deep[] = "objects and arrays are nested too deeply";

/* --- Numbers and words --- */

static const char *skip_digits(const char *at, const char *end)
{
    while (at < end && json_is_digit(*at))
        at++;
    return at;
}

static const char *parse_digits(struct json_parser *self, const char *at)
{
    const char *after = skip_digits(at, self->end);
    return after > at ? after : json_parse_fail(self, at, "a number lacks a digit");
}

static const char *parse_exponent(struct json_parser *self, const char *at)
{
    if (at == nullptr || at == self->end || (*at != 'e' && *at != 'E'))
        return at;
    at++;
    return parse_digits(self, at + (at < self->end && (*at == '+' || *at == '-')));
}

static const char *parse_strict_number(struct json_parser *self, const char *at)
{
    at += *at == '-';
    at = at < self->end && *at == '0' ? at + 1 : parse_digits(self, at);
    if (at != nullptr && at < self->end && *at == '.')
        at = parse_digits(self, at + 1);
    return parse_exponent(self, at);
}

static const char *parse_word(struct json_parser *self, const char *at)
{
    static const char *const words[] = {"null", "true", "false", "NaN", "Infinity", "-Infinity"};
    const size_t count = self->lenient ? sizeof(words) / sizeof(words[0]) : 3;
    for (size_t i = 0; i < count; i++) {
        const size_t size = strlen(words[i]);
        if ((size_t)(self->end - at) >= size && memcmp(at, words[i], size) == 0)
            return at + size;
    }
    return json_parse_fail(self, at, "expected a value");
}

const char *json_parse_literal(struct json_parser *self, const char *at)
{
    const char *end = self->end;
    if (at == end)
        return parse_word(self, at);
    if (!self->lenient)
        return *at == '-' || json_is_digit(*at) ? parse_strict_number(self, at) : parse_word(self, at);
    const char *first = at + (*at == '-' || *at == '+'), *point = skip_digits(first, end);
    const char *last = point < end && *point == '.' ? skip_digits(point + 1, end) : point;
    return point > first || last - point > 1 ? parse_exponent(self, last) : parse_word(self, at);
}

/* --- Strings --- */

/* `at` is after the backslash. `*unit` gets a code unit of UTF-16. */
static const char *parse_escape(struct json_parser *self, const char *at, uint32_t *unit)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    const char *letter = at < self->end ? memchr(letters, *at, sizeof(letters) - 1) : nullptr;
    *unit = letter != nullptr ? (uint32_t)meanings[letter - letters] : 0;
    if (letter != nullptr)
        return at + 1;
    if (at == self->end || *at++ != 'u')
        return json_parse_fail(self, at, "a \\ starts an unknown escape sequence");
    for (int i = 0; i < 4; i++, at++) {
        if (at == self->end || !isxdigit((unsigned char)*at))
            return json_parse_fail(self, at, "\\u must be followed by four hexadecimal digits");
        *unit = *unit << 4 | (uint32_t)hex_digit((char)(*at | 0x20));
    }
    return at;
}

const char *json__parse_string_rest(struct json_parser *self, const char *at, bool *escaped)
{
    while (at != nullptr && at < self->end) {
        const unsigned char c = (unsigned char)*at++;
        if (c > '\\')
            continue;
        if (c == '"')
            return at;
        if (c < ' ')
            return json_parse_fail(self, at - 1, "a string holds a control character; write it as \\u00XX");
        if (c == '\\') {
            uint32_t unit = 0;
            *escaped = true;
            at = parse_escape(self, at, &unit);
        }
    }
    return at == nullptr ? nullptr : json_parse_fail(self, at, "a string does not end");
}

/* Reads a valid string as UTF-8. A surrogate without its partner is encoded like a character. */
struct decoder {
    struct json_parser parser;
    const char *at;
    uint32_t pending; /* the remaining bytes of an escaped character, the next one lowest */
};

static struct decoder decoder_of(struct json_text quoted)
{
    return (struct decoder){.parser = {.end = quoted.data + quoted.size - 1}, .at = quoted.data + 1};
}

static uint32_t take_escaped(struct decoder *self)
{
    uint32_t high = 0, low = 0;
    self->at = parse_escape(&self->parser, self->at + 1, &high);
    if (high >> 10 != 0x36 || self->at == nullptr || *self->at != '\\')
        return high;
    const char *after = parse_escape(&self->parser, self->at + 1, &low);
    if (low >> 10 != 0x37)
        return high;
    self->at = after;
    return 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff));
}

/* -1 at the end. */
static int next_byte(struct decoder *self)
{
    if (self->pending != 0) {
        const int byte = (int)(self->pending & 0xff);
        self->pending >>= 8;
        return byte;
    }
    if (self->at == nullptr || self->at == self->parser.end)
        return -1;
    if (*self->at != '\\')
        return (unsigned char)*self->at++;
    uint32_t code = take_escaped(self);
    const unsigned size = 1U + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    for (unsigned i = 1; i < size; i++, code >>= 6)
        self->pending = self->pending << 8 | 0x80 | (code & 0x3f);
    return (uint8_t)(size == 1 ? code : 0xf00U >> size | code);
}

int json_string_compare(struct json_text quoted, struct json_text other_quoted)
{
    const size_t size = quoted.size, other_size = other_quoted.size;
    if (memchr(quoted.data, '\\', size) == nullptr && memchr(other_quoted.data, '\\', other_size) == nullptr) {
        const int order = memcmp(quoted.data, other_quoted.data, (size < other_size ? size : other_size) - 1);
        return order != 0 ? order : (size > other_size) - (size < other_size);
    }
    struct decoder left = decoder_of(quoted), right = decoder_of(other_quoted);
    for (;;) {
        const int byte = next_byte(&left), other = next_byte(&right);
        if (byte != other || byte < 0)
            return byte - other;
    }
}

bool json_string_equals(struct json_text quoted, struct json_text plain)
{
    struct decoder decoder = decoder_of(quoted);
    for (size_t i = 0; i < plain.size; i++)
        if (next_byte(&decoder) != (unsigned char)plain.data[i])
            return false;
    return next_byte(&decoder) < 0;
}

size_t json_string_decode(struct json_text quoted, char *out, size_t capacity)
{
    struct decoder decoder = decoder_of(quoted);
    size_t size = 0;
    for (int byte = next_byte(&decoder); byte >= 0 && size < capacity; byte = next_byte(&decoder))
        out[size++] = (char)byte;
    return size;
}

/* --- Objects and arrays --- */

/* NOLINTNEXTLINE(misc-no-recursion): at most depth_max deep. */
const char *json_parse_container(struct json_parser *self, const char *at, size_t depth)
{
    struct json_items items;
    for (bool more = json_items_first(self, at, depth, &items); more; more = json_items_next(self, &items))
        items.at = json_parse_value(self, items.at, depth + 1);
    return items.at;
}
