/* The values of options, and the environment. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "core/base/log/log.h"
#include "core/base/options/option__.h"
#include "core/base/panic.h"
#include "protocol/text/duration.h"
#include "protocol/text/size.h"

/* Settings point to these copies until the process exits. */
struct kept {
    struct kept *next;
    char text[];
};
static struct kept *kept;

static char *keep(const char *text, size_t length)
{
    struct kept *copy = malloc(sizeof(*copy) + length + 1);
    if (copy == NULL)
        PANIC("out of memory while reading the options");
    memcpy(copy->text, text, length);
    copy->text[length] = '\0';
    copy->next = kept;
    kept = copy;
    return copy->text;
}

static char *keep_trimmed(const char *text, size_t length)
{
    for (; length > 0 && isspace((unsigned char)*text); length--)
        text++;
    while (length > 0 && isspace((unsigned char)text[length - 1]))
        length--;
    return keep(text, length);
}

const struct option_row *option_find(const struct option_row *table, const char *name)
{
    for (const struct option_row *row = table; row->help != NULL; row++) {
        if (row->name != NULL && strcmp(row->name, name) == 0)
            return row;
        for (size_t i = 0; i < OPTION_ALIASES_MAX; i++)
            if (row->aliases[i] != NULL && strcmp(row->aliases[i], name) == 0)
                return row;
    }
    return NULL;
}

bool option_refuse(const char *expected, const char *text, char error[OPTION_ERROR_BYTES])
{
    snprintf(error, OPTION_ERROR_BYTES, "expected %.300s; got: %.400s", expected, text);
    return false;
}

bool option_parse_number(const char *text, uint64_t low, uint64_t high, uint64_t *out, char error[OPTION_ERROR_BYTES])
{
    char *end = NULL, expected[80];
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (isdigit((unsigned char)*text) && *end == '\0' && errno == 0 && value >= low && value <= high) {
        *out = value;
        return true;
    }
    snprintf(expected, sizeof(expected), "a number from %llu to %llu", (unsigned long long)low,
             (unsigned long long)high);
    return option_refuse(expected, text, error);
}

static bool parse_size(const char *text, uint64_t low, uint64_t high, uint64_t *out, char error[OPTION_ERROR_BYTES])
{
    char from[SIZE_TEXT_BYTES], to[SIZE_TEXT_BYTES], expected[160];
    if (size_parse(text, strlen(text), out) && *out >= low && *out <= high)
        return true;
    size_format(low, from);
    size_format(high, to);
    if (high == UINT64_MAX)
        snprintf(expected, sizeof(expected), SIZE_EXPECTED ", at least %s", from);
    else
        snprintf(expected, sizeof(expected), SIZE_EXPECTED ", from %s to %s", from, to);
    return option_refuse(expected, text, error);
}

