/* What a shard's log says about late event times. A *timing* covers the shard's keys, or those of a shared pool. */
#ifndef SHARD_MACHINE_TIMING_H
#define SHARD_MACHINE_TIMING_H

#include "core/shard/machine/machine.h"
#include "protocol/event_time/progress.h"

/* 0: none. */
uint64_t machine_key_lateness(const struct machine *self, struct slice key);
/* Gives the timing of a shared pool's keys, or with an empty prefix the host's. False: it is that of a pool around. */
bool machine_timing(const struct machine *self, struct slice prefix, struct wire_passed *out);
/* Has any key ever had a lateness? */
bool machine_may_have_late(const struct machine *self);
/* From which commit timestamp on this event time is final for the key, or for all keys that begin with it. UINT64_MAX:
 * as far as the log says, never. After many later steps of progress, the result may be too high. */
uint64_t machine_fixed_at(const struct machine *self, struct slice key, bool is_prefix, uint64_t object_time);
/* The timestamp of the last version that this process has applied; 0: none. */
uint64_t machine_written(const struct machine *self);

#endif
