#include "protocol/text/json_members.h"

#include <jansson.h>
#include <string.h>

#include "protocol/text/json_parse.h"

static bool starts_with(struct json_text token, char c)
{
    return token.size > 0 && token.data[0] == c;
}

static bool finish(struct json_members *self)
{
    self->complete = json_scan_token(&self->rest).size == 0 && self->rest.size == 0;
    return false;
}

bool json_members_next(struct json_members *self)
{
    const bool first = self->name.data == NULL;
    const struct json_text separator = json_scan_token(&self->rest);
    if (!first && starts_with(separator, '}'))
        return finish(self);
    if (!starts_with(separator, first ? '{' : ','))
        return false;
    self->name = json_scan_token(&self->rest);
    if (first && starts_with(self->name, '}'))
        return finish(self);
    if (!starts_with(self->name, '"') || !starts_with(json_scan_token(&self->rest), ':'))
        return false;
    self->value = json_scan_value(&self->rest);
    return self->value.size > 0;
}

static bool is_plain_string(struct json_text token)
{
    if (token.size < 2 || token.data[0] != '"' || token.data[token.size - 1] != '"')
        return false;
    for (size_t i = 1; i < token.size - 1; i++)
        if (token.data[i] < ' ' || token.data[i] > '~' || token.data[i] == '\\' || token.data[i] == '"')
            return false;
    return true;
}

/* Jansson refuses a number beyond the range of a double. */
static bool is_plain_number(struct json_text token)
{
    struct json_parser parser = {.end = token.data + token.size};
    return token.size <= 64 && json_parse_literal(&parser, token.data) == parser.end &&
           memchr(token.data, 'e', token.size) == NULL && memchr(token.data, 'E', token.size) == NULL &&
           json_is_digit(parser.end[-1]);
}

/* Most readings are of this form, which needs no tree. */
static bool is_flat(struct json_text text)
{
    struct json_members members = {.rest = text};
    if (!starts_with(text, '{'))
        return is_plain_number(text) || is_plain_string(text);
    while (json_members_next(&members))
        if (!is_plain_string(members.name) || !(is_plain_number(members.value) || is_plain_string(members.value)))
            return false;
    return members.complete;
}

bool json_text_is_valid(struct json_text text)
{
    /* Jansson ignores a zero byte after a number or a word. */
    if (text.size == 0 || !json_scan_fits(text, JSON_SCAN_VALUES_MAX) || memchr(text.data, 0, text.size) != NULL)
        return false;
    if (is_flat(text))
        return true;
    json_auto_t *tree =
        json_loadb(text.data, text.size, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
    return tree != NULL;
}

static struct json_text copy(const char *text, size_t size, char *storage)
{
    memcpy(storage, text, size);
    storage[size] = '\0';
    return (struct json_text){storage, size};
}

struct json_text json_text_decode(struct json_text token, char *storage)
{
    if (is_plain_string(token))
        return copy(token.data + 1, token.size - 2, storage);
    json_auto_t *string =
        starts_with(token, '"') ? json_loadb(token.data, token.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
    return string != NULL ? copy(json_string_value(string), json_string_length(string), storage)
                          : (struct json_text){0};
}
