/* Checks arguments against the parameters in the table of operations, and hands them to handlers. */
#include <string.h>

#include "core/base/text.h"
#include "gateway/service/call.h"
#include "gateway/service/times.h"
#include "gateway/text/parse.h"
#include "protocol/text/bom.h"
#include "protocol/text/json_scan.h"

#define NAME_BYTES_MAX    255u
#define CONFIG_VALUES_MAX (1u << 19) /* all that a body of 1 MiB can have */

static bool expected(struct service_call *self, const struct parameter *parameter, const char *what)
{
    const char *hint = parameter->hint;
    return service_refuse(self, SLUICE_INVALID, "%s must be %s%s%s", parameter->name, what, hint != NULL ? ": " : "",
                          hint != NULL ? hint : "");
}

static bool in_range(const struct parameter *parameter, const json_t *value)
{
    uint64_t number = (uint64_t)json_integer_value(value);
    return json_is_integer(value) && number >= parameter->low && number <= parameter->high;
}

static bool out_of_range(struct service_call *self, const struct parameter *parameter, const char *what)
{
    char text[96];
    (void)snprintf(text, sizeof(text), "%s from %llu to %llu", what, (unsigned long long)parameter->low,
                   (unsigned long long)parameter->high);
    return expected(self, parameter, text);
}

static bool check_list(struct service_call *self, const struct parameter *parameter, const json_t *list)
{
    bool texts = parameter->type == PARAMETER_TEXTS;
    if (!json_is_array(list))
        return expected(self, parameter, texts ? "a list of strings" : "a list of numbers");
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (texts && !json_is_string(json_array_get(list, i)))
            return service_refuse(self, SLUICE_INVALID, "%s[%zu] must be a string", parameter->name, i);
        if (!texts && !in_range(parameter, json_array_get(list, i)))
            return out_of_range(self, parameter, "a list of numbers");
    }
    return true;
}

static bool is_choice(const struct parameter *parameter, const char *text)
{
    for (size_t i = 0; text != NULL && parameter->choices[i] != NULL; i++)
        if (strcmp(text, parameter->choices[i]) == 0)
            return true;
    return false;
}

static bool check_choice(struct service_call *self, const struct parameter *parameter, const char *text)
{
    if (is_choice(parameter, text))
        return true;
    if (parameter->choices[2] != NULL)
        return service_refuse(self, SLUICE_INVALID, "%s must be %s, %s or %s", parameter->name, parameter->choices[0],
                              parameter->choices[1], parameter->choices[2]);
    return service_refuse(self, SLUICE_INVALID, "%s must be %s or %s", parameter->name, parameter->choices[0],
                          parameter->choices[1]);
}

/* Replaces the manual's names of the clocks with those that handlers use. */
static bool check_clock(struct service_call *self, const struct parameter *parameter, json_t *value)
{
    const char *text = json_is_string(value) ? json_string_value(value) : "";
    const char *name = strcmp(text, "commit") == 0 ? "platform" : strcmp(text, "event") == 0 ? "object" : NULL;
    if (name != NULL)
        return json_string_set_nocheck(value, name) == 0 || service_no_memory(self);
    return is_choice(parameter, text) ||
           expected(self, parameter, is_choice(parameter, "source") ? "commit, event or source" : "commit or event");
}

/* Drops the leading slash of a key, a prefix or a pool, and the trailing slash of a pool. */
static bool check_path(struct service_call *self, const struct parameter *parameter, json_t *value)
{
    const char *text = json_string_value(value);
    size_t size = json_string_length(value);
    bool slash = size > 0 && text[0] == '/';
    const bool trailing = parameter->type == PARAMETER_POOL && size > 1u + slash && text[size - 1] == '/';
    size -= trailing;
    const char *error = text_key_error(text + slash, size - slash);
    if (parameter->type == PARAMETER_PREFIX && size - slash > KEY_BYTES_MAX)
        return service_refuse(self, SLUICE_INVALID, "a prefix must be at most 1,024 bytes long, like a key");
    if (parameter->type == PARAMETER_POOL && error != NULL && !(slash && size == 1))
        return service_refuse(self, SLUICE_INVALID, "the prefix of a pool or quota must be spelled like a key: %s",
                              error);
    if (parameter->type == PARAMETER_KEY && error != NULL)
        return service_refuse(self, SLUICE_INVALID, "the key is malformed: %s", error);
    return !(slash || trailing) || json_string_setn_nocheck(value, text + slash, size - slash) == 0 ||
           service_no_memory(self);
}

static bool check_value_count(struct service_call *self, const char *what, const char *text, size_t size)
{
    /* A lambda's configuration is the user's own data, such as a pixel mask. No other document needs so many. */
    const bool of_lambda = strncmp(self->operation->path, "/v1/lambdas", strlen("/v1/lambdas")) == 0;
    const unsigned most = of_lambda ? CONFIG_VALUES_MAX : JSON_SCAN_VALUES_MAX;
    return json_scan_fits((struct json_text){text, size}, most) ||
           service_refuse(self, SLUICE_INVALID, "%s exceeds the limit of %u JSON values", what, most);
}