bool option_parse_switch(const char *text, bool *out, char error[OPTION_ERROR_BYTES])
{
    static const char *const words[] = {"no", "yes", "false", "true", "off", "on", "0", "1"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        if (strcasecmp(text, words[i]) == 0) {
            *out = i % 2 == 1;
            return true;
        }
    return error != NULL && option_refuse("yes or no", text, error);
}

static bool append(struct option_list *list, const char *item, char error[OPTION_ERROR_BYTES])
{
    if (list->count == OPTION_LIST_MAX) {
        snprintf(error, OPTION_ERROR_BYTES, "more than the limit of %d values", OPTION_LIST_MAX);
        return false;
    }
    list->items[list->count++] = item;
    return true;
}

bool option_parse_list(struct option_list *list, const char *text, char error[OPTION_ERROR_BYTES])
{
    while (*text != '\0') {
        size_t length = strcspn(text, ",");
        const char *item = keep_trimmed(text, length);
        if (*item != '\0' && !append(list, item, error))
            return false;
        text += length + (text[length] == ',');
    }
    return true;
}

bool option_parse_log_level(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    (void)settings;
    int level = log_level_parse(text);
    if (level < 0)
        return option_refuse("debug, info, warn, error or none", text, error);
    log_set_level((enum log_level)level);
    return true;
}

bool option_parse_log_format(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    (void)settings;
    const bool json = strcasecmp(text, "json") == 0;
    if (!json && strcasecmp(text, "text") != 0)
        return option_refuse("text or json", text, error);
    log_set_json(json);
    return true;
}

bool option_parse_duration(const char *text, uint64_t unit_ns, uint64_t low, uint64_t high, uint64_t *out,
                           char error[OPTION_ERROR_BYTES])
{
    char unit[DURATION_TEXT_BYTES], expected[160];
    if (duration_parse_count(text, unit_ns, out) && *out >= low && *out <= high)
        return true;
    duration_format(unit_ns, unit);
    snprintf(expected, sizeof(expected), "a duration such as 10s or, in whole units of %s, a number from %llu to %llu",
             unit, (unsigned long long)low, (unsigned long long)high);
    return option_refuse(expected, text, error);
}

static bool set_integer(const struct option_row *row, void *member, const char *text, char error[OPTION_ERROR_BYTES])
{
    uint64_t value = 0;
    if (row->unit_ns != 0
            ? !option_parse_duration(text, row->unit_ns, row->low, row->high, &value, error)
            : !(row->kind == OPTION_SIZE ? parse_size : option_parse_number)(text, row->low, row->high, &value, error))
        return false;
    ASSERT(row->width == sizeof(uint32_t) || row->width == sizeof(uint64_t));
    if (row->width == sizeof(uint32_t))
        *(uint32_t *)member = value < UINT32_MAX ? (uint32_t)value : UINT32_MAX;
    else
        *(uint64_t *)member = value;
    return true;
}

static bool set_value(const struct option_row *row, void *settings, const char *given, char error[OPTION_ERROR_BYTES])
{
    void *member = (char *)settings + row->offset;
    bool verbatim = row->kind == OPTION_TEXT || row->kind == OPTION_PATH || row->kind == OPTION_LIST;
    const char *text = (verbatim ? keep : keep_trimmed)(given, strlen(given));
    if (row->parse != NULL)
        return row->parse(settings, text, error);
    switch (row->kind) {
    case OPTION_SWITCH:
        return option_parse_switch(text, member, error);
    case OPTION_NUMBER:
    case OPTION_SIZE:
        return set_integer(row, member, text, error);
    case OPTION_TEXT:
    case OPTION_PATH:
        *(const char **)member = text;
        return true;
    case OPTION_LIST:
        return append(member, text, error);
    default:
        PANIC("an option has no parser");
    }
}

bool option_set(const struct option_row *row, void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    char why[OPTION_ERROR_BYTES];
    if (set_value(row, settings, text, why))
        return true;
    snprintf(error, OPTION_ERROR_BYTES, "%s: %.900s", row->name, why);
    return false;
}

bool option__apply(const struct option_reader *self, const struct option_row *row, const char *text,
                   char error[OPTION_ERROR_BYTES])
{
    return (self->set != NULL ? self->set : option_set)(row, self->settings, text, error);
}

void option__variable(const struct option_row *row, const char *prefix, const char *name, char out[OPTION_NAME_BYTES])
{
    int length = snprintf(out, OPTION_NAME_BYTES, "%s%s", prefix, row->variable != NULL ? row->variable : name);
    ASSERT(length < OPTION_NAME_BYTES);
    for (char *at = out; *at != '\0'; at++)
        *at = (char)(*at == '-' ? '_' : toupper((unsigned char)*at));
}

static bool read_variable(const struct option_reader *self, const struct option_row *row, const char *name,
                          char error[OPTION_ERROR_BYTES])
{
    char variable[OPTION_NAME_BYTES], why[OPTION_ERROR_BYTES];
    option__variable(row, self->variable_prefix, name, variable);
    const char *text = getenv(variable);
    if (text == NULL || *text == '\0')
        return true;
    bool ignored = false;
    if (row->kind == OPTION_SWITCH && self->any_word_is_yes && !option_parse_switch(text, &ignored, NULL)) {
        LOG_WARN("config", "%s=%s is taken as yes", variable, text);
        text = "yes";
    }
    void *member = (char *)self->settings + row->offset;
    if (row->repeatable)
        memset(member, 0, row->width);
    if (row->kind == OPTION_LIST ? option_parse_list(member, text, why) : option__apply(self, row, text, why))
        return true;
    snprintf(error, OPTION_ERROR_BYTES, "%s: %.900s", variable, why);
    return false;
}

bool option_read_environment(const struct option_reader *self, char error[OPTION_ERROR_BYTES])
{
    for (const struct option_row *row = self->table; row->help != NULL; row++) {
        /* The main name comes last, so that it overrides its aliases. */
        for (size_t i = 0; i <= OPTION_ALIASES_MAX; i++) {
            const char *name = i < OPTION_ALIASES_MAX ? row->aliases[i] : row->name;
            if (name != NULL && !read_variable(self, row, name, error))
                return false;
        }
    }
    return true;
}
