/* What a lambda reads and writes by event time; see docs/design/results.md. Lambdas do not declare that, so the nodes
 * note it in the cluster map, as a JSON object with the members of struct joins. */
#ifndef PROTOCOL_JOINS_H
#define PROTOCOL_JOINS_H

#include "protocol/map/map.h"

#define JOINS_MEMBER "joins" /* of a lambda in the map, and of a STAGES_CHANGE */

/* A request to run an event again is an object with this name below RESUME_PREFIX and the lambda's first name, in the
 * event's shard. It has the JSON of a parked event, and JOINS_MEMBER lists the keys that the run reads anew. If
 * JOINS_DELETES is true, only the run's deletes count. Otherwise, if that list is empty, the lambda only counts the
 * event as outdated. */
#define JOINS_REQUEST "repeat"
#define JOINS_DELETES "deletes"

/* Of a watch: it also gets withdrawals and retractions. A record is WIRE_RECORD_LATE if it changes a final time. */
#define WIRE_FLAG_FOLLOWS (1U << 25)
/* With that: a record is late if its event is out of order instead, or takes another's place. */
#define WIRE_FLAG_OUT_OF_ORDER (1U << 30)

/* A join waits at most so long for a stage that has written nothing yet. */
constexpr uint64_t JOINS_NEW_STAGE_NS = UINT64_C(600000000000);

/* Followers allow for clocks that are so far ahead. */
constexpr uint64_t JOINS_LEAD_NS = UINT64_C(5000000000);

/* The durations are the longest of any read, and count from the time of the run's event, or from the ends of its
 * window. */
struct joins {
    struct json_t *keys;    /* as a lambda's outputs; see stages.h */
    struct json_t *removed; /* likewise, or NULL: the keys that its runs have deleted */
    uint64_t ahead_ns, behind_ns;
    uint64_t near_ns; /* the tolerance of a read of the nearest version */
    uint64_t lead_ns; /* by which the time of an event was ahead of its commit, if that is over JOINS_LEAD_NS */
    uint64_t early_ns, late_ns; /* by which the time of a result was before or after that */
    uint64_t first_ns;          /* the commit timestamp of the oldest event whose run has read so */
    uint64_t since_ns; /* the readings after this commit timestamp may matter to the reads that were added last ... */
    uint64_t noted_ns; /* ... at this time */
};

/* `out` borrows its keys. False: the JSON is NULL or malformed. */
bool joins_read(const struct json_t *json, struct joins *out);
/* Do the joins in `json`, which may be NULL, include these? */
bool joins_cover(const struct json_t *json, const struct joins *more);
/* Replaces `*json`, which may be NULL, by joins that include these. False: no memory. */
[[nodiscard]] bool joins_add(struct json_t **json, const struct joins *more);
/* Sets `out[i]` for the map's lambdas that the results of `lambda` reach as events or by joins, and for itself. */
void joins_reached(const struct map *map, const struct map_lambda *lambda, bool *out);
/* A new list of the keys whose changes the lambda's runs follow. It lacks those that their own results reach, or the
 * repeats would not end. NULL: there are none, or no memory. */
struct json_t *joins_followed(const struct map *map, const struct map_lambda *lambda);
/* Likewise, but it lacks only the keys that the lambda writes itself. Whether its results lead to the others is then
 * for their causes to show. */
struct json_t *joins_watched(const struct map *map, const struct map_lambda *lambda);

#endif
