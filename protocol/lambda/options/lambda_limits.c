#include "protocol/lambda/options/lambda_limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/options/lambda_options.h"

#define COUNT         (sizeof(struct lambda_limits) / sizeof(uint32_t))
#define FIRST_SANDBOX (offsetof(struct lambda_limits, memory_mib) / sizeof(uint32_t))

static const struct lambda_limits default_caps = {.load_timeout_ms = 120000,
                                                  .deadline_ms = 60000,
                                                  .memory_mib = 4096,
                                                  .threads = 1024,
                                                  .processes = 64,
                                                  .scratch_mib = 1024};

/* The table's rows are in the order of the members. */
static const struct lambda_option *row(size_t index)
{
    return &lambda_option_table[LAMBDA_OPTION_INDEX_load_timeout_ms + index];
}

static uint32_t get(const struct lambda_limits *self, size_t index)
{
    uint32_t value;
    memcpy(&value, (const char *)self + index * sizeof(value), sizeof(value));
    return value;
}

static void set(struct lambda_limits *self, size_t index, uint32_t value)
{
    memcpy((char *)self + index * sizeof(value), &value, sizeof(value));
}

const char *lambda_limits_need_sandbox(const struct lambda_limits *self)
{
    for (size_t i = FIRST_SANDBOX; i < COUNT; i++)
        if (get(self, i) != 0)
            return row(i)->name;
    return NULL;
}

static bool equals(const char *text, size_t size, const char *word)
{
    return strlen(word) == size && memcmp(text, word, size) == 0;
}

static bool parse_value(struct lambda_limits *caps, size_t index, const char *text, size_t text_size, char *error,
                        size_t size)
{
    const struct lambda_option *option = row(index);
    if (option->kind == LAMBDA_OPTION_FLAG) {
        bool yes = equals(text, text_size, "yes") || equals(text, text_size, "true");
        set(caps, index, yes);
        (void)snprintf(error, size, "%s=yes or %s=no", option->name, option->name);
        return yes || equals(text, text_size, "no") || equals(text, text_size, "false");
    }
    char *end = NULL;
    unsigned long long value = strtoull(text, &end, 10);
    unsigned low = get(&default_caps, index) != 0;
    set(caps, index, (uint32_t)value);
    (void)snprintf(error, size, "%s=N, with N from %u to %u", option->name, low, option->max);
    return *text >= '0' && *text <= '9' && end == text + text_size && value >= low && value <= option->max;
}

bool lambda_caps_parse(struct lambda_limits *caps, const char *text, char *error, size_t size)
{
    static const char separators[] = ", \t";
    for (text += strspn(text, separators); *text != '\0'; text += strspn(text, separators)) {
        size_t item_size = strcspn(text, separators), name_size = strcspn(text, "="), index = 0;
        while (index < COUNT && (row(index)->kind == LAMBDA_OPTION_SET || !equals(text, name_size, row(index)->name)))
            index++;
        if (index == COUNT || name_size >= item_size) {
            (void)snprintf(error, size,
                           "NAME=VALUE for load_timeout_ms, deadline_ms, memory_mib, threads, processes, "
                           "subprocesses, scratch_mib or network");
            return false;
        }
        if (!parse_value(caps, index, text + name_size + 1, item_size - name_size - 1, error, size))
            return false;
        text += item_size;
    }
    return true;
}

void lambda_caps_complete(struct lambda_limits *caps)
{
    for (size_t i = 0; i < COUNT; i++)
        if (get(caps, i) == 0)
            set(caps, i, get(&default_caps, i));
}

static void explain(const struct lambda_option *option, uint32_t value, uint32_t cap, char *error, size_t size)
{
    if (option->kind == LAMBDA_OPTION_SET)
        (void)snprintf(error, size, "devices names a kind of device that this node does not offer (--device)");
    else if (option->kind == LAMBDA_OPTION_FLAG)
        (void)snprintf(error, size, "this node does not allow %s; its operator can with --lambda-caps %s=yes",
                       option->name, option->name);
    else
        (void)snprintf(error, size, "%s is %u, but this node allows at most %u (--lambda-caps %s=N)", option->name,
                       value, cap, option->name);
}

bool lambda_limits_resolve(const struct lambda_limits *wanted, const struct lambda_limits *defaults,
                           const struct lambda_limits *caps, struct lambda_limits *out, char *error, size_t size)
{
    bool good = true;
    for (size_t i = 0; i < COUNT; i++) {
        uint32_t asked = get(wanted, i), cap = get(caps, i), value = asked != 0 ? asked : get(defaults, i);
        uint32_t granted = row(i)->kind == LAMBDA_OPTION_SET ? value & cap : value < cap ? value : cap;
        set(out, i, granted);
        if (good && asked != 0 && granted != asked) {
            explain(row(i), asked, cap, error, size);
            good = false;
        }
    }
    return good;
}
