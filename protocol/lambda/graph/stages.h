/* Which lambdas feed which.
 *
 * Lambdas do not declare what they write, so the nodes note it. A lambda in the map has *outputs*: a
 * sorted JSON list of texts, one of which begins each key that it has written. */
#ifndef SLUICE_STAGES_H
#define SLUICE_STAGES_H

#include "protocol/map/map.h"

#define STAGES_LEVEL       7U
#define STAGES_OUTPUTS_MAX 32U
#define STAGES_OUTPUTS     "outputs"      /* the member in the map, in a backup and in a change */
#define STAGES_TIMES       "output_times" /* likewise; see struct map_lambda */
#define STAGES_MISSED      "missed_ns"    /* likewise */
#define STAGES_SUSPECT     "suspect_ns"   /* in the map */
#define STAGES_LAMBDAS_MAX 256U           /* of a cluster */
#define STAGES_TIMES_MAX   ((size_t)2 * STAGES_OUTPUTS_MAX)
#define STAGES_MAP_LAG_NS  UINT64_C(1000000000) /* a gateway has a change of the map within this time */
/* A join waits so long for a stage that does not run. Retention waits as long. */
#define STAGES_STOPPED_WAIT_NS UINT64_C(3600000000000)

/* The members that a backup keeps, and a restore passes on in the lambda's manifest. */
#define STAGES_LEARNED STAGES_OUTPUTS, STAGES_TIMES, STAGES_MISSED

/* The change concerns the lambda "name" with this "identity". It may add STAGES_OUTPUTS, joins and STAGES_MISSED.
 * Nodes of 0.7.0 also send STAGES_SUSPECTS, and then STAGES_HAS_MISSED for each. */
#define STAGES_CHANGE     "lambda_outputs"
#define STAGES_SUSPECTS   "suspects"
#define STAGES_HAS_MISSED "has_missed"

/* Of two times, where 0 stands for none. */
static inline uint64_t stages_earlier(uint64_t left, uint64_t right)
{
    return left == 0 || (right != 0 && right < left) ? right : left;
}

/* Copies those of STAGES_LEARNED that `from`, which may be NULL, has. False: no memory. */
bool stages_copy_learned(struct json_t *to, const struct json_t *from) SLUICE_MUST_CHECK;

/* `outputs` may be NULL. */
bool outputs_cover(const struct json_t *outputs, const char *key, size_t size);
/* Makes `*outputs`, which may be NULL and must not be shared, cover the key. Beyond the limit, the most similar
 * entries become their common beginning. Frozen: it is part of a change of the map. False: no memory. */
bool outputs_add(struct json_t **outputs, const char *key, size_t size) SLUICE_MUST_CHECK;
/* The same for each entry of a list, which may be NULL. */
bool outputs_add_all(struct json_t **outputs, const struct json_t *more) SLUICE_MUST_CHECK;
/* Could a key that begins with these bytes be covered? */
bool outputs_overlap(const struct json_t *outputs, const char *start, size_t size);
bool outputs_valid(const struct json_t *outputs);

bool output_times_valid(const struct json_t *times);
/* Gives the time to the outputs that have none. Frozen. False: no memory. */
bool output_times_stamp(struct map_lambda *lambda, uint64_t time) SLUICE_MUST_CHECK;
/* When the lambda last got an output; 0: unknown. */
uint64_t output_times_last(const struct map_lambda *lambda);

/* The size of the beginning that all keys of the watch share; SIZE_MAX: it matches no key. */
size_t stages_watch_start(const struct map_watch *watch);
bool stages_has_windows(const struct map_lambda *lambda);
/* Does the lambda or its canary wait for its inputs, as a join or with windows? */
bool stages_waits(const struct map_lambda *lambda);
/* Do its results follow late and corrected readings by themselves? Whether it has state is not in the map. */
bool stages_follows(const struct map_lambda *lambda);
/* Is the lambda known to write a key that begins with these bytes? A permission to write only there counts too. */
bool stages_writes(const struct map_lambda *lambda, const char *start, size_t size);
/* Are results of `writer` events of `reader`? */
bool stages_triggers(const struct map_lambda *writer, const struct map_lambda *reader);
/* Does `reader` join results of `writer`? */
bool stages_joins(const struct map_lambda *writer, const struct map_lambda *reader);
/* Do results of `writer` reach `reader` in either way, through any number of stages? */
bool stages_reaches(const struct map *map, const struct map_lambda *writer, const struct map_lambda *reader);
/* Do the joins or windows of `reader` wait for `writer`? */
bool stages_awaits(const struct map *map, const struct map_lambda *reader, const struct map_lambda *writer);

#endif
