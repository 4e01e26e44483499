#include "protocol/event_time/backdated.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "protocol/event_time/corrections.h"

/* Reads up to `count` numbers into `out`, which is all zero. Returns how many, or 0 if the label is missing or invalid.
 */
static size_t numbers_of(const char *labels, size_t size, const char *name, uint64_t *out, size_t count)
{
    struct sluice_label label;
    size_t i = 0;
    if (!sluice_labels_find(labels, size, name, &label))
        return 0;
    for (const char *at = label.value; at < label.value + label.value_size; at++)
        if (*at == '-' && i + 1 < count)
            i++;
        else if (*at < '0' || *at > '9' || __builtin_mul_overflow(out[i], 10, &out[i]) ||
                 __builtin_add_overflow(out[i], *at - '0', &out[i]))
            return 0;
    return i + 1;
}

bool labels_backdated(const char *labels, size_t size)
{
    struct sluice_label label;
    return sluice_labels_find(labels, size, BACKDATED_LABEL, &label);
}

struct coverage labels_coverage(const char *labels, size_t size)
{
    uint64_t numbers[6] = {0};
    const size_t count = numbers_of(labels, size, BACKDATED_LABEL, numbers, 6);
    return count == 0 ? (struct coverage){0} : (struct coverage){numbers[0], numbers[count > 1], numbers[2],
                                                                 numbers[3], numbers[4],         numbers[5]};
}

uint64_t labels_number(const char *labels, size_t size, const char *name)
{
    uint64_t number = 0;
    return numbers_of(labels, size, name, &number, 1) == 1 ? number : 0;
}

bool labels_restated(const char *labels, size_t size, uint64_t event_time)
{
    return event_time != 0 && labels_number(labels, size, RESTATED_LABEL) == event_time;
}

const char *labels_unmarked(const char *labels, size_t *size, struct sluice_labels *scratch)
{
    struct sluice_label label;
    if (*size == 0 || memchr(labels, '/', *size) == NULL)
        return labels;
    scratch->size = 0;
    for (size_t offset = 0; sluice_labels_next(labels, *size, &offset, &label);)
        if (!label_is_mark(&label))
            (void)sluice_labels_add(scratch, &label);
    *size = scratch->size;
    return scratch->text;
}

bool labels_mark_text(const char *labels, size_t size, const char *name, const char *value, struct stored_labels *out)
{
    struct sluice_labels scratch;
    const char *others = labels_unmarked(labels, &size, &scratch);
    return stored_labels_read(others, size, out) == NULL &&
           stored_labels_add(out, &(struct sluice_label){name, strlen(name), value, strlen(value)}) == NULL;
}

bool labels_mark(const char *labels, size_t size, const char *name, uint64_t value, struct stored_labels *out)
{
    struct sluice_labels scratch;
    const char *others = labels_unmarked(labels, &size, &scratch);
    return stored_labels_read(others, size, out) == NULL && labels_add_number(out, name, value);
}

static bool backdate_as(const char *labels, size_t size, const char *value, struct stored_labels *out)
{
    return labels_mark_text(labels, size, BACKDATED_LABEL, value, out) && labels_fit_with_marks(out->text, out->size);
}

bool labels_backdate(const char *labels, size_t size, const struct coverage *coverage, struct stored_labels *out)
{
    char text[128];
    if (coverage->end == coverage->span_end && coverage->flags == 0 && coverage->lead == 0 &&
        labels_mark(labels, size, BACKDATED_LABEL, coverage->end, out) && labels_fit_with_marks(out->text, out->size))
        return true;
    (void)snprintf(text, sizeof(text), "%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIu64,
                   coverage->span_end, coverage->end, coverage->flags, coverage->lead, coverage->since, coverage->fall);
    /* A record with long labels covers no time of its own, and says only whether it precedes the key's history. */
    return backdate_as(labels, size, text, out) || backdate_as(labels, size, coverage->span_end != 0 ? "1-" : "", out);
}

bool type_is_video_frame(const char *type, size_t size)
{
    static const char prefix[] = "video/h26";
    return size > strlen(prefix) && memcmp(type, prefix, strlen(prefix)) == 0;
}

uint64_t backdated_below(uint64_t event_time, uint64_t commit_time)
{
    if (event_time < BACKDATED_ABSOLUTE_NS || commit_time < BACKDATED_ABSOLUTE_NS)
        return 0;
    /* One reading from a clock that runs ahead must not keep the following live ones from becoming current. */
    return event_time > commit_time + BACKDATED_SKEW_NS ? commit_time - BACKDATED_LIVE_NS : event_time;
}

bool backdates_put(uint64_t time, uint64_t current_event_time, uint64_t current_commit_time)
{
    /* A value without an event time has one from the store's clock, from which the sensor's may differ. */
    const uint64_t margin = current_event_time == current_commit_time ? BACKDATED_SKEW_NS : 0;
    const uint64_t below = backdated_below(current_event_time, current_commit_time);
    return time >= BACKDATED_ABSOLUTE_NS && time < below && below - time > margin;
}