/* Drops a byte order mark. */
static bool check_document(struct service_call *self, const struct parameter *parameter, json_t *value)
{
    const char *text = json_string_value(value);
    size_t size = json_string_length(value), mark = bom_size(text, size);
    if (text == NULL || strlen(text) != size)
        return expected(self, parameter, "a JSON object in UTF-8 (not UTF-16), without a zero byte");
    if (!check_value_count(self, parameter->name, text, size))
        return false;
    return mark == 0 || json_string_setn_nocheck(value, text + mark, size - mark) == 0 || service_no_memory(self);
}

static bool check(struct service_call *self, const struct parameter *parameter, json_t *value)
{
    const char *text = json_string_value(value);
    size_t size = json_string_length(value);
    switch (parameter->type) {
    case PARAMETER_TEXT:
        return text != NULL || expected(self, parameter, "a text");
    case PARAMETER_NAME:
        return (text != NULL && size <= NAME_BYTES_MAX && memchr(text, '/', size) == NULL &&
                text_key_error(text, size) == NULL) ||
               expected(self, parameter, "1 to 255 bytes of UTF-8 without a slash");
    case PARAMETER_KEY:
    case PARAMETER_PREFIX:
    case PARAMETER_POOL:
        return text != NULL ? check_path(self, parameter, value) : expected(self, parameter, "a text");
    case PARAMETER_FLAG:
        return json_is_boolean(value) || expected(self, parameter, "true or false");
    case PARAMETER_NUMBER:
        return in_range(parameter, value) || out_of_range(self, parameter, "a number");
    case PARAMETER_FRACTION:
        return (json_number_value(value) > 0 && json_number_value(value) < 1) ||
               expected(self, parameter, "more than 0 and less than 1");
    case PARAMETER_CHOICE:
        return strcmp(parameter->name, "clock") == 0 ? check_clock(self, parameter, value)
                                                     : check_choice(self, parameter, text);
    case PARAMETER_TEXTS:
    case PARAMETER_NUMBERS:
        return check_list(self, parameter, value);
    case PARAMETER_DOCUMENT:
        return check_document(self, parameter, value);
    case PARAMETER_TIME:
    case PARAMETER_BYTES:
        break;
    }
    return true;
}

bool service_time_text(struct service_call *self, const char *name, const char *text, size_t size, uint64_t *out)
{
    struct timestamp time = {0};
    return times_read_text(self, name, text, size, &time) && times_commit(self, name, time, out);
}

static bool read_time(struct service_call *self, const char *name, const json_t *value, uint64_t *out)
{
    struct timestamp time = {0};
    if (!times_read_json(self, name, value, &time))
        return false;
    if (strcmp(name, "at") != 0 || operation_parameter(self->operation, "clock") == NULL)
        return times_commit(self, name, time, out);
    self->at_form = time.form;
    *out = time.ns;
    return true;
}

bool service_argument(struct service_call *self, const struct parameter *parameter, json_t *value)
{
    if (parameter->type == PARAMETER_TIME && json_is_null(value))
        return true;
    if (parameter->type == PARAMETER_TIME && value != NULL) {
        uint64_t time_ns = 0;
        bool good = read_time(self, parameter->name, value, &time_ns);
        json_decref(value);
        if (!good)
            return false;
        value = json_integer((json_int_t)time_ns);
    }
    if (value != NULL && !check(self, parameter, value)) {
        json_decref(value);
        return false;
    }
    if (self->arguments == NULL)
        self->arguments = json_object();
    return json_object_set_new_nocheck(self->arguments, parameter->name, value) == 0 || service_no_memory(self);
}

bool service_argument_text(struct service_call *self, const struct parameter *parameter, const char *text, size_t size)
{
    uint64_t number;
    if (parameter->type == PARAMETER_NUMBER && parse_u64(text, size, &number))
        return service_argument(self, parameter, json_integer((json_int_t)number));
    if (parameter->type == PARAMETER_FLAG && (strcmp(text, "true") == 0 || strcmp(text, "false") == 0))
        return service_argument(self, parameter, json_boolean(text[0] == 't'));
    return service_argument(self, parameter, json_stringn_nocheck(text, size));
}

const char *service_text(const struct service_call *self, const char *name)
{
    return json_string_value(json_object_get(self->arguments, name));
}

uint64_t service_number(const struct service_call *self, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(self->arguments, name));
}

bool service_flag(const struct service_call *self, const char *name)
{
    return json_is_true(json_object_get(self->arguments, name));
}

bool service_chose(const struct service_call *self, const char *name, const char *choice)
{
    const char *text = service_text(self, name);
    return text != NULL && strcmp(text, choice) == 0;
}

json_t *service_object(struct service_call *self, const char *what, const char *text, size_t size)
{
    if (!check_value_count(self, what, text, size))
        return NULL;
    json_error_t where;
    json_t *json = bom_json_load(text, size, JSON_REJECT_DUPLICATES, &where);
    if (json_is_object(json))
        return json;
    (void)service_refuse(self, SLUICE_INVALID, "%s is not a JSON object: line %d, column %d: %s", what, where.line,
                         where.column, json == NULL ? where.text : "another type");
    json_decref(json);
    return NULL;
}
