#include "gateway/service/data/interest.h"

#include <string.h>

#include "core/base/panic.h"

struct head {
    uint64_t size_min, size_end;
    uint32_t pattern_size;
    uint16_t content_type_size;
    uint8_t kind;
    uint8_t flags;
    uint64_t zero;
};
_Static_assert(sizeof(struct head) == INTEREST_HEAD_BYTES, "no byte that nobody sets");

void interest_of(const struct sluice_watch_options *options, struct interest *out)
{
    const struct sluice_filter *filter = &options->filter;
    const struct head head = {
        .size_min = filter->size_min,
        .size_end = filter->size_end,
        .pattern_size = (uint32_t)options->pattern_size,
        .content_type_size = (uint16_t)filter->content_type_size,
        .kind = (uint8_t)options->kind,
        .flags = (uint8_t)(options->values | options->admin << 1 | filter->no_puts << 2 | filter->no_deletes << 3),
    };
    ASSERT(options->pattern_size <= PATTERN_BYTES_MAX && filter->content_type_size < 256 &&
           filter->labels_size <= SLUICE_LABELS_BYTES_MAX);
    memcpy(out->name, &head, sizeof(head));
    out->size = sizeof(head);
    if (options->pattern_size > 0)
        memcpy(out->name + out->size, options->pattern, options->pattern_size);
    out->size += options->pattern_size;
    if (filter->content_type_size > 0)
        memcpy(out->name + out->size, filter->content_type, filter->content_type_size);
    out->size += filter->content_type_size;
    if (filter->labels_size > 0)
        memcpy(out->name + out->size, filter->labels, filter->labels_size);
    out->size += filter->labels_size;
}

void interest_settle(struct sluice_watch_options *options, const char *name)
{
    options->cursor = NULL;
    options->pattern = name + INTEREST_HEAD_BYTES;
    if (options->filter.content_type != NULL)
        options->filter.content_type = options->pattern + options->pattern_size;
    if (options->filter.labels != NULL)
        options->filter.labels = options->pattern + options->pattern_size + options->filter.content_type_size;
}
