/* Finds the inputs that fan-ins have from unfinished origins, and then the causes of versions. It follows the search
 * for waiting events. */
#ifndef GATEWAY_ARCHIVE_FAN_IN___H
#define GATEWAY_ARCHIVE_FAN_IN___H

#include "gateway/service/backup/archive__.h"
#include "protocol/map/map.h"

#define EAGER_REQUESTS 64U /* for an entry that is being read from disk */

/* Zero-initialize it. */
struct fan_in_search {
    struct archive_writer *writer;
    json_t *origins;  /* the IDs of the unfinished ones */
    uint64_t oldest;  /* the earliest time of those; 0: there is none */
    uint64_t ends_ns; /* monotonic */
    size_t next;      /* counts the lambdas' definitions, through both passes */
    bool has_origins; /* this is the second pass */
    bool broken;      /* memory ran out */

    /* Of the current lambda: */
    const char *name;
    char state[MAP_LAMBDA_NAME_BYTES_MAX + 48]; /* the prefix of its state */
    json_t *inputs;                             /* by the origin's ID */
    uint32_t shard, stalls;
    uint64_t epoch, from;

    struct {
        json_t *numbers;      /* by their text */
        const char *lambda;   /* one that needs them; NULL: none does */
        uint64_t backfill_to; /* the earliest end of an unfinished backfill's range; 0: there is none */
        bool has_cuts;        /* a lambda reads at its origin's cut */
    } causes;
};

/* The origin of this waiting event is unfinished. */
void fan_in_search__add(struct fan_in_search *self, const json_t *event);
/* Ends with archive__begin_stream. */
void fan_in_search__start(struct fan_in_search *self, struct archive_writer *writer, uint64_t ends_ns);
void fan_in_search__deinit(struct fan_in_search *self);
/* At the end of a log, moves to the next shard. False: that was the last. */
bool fan_in_search__advance(struct fan_in_search *self);

/* archive_causes.c: notes a waiting event's backfill; the last step of the search. */
void cause_search__add(struct fan_in_search *self, const char *lambda, const json_t *event);
void cause_search__start(struct fan_in_search *self);

/* archive_waiting.c: adds the line, and the history that its inputs need. NULL counts the lambda's inputs as omitted.
 */
void archive__write_inputs(struct archive_writer *writer, const char *name, json_t *line);
/* Adds the line. NULL counts the lambda's causes as omitted. */
void archive__write_causes(struct archive_writer *writer, const char *name, const json_t *line);
/* The next shard that can have events. Goes by IDs, because the map can change between two requests. NULL: none. */
const struct map_shard *archive__shard_after(const struct map *map, uint32_t id);

#endif
