/* The JSON grammar (RFC 8259), checked in one pass over the text and without allocating. Numbers and strings stay as
 * they are written, whereas Jansson would round them. Replicas apply merge patches with it, so the texts that it
 * accepts must never change. It does not check UTF-8.
 *
 * A function takes the position of a token, and returns the position after it, or NULL if it is malformed. The common
 * paths are inline, because a scan of a series has about 100 ns for each value. Pure functions. */
#ifndef PROTOCOL_JSON_PARSE_H
#define PROTOCOL_JSON_PARSE_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

#include "protocol/text/json_scan.h"

struct json_parser {
    const char *end;
    size_t depth_max; /* of objects and arrays */
    bool lenient;     /* also accepts +1, 01, .5 and 1. from devices, and NaN and Infinity from Python */
    /* After a failure: a static message, and the position that it concerns. */
    const char *why, *failed_at;
};

extern const char json_parse_too_deep[]; /* as `why` */

[[gnu::cold]] static inline const char *json_parse_fail(struct json_parser *self, const char *at, const char *why)
{
    self->why = why;
    self->failed_at = at;
    return nullptr;
}

static inline bool json_is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static inline bool json_is_space(char c)
{
    return c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t');
}

static inline const char *json_skip_space(const char *at, const char *end)
{
    while (at < end && json_is_space(*at))
        at++;
    return at;
}

/* --- Eight bytes at a time --- */

#define JSON__EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

static inline uint64_t json__load(const char *at)
{
    uint64_t word = 0;
    memcpy(&word, at, sizeof(word));
    return le64toh(word);
}

/* Sets the top bit of each byte that is at least `bound`, which is at most 128. */
static inline uint64_t json__mark_from(uint64_t word, uint8_t bound)
{
    return (((word & JSON__EACH_BYTE(0x7f)) + JSON__EACH_BYTE(0x80U - bound)) | word) & JSON__EACH_BYTE(0x80);
}

static inline size_t json__first_marked(uint64_t marks)
{
    return (size_t)__builtin_ctzll(marks) / 8;
}

/* Passes a lenient number without an exponent, a short one without a branch on its length. NULL: it may be anything
 * else. */
static inline const char *json__skip_plain_number(const char *at, const char *end)
{
    at += *at == '-';
    if (end - at < 8 || !json_is_digit(*at))
        return nullptr;
    uint64_t others = json__mark_from(json__load(at) ^ JSON__EACH_BYTE('0'), 10);
    if (others != 0)
        others &= others - (at[json__first_marked(others)] == '.');
    while (others == 0 && end - at >= 16) {
        at += 8;
        others = json__mark_from(json__load(at) ^ JSON__EACH_BYTE('0'), 10);
        if (others != 0 && at[json__first_marked(others)] == '.')
            return nullptr;
    }
    return others == 0 || (at[json__first_marked(others)] | 0x20) == 'e' ? nullptr : at + json__first_marked(others);
}

/* Stops at a quote, a backslash or a control character, or near the end. */
static inline const char *json__skip_plain_text(const char *at, const char *end)
{
    for (; end - at >= 8; at += 8) {
        const uint64_t word = json__load(at);
        /* Flipping bit 1 puts the quote right after the control characters. */
        const uint64_t plain =
            json__mark_from(word ^ JSON__EACH_BYTE(2), ' ' + 1) & json__mark_from(word ^ JSON__EACH_BYTE('\\'), 1);
        if (plain != JSON__EACH_BYTE(0x80))
            return at + json__first_marked(plain ^ JSON__EACH_BYTE(0x80));
    }
    return at;
}

/* --- Values --- */

/* A number, or a word such as null. */
const char *json_parse_literal(struct json_parser *self, const char *at);
/* An object or an array. `depth` counts those around it. */
const char *json_parse_container(struct json_parser *self, const char *at, size_t depth);
/* Continues a string in its middle. */
const char *json__parse_string_rest(struct json_parser *self, const char *at, bool *escaped);

