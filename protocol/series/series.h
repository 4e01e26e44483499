/* One slice of a scan over a key's values. The query has a cut, and carries a series_request. The
 * reply is a series_position, followed by steps or by a block of columns. Frozen; it extends wire.h. */
#ifndef PROTOCOL_SERIES_SERIES_H
#define PROTOCOL_SERIES_SERIES_H

#include <string.h>

#include "api/sluice_series.h"
#include "protocol/series/counter.h"
#include "protocol/text/json_scan.h"

/* The client returns it with the next request. Nodes therefore keep no state, and a sum does not depend on where the
 * slices end. All zero at first. */
struct series_position {
    uint64_t version, time;  /* of the last version that was visited */
    uint32_t writes;         /* the node's count of them at that time */
    uint16_t short_slices;   /* that are still to come, because that count has changed */
    uint16_t eager;          /* not 0: it had a small value, so the scan reads values before it knows their size */
    struct sluice_step open; /* the unfinished step, without its mean */
    double rounding;         /* what its sum has lost */
};
_Static_assert(sizeof(struct series_position) == 104, "frozen layout");

#define SERIES_TIMES_ONLY 1U
#define SERIES_DELAYED    2U     /* by event time: with the results of lambdas that lagged */
#define SERIES_DETECTIONS 0x100U /* the reply has the events of detections.h, and step_ns is their longest pause */
#define SERIES_LATE       0x200U /* 0.7.0 counts the late readings that an aggregate leaves out; the reply is empty */
/* Instead of steps, a record with the state's name for the slice's first state and for each change. A delete has an
 * empty name. The lookback of the tail finds the state at from_ns. */
#define SERIES_STATES 0x400U
/* Instead of steps, a record with each value that is valid JSON, but no array. */
#define SERIES_VALUES 0x800U
constexpr uint32_t SERIES_RECORDS_LEVEL = 8;

/* It is not aligned, and is followed by its text. */
struct [[gnu::packed]] series_record {
    uint64_t time_ns;
    uint32_t size;
};
_Static_assert(sizeof(struct series_record) == 12, "frozen layout");

/* Takes the next record from `rest`. False: it has no whole one. */
static inline bool series_record_next(struct json_text *rest, uint64_t *time_ns, struct json_text *text)
{
    struct series_record record;
    if (rest->size < sizeof(record))
        return false;
    memcpy(&record, rest->data, sizeof(record));
    if (record.size > rest->size - sizeof(record))
        return false;
    *time_ns = record.time_ns;
    *text = (struct json_text){rest->data + sizeof(record), record.size};
    *rest = (struct json_text){text->data + text->size, rest->size - sizeof(record) - text->size};
    return true;
}

_Static_assert(sizeof(struct sluice_state_time) == 144, "frozen layout");

struct series_request {
    struct series_position position;
    uint64_t step_ns, origin_ns; /* detections with an origin are empty, as with SERIES_LATE */
    uint64_t from_ns;            /* earlier versions are ignored; unlike the query's time_from, it never causes GONE */
    uint64_t flags;
    char member[SLUICE_MEMBER_BYTES_MAX + 1];
};
_Static_assert(sizeof(struct series_request) == 392, "frozen layout");

/* An increase starts at the last number before the range. The search for it waits for a number in the range, because it
 * would read the whole history of a key that has none. A scan also searches AHEAD for the number
 * after an unconfirmed one, before it sends that one's step. */
enum series_lookback { SERIES_LOOKBACK_NONE, SERIES_LOOKBACK_DUE, SERIES_LOOKBACK_RUNNING, SERIES_LOOKBACK_AHEAD };

/* It may follow the request of an aggregate, and then also follows the position in the reply. Nodes know no calendars:
 * the client names a run of equal steps, and the slice ends at the first reading beyond it. */
struct series_tail {
    uint64_t until_ns; /* the end of the run */
    uint64_t run_ns;   /* the time of that reading, from which the client finds the next run */
    uint64_t unused[2];
    uint32_t reports_increase; /* not 0: a series_counter follows */
    uint32_t lookback;         /* enum series_lookback */
    uint64_t version, time;    /* of the last version that the search has visited */
};
_Static_assert(sizeof(struct series_tail) == 56, "frozen layout");

#define SERIES_COUNTER_REACH 5000U /* versions that a search visits before the last number, or after it */

/* The step that the last number's tally belongs to. */
enum series_held { SERIES_HELD_NONE, SERIES_HELD_OPEN, SERIES_HELD_CLOSED, SERIES_HELD_SENT };

/* It follows the tail of a request for increases, and also follows it in the reply, where each step ends with a
 * counter_tally. The next number can retract a tally, so the scan holds that tally back, and the step that it has
 * closed last. */
struct series_counter {
    struct counter counter;
    struct counter_tally held_tally, open_tally, closed_tally;
    struct sluice_step closed;
    uint64_t to_ns;       /* the end of the range; the query ends 1 ns later, for a rise that ends with the last step */
    uint16_t looked;      /* versions that the search has visited before the last number, or after it */
    uint8_t looked_ahead; /* for the held tally */
    uint8_t past_end;     /* the scan has passed a version after to_ns */
    uint8_t held;         /* enum series_held */
    uint8_t judged;       /* the next version's number is in `counter` already */
    uint8_t has_open;     /* the open step has a tally, perhaps without values */
    uint8_t has_closed;
};
_Static_assert(sizeof(struct series_counter) == 192, "frozen layout");

static inline size_t series_step_size(bool increase)
{
    return sizeof(struct sluice_step) + (increase ? sizeof(struct counter_tally) : 0);
}

/* Of a step in a result with increases. */
static inline struct counter_tally series_step_tally(const struct sluice_step *step)
{
    return *(const struct counter_tally *)(step + 1);
}

/* Of a step with its increase alone: in REST's arrays without `resets`. */
#define SERIES_SHORT_STEP_BYTES (sizeof(struct sluice_step) + sizeof(double))

#endif
