/* A point is MEASUREMENT[,TAG=VALUE...] FIELD=VALUE[,FIELD=VALUE...] [TIMESTAMP]. The reader takes these steps:
 *
 * 1. It decodes the measurement and the tags, sorts the tags, and writes the key.
 * 2. It decodes the fields, sorts them, and writes the JSON object.
 * 3. It scales the timestamp.
 *
 * Outside strings, a backslash escapes only a delimiter and never another backslash, as in InfluxDB 1 and 2. */
#include "gateway/text/influx/point.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "gateway/text/influx/split.h"
#include "gateway/text/number.h"
#include "gateway/text/parse.h"

#define PLAIN_FLOAT_BYTES_MAX 24U /* such digits need no range check, and are copied */

struct pair {
    struct slice name, value; /* in `names`, where a zero byte follows each */
    bool is_string;
};

struct reader {
    struct influx_point *point;
    const char *at, *end;
    char *out; /* the free part of `names` */
    bool no_memory;
};

enum { ENDS_NAME = 1, ENDS_PAIR = 2, QUOTE = 4, BACKSLASH = 8 };
static const uint8_t classes[256] = {
    ['='] = ENDS_NAME, [','] = ENDS_PAIR, [' '] = ENDS_PAIR, ['"'] = QUOTE, ['\\'] = BACKSLASH};

uint64_t influx_precision_ns(const char *name)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = {{"n", 1},          {"ns", 1},       {"u", 1000},          {"us", 1000},
                 {"ms", NS_PER_MS}, {"s", NS_PER_S}, {"m", 60 * NS_PER_S}, {"h", 3600 * NS_PER_S}};
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (strcmp(name, units[i].name) == 0)
            return units[i].ns;
    return 0;
}

/* --- Tokens --- */

static bool skip(struct reader *self, char c)
{
    const bool found = self->at < self->end && *self->at == c;
    self->at += found;
    return found;
}

static void skip_blanks(struct reader *self)
{
    while (self->at < self->end && influx_is_blank(*self->at))
        self->at++;
}

/* Decodes the text before the first unescaped byte of the classes `ends`. A backslash before one of `escapes` is
 * dropped. */
static struct slice take_text(struct reader *self, unsigned ends, unsigned escapes)
{
    char *const start = self->out, *out = start;
    const char *at = self->at;
    for (; at < self->end && (classes[(uint8_t)*at] & ends) == 0; at++) {
        at += *at == '\\' && at + 1 < self->end && (classes[(uint8_t)at[1]] & escapes) != 0;
        *out++ = *at;
    }
    *out = '\0';
    self->at = at;
    self->out = out + 1;
    return (struct slice){start, (size_t)(out - start)};
}

/* --- Tags and fields in order --- */

static size_t pair_count(const struct influx_point *self)
{
    return self->pairs.size / sizeof(struct pair);
}

static void add_pair(struct reader *self, const struct pair *pair)
{
    self->no_memory |= bytes_append(&self->point->pairs, pair, sizeof(*pair)) != SLUICE_OK;
}

static int compare_names(const struct pair *a, const struct pair *b)
{
    const int order = memcmp(a->name.data, b->name.data, a->name.size < b->name.size ? a->name.size : b->name.size);
    return order != 0 ? order : (a->name.size > b->name.size) - (a->name.size < b->name.size);
}

/* Pairs with one name stay in the order of the line. */
static int compare_pairs(const void *left, const void *right)
{
    const struct pair *a = left, *b = right;
    const int order = compare_names(a, b);
    return order != 0 ? order : (a->name.data > b->name.data) - (a->name.data < b->name.data);
}

static const struct pair *sorted_pairs(struct influx_point *self)
{
    struct pair *pairs = (void *)self->pairs.data;
    size_t sorted = 1;
    while (sorted < pair_count(self) && compare_names(&pairs[sorted - 1], &pairs[sorted]) < 0)
        sorted++;
    if (sorted < pair_count(self))
        qsort(pairs, pair_count(self), sizeof(*pairs), compare_pairs);
    return pairs;
}

/* --- The key ---
 *
 * Only a tag's segment has an equals sign, and only the database can have a slash. A key can therefore be read from
 * its end in just one way, and no two series share one. */

static bool is_control(const uint8_t *text, size_t size, size_t i)
{
    const bool c1_first = text[i] == 0xc2 && i + 1 < size && text[i + 1] < 0xa0;
    const bool c1_second = i > 0 && text[i - 1] == 0xc2 && text[i] < 0xa0;
    return text[i] < 0x20 || text[i] == 0x7f || c1_first || c1_second;
}

/* Percent-encodes what a segment cannot have, and the byte `also`. */
static void emit_encoded(struct emit *key, struct slice name, char also)
{
    static const char hex[] = "0123456789ABCDEF";
    const uint8_t *text = name.data;
    size_t start = 0;
    for (size_t i = 0; i < name.size; i++) {
        if (text[i] != '%' && text[i] != '/' && text[i] != (uint8_t)also && !is_control(text, name.size, i))
            continue;
        emit_bytes(key, text + start, i - start);
        emit_bytes(key, (const char[]){'%', hex[text[i] >> 4], hex[text[i] & 15]}, 3);
        start = i + 1;
    }
    emit_bytes(key, text + start, name.size - start);
}

