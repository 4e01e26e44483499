/* Reading values from the gateway's JSON, in which members can be missing, and writing them in messages.
 */
#ifndef CLI_DOCTOR_VALUES_H
#define CLI_DOCTOR_VALUES_H

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"

/* The API sends large numbers as strings. 0 if the member is missing. */
static inline long long member_number(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    return json_is_string(value) ? strtoll(json_string_value(value), NULL, 10) : json_integer_value(value);
}

/* "" if the member is missing. */
static inline const char *member_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static inline bool member_is(const json_t *object, const char *name, const char *text)
{
    return strcmp(member_text(object, name), text) == 0;
}

/* A set of nodes has a bit for each ID. */
static inline uint64_t node_bit(long long id)
{
    return UINT64_C(1) << ((uint64_t)id % 64);
}

struct nodes_text {
    char text[sizeof("nodes ") + 64 * sizeof("63,")];
};

/* "node 2", or "nodes 2, 3". */
static inline struct nodes_text nodes_text(uint64_t nodes)
{
    struct nodes_text out;
    int size = snprintf(out.text, sizeof(out.text), (nodes & (nodes - 1)) != 0 ? "nodes" : "node");
    for (uint64_t rest = nodes; rest != 0; rest &= rest - 1)
        size += snprintf(out.text + size, sizeof(out.text) - (size_t)size, "%s %d", rest == nodes ? "" : ",",
                         __builtin_ctzll(rest));
    return out;
}

struct size_text {
    char text[CLI_NUMBER_BYTES];
};

static inline struct size_text size_text(uint64_t size)
{
    struct size_text out;
    cli_size_text(size, out.text);
    return out;
}

struct shell_word {
    char text[4 * PATH_MAX + 64];
};

/* A path or a key prefix as one word of a command that people paste into a shell. */
static inline struct shell_word shell_word(const char *text)
{
    struct shell_word out;
    const char *plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-";
    const char *quote = *text != '\0' && text[strspn(text, plain)] == '\0' ? "" : "'";
    char *end = stpcpy(out.text, quote);
    for (; *text != '\0' && end < out.text + sizeof(out.text) - 8; text++)
        end = *text == '\'' ? stpcpy(end, "'\\''") : mempcpy(end, text, 1);
    (void)stpcpy(end, quote);
    return out;
}

static inline const char *plural(long long count)
{
    return count == 1 ? "" : "s";
}

#endif
