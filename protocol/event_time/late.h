/* What every report of late readings advises. */
#ifndef PROTOCOL_LATE_H
#define PROTOCOL_LATE_H

#define LATE_REMEDY                                                                                                    \
    "raise the pool's lateness, list the writer in the pool's sources, raise the bridge's --delay, or import old "     \
    "readings with --backfill"

#endif