/* InfluxDB accepts an equals sign without a backslash as the first byte only. */
static struct slice take_tag_value(struct reader *self)
{
    char *const start = self->out;
    if (skip(self, '='))
        *self->out++ = '=';
    (void)take_text(self, ENDS_NAME | ENDS_PAIR, ENDS_NAME | ENDS_PAIR);
    return (struct slice){start, (size_t)(self->out - 1 - start)};
}

static const char *read_tags(struct reader *self)
{
    self->point->pairs.size = 0;
    while (skip(self, ',')) {
        struct pair tag = {.name = take_text(self, ENDS_NAME | ENDS_PAIR, ENDS_NAME | ENDS_PAIR)};
        if (tag.name.size == 0)
            return "a tag has no name";
        if (skip(self, '='))
            tag.value = take_tag_value(self);
        if (skip(self, '='))
            return "an equals sign in a tag's value needs a backslash";
        if (tag.value.size == 0)
            return "a tag has no value";
        if (pair_count(self->point) == INFLUX_PAIRS_MAX)
            return "the point has more than the limit of 4096 tags";
        add_pair(self, &tag);
    }
    return NULL;
}

static const char *read_series(struct reader *self, const char *database)
{
    struct emit *key = &self->point->key;
    const struct slice measurement = take_text(self, ENDS_PAIR, ENDS_NAME | ENDS_PAIR | QUOTE);
    const char *why = measurement.size == 0 ? "the measurement is missing" : read_tags(self);
    if (why != NULL)
        return why;
    const bool dots = measurement.size <= 2 && strspn(measurement.data, ".") == measurement.size;
    emit_text(key, database);
    emit_char(key, '/');
    emit_encoded(key, measurement, dots ? '.' : '=');
    const struct pair *tags = sorted_pairs(self->point);
    for (size_t i = 0; i < pair_count(self->point); i++) {
        if (i > 0 && compare_names(&tags[i - 1], &tags[i]) == 0)
            return "a tag is given twice";
        emit_char(key, '/');
        emit_encoded(key, tags[i].name, '=');
        emit_char(key, '=');
        emit_encoded(key, tags[i].value, '/');
    }
    return key->out.size > KEY_BYTES_MAX
               ? "the database, measurement and tags make a key that is longer than the limit "
                 "of 1024 bytes; send fewer tags"
               : NULL;
}

/* --- The value --- */

static size_t count_digits(const char *text)
{
    size_t count = 0;
    while (text[count] >= '0' && text[count] <= '9')
        count++;
    return count;
}

static const char *emit_integer(struct emit *out, const char *text, size_t digits)
{
    const bool negative = text[0] == '-', is_signed = text[negative + digits] == 'i';
    uint64_t magnitude = 0;
    for (text += negative; digits > 1 && text[0] == '0'; digits--)
        text++;
    if (!parse_u64(text, digits, &magnitude) || (is_signed ? magnitude > (uint64_t)INT64_MAX + negative : negative))
        return is_signed ? "an integer field is outside the range of 64 bits with a sign"
                         : "an unsigned field is outside the range of 64 bits without a sign";
    emit_text(out, negative && magnitude > 0 ? "-" : "");
    emit_bytes(out, text, digits);
    return NULL;
}

/* A float keeps a decimal point or an exponent, so that a reader gives its member one type in all readings. */
static const char *emit_float(struct emit *out, const char *text, size_t size, bool is_json)
{
    char shortest[NUMBER_TEXT_BYTES];
    if (!is_json || size > PLAIN_FLOAT_BYTES_MAX) {
        const double number = strtod(text, NULL);
        if (!isfinite(number))
            return "a float field is outside the range of 64 bits";
        size = number_format(number, shortest);
        text = shortest;
    }
    emit_bytes(out, text, size);
    if (memchr(text, '.', size) == NULL && memchr(text, 'e', size) == NULL)
        emit_text(out, ".0");
    return NULL;
}

