#include "gateway/text/prometheus/names.h"

#include <string.h>

#include "core/base/panic.h"
#include "gateway/text/parse.h"
#include "protocol/text/json_parse.h"

#define TAG_PREFIX "tag_"

static bool is_alphanumeric(char c)
{
    return json_is_digit(c) || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* Writes an underscore for each other character, and a NUL, whose place it returns. */
static char *put_name(char *out, const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if ((text[i] & 0xc0) != 0x80)
            *out++ = is_alphanumeric(text[i]) ? text[i] : '_';
    *out = '\0';
    return out;
}

/* Line protocol percent-encodes a tag's value. Other keys may have a percent sign that means itself. */
static char *put_value(char *out, const char *text, size_t size)
{
    size_t decoded = 0;
    char *end = parse_percent(text, size, out, &decoded) && text_utf8_valid(out, decoded) ? out + decoded
                                                                                          : mempcpy(out, text, size);
    *end = '\0';
    return end;
}

static const struct prometheus_label *find(const struct prometheus_names *self, const char *name)
{
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->labels[i].name, name) == 0)
            return &self->labels[i];
    return nullptr;
}

/* Returns the end of what it has written at `out`. Of two tags with one name, only the key shows the second. */
static char *add_tag(struct prometheus_names *self, char *out, const char *tag, const char *equals, const char *end)
{
    char *name = stpcpy(out, TAG_PREFIX), *value = put_name(name, tag, (size_t)(equals - tag)) + 1;
    if (json_is_digit(*name) || strncmp(name, "__", 2) == 0 || strcmp(name, PROMETHEUS_KEY) == 0 ||
        strcmp(name, PROMETHEUS_MEMBER) == 0)
        name = out;
    if (find(self, name) == nullptr)
        self->labels[self->count++] = (struct prometheus_label){name, value};
    return put_value(value, equals + 1, (size_t)(end - equals - 1)) + 1;
}

void prometheus_names_init(struct prometheus_names *self, const char *key, size_t size)
{
    ASSERT(size <= KEY_BYTES_MAX);
    *(char *)mempcpy(self->key, key, size) = '\0';
    self->labels[0] = (struct prometheus_label){PROMETHEUS_NAME, self->name};
    self->labels[1] = (struct prometheus_label){PROMETHEUS_KEY, self->key};
    self->labels[2] = (struct prometheus_label){PROMETHEUS_MEMBER, self->member};
    self->count = 3;
    self->member[0] = '\0';
    const char *end = strchrnul(self->key, '/');
    char *name = stpcpy(self->name, json_is_digit(self->key[0]) ? "_" : ""), *tags = self->tags;
    name = put_name(name, self->key, (size_t)(end - self->key));
    while (*end != '\0') {
        const char *segment = end + 1;
        end = strchrnul(segment, '/');
        const char *equals = memchr(segment, '=', (size_t)(end - segment));
        if (equals != nullptr && equals > segment && equals + 1 < end)
            tags = add_tag(self, tags, segment, equals, end);
        else
            name = put_name(name, segment - 1, (size_t)(end - segment) + 1);
    }
    self->key_name_size = (size_t)(name - self->name);
}

void prometheus_names_set_member(struct prometheus_names *self, const char *pointer)
{
    const size_t size = strlen(pointer);
    char *suffix = self->name + self->key_name_size;
    ASSERT(size <= SLUICE_MEMBER_BYTES_MAX);
    char *end = put_name(suffix, "", 0);
    for (const char *at = pointer; *at != '\0'; at += *at == '~' ? 2 : 1) /* ~0 and ~1 are one character */
        end = put_name(end, at, 1);
    /* The label keeps two members apart whose metric names could be the same. */
    const char *member = size == 0 || strcmp(suffix + 1, pointer + 1) == 0 ? ""
                         : strpbrk(pointer + 1, "/~") == nullptr           ? pointer + 1
                                                                           : pointer;
    memcpy(self->member, member, strlen(member) + 1);
}

const char *prometheus_names_value(const struct prometheus_names *self, const char *label)
{
    const struct prometheus_label *found = find(self, label);
    return found != nullptr ? found->value : "";
}

size_t prometheus_names_key_start(const char *name, size_t size)
{
    size_t count = 0;
    while (count < size && is_alphanumeric(name[count]))
        count++;
    return count;
}
