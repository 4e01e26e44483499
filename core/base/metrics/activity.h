/* Background work that is pending, and whether it advances.
 *
 * The owner of a table samples all activities regularly. Each one that has work gives its position and what it waits
 * for; the table works out when it last advanced. An idle activity gives nothing and costs nothing. One thread uses a
 * table. */
#ifndef BASE_ACTIVITY_H
#define BASE_ACTIVITY_H

#include <stdbool.h>
#include <stdint.h>

#define ACTIVITY_STALL_MS   30000u /* by default */
#define ACTIVITY_NAME_BYTES 64u
#define ACTIVITY_TEXT_BYTES 1400u /* holds a key and a reason */
#define ACTIVITY_NO_SHARD   UINT32_MAX
#define ACTIVITY_PATIENT    (UINT64_MAX / 2) /* as patience: this wait is intended, and never a stall */

enum activity_kind {
    ACTIVITY_LAMBDA,
    ACTIVITY_BACKFILL,
    ACTIVITY_TIMERS,
    ACTIVITY_RETENTION,
    ACTIVITY_EXPIRY,
    ACTIVITY_COLLECTION,
    ACTIVITY_CATCH_UP,
    ACTIVITY_REPAIR,
    ACTIVITY_REPLACEMENT,
    ACTIVITY_SHRINK,
    ACTIVITY_SCRUB,
    ACTIVITY_KINDS
};
const char *activity_kind_name(enum activity_kind kind);

struct activity_sample {
    /* These four identify the activity. */
    enum activity_kind kind;
    uint32_t shard;
    const char *lambda; /* or NULL */
    uint64_t part;
    uint64_t position;    /* only a new maximum is progress, so work that starts over again and again stalls */
    uint64_t patience_ns; /* how long the present step may rightly take, in addition to the table's limit */
};

struct activity {
    enum activity_kind kind;
    uint32_t shard;
    const char *lambda;      /* or NULL */
    uint64_t no_progress_ns; /* since it last advanced, or got work */
    bool stalled;
    char waits_for[ACTIVITY_TEXT_BYTES]; /* valid UTF-8 */
};

/* Zero-initialize it, and set `stall_ns`. */
struct activities {
    uint64_t stall_ns;
    uint64_t now_ns; /* monotonic: of the present round of samples; the owner sets it */
    struct activity_entry *entries;
    uint32_t stalled[ACTIVITY_KINDS]; /* after the last round */
};

/* The text completes "it waits for ...". */
void activities_note(struct activities *self, struct activity_sample sample, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Ends a round: forgets the activities without a sample, except for the kinds in the mask `unsampled`. Logs the stalls
 * that have begun. */
void activities_settle(struct activities *self, uint32_t unsampled);
/* The activity after `previous`, or the first after NULL. NULL: there are no more. */
const struct activity *activities_next(const struct activities *self, const struct activity *previous);
void activities_deinit(struct activities *self);

#endif
