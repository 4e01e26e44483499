/* Time zones, and a time of day on their clocks. Any thread. */
#ifndef BASE_LOCAL_TIME_H
#define BASE_LOCAL_TIME_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TIME_ZONE_FOLDER "/usr/share/zoneinfo/"
#define TIME_ZONE_BYTES  64

/* If it is all zero, it is UTC. */
struct time_zone {
    char name[TIME_ZONE_BYTES]; /* in tzdata; empty: the zone is `offset_s` */
    int64_t offset_s;           /* east of UTC */
};

/* For error messages: "expected " TIME_ZONE_EXPECTED. */
#define TIME_ZONE_EXPECTED   "an offset such as +01:00, or a name such as Europe/Berlin from the package tzdata"
#define TIME_OF_DAY_EXPECTED "a time of day from 00:00 to 23:59:59"

/* Takes a name of tzdata, or an offset such as +05:30. False: there is no such zone on this machine. */
bool time_zone_find(const char *text, struct time_zone *out);

/* Parses H:MM or HH:MM, optionally with :SS, into seconds since midnight. */
bool time_of_day_parse(const char *text, uint32_t *out_second);

/* The first time after `after_ns` at which the zone's clocks show this second of the day; both are nanoseconds since
 * 1970, below 2^63. There is one for each day: if the clocks skip the time, it is the moment at which they jump, and if
 * they show it twice, it is the first. A NULL zone is the machine's own, from TZ or /etc/localtime. */
uint64_t time_of_day_next(uint32_t second, const struct time_zone *zone, uint64_t after_ns);

#ifdef __cplusplus
}
#endif
#endif
