#include "protocol/series/reading.h"

#include <ctype.h>
#include <endian.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS_MAX     400 /* the largest double has 309 */
#define EXPONENT_LIMIT 100000

/* Each scan function takes the position of a token, and returns the position after it, or NULL if it is malformed. */
struct parser {
    const char *end;
    const struct reading_path *path;
    struct reading_value *found;
    reading_visit visit;
    void *arg;
};

static inline bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static inline const char *skip_space(const char *at, const char *end)
{
    while (at < end && *at <= ' ' && (*at == ' ' || *at == '\n' || *at == '\r' || *at == '\t'))
        at++;
    return at;
}

/* --- Eight bytes at a time --- */

#define EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

static inline uint64_t load_word(const char *at)
{
    uint64_t word = 0;
    memcpy(&word, at, sizeof(word));
    return le64toh(word);
}

/* Sets the top bit of each byte that is at least `bound`, which is at most 128. */
static inline uint64_t mark_from(uint64_t word, uint8_t bound)
{
    return (((word & EACH_BYTE(0x7f)) + EACH_BYTE(0x80U - bound)) | word) & EACH_BYTE(0x80);
}

static inline size_t first_marked(uint64_t marks)
{
    return (size_t)__builtin_ctzll(marks) / 8;
}

/* Passes a number without an exponent, a short one without a branch on its length. NULL: it may be anything else. */
static inline const char *skip_plain_number(const char *at, const char *end)
{
    at += *at == '-';
    if (end - at < 8 || !is_digit(*at))
        return NULL;
    uint64_t others = mark_from(load_word(at) ^ EACH_BYTE('0'), 10);
    if (others != 0)
        others &= others - (at[first_marked(others)] == '.');
    while (others == 0 && end - at >= 16) {
        at += 8;
        others = mark_from(load_word(at) ^ EACH_BYTE('0'), 10);
        if (others != 0 && at[first_marked(others)] == '.')
            return NULL;
    }
    return others == 0 || (at[first_marked(others)] | 0x20) == 'e' ? NULL : at + first_marked(others);
}

/* Stops at a quote, a backslash or a control character, or near the end. */
static inline const char *skip_plain_text(const char *at, const char *end)
{
    for (; end - at >= 8; at += 8) {
        const uint64_t word = load_word(at);
        /* Flipping bit 1 puts the quote right after the control characters. */
        const uint64_t plain = mark_from(word ^ EACH_BYTE(2), ' ' + 1) & mark_from(word ^ EACH_BYTE('\\'), 1);
        if (plain != EACH_BYTE(0x80))
            return at + first_marked(plain ^ EACH_BYTE(0x80));
    }
    return at;
}

/* --- Numbers --- */

/* Gives strtod no decimal point, because a lambda in this process may have changed the locale. */
static double round_slowly(const char *at, const char *end, long exponent)
{
    char text[DIGITS_MAX + 32];
    size_t size = 0;
    if (end - at > DIGITS_MAX)
        return NAN;
    for (; at < end; at++)
        if (*at != '.')
            text[size++] = *at;
    text[size++] = 'e';
    text[size++] = exponent < 0 ? '-' : '+';
    for (long unit = 10L * EXPONENT_LIMIT; unit > 0; unit /= 10)
        if (labs(exponent) >= unit || unit == 1)
            text[size++] = (char)('0' + labs(exponent) / unit % 10);
    text[size] = '\0';
    return strtod(text, NULL);
}

static const char *scan_exponent(const char *at, const char *end, long *exponent)
{
    const bool negative = at < end && *at == '-';
    long value = 0;
    at += negative || (at < end && *at == '+');
    if (at == end || !is_digit(*at))
        return NULL;
    for (; at < end && is_digit(*at); at++)
        value = value < EXPONENT_LIMIT ? value * 10 + (*at - '0') : value;
    *exponent += negative ? -value : value;
    return at;
}

