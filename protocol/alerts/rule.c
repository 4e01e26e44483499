#include "protocol/alerts/rule.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "protocol/alerts/records.h"
#include "protocol/text/duration.h"
#include "protocol/text/json_members.h"

constexpr size_t NAME_BYTES_MAX = 48;
constexpr size_t PATTERN_BYTES_MAX = 256;
constexpr size_t URL_BYTES_MAX = 2048;
constexpr size_t KEEP_MAX = 16;
constexpr size_t STATE_BYTES_MAX = 255;
constexpr uint64_t MINUTE_NS = UINT64_C(60000000000);
constexpr uint64_t KEEP_NS_MAX = 10 * MINUTE_NS;
constexpr uint64_t WAIT_NS_MAX = MINUTE_NS * 60 * 24 * 366;

/* --- The document --- */

[[gnu::format(printf, 2, 3)]] static bool refuse(char error[ALERT_ERROR_BYTES], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error, ALERT_ERROR_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

/* NULL: it is no text, or has a control character. */
static const char *plain_text(const json_t *value)
{
    const char *text = json_string_value(value);
    for (size_t i = 0; i < json_string_length(value); i++)
        if ((unsigned char)text[i] < ' ')
            return nullptr;
    return text;
}

static bool overlaps(const char *pattern, const char *prefix)
{
    const size_t fixed = strcspn(pattern, "*"), size = strlen(prefix);
    if (fixed >= size)
        return strncmp(pattern, prefix, size) == 0;
    return strncmp(pattern, prefix, fixed) == 0 &&
           (pattern[fixed] == '*' || pattern[fixed - 1] == '/' || prefix[fixed] == '/');
}

static bool check_pattern(const char *field, const char *pattern, const char *name, char error[ALERT_ERROR_BYTES])
{
    char own[sizeof(ALERT_PREFIX) + NAME_BYTES_MAX + 1];
    (void)snprintf(own, sizeof(own), ALERT_PREFIX "%s/", name);
    if (pattern == nullptr || strchr("*/", pattern[0]) != nullptr || strlen(pattern) > PATTERN_BYTES_MAX ||
        strchr(pattern, '*') != strrchr(pattern, '*') || strstr(pattern, "//") != nullptr)
        return refuse(error,
                      "%s: expected a key or a prefix of up to 256 bytes with at most one *, such as scores/ or "
                      "plant/*/score",
                      field);
    if (overlaps(pattern, own) || overlaps(pattern, ALERT_EVIDENCE_PREFIX) || overlaps(pattern, "_sluice/"))
        return refuse(error, "%s must not cover %s, " ALERT_EVIDENCE_PREFIX " or _sluice/", field, own);
    return true;
}

static bool read_duration(const char *field, const json_t *value, uint64_t limit, uint64_t *out,
                          char error[ALERT_ERROR_BYTES])
{
    const char *text = plain_text(value);
    *out = 0;
    if (value == nullptr || (json_is_integer(value) && json_integer_value(value) == 0) ||
        (text != nullptr && duration_parse(text, DURATION_NEEDS_UNIT, out) && *out <= limit))
        return true;
    return refuse(error, "%s: expected a duration with its unit, such as 3s, of at most %s", field,
                  limit == KEEP_NS_MAX ? "10m" : "366d");
}

static bool read_url(const json_t *document, const char *field, const char **out, char error[ALERT_ERROR_BYTES])
{
    const json_t *value = json_object_get(document, field);
    const char *url = *out = plain_text(value);
    const char *host = url == nullptr                         ? ""
                       : strncasecmp(url, "http://", 7) == 0  ? url + 7
                       : strncasecmp(url, "https://", 8) == 0 ? url + 8
                                                              : "";
    return value == nullptr ||
           (url != nullptr && strchr("/?#", host[0]) == nullptr && strlen(url) <= URL_BYTES_MAX &&
            strchr(url, ' ') == nullptr) ||
           refuse(error, "%s: expected a URL with http:// or https://, of up to 2,048 bytes and without spaces", field);
}

static bool read_condition(struct alert_rule *self, const json_t *document, char error[ALERT_ERROR_BYTES])
{
    const json_t *member = json_object_get(document, "member");
    self->member = member != nullptr ? plain_text(member) : "";
    self->above = json_object_get(document, "above");
    self->below = json_object_get(document, "below");
    self->equals = json_object_get(document, "equals");
    const char *why = self->member != nullptr ? reading_path_init(&self->path, self->member) : "expected a text";
    if (why != nullptr)
        return refuse(error, "member: %s", why);
    if ((self->equals != nullptr) == (self->above != nullptr || self->below != nullptr))
        return refuse(error, "a rule needs one condition: above, below, both of these, or equals");
    if (self->above != nullptr && !json_is_number(self->above))
        return refuse(error, "above: expected a number, such as 0.8");
    if (self->below != nullptr && !json_is_number(self->below))
        return refuse(error, "below: expected a number, such as 0.8");
    if (self->above != nullptr && self->below != nullptr &&
        json_number_value(self->below) > json_number_value(self->above))
        return refuse(error, "below must not exceed above; together they raise an alert outside that range");
    if (self->equals != nullptr && !json_is_number(self->equals) && !json_is_boolean(self->equals) &&
        (plain_text(self->equals) == nullptr || json_string_length(self->equals) > STATE_BYTES_MAX))
        return refuse(error, "equals: expected a number, true, false, or a text of up to 255 bytes");
    return true;
}

static bool read_keep(struct alert_rule *self, const char *name, const json_t *document, char error[ALERT_ERROR_BYTES])
{
    const char *pattern;
    json_t *duration;
    uint64_t unused = 0;
    self->keep = json_object_get(document, "keep");
    if (self->keep != nullptr && (!json_is_object(self->keep) || json_object_size(self->keep) > KEEP_MAX))
        return refuse(error, "keep: expected up to 16 prefixes with a duration each, as in {vib/: 2s}");
    json_object_foreach(self->keep, pattern, duration)
    {
        if (!check_pattern("keep", pattern, name, error) ||
            !read_duration("keep", duration, KEEP_NS_MAX, &unused, error))
            return false;
    }
    return true;
}

static bool is_field(const char *name)
{
    for (const char *at = ALERT_RULE_FIELDS; *at != '\0'; at += strspn(at, ", ")) {
        const size_t size = strcspn(at, ",");
        if (size == strlen(name) && memcmp(at, name, size) == 0)
            return true;
        at += size;
    }
    return false;
}

bool alert_rule_read(struct alert_rule *self, const char *name, const json_t *document, char error[ALERT_ERROR_BYTES])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    const char *field;
    json_t *value;
    if (name[0] == '\0' || strlen(name) > NAME_BYTES_MAX || name[strspn(name, letters)] != '\0')
        return refuse(error, "a rule's name has 1 to 48 letters, digits, _ and -");
    json_object_foreach((json_t *)document, field, value)
    {
        if (!is_field(field))
            return refuse(error, "a rule has only the fields " ALERT_RULE_FIELDS);
    }
    self->watch = plain_text(json_object_get(document, "watch"));
    if (!check_pattern("watch", self->watch, name, error))
        return false;
    self->prefix_size = strcspn(self->watch, "*");
    return read_condition(self, document, error) &&
           read_duration("for", json_object_get(document, "for"), WAIT_NS_MAX, &self->for_ns, error) &&
           read_duration("cooldown", json_object_get(document, "cooldown"), WAIT_NS_MAX, &self->cooldown_ns, error) &&
           read_keep(self, name, document, error) && read_url(document, "webhook", &self->webhook, error) &&
           read_url(document, "console", &self->console, error);
}

