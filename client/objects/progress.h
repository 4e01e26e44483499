/* Progress of the sources of pools. The rules of api/sluice.h hold. */
#ifndef CLIENT_PROGRESS_H
#define CLIENT_PROGRESS_H

#include "api/sluice.h"

#define PROGRESS_AHEAD_MAX_NS (60 * UINT64_C(1000000000)) /* of a report; up to this, it counts as the present */

/* The source has sent everything up to this event time. Answers {"pools": [PREFIX, ...]}, the pools that list it and
 * that the grants may write, once the leaders of all their shards know. INVALID: the time is too far ahead, or the
 * source is a lambda and the call lacks `admin`. NOT_FOUND or FORBIDDEN:
 * there is no such pool, and the source is no lambda. */
void sluice__report_progress(struct sluice_client *client, const struct sluice_call *call, const char *source,
                             uint64_t until_ns, sluice_done done, void *arg);

/* Describes the pools with sources that hold keys beginning with `prefix`, as far as the grants allow. With a `source`,
 * only those that list it:
 *
 *     {"pools": [{"prefix", "lateness_ns", "final_ns", "slowest", "sources": [{"name", "until_ns", "behind_ms"}]}]}
 *
 * Times are decimal texts. Event times up to final_ns are final, or become so once they are read. A source has only its
 * name if the leader of some shard has had no report. */
void sluice__source_progress(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                             const char *source, sluice_done done, void *arg);

struct progress_watermark {
    uint64_t event_time; /* event times up to this are final ... */
    uint64_t cut;        /* ... as of this commit timestamp */
    uint64_t now;        /* the cluster's time */
    bool by_sources;     /* the sources have got further than the lateness */
    bool by_clock;       /* the pool has no sources, and all shards have logged the map's lateness */
};
/* Fills `out` for the timing with this prefix (see struct map_timing), before it answers OK. The leaders
 * begin to log their sources' progress if that has passed `wanted`. A shard that does not respond counts by the map's
 * lateness. Without a lateness, `event_time` is UINT64_MAX. */
void sluice__watermark(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                       uint64_t wanted, struct progress_watermark *out, sluice_done done, void *arg);

#endif
