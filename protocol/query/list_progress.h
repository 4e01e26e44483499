/* Progress of a listing that must pass many keys before its first record. Frozen; it extends wire.h.
 *
 * A listing's `skip_rounds`, if not 0, is the number of rounds that the node may spend on skipping keys. It then
 * responds with MORE and one progress record, which has the last key that it skipped. */
#ifndef SLUICE_LIST_PROGRESS_H
#define SLUICE_LIST_PROGRESS_H

#include "protocol/wire.h"

static inline bool wire_record_is_progress(const struct wire_record *record)
{
    return (record->flags & WIRE_RECORD_HIDDEN) != 0 && record->version == 0;
}

#endif
