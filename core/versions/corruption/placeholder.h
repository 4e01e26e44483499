/* Placeholders for log entries that are corrupt on every replica.
 *
 * The index still has the metadata of each version that such an entry made. A placeholder is a well-formed write or
 * restore command built from it, with `lost` set in its entry, so readers of the log need no second way to find the
 * versions. Its operations have the original numbers, keys and content types, and carry index records instead of
 * values. It is never applied or stored. */
#ifndef VERSIONS_CORRUPTION_PLACEHOLDER_H
#define VERSIONS_CORRUPTION_PLACEHOLDER_H

#include "core/versions/versions.h"

/* False without a storage engine: entries in memory are not verified, and so are never lost. */
bool placeholder_possible(const struct versions *versions);

/* The index is ordered by key, so finding the versions of a revision takes a scan. */
struct placeholder_search;
/* `restored_cut`: restored versions up to this time came as a cut, without history. NULL: out of memory. */
struct placeholder_search *placeholder_search_create(struct versions *versions, uint64_t revision,
                                                     uint64_t restored_cut);
/* NULL is fine. */
void placeholder_search_destroy(struct placeholder_search *self);
/* Reads at most `records` index records. AGAIN: call it again. OK: the caller owns the body of `out`, which is an
 * ENTRY_NOOP if no version of the revision is left. */
enum sluice_status placeholder_search_step(struct placeholder_search *self, uint32_t records,
                                           struct entry *out) SLUICE_MUST_CHECK;

/* Like versions_ingest_entry, for a placeholder from a peer. `kept` says of each of its `count` operations whether the
 * version is still kept. The entry then reads as corrupt here too, and can be repaired. INVALID: it is malformed. */
enum sluice_status placeholder_ingest(struct versions *versions, const struct entry *entry, const bool *kept,
                                      uint32_t count) SLUICE_MUST_CHECK;

#endif
