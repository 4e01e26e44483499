/* All that the write path may ask of the background work above it; scripts/borders allows no other call upwards.
 * These functions may queue entries, but never step a group. Private to core/shard. */
#ifndef SHARD_BACKGROUND_H
#define SHARD_BACKGROUND_H

#include "core/shard/host__.h"

/* ---- Admitting a write ---- */
/* Why the leader does not take this command, with `*status`; NULL: it does, or the command has no bulk put. */
const char *bulk_admit__refusal(struct replica *self, const struct wire_command *command, enum sluice_status *status);
/* Call it before a mirror's or a restore's command is queued. Earlier releases apply such commands too, so the state
 * machine must learn from another one that the shard has backdated versions. */
void restate__announce(struct replica *replica, const struct wire_command *command);
/* OK: the write fits. BUSY: it may fit soon. STORAGE_FULL: the budget is used up. */
enum sluice_status budget__admit(struct replica *self, const struct wire_command *command) SLUICE_MUST_CHECK;
/* Before a purge is queued: queues the removal of holds that this cluster map no longer has. False: the leader has yet
 * to learn that map. */
bool retain__holds_follow(struct replica *self, uint64_t map_epoch);

/* ---- Storing and applying entries ---- */
/* Counts the memory that a volatile replica holds now. */
void budget__account(struct replica *self);
void retain__applied(struct replica *self, const struct entry *entry);
/* Does its pool limit history or objects, or share the shard with pools that may? */
bool retain__has_limits(const struct replica *self);
uint64_t retain__compact_upto(const struct replica *self);
/* The state machine is another one, which has counted nothing yet. */
void retain__count_anew(struct replica *self);

#endif
