/* Progress of a pool's sources, from TIMING_LEVEL on. Frozen layouts, little-endian. docs/design/watermarks.md explains
 * the protocol.
 *
 * In a WIRE_COMMAND_LATENESS of that level, the operation's value is the prefix of a shared pool, or empty for the
 * host. With WIRE_OBJECT_TIME, the lateness stays, and event times below the operation's are late from here on. */
#ifndef PROTOCOL_PROGRESS_H
#define PROTOCOL_PROGRESS_H

#include <string.h>

#include "protocol/text/fnv.h"

/* To a shard's leader. Body: a wire_progress, then the prefix of a struct map_timing. Reply: a wire_passed, then the
 * time that each of the timing's sources has reported to this leader, in the map's order; 0: none. */
#define WIRE_PROGRESS 52

struct wire_progress {
    uint64_t source; /* the progress_source_id of one that has sent everything up to `until`; 0: none reports */
    uint64_t until;
    uint64_t wanted; /* a reader waits for this event time, so the leader logs it if all sources have passed it */
};
_Static_assert(sizeof(struct wire_progress) == 24, "frozen layout");

/* What the shard's log says. */
struct wire_passed {
    uint64_t lateness; /* UINT64_MAX: none */
    uint64_t floor;    /* the sources have passed the event times below this ... */
    uint64_t time;     /* ... as of this commit timestamp */
};
_Static_assert(sizeof(struct wire_passed) == 24, "frozen layout");

/* In `if_version` of an operation with WIRE_MIRRORED, above the source time of its predecessor: it is never late. */
#define MIRRORED_ON_TIME (UINT64_C(1) << 63)

static inline uint64_t progress_source_id(const char *name)
{
    return fnv1a(FNV_BASIS, name, strlen(name)) | 1U;
}

#endif
