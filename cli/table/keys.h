/* What an import knows about each key of its file: the direction of its rows, and which of them the store has had and
 * removed. Storing those again would repeat their events on each run over a growing file. */
#ifndef CLI_TABLE_KEYS_H
#define CLI_TABLE_KEYS_H

#include "cli/table/cell.h"

struct import_keys {
    const struct cli_common *common;
    bool asks_store;       /* false: no row counts as removed */
    uint64_t rises, falls; /* of the time from one row of a key to its next */
    bool has_removed;
    char began[CLI_TIME_BYTES];         /* the store's time before the first write; empty: unknown */
    struct import_key *table, *longest; /* the key with the most rows; NULL: none has two */
};

/* Clears `asks_store` if the store has no key below `prefix`. These two return an exit code. */
int import_keys_begin(struct import_keys *self, const char *prefix);
int import_keys_add_row(struct import_keys *self, const char *name, uint64_t time_ns);
/* Is the key's reading as of this time, or else its newest one, something other than an object? The first answer for
 * a key stays. Returns an exit code. */
int import_keys_is_bare(struct import_keys *self, const char *name, uint64_t time_ns, bool *out);
/* After the last row: takes the removed rows out of a body of records, and returns their number. */
uint64_t import_keys_drop_removed(const struct import_keys *self, struct bytes *body);
/* After the last write: the key with the most rows, if its pool has removed some of them already; else NULL. */
const char *import_keys_overtaken(struct import_keys *self);
void import_keys_deinit(struct import_keys *self);

#endif
