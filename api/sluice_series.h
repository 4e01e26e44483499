/* libsluice: a key's history as statistics for each step of time, or as columns. The nodes do the work.
 * See sluice.h for how calls are answered, and docs/guides/history/aggregates.md for the rules. */
#ifndef SLUICE_SERIES_H
#define SLUICE_SERIES_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_MEMBER_BYTES_MAX 255U
#define SLUICE_STATE_BYTES_MAX  127U    /* of a state's name; a longer one is cut off */
#define SLUICE_STEPS_MAX        10000U  /* of a page */
#define SLUICE_ROWS_MAX         100000U /* of a page */

struct sluice_series {
    struct sluice_call call;
    const char *key;
    size_t key_size;
    const char *member;                /* a name or a JSON pointer; NULL or empty: the value itself */
    uint64_t time_from_ns, time_to_ns; /* inclusive; 0: open */
    uint64_t at_ns;                    /* the cut, a commit timestamp; 0: now */
    uint64_t step_ns;                  /* 0: columns instead of steps */
    uint64_t origin_ns;                /* a time at which a step starts */
    const char *cursor;                /* of the previous page of the same request */
    uint32_t limit;                    /* 0: 1,000 steps, or SLUICE_ROWS_MAX rows */
    bool prefix;                       /* `key` is a prefix */
    bool by_object_time;
    bool gaps;       /* if versions from time_from_ns on have been removed, set the object's `lost` instead of GONE */
    bool times_only; /* columns: without the values */
};

/* Without a number, `sum` is 0 and the other statistics are NaN. */
struct sluice_step {
    int64_t start_ns;
    uint64_t count;   /* numbers */
    uint64_t skipped; /* other values */
    double min, max, sum, mean, first, last;
};

/* One page, which may be empty: continue while the answer has a cursor. The answer has an object for each key with
 * results, of which only the key, `lost` and the data are set. The data is an array of struct sluice_step, without the
 * empty steps, or the blocks that openapi.yaml describes for /v1/columns. UNPROCESSABLE: a value fits no column. */
void sluice_series(struct sluice_client *client, const struct sluice_series *request, sluice_done done, void *arg);

struct sluice_aggregate {
    size_t size;           /* sizeof(struct sluice_aggregate) */
    const char *step;      /* such as "1h", "1mo", or the shifts "06:00,14:00,22:00"; NULL: the request's step_ns */
    const char *time_zone; /* whose clocks the steps follow, such as "Europe/Berlin" or "+05:30"; NULL: UTC */
    bool states;           /* the data is an array of struct sluice_state_time */
};

/* The states of a step follow each other in the order in which they first occur, and are in one page. */
struct sluice_state_time {
    int64_t start_ns; /* of the step */
    uint64_t duration_ns;
    char state[SLUICE_STATE_BYTES_MAX + 1]; /* UTF-8, with a NUL */
};

/* sluice_series with steps of a calendar, or with the time in each state. UNPROCESSABLE: a step has too many states. */
void sluice_aggregate(struct sluice_client *client, const struct sluice_series *request,
                      const struct sluice_aggregate *options, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif
#endif