/* Sets `*escaped` if the string has a backslash. */
static inline const char *json_parse_string(struct json_parser *self, const char *at, bool *escaped)
{
    at = json__skip_plain_text(at + 1, self->end);
    return at < self->end && *at == '"' ? at + 1 : json__parse_string_rest(self, at, escaped);
}

/* NOLINTNEXTLINE(misc-no-recursion): at most depth_max deep. */
[[gnu::always_inline]] static inline const char *json_parse_value(struct json_parser *self, const char *at,
                                                                  size_t depth)
{
    bool escaped = false;
    if (at == self->end)
        return json_parse_literal(self, at);
    if (*at == '"')
        return json_parse_string(self, at, &escaped);
    if (*at == '{' || *at == '[')
        return json_parse_container(self, at, depth);
    const char *after = self->lenient ? json__skip_plain_number(at, self->end) : nullptr;
    return after != nullptr ? after : json_parse_literal(self, at);
}

/* --- The members of an object, or the elements of an array ---
 *
 *     struct json_items items;
 *     for (bool more = json_items_first(parser, at, depth, &items); more; more = json_items_next(parser, &items))
 *         items.at = json_parse_value(parser, items.at, depth + 1);
 */

struct json_items {
    const char *at;        /* the item's value, which the caller passes; after the loop, the end of all, or NULL */
    struct json_text name; /* with its quotes; empty in an array */
    bool escaped;          /* the name has a backslash */
    char close;
};

[[gnu::always_inline]] static inline bool json__items_begin(struct json_parser *parser, const char *at,
                                                            struct json_items *self)
{
    const char *end = parser->end;
    self->at = at;
    if (self->close == ']')
        return true;
    bool escaped = false;
    self->at = at < end && *at == '"' ? json_parse_string(parser, at, &escaped)
                                      : json_parse_fail(parser, at, "expected a member's name");
    if (self->at == nullptr)
        return false;
    self->name = (struct json_text){at, (size_t)(self->at - at)};
    self->escaped = escaped;
    at = json_skip_space(self->at, end);
    self->at = at < end && *at == ':' ? json_skip_space(at + 1, end)
                                      : json_parse_fail(parser, at, "expected a colon after a member's name");
    return self->at != nullptr;
}

/* `at` is on the opening bracket. */
[[gnu::always_inline]] static inline bool json_items_first(struct json_parser *parser, const char *at, size_t depth,
                                                           struct json_items *self)
{
    *self = (struct json_items){.close = *at == '{' ? '}' : ']'};
    if (depth >= parser->depth_max) {
        self->at = json_parse_fail(parser, at, json_parse_too_deep);
        return false;
    }
    at = json_skip_space(at + 1, parser->end);
    if (at == parser->end || *at != self->close)
        return json__items_begin(parser, at, self);
    self->at = at + 1;
    return false;
}

[[gnu::always_inline]] static inline bool json_items_next(struct json_parser *parser, struct json_items *self)
{
    const char *end = parser->end;
    if (self->at == nullptr)
        return false;
    const char *at = json_skip_space(self->at, end);
    if (at < end && *at == ',')
        return json__items_begin(parser, json_skip_space(at + 1, end), self);
    self->at =
        at < end && *at == self->close
            ? at + 1
            : json_parse_fail(parser, at, self->close == '}' ? "expected a comma or }" : "expected a comma or ]");
    return false;
}

/* --- Names --- */

/* Both compare what a valid string means, in the order of UTF-8. `quoted` has its quotes; `plain` has no escapes. */
int json_string_compare(struct json_text quoted, struct json_text other_quoted);
bool json_string_equals(struct json_text quoted, struct json_text plain);
/* Writes at most `capacity` bytes of the text, without a NUL, and returns their number. */
size_t json_string_decode(struct json_text quoted, char *out, size_t capacity);

#endif
