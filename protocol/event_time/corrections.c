#include "protocol/event_time/corrections.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/event_time/backdated.h"
#include "protocol/stored_type.h"

#define RANGE_TEXT_BYTES 48U

bool labels_have(const char *labels, size_t size, const char *name)
{
    struct sluice_label label;
    return sluice_labels_find(labels, size, name, &label);
}

bool labels_add_number(struct stored_labels *self, const char *name, uint64_t number)
{
    char digits[24] = "";
    const int size = number != 0 ? snprintf(digits, sizeof(digits), "%" PRIu64, number) : 0;
    return stored_labels_add(self, &(struct sluice_label){name, strlen(name), digits, (size_t)size}) == NULL;
}

bool labels_add_name(struct stored_labels *self, const char *name)
{
    return labels_add_number(self, name, 0);
}

void labels_of_withdrawal(struct withdrawn_range range, struct stored_labels *out)
{
    char text[RANGE_TEXT_BYTES];
    const size_t size = (size_t)snprintf(text, sizeof(text), "%" PRIu64 "-%" PRIu64, range.from, range.to);
    out->size = 0;
    (void)labels_add_name(out, BACKDATED_LABEL);
    (void)stored_labels_add(out, &(struct sluice_label){WITHDRAWS_LABEL, strlen(WITHDRAWS_LABEL), text, size});
}

bool labels_withdrawal(const char *labels, size_t size, struct withdrawn_range *out)
{
    struct sluice_label label;
    char text[RANGE_TEXT_BYTES] = "", *end = NULL;
    if (!sluice_labels_find(labels, size, WITHDRAWS_LABEL, &label) || label.value_size >= sizeof(text))
        return false;
    memcpy(text, label.value, label.value_size);
    out->from = strtoull(text, &end, 10);
    if (*end != '-')
        return false;
    out->to = strtoull(end + 1, &end, 10);
    return *end == '\0';
}

/* The number that follows `sign` in the value of REPLACES_LABEL; 0: there is none. */
static uint64_t number_after(const char *labels, size_t size, char sign)
{
    struct sluice_label label;
    char text[RANGE_TEXT_BYTES] = "";
    if (!sluice_labels_find(labels, size, REPLACES_LABEL, &label) || label.value_size >= sizeof(text))
        return 0;
    memcpy(text, label.value, label.value_size);
    const char *found = strchr(text, sign);
    return found != nullptr ? strtoull(found + 1, nullptr, 10) : 0;
}

uint64_t labels_target(const char *labels, size_t size)
{
    return number_after(labels, size, '@');
}

uint64_t labels_relabeled(const char *labels, size_t size)
{
    return number_after(labels, size, '+');
}

bool labels_add_relabel(struct stored_labels *self, uint64_t target, uint64_t number)
{
    char text[RANGE_TEXT_BYTES];
    const size_t size = (size_t)snprintf(text, sizeof(text), "@%" PRIu64 "+%" PRIu64, target, number);
    return stored_labels_add(self, &(struct sluice_label){REPLACES_LABEL, strlen(REPLACES_LABEL), text, size}) ==
           nullptr;
}

bool labels_add_revision(struct stored_labels *self, uint64_t target, bool retracts)
{
    char text[RANGE_TEXT_BYTES];
    const size_t size = (size_t)snprintf(text, sizeof(text), "@%" PRIu64, target);
    return stored_labels_add(self, &(struct sluice_label){REPLACES_LABEL, strlen(REPLACES_LABEL), text, size}) ==
               nullptr &&
           (!retracts || labels_add_name(self, WITHDRAWS_LABEL));
}

bool labels_retract(const char *labels, size_t size)
{
    return labels_have(labels, size, WITHDRAWS_LABEL) && labels_target(labels, size) != 0;
}

bool type_retracts(const char *field, size_t size)
{
    if (!stored_type_may_have_labels(field, size))
        return false;
    const struct stored_type type = stored_type_read(field, size);
    return labels_retract(type.labels, type.labels_size);
}

bool labels_are_of_target(const char *labels, size_t size, uint64_t time, uint64_t target)
{
    return time == target || sluice_labels_source_time(labels, size) == target ||
           (labels_relabeled(labels, size) != 0 && labels_target(labels, size) == target);
}
