/* Decides whether a write becomes its key's current value; see docs/design/results.md. Private to core/shard. */
#ifndef SHARD_MACHINE_PRECEDENCE_H
#define SHARD_MACHINE_PRECEDENCE_H

#include "core/shard/machine/machine.h"

enum precedence : uint8_t {
    PRECEDENCE_CURRENT,
    PRECEDENCE_BACKDATED, /* it only joins the history */
    PRECEDENCE_REFUSED,   /* it is older, and the history has no place for it */
};

/* Does the write become current only if it is not older than the current value? */
bool machine_may_backdate(const struct machine *self, const struct wire_command *command,
                          const struct wire_operation_view *view);
[[nodiscard]] enum sluice_status machine__precedence(const struct machine *self, const struct wire_command *command,
                                                     const struct wire_operation_view *view, enum precedence *out);

#endif
