#include "protocol/lambda/result_origin.h"

#include <string.h>

#include "protocol/text/hex.h"

#define TIME_DIGITS 16U

_Static_assert(RESULT_ORIGIN_LINE_BYTES > sizeof(struct sluice_trace), "the line cannot pass for a trace context");

/* A user's label can have the same name. */
size_t result_origin_label_size(const char *labels, size_t size)
{
    struct sluice_label label;
    uint8_t bytes[(RESULT_ORIGIN_TEXT_BYTES + TIME_DIGITS) / 2];
    size_t end = 0;
    const bool found =
        sluice_labels_next(labels, size, &end, &label) && end <= size &&
        label.name_size == strlen(RESULT_ORIGIN_LABEL) &&
        memcmp(label.name, RESULT_ORIGIN_LABEL, label.name_size) == 0 &&
        (label.value_size == RESULT_ORIGIN_TEXT_BYTES || label.value_size == RESULT_ORIGIN_TEXT_BYTES + TIME_DIGITS) &&
        hex_read(label.value, bytes, label.value_size / 2);
    return found ? end : 0;
}
