/* The units of numeric times, as a suffix and as a pool's event_time_unit. */
#ifndef PROTOCOL_TIME_UNIT_H
#define PROTOCOL_TIME_UNIT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TIME_UNIT_NAMES "s, ms, us or ns"

/* The unit's nanoseconds; 0 if there is no such unit. Any letter case; "µs" is "us". */
uint64_t time_unit_parse(const char *text, size_t size);
/* NULL for any other number, such as 0. */
const char *time_unit_name(uint64_t unit_ns);

/* Reads a pool's "event_time_unit". `value` may be NULL; that, null and "" give 0. */
bool time_unit_read(const json_t *value, uint32_t *out_ns);

#endif