bool alert_rule_same_condition(const json_t *one, const json_t *other)
{
    static const char *const fields[] = {"watch", "member", "above", "below", "equals", "for", "cooldown"};
    for (size_t i = 0; i < sizeof(fields) / sizeof(*fields); i++) {
        const json_t *left = json_object_get(one, fields[i]), *right = json_object_get(other, fields[i]);
        if (left != right && !json_equal(left, right))
            return false;
    }
    return true;
}

/* --- Keys --- */

/* Is `rest` that key, or below it? An empty pattern stands for the end of a segment. */
static bool lies_at(const char *pattern, struct json_text rest)
{
    const size_t size = strlen(pattern);
    return rest.size >= size && memcmp(rest.data, pattern, size) == 0 &&
           (rest.size == size || rest.data[size] == '/' || (size > 0 && pattern[size - 1] == '/'));
}

static struct json_text from(struct json_text text, size_t offset)
{
    return (struct json_text){text.data + offset, text.size - offset};
}

bool alert_rule_matches(const struct alert_rule *self, struct json_text key, struct alert_match *out)
{
    const size_t fixed = self->prefix_size;
    if (key.size < fixed || memcmp(key.data, self->watch, fixed) != 0)
        return false;
    if (self->watch[fixed] == '\0') {
        out->name = from(key, fixed + (key.size > fixed && key.data[fixed] == '/'));
        const char *slash = memrchr(key.data, '/', key.size);
        out->machine =
            out->name.size > 0 ? out->name : from(key, slash != nullptr ? (size_t)(slash + 1 - key.data) : 0);
        return lies_at(self->watch, key);
    }
    const char *slash = memrchr(self->watch, '/', fixed);
    out->name = from(key, slash != nullptr ? (size_t)(slash + 1 - self->watch) : 0);
    for (size_t end = fixed; end < key.size && key.data[end] != '/';) {
        out->machine = (struct json_text){key.data + fixed, ++end - fixed};
        if (lies_at(self->watch + fixed + 1, from(key, end)))
            return true;
    }
    return false;
}

