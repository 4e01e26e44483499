#include "protocol/lambda/options/lambda_options.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/map/map.h"
#include "protocol/stored_type.h"

#define ROW(member, name, flag, kind, ...)                                                                             \
    {#name, flag, LAMBDA_OPTION_##kind, __VA_ARGS__, offsetof(struct lambda_options, member)},
#define OPTION_ROW(name, ...) ROW(name, name, __VA_ARGS__)
#define LIMIT_ROW(name, ...)  ROW(limits.name, name, __VA_ARGS__)

const struct lambda_option lambda_option_table[LAMBDA_OPTION_COUNT] = {
    LAMBDA_OPTIONS(OPTION_ROW, LIMIT_ROW, OPTION_ROW)};

static const char *member_of(const struct lambda_options *self, const struct lambda_option *option)
{
    return (const char *)self + option->offset;
}

/* For a text, whether it is set. */
static uint32_t value_of(const struct lambda_options *self, const struct lambda_option *option)
{
    uint32_t value;
    if (option->kind == LAMBDA_OPTION_SELECTOR || option->kind == LAMBDA_OPTION_FILTER ||
        option->kind == LAMBDA_OPTION_PREFIXES)
        return *member_of(self, option) != '\0';
    memcpy(&value, member_of(self, option), sizeof(value));
    return value;
}

/* The text of a choice's value, which is not terminated. */
static const char *choice(const struct lambda_option *option, uint32_t value, size_t *size)
{
    const char *text = option->argument;
    for (; value > 0; value--)
        text += strcspn(text, "|") + 1;
    *size = strcspn(text, "|");
    return text;
}

const struct lambda_option *lambda_option_find(const char *name)
{
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++)
        if (strcmp(lambda_option_table[i].name, name) == 0)
            return &lambda_option_table[i];
    return NULL;
}

static bool read_choice(const struct lambda_option *option, const json_t *json, uint32_t *out)
{
    for (*out = 0; json_is_string(json) && *out <= option->max; (*out)++) {
        size_t size;
        const char *text = choice(option, *out, &size);
        if (json_string_length(json) == size && memcmp(json_string_value(json), text, size) == 0)
            return true;
    }
    return false;
}

static bool read_value(const struct lambda_option *option, const json_t *json, uint32_t *out)
{
    if (option->kind == LAMBDA_OPTION_FLAG) {
        *out = json_is_true(json);
        return json_is_boolean(json);
    }
    if (option->kind == LAMBDA_OPTION_NUMBER) {
        *out = (uint32_t)json_integer_value(json);
        return json_is_integer(json) && json_integer_value(json) >= 0 && json_integer_value(json) <= option->max;
    }
    if (option->kind == LAMBDA_OPTION_CHOICE)
        return read_choice(option, json, out);
    *out = 0;
    for (size_t i = 0; i < json_array_size(json); i++) {
        uint32_t member;
        if (!read_choice(option, json_array_get(json, i), &member))
            return false;
        *out |= 1u << member;
    }
    return json_is_array(json);
}

static bool read_selector(const struct lambda_option *option, const json_t *json, char *member, char *error,
                          size_t size)
{
    char why[LABEL_ERROR_BYTES];
    if (selector_read(json, member, why))
        return true;
    (void)snprintf(error, size, "%s: %s", option->name, why);
    return false;
}

static bool read_filter(const struct lambda_option *option, const json_t *json, char *member, char *error, size_t size)
{
    struct sluice_labels filter = {0};
    const bool list = json_is_array(json);
    for (size_t i = 0; i < (list ? json_array_size(json) : 1); i++) {
        const json_t *item = list ? json_array_get(json, i) : json;
        const char *why = json_is_string(item)
                              ? sluice_label_filter_add(&filter, json_string_value(item), json_string_length(item))
                              : "expected a requirement such as \"cow=2716\", or a list of them";
        if (why != NULL) {
            (void)snprintf(error, size, "%s: %s", option->name, why);
            return false;
        }
    }
    memcpy(member, filter.text, LAMBDA_FILTER_BYTES);
    return true;
}

static bool read_option(const struct lambda_option *option, const json_t *json, char *member, char *error, size_t size)
{
    uint32_t value = 0;
    if (option->kind == LAMBDA_OPTION_SELECTOR)
        return read_selector(option, json, member, error, size);
    if (option->kind == LAMBDA_OPTION_FILTER)
        return read_filter(option, json, member, error, size);
    if (option->kind == LAMBDA_OPTION_PREFIXES) {
        const char *why = wait_for_read(json, member);
        if (why != NULL)
            (void)snprintf(error, size, "%s: %s", option->name, why);
        return why == NULL;
    }
    if (read_value(option, json, &value)) {
        memcpy(member, &value, sizeof(value));
        return true;
    }
    if (option->kind == LAMBDA_OPTION_FLAG)
        (void)snprintf(error, size, "%s must be true or false", option->name);
    else if (option->kind == LAMBDA_OPTION_NUMBER)
        (void)snprintf(error, size, "%s must be a whole number from 0 to %u", option->name, option->max);
    else if (option->kind == LAMBDA_OPTION_SET)
        (void)snprintf(error, size, "%s must be a list of %s", option->name, option->argument);
    else
        (void)snprintf(error, size, "%s must be one of %s", option->name, option->argument);
    return false;
}

