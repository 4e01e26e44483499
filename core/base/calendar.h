/* Local hours, shifts, days, weeks, months and years. python/sluice/_calendar.py has the same rules. Any thread. */
#ifndef BASE_CALENDAR_H
#define BASE_CALENDAR_H

#ifdef __cplusplus
extern "C" {
#endif

#include "protocol/series/steps.h"

#define CALENDAR_TEXT_BYTES 48

/* Takes what STEP_EXPECTED describes. */
bool calendar_parse_step(const char *text, struct step_length *out);
/* Takes a name of tzdata, or an offset such as +05:30. False: there is no such zone. */
bool calendar_init(struct calendar *self, const char *zone);
/* Sets the calendar of `out` if the steps need one. `zone` may be NULL, and `origin_ns` 0. Returns NULL, or a static
 * error message. */
const char *calendar_choose(struct step_length length, const char *zone, uint64_t origin_ns, struct step_options *out);
/* RFC 3339 with the zone's offset. */
void calendar_format(const struct calendar *self, int64_t time_ns, char out[CALENDAR_TEXT_BYTES]);

#ifdef __cplusplus
}
#endif
#endif
