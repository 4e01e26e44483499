#include "protocol/text/json_scan.h"

#include <string.h>

#include "protocol/text/json_parse.h"

#define TOKENS_PER_VALUE 5 /* at most, as in "name":{}, */

static bool opens(char c)
{
    return c == '{' || c == '[';
}

static bool closes(char c)
{
    return c == '}' || c == ']';
}

static bool is_punctuation(char c)
{
    return opens(c) || closes(c) || c == ':' || c == ',';
}

static size_t string_size(struct json_text text)
{
    const char *quote = memchr(text.data + 1, '"', text.size - 1);
    if (quote != NULL && quote[-1] != '\\')
        return (size_t)(quote + 1 - text.data);
    for (size_t at = 1; at < text.size; at += text.data[at] == '\\' ? 2 : 1)
        if (text.data[at] == '"')
            return at + 1;
    return 0;
}

static size_t word_size(struct json_text text)
{
    size_t size = 1;
    while (size < text.size && !json_is_space(text.data[size]) && !is_punctuation(text.data[size]) &&
           text.data[size] != '"')
        size++;
    return size;
}

struct json_text json_scan_token(struct json_text *rest)
{
    struct json_text text = *rest;
    for (; text.size > 0 && json_is_space(*text.data); text.size--)
        text.data++;
    if (text.size == 0)
        return *rest = text;
    const size_t size = is_punctuation(*text.data) ? 1 : *text.data == '"' ? string_size(text) : word_size(text);
    *rest = (struct json_text){text.data + size, text.size - size};
    return (struct json_text){text.data, size};
}

struct json_text json_scan_value(struct json_text *rest)
{
    const struct json_text first = json_scan_token(rest);
    if (first.size == 0 || !opens(*first.data))
        return first;
    for (size_t depth = 1; depth > 0;) {
        const struct json_text token = json_scan_token(rest);
        if (token.size == 0)
            return token;
        depth = depth + opens(*token.data) - closes(*token.data);
    }
    return (struct json_text){first.data, (size_t)(rest->data - first.data)};
}

bool json_scan_fits(struct json_text text, size_t values_max)
{
    size_t items = 0, names = 0;
    if (text.size <= values_max)
        return true;
    for (size_t tokens = 0; tokens <= values_max * TOKENS_PER_VALUE && items <= values_max + names; tokens++) {
        const struct json_text token = json_scan_token(&text);
        if (token.size == 0)
            return true;
        names += *token.data == ':';
        items += opens(*token.data) || !is_punctuation(*token.data);
    }
    return false;
}