bool lambda_options_read_at(struct lambda_options *self, const json_t *object, uint32_t level, char *error, size_t size)
{
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++) {
        const struct lambda_option *option = &lambda_option_table[i];
        const json_t *json = option->level <= level ? json_object_get(object, option->name) : NULL;
        if (json != NULL && !read_option(option, json, (char *)self + option->offset, error, size))
            return false;
    }
    return true;
}

bool lambda_options_read(struct lambda_options *self, const json_t *object, char *error, size_t size)
{
    return lambda_options_read_at(self, object, UINT32_MAX, error, size);
}

static json_t *choice_json(const struct lambda_option *option, uint32_t value)
{
    size_t size;
    const char *text = choice(option, value, &size);
    return json_stringn(text, size);
}

static json_t *lines_json(const char *text)
{
    json_t *list = json_array();
    for (const char *end = NULL; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        if (json_array_append_new(list, json_stringn(text, (size_t)(end - text))) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

static json_t *value_json(const struct lambda_options *self, const struct lambda_option *option)
{
    uint32_t value = value_of(self, option);
    if (option->kind == LAMBDA_OPTION_SELECTOR)
        return json_string(member_of(self, option));
    if (option->kind == LAMBDA_OPTION_FILTER || option->kind == LAMBDA_OPTION_PREFIXES)
        return lines_json(member_of(self, option));
    if (option->kind == LAMBDA_OPTION_FLAG)
        return json_boolean(value != 0);
    if (option->kind == LAMBDA_OPTION_NUMBER)
        return json_integer(value);
    if (option->kind == LAMBDA_OPTION_CHOICE)
        return choice_json(option, value);
    json_t *list = json_array();
    for (uint32_t member = 0; member <= option->max; member++) {
        if ((value >> member & 1) != 0 && json_array_append_new(list, choice_json(option, member)) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

bool lambda_options_write(const struct lambda_options *self, bool all, json_t *object)
{
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++) {
        const struct lambda_option *option = &lambda_option_table[i];
        if ((all || value_of(self, option) != 0) &&
            json_object_set_new(object, option->name, value_json(self, option)) != 0)
            return false;
    }
    return true;
}

bool lambda_options_show(const struct lambda_options *self, json_t *object)
{
    const bool good = lambda_options_write(self, true, object);
    if (self->conventions == LAMBDA_CONVENTIONS_LEVEL_6)
        (void)json_object_del(object, lambda_option_table[LAMBDA_OPTION_INDEX_conventions].name);
    return good;
}

bool lambda_options_write_conventions(const struct lambda_options *self, json_t *object)
{
    const struct lambda_option *option = &lambda_option_table[LAMBDA_OPTION_INDEX_conventions];
    return json_object_set_new(object, option->name, value_json(self, option)) == 0;
}

const char *lambda_options_used(const struct lambda_options *self, const char *other)
{
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++) {
        const struct lambda_option *option = &lambda_option_table[i];
        if (value_of(self, option) != 0 && (other == NULL || option->level > lambda_option_level(other)))
            other = option->name;
    }
    return other;
}

uint32_t lambda_option_level(const char *name)
{
    if (name != NULL && strcmp(name, LAMBDA_PINS) == 0)
        return LAMBDA_PINS_LEVEL;
    if (name != NULL && strcmp(name, "\"to\"") == 0)
        return MAP_LEVEL_BACKGROUND;
    const struct lambda_option *option = name == NULL ? NULL : lambda_option_find(name);
    return option != NULL ? option->level : MAP_LEVEL_OPTIONS;
}

bool lambda_options_accept(const struct lambda_options *self, bool deleted, const char *type, size_t type_size)
{
    if (self->label[0] == '\0' || deleted)
        return true;
    const struct stored_type parts = stored_type_read(type, type_size);
    return sluice_labels_match(self->label, strlen(self->label), parts.labels, parts.labels_size);
}

uint64_t lambda_options_upload_ns(const struct lambda_options *self)
{
    const bool by_profile = self->limits.load_timeout_ms == 0 && self->profile == LAMBDA_PROFILE_MODEL;
    return 2 * UINT64_C(1000000) * (by_profile ? LAMBDA_MODEL_LOAD_TIMEOUT_MS : self->limits.load_timeout_ms);
}

bool lambda_options_join_alike(const struct lambda_options *self, const struct lambda_options *other)
{
    return self->wait_ahead_ms == other->wait_ahead_ms && strcmp(self->wait_for, other->wait_for) == 0;
}