static const char *boolean_of(struct slice text)
{
    static const char *const words[] = {"t", "T", "true", "True", "TRUE", "f", "F", "false", "False", "FALSE"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        if (strlen(words[i]) == text.size && memcmp(words[i], text.data, text.size) == 0)
            return i < 5 ? "true" : "false";
    return NULL;
}

static const char *emit_value(struct emit *out, const struct pair *field)
{
    const char *const text = field->value.data, *const end = text + field->value.size;
    if (field->is_string) {
        emit_string(out, text, field->value.size);
        return NULL;
    }
    const char *const first = text + (text[0] == '-');
    const size_t whole = count_digits(first);
    const char *at = first + whole;
    if (whole > 0 && at + 1 == end && (*at == 'i' || *at == 'u'))
        return emit_integer(out, text, whole);
    const bool has_point = *at == '.';
    const size_t decimals = has_point ? count_digits(at + 1) : 0;
    at += has_point + decimals;
    const bool is_json = at == end && whole > 0 && (whole == 1 || *first != '0') && has_point == (decimals > 0);
    if (*at == 'e' || *at == 'E') {
        const char *exponent = at + 1 + (at[1] == '+' || at[1] == '-');
        at = count_digits(exponent) > 0 ? exponent + count_digits(exponent) : at;
    }
    if (at == end && whole + decimals > 0)
        return emit_float(out, text, field->value.size, is_json);
    const char *boolean = boolean_of(field->value);
    if (boolean == NULL)
        return "a field's value must be a finite number such as 1.5 or 7i, true, false, or text in double quotes";
    emit_text(out, boolean);
    return NULL;
}

static const char *read_field(struct reader *self, struct pair *field)
{
    field->name = take_text(self, ENDS_NAME | ENDS_PAIR, ENDS_NAME | ENDS_PAIR | QUOTE);
    if (!skip(self, '='))
        return "expected a field as NAME=VALUE; a space or a comma in a name or a tag needs a backslash";
    if (field->name.size == 0)
        return "a field has no name";
    if (strlen(field->name.data) != field->name.size)
        return "a field's name has a zero byte";
    field->is_string = skip(self, '"');
    field->value = field->is_string ? take_text(self, QUOTE, QUOTE | BACKSLASH) : take_text(self, ENDS_PAIR, 0);
    if (!field->is_string)
        return field->value.size == 0 ? "a field has no value" : NULL;
    if (!skip(self, '"'))
        return "a string has no closing quotation mark";
    return self->at == self->end || *self->at == ',' || *self->at == ' '
               ? NULL
               : "text follows a string; a quotation mark inside a string needs a backslash";
}

static const char *read_fields(struct reader *self)
{
    struct influx_point *point = self->point;
    const char *why = NULL;
    point->pairs.size = 0;
    do {
        struct pair field;
        why = pair_count(point) == INFLUX_PAIRS_MAX ? "the point has more than the limit of 4096 fields"
                                                    : read_field(self, &field);
        if (why != NULL)
            return why;
        add_pair(self, &field);
    } while (skip(self, ','));
    const struct pair *fields = sorted_pairs(point);
    size_t member_start = 0;
    for (size_t i = 0; why == NULL && i < pair_count(point); i++) {
        if (i > 0 && compare_names(&fields[i - 1], &fields[i]) == 0)
            point->value.out.size = member_start; /* the last value of a name counts, as in InfluxDB */
        member_start = point->value.out.size;
        emit_char(&point->value, member_start == 0 ? '{' : ',');
        emit_string(&point->value, fields[i].name.data, fields[i].name.size);
        emit_char(&point->value, ':');
        why = emit_value(&point->value, &fields[i]);
    }
    emit_char(&point->value, '}');
    return why;
}

/* --- The event time --- */

static const char *read_time(struct reader *self, uint64_t precision_ns)
{
    uint64_t units = 0, *time_ns = &self->point->time_ns;
    skip_blanks(self);
    if (self->at == self->end)
        return NULL;
    const bool negative = skip(self, '-');
    const struct slice text = take_text(self, 0, 0);
    if (text.size == 0 || count_digits(text.data) != text.size)
        return "expected a whole number as the timestamp, and nothing after it; commas separate fields";
    const size_t zeros = strspn(text.data, "0");
    if (negative || zeros == text.size)
        return "the timestamp must be later than 1970-01-01T00:00:00Z";
    if (!parse_u64((const char *)text.data + zeros, text.size - zeros, &units) ||
        __builtin_mul_overflow(units, precision_ns, time_ns) || *time_ns >= INT64_MAX)
        return "the timestamp is after the year 2262; check the request's precision";
    return NULL;
}

enum sluice_status influx_point_read(struct influx_point *self, struct slice text, const char *database,
                                     uint64_t precision_ns, const char **why)
{
    if (text.size == 0)
        return SLUICE_NOT_FOUND;
    struct reader reader = {.point = self, .at = text.data, .end = (const char *)text.data + text.size};
    skip_blanks(&reader);
    if (reader.at == reader.end || *reader.at == '#')
        return SLUICE_NOT_FOUND;
    while (influx_is_blank(reader.end[-1]))
        reader.end--;
    /* Each decoded text's zero byte takes the place of the delimiter before it. */
    if (bytes_reserve(&self->names, text.size + 1) != SLUICE_OK)
        return SLUICE_MEMORY;
    reader.out = (char *)self->names.data;
    self->key.out.size = self->value.out.size = 0;
    self->time_ns = 0;
    *why = text_utf8_valid(text.data, text.size) ? read_series(&reader, database) : "the line is not valid UTF-8";
    skip_blanks(&reader);
    if (*why == NULL)
        *why = reader.at == reader.end ? "the point has no fields" : read_fields(&reader);
    if (*why == NULL)
        *why = read_time(&reader, precision_ns);
    if (reader.no_memory || self->key.failed || self->value.failed)
        return SLUICE_MEMORY;
    return *why == NULL ? SLUICE_OK : SLUICE_INVALID;
}

void influx_point_deinit(struct influx_point *self)
{
    bytes_free(&self->names);
    bytes_free(&self->pairs);
    emit_free(&self->value);
    emit_free(&self->key);
}
