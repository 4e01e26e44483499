/* The conditions of a bulk write's puts: see protocol/bulk.h. */
#ifndef SHARD_MACHINE_BULK_H
#define SHARD_MACHINE_BULK_H

#include "core/shard/machine/machine.h"
#include "protocol/bulk.h"

struct facts;

/* The furthest kind of bulk put that the log has had, refused ones included. Frozen. */
enum machine_imports { IMPORTS_NONE, IMPORTS_GUARDED, IMPORTS_BACKDATED };
enum machine_imports machine_imports(const struct machine *self);
/* Has the log had a guarded put that is a correction? Only from there on do the labels of corrections count. */
bool machine_has_corrections(const struct machine *self);
/* A plain put is about to get VERSION_BACKDATED. */
void machine__note_backdated(struct machine *self, struct facts *facts);
/* VERSION_CORRECTED and VERSION_IMPORTED, for a version that follows `latest`. */
uint32_t machine__import_flags(const struct machine *self, const struct version *latest, const struct version *next);
bool machine__withdraws(const struct machine *self, const struct wire_operation *operation);
/* A withdrawal is a put if the key has a value, and a delete if it is deleted. The other kind gets BULK_NOT_CURRENT. */
bool machine__withdrawal_holds(const struct wire_operation *operation, const struct version *latest,
                               struct machine_outcome *outcome);
/* The event time to which the pool's lateness applies. */
uint64_t machine__affected_time(const struct machine *self, const struct wire_operation *operation);
bool machine_is_backdated(const struct wire_operation_view *view);

/* Checks one put. If a condition fails, `outcome` says which. */
enum sluice_status machine__bulk_check(struct machine *self, const struct entry *entry,
                                       const struct wire_command *command, const struct wire_operation_view *view,
                                       uint32_t number, struct facts *facts, struct machine_outcome *outcome);
/* Makes those reads of that check which may need the disk. */
void machine__bulk_look_ahead(const struct machine *self, const struct wire_operation_view *view);
/* In place of the current value's number: reads show the key as deleted, even if a withdrawal still awaits its
 * tombstone. */
#define MACHINE_NO_VALUE UINT64_MAX
/* The number of the key's current value, which a condition may name instead of the latest version's; 0: none. */
enum sluice_status machine__current_number(const struct machine *self, struct slice key, uint64_t *out);
/* Is it this file's fact? */
bool machine__bulk_load(struct machine *self, struct slice name, struct slice value);

#endif