/* --- Values --- */

static struct json_text trimmed(struct json_text text)
{
    while (text.size > 0 && (unsigned char)text.data[0] <= ' ')
        text = from(text, 1);
    while (text.size > 0 && (unsigned char)text.data[text.size - 1] <= ' ')
        text.size--;
    return text;
}

static bool is_word(struct json_text text, const char *word)
{
    return text.size == strlen(word) && strncasecmp(text.data, word, text.size) == 0;
}

static bool count_item(void *arg, struct json_text name, const struct reading_value *value)
{
    (void)name;
    (void)value;
    ++*(double *)arg;
    return true;
}

/* Devices quote their numbers, and a detector's list counts as its length. In YAML, `equals: on` means true. */
static double number_of(const struct reading_value *value, struct json_text text)
{
    struct reading_value inner;
    double count = 0;
    if (value->kind == READING_ARRAY)
        return reading_each(value->text, count_item, &count, &inner) ? count : NAN;
    if (reading_find(text, &reading_root, &inner) && reading_is_number(inner.kind))
        return inner.number;
    if (is_word(text, "true") || is_word(text, "on") || is_word(text, "yes"))
        return 1;
    return is_word(text, "false") || is_word(text, "off") || is_word(text, "no") ? 0 : NAN;
}

enum alert_finding alert_rule_test(const struct alert_rule *self, struct json_text value, double *number)
{
    struct reading_value found = {};
    char storage[6 * STATE_BYTES_MAX + 3];
    *number = NAN;
    if (!reading_find(value, &self->path, &found)) /* such as a state without quotes */
        found = (struct reading_value){.kind = self->path.count == 0 ? READING_OTHER : READING_MISSING, .text = value};
    struct json_text text = trimmed(found.text);
    if (found.kind == READING_MISSING || found.kind == READING_OBJECT || text.size == 0 || is_word(text, "null"))
        return ALERT_UNUSABLE;
    if (text.data[0] == '"' && text.size <= sizeof(storage) && (text = json_text_decode(text, storage)).data == nullptr)
        return ALERT_UNUSABLE;
    if (json_is_string(self->equals))
        return is_word(text, json_string_value(self->equals)) ? ALERT_HOLDS : ALERT_NORMAL;
    *number = reading_is_number(found.kind) ? found.number : number_of(&found, text);
    if (isnan(*number))
        return ALERT_UNUSABLE;
    const double wanted = json_is_true(self->equals) ? 1 : json_number_value(self->equals);
    return (self->equals != nullptr && *number == wanted) ||
                   (self->above != nullptr && *number > json_number_value(self->above)) ||
                   (self->below != nullptr && *number < json_number_value(self->below))
               ? ALERT_HOLDS
               : ALERT_NORMAL;
}