/* Also takes +1, 01, .5 and 1., as devices print them. */
static inline const char *scan_number(const char *at, const char *end, bool converts, struct reading_value *out)
{
    static const double powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,  1e10, 1e11,
                                    1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    const bool negative = *at == '-';
    const char *first = at + (negative || *at == '+');
    uint64_t digits = 0;
    long exponent = 0;
    for (at = first; at < end && is_digit(*at); at++)
        digits = digits * 10 + (uint64_t)(*at - '0');
    const char *point = at;
    if (at < end && *at == '.')
        for (at++; at < end && is_digit(*at); at++, exponent--)
            digits = digits * 10 + (uint64_t)(*at - '0');
    const char *last = at;
    const long count = point - first - exponent;
    if (count == 0)
        return NULL;
    if (at < end && (*at == 'e' || *at == 'E'))
        at = scan_exponent(at + 1, end, &exponent);
    if (!converts)
        return at;
    /* If both operands are exact, one operation rounds correctly (Clinger, 1990). */
    const double size = count > 19 || digits > UINT64_C(1) << 53 || labs(exponent) > 22
                            ? round_slowly(first, last, exponent)
                        : exponent < 0 ? (double)digits / powers[-exponent]
                                       : (double)digits * powers[exponent];
    out->number = negative ? -size : size;
    out->kind = !isfinite(size) ? READING_OTHER : at == point ? READING_INTEGER : READING_FLOAT;
    return at;
}

/* Python's encoder also writes the last three. */
static const char *scan_word(const char *at, const char *end)
{
    static const char *const words[] = {"null", "true", "false", "NaN", "Infinity", "-Infinity"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        const size_t size = strlen(words[i]);
        if ((size_t)(end - at) >= size && memcmp(at, words[i], size) == 0)
            return at + size;
    }
    return NULL;
}

/* --- Strings --- */

/* `at` is after the backslash. `*unit` gets a code unit of UTF-16. */
static const char *scan_escape(const char *at, const char *end, uint32_t *unit)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    const char *letter = at < end ? memchr(letters, *at, sizeof(letters) - 1) : NULL;
    *unit = letter != NULL ? (uint32_t)meanings[letter - letters] : 0;
    if (letter != NULL)
        return at + 1;
    if (end - at < 5 || *at != 'u')
        return NULL;
    for (int i = 1; i < 5; i++) {
        if (!isxdigit((unsigned char)at[i]))
            return NULL;
        *unit = *unit << 4 | (uint32_t)(is_digit(at[i]) ? at[i] - '0' : (at[i] | 0x20) - 'a' + 10);
    }
    return at + 5;
}

static inline const char *scan_string(const char *at, const char *end, bool *escaped)
{
    for (at = skip_plain_text(at + 1, end); at < end;) {
        uint32_t unit;
        const unsigned char c = (unsigned char)*at++;
        if (c > '\\')
            continue;
        if (c == '"' || c < ' ')
            return c == '"' ? at : NULL;
        if (c != '\\')
            continue;
        *escaped = true;
        at = scan_escape(at, end, &unit);
        if (at == NULL)
            break;
    }
    return NULL;
}

/* Takes one byte or escaped character of a valid string, and returns its size in UTF-8. */
static size_t unescape(const char **at, const char *end, uint8_t out[4])
{
    uint32_t code, low;
    out[0] = (uint8_t) * (*at)++;
    if (out[0] != '\\')
        return 1;
    *at = scan_escape(*at, end, &code);
    if (code >> 10 == 0x36 && *at != NULL && **at == '\\') {
        *at = scan_escape(*at + 1, end, &low);
        code = low >> 10 == 0x37 ? 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff)) : code;
    }
    const size_t size = 1U + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    for (size_t i = size - 1; i > 0; i--, code >>= 6)
        out[i] = (uint8_t)(0x80 | (code & 0x3f));
    out[0] = (uint8_t)(size == 1 ? code : 0xf00U >> size | code);
    return size;
}

