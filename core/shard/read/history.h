/* A key's history in commit order, as clients read it. */
#ifndef SHARD_READ_HISTORY_H
#define SHARD_READ_HISTORY_H

#include "core/shard/host__.h"

/* As versions_history. GONE also if the span starts at a time from which a restored backup lacked versions of the key.
 * A reader that starts at a number can tell that from the first number that it gets. */
enum sluice_status history__walk(struct replica *self, struct slice key, const struct versions_span *span,
                                 versions_visit visit, void *arg);

#endif
