/* How a shard treats event times. A WIRE_COMMAND_CLOCK with one of these keys switches to a later treatment, so earlier
 * entries give the same state as in earlier releases. Private to core/shard. */
#ifndef SHARD_MACHINE_ORDER_H
#define SHARD_MACHINE_ORDER_H

#include "core/shard/machine/machine.h"
#include "protocol/event_time/late.h"
#include "protocol/lambda/run.h"

#define MACHINE_ORDER_KEY "ordering"
#define MACHINE_COUNT_KEY "counting"

/* Stored in a fact. */
enum machine_order : uint8_t {
    ORDER_UNTRACKED,
    ORDER_TRACKED,     /* versions get VERSION_IN_ORDER, VERSION_TIED and VERSION_DELAYED */
    ORDER_COUNTS_LATE, /* from COUNTS_LATE_LEVEL on: VERSION_LATE counts and is set no more; VERSION_BACKDATED is */
};

enum machine_order machine_order(const struct machine *self);
/* May the shard have late versions that do not count yet? */
bool machine_may_hide_late(const struct machine *self);
/* Did the version that this operation has made arrive after its event time was final, unannounced? A lambda's result
 * did not if only its pipeline has lagged. */
bool machine_came_late(const struct machine *self, const struct wire_command *command,
                       const struct wire_operation *operation, const struct version *made);
/* Adds the flags to a version that follows `latest` (number 0: there is none). `run` is NULL unless a lambda wrote it.
 * Views that `latest` has borrowed become invalid. */
enum sluice_status machine__mark_order(struct machine *self, const struct wire_run *run, const struct version *latest,
                                       struct version *next) SLUICE_MUST_CHECK;

#endif