static bool is_escaped_name(struct json_text quoted, struct json_text name)
{
    const char *at = quoted.data + 1, *end = quoted.data + quoted.size - 1;
    size_t done = 0;
    while (at != NULL && at < end) {
        uint8_t bytes[4];
        const size_t size = unescape(&at, end, bytes);
        if (size > name.size - done || memcmp(bytes, name.data + done, size) != 0)
            return false;
        done += size;
    }
    return done == name.size;
}

/* The names of a logger's columns tend to differ at their ends. */
static inline bool is_named(struct json_text quoted, bool escaped, struct json_text name)
{
    if (escaped)
        return is_escaped_name(quoted, name);
    return quoted.size - 2 == name.size && (name.size == 0 || (quoted.data[name.size] == name.data[name.size - 1] &&
                                                               memcmp(quoted.data + 1, name.data, name.size) == 0));
}

/* --- Values --- */

/* NOLINTBEGIN(misc-no-recursion): at most READING_DEPTH_MAX deep. */
static const char *scan_items(const struct parser *self, const char *at, size_t depth, bool on_path);

/* `on_path`: the first `depth` names of the path lead here. */
static inline __attribute__((always_inline)) const char *
scan_value(const struct parser *self, const char *at, size_t depth, bool on_path, struct reading_value *out)
{
    const bool wanted = on_path && depth == self->path->count;
    const char *after;
    bool escaped;
    if (at == self->end)
        return NULL;
    if (on_path)
        self->found->kind = READING_MISSING;
    out = wanted ? self->found : out;
    out->kind = READING_OTHER;
    if (*at == '{' || *at == '[') {
        out->kind = *at == '{' ? READING_OBJECT : READING_ARRAY;
        after = depth < READING_DEPTH_MAX ? scan_items(self, at, depth, on_path && !wanted) : NULL;
    } else if (*at == '"') {
        after = scan_string(at, self->end, &escaped);
    } else {
        const bool converts = wanted || (self->visit != NULL && depth == 1);
        after = converts ? NULL : skip_plain_number(at, self->end);
        after = after != NULL ? after : scan_number(at, self->end, converts, out);
        after = after != NULL ? after : scan_word(at, self->end);
    }
    if (after == NULL)
        return NULL;
    out->text = (struct json_text){at, (size_t)(after - at)};
    return skip_space(after, self->end);
}

/* Includes the colon. */
static inline const char *scan_name(const char *at, const char *end, struct json_text *name, bool *escaped)
{
    const char *after = at < end && *at == '"' ? scan_string(at, end, escaped) : NULL;
    if (after == NULL)
        return NULL;
    *name = (struct json_text){at, (size_t)(after - at)};
    after = skip_space(after, end);
    return after < end && *after == ':' ? skip_space(after + 1, end) : NULL;
}

static const char *scan_items(const struct parser *self, const char *at, size_t depth, bool on_path)
{
    const char *end = self->end;
    const bool object = *at == '{';
    const char close = object ? '}' : ']';
    at = skip_space(at + 1, end);
    if (at < end && *at == close)
        return at + 1;
    for (size_t index = 0;; index++) {
        struct json_text name = {0};
        struct reading_value value;
        bool escaped = false;
        at = object ? scan_name(at, end, &name, &escaped) : at;
        if (at == NULL)
            return NULL;
        const bool follows = on_path && (object ? is_named(name, escaped, self->path->names[depth])
                                                : index == self->path->indexes[depth]);
        at = scan_value(self, at, depth + 1, follows, &value);
        if (at == NULL || at == end || (self->visit != NULL && depth == 0 && !self->visit(self->arg, name, &value)))
            return NULL;
        if (*at != ',')
            return *at == close ? at + 1 : NULL;
        at = skip_space(at + 1, end);
    }
}
/* NOLINTEND(misc-no-recursion) */

static bool scan_text(const struct parser *self, struct json_text text)
{
    struct reading_value whole;
    const size_t mark = text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    return text.size > 0 && scan_value(self, skip_space(text.data + mark, self->end), 0, true, &whole) == self->end;
}

bool reading_find(struct json_text text, const struct reading_path *path, struct reading_value *out)
{
    return scan_text(&(struct parser){.end = text.data + text.size, .path = path, .found = out}, text);
}

