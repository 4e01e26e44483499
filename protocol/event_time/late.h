/* A late reading arrives after its event time was final. It counts like any other. */
#ifndef PROTOCOL_LATE_H
#define PROTOCOL_LATE_H

/* Below this cluster level, a shard stores a late reading with a flag that hides it from reads by event time. */
#define COUNTS_LATE_LEVEL 8U

/* What every report of late readings says. */
#define LATE_EFFECT "joins and windows may have missed"
#define LATE_REMEDY "raise the pool's lateness, list the writer in the pool's sources, or raise the bridge's --delay"

#endif
