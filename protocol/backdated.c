#include "protocol/backdated.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "protocol/corrections.h"

#define CLOCK_ERROR_NS UINT64_C(60000000000)

static uint64_t number_of(const char *labels, size_t size, const char *name)
{
    struct sluice_label label;
    uint64_t number = 0;
    if (!sluice_labels_find(labels, size, name, &label))
        return 0;
    for (const char *at = label.value; at < label.value + label.value_size; at++)
        if (*at < '0' || *at > '9' || __builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, *at - '0', &number))
            return 0;
    return number;
}

bool labels_backdated(const char *labels, size_t size)
{
    struct sluice_label label;
    return sluice_labels_find(labels, size, BACKDATED_LABEL, &label);
}

uint64_t labels_backdated_until(const char *labels, size_t size)
{
    return number_of(labels, size, BACKDATED_LABEL);
}

bool labels_restated(const char *labels, size_t size, uint64_t event_time)
{
    return event_time != 0 && number_of(labels, size, RESTATED_LABEL) == event_time;
}

static bool is_named(const struct sluice_label *label, const char *name)
{
    return label->name_size == strlen(name) && memcmp(label->name, name, label->name_size) == 0;
}

static bool is_mark(const struct sluice_label *label)
{
    return is_named(label, BACKDATED_LABEL) || is_named(label, RESTATED_LABEL) || is_named(label, REPLACES_LABEL) ||
           is_named(label, WITHDRAWS_LABEL) || is_named(label, REINSTATED_LABEL) || is_named(label, SUPERSEDED_LABEL);
}

const char *labels_unmarked(const char *labels, size_t *size, struct sluice_labels *scratch)
{
    struct sluice_label label;
    if (*size == 0 || memchr(labels, '/', *size) == NULL)
        return labels;
    scratch->size = 0;
    for (size_t offset = 0; sluice_labels_next(labels, *size, &offset, &label);)
        if (!is_mark(&label))
            (void)sluice_labels_add(scratch, &label);
    *size = scratch->size;
    return scratch->text;
}

bool labels_mark(const char *labels, size_t size, const char *name, uint64_t value, struct sluice_labels *out)
{
    char digits[24];
    struct sluice_labels scratch;
    const size_t length = value == 0 ? 0 : (size_t)snprintf(digits, sizeof(digits), "%" PRIu64, value);
    const char *others = labels_unmarked(labels, &size, &scratch);
    return sluice_labels_read(others, size, out) == NULL &&
           sluice_labels_add(out, &(struct sluice_label){name, strlen(name), digits, length}) == NULL;
}

uint64_t backdated_below(uint64_t event_time, uint64_t commit_time)
{
    if (event_time < BACKDATED_ABSOLUTE_NS || commit_time < BACKDATED_ABSOLUTE_NS)
        return 0;
    /* One reading from a clock that runs ahead must not keep the following live ones from becoming current. */
    return event_time > commit_time + CLOCK_ERROR_NS ? commit_time - BACKDATED_LIVE_NS : event_time;
}