bool reading_each(struct json_text text, reading_visit visit, void *arg, struct reading_value *out)
{
    static const struct reading_path root;
    return scan_text(&(struct parser){text.data + text.size, &root, out, visit, arg}, text);
}

/* --- Lists of records --- */

static const char *scan_record(const struct parser *self, const char *at, const struct reading_records *records)
{
    const char *end = self->end;
    struct json_text members[READING_RECORD_MEMBERS] = {0};
    if (at == end || *at != '{')
        return NULL;
    do {
        struct json_text name;
        struct reading_value value;
        bool escaped = false;
        at = scan_name(skip_space(at + 1, end), end, &name, &escaped);
        at = at != NULL ? scan_value(self, at, 2, false, &value) : NULL;
        if (at == NULL || at == end)
            return NULL;
        for (size_t i = 0; i < READING_RECORD_MEMBERS; i++)
            if (is_named(name, escaped, records->names[i]))
                members[i] = value.text;
    } while (*at == ',');
    return *at == '}' && records->visit(records->arg, members) ? skip_space(at + 1, end) : NULL;
}

bool reading_records(struct json_text text, const struct reading_records *records)
{
    const char *end = text.data + text.size, *at = skip_space(text.data, end);
    const struct parser parser = {.end = end};
    if (at == end || *at != '[')
        return false;
    at = skip_space(at + 1, end);
    if (at < end && *at != ']')
        while ((at = scan_record(&parser, at, records)) != NULL && at < end && *at == ',')
            at = skip_space(at + 1, end);
    return at != NULL && at < end && *at == ']' && skip_space(at + 1, end) == end;
}

/* --- Paths and types --- */

static size_t index_of(struct json_text name)
{
    size_t index = 0;
    for (size_t i = 0; i < name.size; i++) {
        if (!is_digit(name.data[i]) || index > READING_BYTES_MAX || (i > 0 && index == 0))
            return SIZE_MAX;
        index = index * 10 + (size_t)(name.data[i] - '0');
    }
    return name.size > 0 ? index : SIZE_MAX;
}

const char *reading_path_init(struct reading_path *self, const char *member)
{
    const bool pointer = member[0] == '/';
    char *out = self->text;
    if (strnlen(member, SLUICE_MEMBER_BYTES_MAX + 1) > SLUICE_MEMBER_BYTES_MAX)
        return "member must be at most 255 bytes long";
    for (self->count = 0; *member != '\0'; self->count++) {
        const char *name = out;
        if (self->count == READING_DEPTH_MAX)
            return "member must be at most 32 levels deep";
        for (member += pointer; *member != '\0' && !(pointer && *member == '/'); member++) {
            if (!pointer || *member != '~')
                *out++ = *member;
            else if (member[1] == '0' || member[1] == '1')
                *out++ = *++member == '0' ? '~' : '/';
            else
                return "member starts with a slash, so it is a JSON pointer, in which a tilde is written ~0";
        }
        self->names[self->count] = (struct json_text){name, (size_t)(out - name)};
        self->indexes[self->count] = index_of(self->names[self->count]);
    }
    return NULL;
}

static bool is_type(const char *type, size_t size, const char *name)
{
    return size == strlen(name) && strncasecmp(type, name, size) == 0;
}

bool reading_type_fits(const char *type, size_t size, bool defaults)
{
    static const char encoded[] = ";sluice-encoding=";
    size_t media = 0;
    while (media < size && type[media] != ';' && type[media] != ' ')
        media++;
    if (media < size && memmem(type, size, encoded, sizeof(encoded) - 1) != NULL)
        return false;
    if (is_type(type, media, "application/json") ||
        (media > 5 && (is_type(type, 5, "text/") || is_type(type + media - 5, 5, "+json"))))
        return true;
    return defaults && (media == 0 || is_type(type, media, "application/octet-stream") ||
                        is_type(type, media, "application/x-www-form-urlencoded"));
}
