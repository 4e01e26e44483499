/* The limits of inputs and expectations, which gateways and the CLI share; see docs/operations/inputs.md. */
#ifndef PROTOCOL_INPUT_H
#define PROTOCOL_INPUT_H

#include <stdint.h>

#include "protocol/text/duration.h"

#define INPUT_EVERY_MS_MIN     UINT64_C(1000)
#define INPUT_EVERY_MS_MAX     (UINT64_C(366) * 24 * 3600 * 1000)
#define INPUT_EVERY_EXPECTED   "a duration from 1s to 366d, such as 5m"
#define INPUT_ERROR_BYTES_MAX  500
#define INPUT_NOTIFY_BYTES_MAX 128

/* In milliseconds. 0: the text is not INPUT_EVERY_EXPECTED. */
static inline uint64_t input_every_parse(const char *text)
{
    uint64_t ns = 0;
    const uint64_t ms = duration_parse(text, DURATION_NEEDS_UNIT, &ns) ? ns / 1000000 : 0;
    return ms >= INPUT_EVERY_MS_MIN && ms <= INPUT_EVERY_MS_MAX ? ms : 0;
}

#endif
