/* The map stamp (see WIRE_RUN_LEDGER) in the effects of a trigger pool's events. Frozen.
 *
 * Such a feed gets a new ID at each start, so no cluster map can tell whether it still exists. A shard keeps its ledger
 * until that has been unused for 30 days. */
#ifndef SLUICE_TRIGGER_STAMP_H
#define SLUICE_TRIGGER_STAMP_H

#include <stdint.h>

#define RUN_TRIGGER_STAMP ((UINT64_C(1) << 34) - 1)

#endif
