/* What readers of the log do about a corrupt entry: they wait for its repair, and continue without its values once it
 * is lost, that is, once no replica that can be reached has a good copy. */
#ifndef SHARD_REPAIR_H
#define SHARD_REPAIR_H

#include "core/shard/host__.h"

#define LOST_TEXT_BYTES (WIRE_KEY_BYTES_MAX + 160u)

/* Like versions_entry, but gives a placeholder for a lost entry. CORRUPT: try again in a later round.
 * IO: the index cannot be read either. */
enum sluice_status repair__entry(struct replica *self, uint64_t revision, struct entry *out) SLUICE_MUST_CHECK;
/* Is this entry lost? Call it only after a read has found the entry corrupt, because it starts the repair. */
bool repair__lost(struct replica *self, uint64_t revision);
/* A mask of the voters that were silent when this entry was declared lost; 0 if it is not lost. */
uint64_t repair__unheard(const struct replica *self, uint64_t revision);
/* Like machine_made, for an entry from repair__entry. A lost value gives VERSION_LOST. After CORRUPT, `*awaits` is the
 * revision that is being repaired, or 0 if the index is corrupt. */
enum sluice_status repair__made(struct replica *self, const struct entry *entry, const struct wire_command *command,
                                const struct wire_operation_view *view, uint32_t operation, bool with_value,
                                struct version *out, uint64_t *awaits) SLUICE_MUST_CHECK;
/* The error message for a read of this version. */
void repair__lost_text(const struct version *version, char out[LOST_TEXT_BYTES]);

#endif
