#include "protocol/series/reading.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/text/bom.h"
#include "protocol/text/json_parse.h"

#define DIGITS_MAX     400 /* the largest double has 309 */
#define EXPONENT_LIMIT 100000

const struct reading_path reading_root;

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

static long read_exponent(const char *at, const char *end)
{
    const bool negative = *at == '-';
    long value = 0;
    for (at += negative || *at == '+'; at < end; at++)
        value = value < EXPONENT_LIMIT ? value * 10 + (*at - '0') : value;
    return negative ? -value : value;
}

/* `out->text` is a valid number or word. */
static inline void convert(struct reading_value *out)
{
    static const double powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,  1e10, 1e11,
                                    1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    const char *at = out->text.data, *end = at + out->text.size;
    const bool negative = *at == '-';
    const char *first = at + (negative || *at == '+');
    uint64_t digits = 0;
    long exponent = 0;
    for (at = first; at < end && json_is_digit(*at); at++)
        digits = digits * 10 + (uint64_t)(*at - '0');
    const char *point = at;
    if (at < end && *at == '.')
        for (at++; at < end && json_is_digit(*at); at++, exponent--)
            digits = digits * 10 + (uint64_t)(*at - '0');
    const long count = point - first - exponent;
    if (count == 0)
        return;
    if (at < end)
        exponent += read_exponent(at + 1, end);
    /* If both operands are exact, one operation rounds correctly (Clinger, 1990). */
    const double size = count > 19 || digits > UINT64_C(1) << 53 || labs(exponent) > 22
                            ? round_slowly(first, at, exponent)
                        : exponent < 0 ? (double)digits / powers[-exponent]
                                       : (double)digits * powers[exponent];
    out->number = negative ? -size : size;
    out->kind = !isfinite(size) ? READING_OTHER : end == point ? READING_INTEGER : READING_FLOAT;
}

/* --- Values --- */

struct json_parser reading_parser(struct json_text text)
{
    return (struct json_parser){.end = text.data + text.size, .depth_max = READING_DEPTH_MAX, .lenient = true};
}

static const char *start_of(struct json_text text)
{
    const size_t mark = text.data[0] == '\xef' ? bom_size(text.data, text.size) : 0;
    return json_skip_space(text.data + mark, text.data + text.size);
}

static bool is_end(const struct json_parser *parser, const char *at)
{
    return at != NULL && json_skip_space(at, parser->end) == parser->end;
}

static bool is_container(const struct json_parser *parser, const char *at)
{
    return at < parser->end && (*at == '{' || *at == '[');
}

/* `at` and `after` enclose a valid value. */
static inline void describe(const char *at, const char *after, struct reading_value *out)
{
    out->text = (struct json_text){at, (size_t)(after - at)};
    out->kind = *at == '{' ? READING_OBJECT : *at == '[' ? READING_ARRAY : READING_OTHER;
    if (out->kind == READING_OTHER)
        convert(out);
}

/* The names of a logger's columns tend to differ at their ends. */
static inline bool is_named(const struct json_items *items, struct json_text name)
{
    const struct json_text quoted = items->name;
    if (items->escaped)
        return json_string_equals(quoted, name);
    return quoted.size - 2 == name.size && (name.size == 0 || (quoted.data[name.size] == name.data[name.size - 1] &&
                                                               memcmp(quoted.data + 1, name.data, name.size) == 0));
}

/* Passes the value to which the first `depth` names of the path lead. */
/* NOLINTNEXTLINE(misc-no-recursion): at most READING_DEPTH_MAX deep. */
static const char *follow(struct json_parser *parser, const char *at, const struct reading_path *path, size_t depth,
                          struct reading_value *out)
{
    out->kind = READING_MISSING;
    if (depth == path->count || !is_container(parser, at)) {
        const char *after = json_parse_value(parser, at, depth);
        if (after != NULL && depth == path->count)
            describe(at, after, out);
        return after;
    }
    struct json_items items;
    size_t index = 0;
    for (bool more = json_items_first(parser, at, depth, &items); more; more = json_items_next(parser, &items)) {
        const bool follows =
            items.close == '}' ? is_named(&items, path->names[depth]) : index++ == path->indexes[depth];
        items.at =
            follows ? follow(parser, items.at, path, depth + 1, out) : json_parse_value(parser, items.at, depth + 1);
    }
    return items.at;
}

bool reading_find(struct json_text text, const struct reading_path *path, struct reading_value *out)
{
    struct json_parser parser = reading_parser(text);
    return text.size > 0 && is_end(&parser, follow(&parser, start_of(text), path, 0, out));
}

bool reading_each(struct json_text text, reading_visit visit, void *arg, struct reading_value *out)
{
    struct json_parser parser = reading_parser(text);
    const char *start = text.size > 0 ? start_of(text) : NULL;
    if (start == NULL || !is_container(&parser, start))
        return reading_find(text, &reading_root, out);
    struct json_items items;
    for (bool more = json_items_first(&parser, start, 0, &items); more; more = json_items_next(&parser, &items)) {
        const char *at = items.at;
        struct reading_value value;
        items.at = json_parse_value(&parser, at, 1);
        if (items.at == NULL || items.at == parser.end)
            return false;
        describe(at, items.at, &value);
        if (!visit(arg, items.name, &value))
            return false;
    }
    if (items.at != NULL)
        describe(start, items.at, out);
    return is_end(&parser, items.at);
}

/* --- Lists of records --- */

static const char *visit_record(struct json_parser *parser, const char *at, const struct reading_records *records)
{
    struct json_text members[READING_RECORD_MEMBERS] = {0};
    struct json_items items;
    if (at == parser->end || *at != '{' || !json_items_first(parser, at, 1, &items))
        return NULL;
    do {
        const char *value = items.at;
        items.at = json_parse_value(parser, value, 2);
        if (items.at == NULL)
            return NULL;
        for (size_t i = 0; i < READING_RECORD_MEMBERS; i++)
            if (is_named(&items, records->names[i]))
                members[i] = (struct json_text){value, (size_t)(items.at - value)};
    } while (json_items_next(parser, &items));
    return items.at != NULL && records->visit(records->arg, members) ? items.at : NULL;
}

bool reading_records(struct json_text text, const struct reading_records *records)
{
    struct json_parser parser = reading_parser(text);
    struct json_items items;
    const char *at = json_skip_space(text.data, parser.end);
    if (at == parser.end || *at != '[')
        return false;
    for (bool more = json_items_first(&parser, at, 0, &items); more; more = json_items_next(&parser, &items))
        items.at = visit_record(&parser, items.at, records);
    return is_end(&parser, items.at);
}

/* --- Paths and types --- */

static size_t index_of(struct json_text name)
{
    size_t index = 0;
    for (size_t i = 0; i < name.size; i++) {
        if (!json_is_digit(name.data[i]) || index > READING_BYTES_MAX || (i > 0 && index == 0))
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
