/* Durations: both grammars give a text the same value, and it keeps that value when it is written again. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "protocol/text/duration.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = calloc(1, size + 1), written[DURATION_TEXT_BYTES];
    uint64_t ns = 0, again = 0;
    ASSERT(text != NULL);
    if (size > 0)
        memcpy(text, data, size);
    const bool typed = duration_parse(text, 1, &ns);
    if (duration_parse_stored(text, DURATION_NEEDS_UNIT, &again))
        ASSERT(typed && again == ns);
    if (typed) {
        duration_format(ns, written);
        ASSERT(duration_parse(written, DURATION_NEEDS_UNIT, &again) && again == ns);
        ASSERT(duration_parse_stored(written, DURATION_NEEDS_UNIT, &again) == (ns % 1000000 == 0));
    }
    free(text);
    return 0;
}
