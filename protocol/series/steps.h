/* How an aggregate divides time, as users write it. */
#ifndef PROTOCOL_SERIES_STEPS_H
#define PROTOCOL_SERIES_STEPS_H

#include <stdbool.h>
#include <stdint.h>

#include "protocol/series/counter.h"

#define STEP_EXPECTED                                                                                                  \
    "a duration such as 10s or 1h, with a unit and above 0, or whole days, weeks, months or years, such as 1d, 1w, "   \
    "3mo or 1y, or the starts of up to 24 shifts, such as 06:00,14:00,22:00"
#define STEP_DAY_S      86400
#define STEP_SHIFTS_MAX 24U

struct shifts {
    uint32_t count;
    uint32_t starts_s[STEP_SHIFTS_MAX]; /* since local midnight, in any order */
};

struct step_length {
    uint64_t ns; /* with days of 24 hours, and months of 30 days */
    uint32_t months;
    bool weeks;           /* so it starts on a Monday */
    struct shifts shifts; /* `ns` is then a day */
};

/* Takes no shifts; see calendar_parse_step. */
bool step_length_parse(const char *text, struct step_length *out);

/* The start of the fixed step that contains this time. Before 1970, it is negative as an int64_t. */
static inline uint64_t step_start_of(uint64_t step_ns, uint64_t origin_ns, uint64_t time_ns)
{
    const uint64_t phase = time_ns % step_ns, origin = origin_ns % step_ns;
    return time_ns - (phase >= origin ? phase - origin : step_ns - origin + phase);
}

/* Steps that follow the clocks of a time zone. It has no padding, because cursors carry its checksum. */
struct calendar {
    char zone[64];           /* empty: the zone is `offset_s` */
    int64_t offset_s;        /* east of UTC */
    int64_t months, seconds; /* the length of a step; one of them is 0 */
    int64_t origin_s;        /* a local time at which a step starts, read as UTC */
    struct shifts shifts;    /* they divide steps of a day */
    uint32_t reserved;
};

/* Consecutive steps of one length, the last of which ends at `until_ns`. */
struct step_run {
    uint64_t step_ns, until_ns;
};

/* What an aggregate can have beyond a struct sluice_series. */
struct step_options {
    /* The run that starts with the step of this time, which is at most INT64_MAX. NULL: the steps are fixed. */
    struct step_run (*find_run)(const struct calendar *calendar, uint64_t time_ns);
    struct calendar calendar;
    enum counter_resets resets;
    bool has_resets; /* the caller has chosen them, so nodes that know no choice will not do */
    bool increase;   /* each struct sluice_step is followed by a struct counter_tally */
    bool states;     /* struct sluice_state_time instead of steps */
    bool values;     /* the records of SERIES_VALUES instead of steps, whose length does not matter */
    bool detections; /* the events of detections.h instead of steps; step_ns is their longest pause */
};

/* `text` may be NULL. Returns NULL, or a static message. */
const char *step_options_set_resets(struct step_options *self, const char *text);

#endif
