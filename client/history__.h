/* Ties the tokens that clients keep (epochs in ETags, cursors) to the history that they came from. See
 * protocol/map/map_history.h. */
#ifndef CLIENT_HISTORY___H
#define CLIENT_HISTORY___H

#include "api/sluice.h"
#include "protocol/map/map.h"

#define HISTORY_DETAIL_BYTES 256u

/* The state of the store's history when a cursor was made. Cursors without one have it all zero. */
struct history_stamp {
    uint64_t id;      /* map_history.id */
    uint64_t changed; /* map_history_changed */
};
_Static_assert(sizeof(struct history_stamp) == 16, "part of cursors");

/* `map` may be NULL. */
struct history_stamp history__stamp(const struct map *map);

/* What a cursor covers: one key, or all keys that start with `text`. */
struct history_scope {
    const char *text; /* NULL: only the history of the whole store matters */
    size_t size;
    bool exact;
};
/* Can a cursor with this stamp continue? One without a stamp is judged by its timestamp. If not, `detail` names the
 * cause. */
bool history__continues(const struct map *map, struct history_stamp stamp, uint64_t time_ns, struct history_scope scope,
                        char detail[HISTORY_DETAIL_BYTES]);

/* The epoch that users see for a key. It is the shard's epoch until the key's history changes, and afterwards a 48-bit
 * number derived from both. */
uint64_t history__epoch(const struct map *map, const char *key, size_t size, uint64_t shard_epoch);
/* The same for the shard that holds the key now; 0 if there is none. */
uint64_t history__current_epoch(const struct sluice_client *client, const char *key, size_t size);
/* Why the key's version numbers started again. Static. */
const char *history__epoch_cause(const struct map *map, const char *key, size_t size);
/* Replaces the shard's epoch in an object that a node sent by the one that users see. `replayed`: it is the recorded
 * response to an earlier request. `map` may be NULL. */
void history__label(const struct map *map, struct sluice_object *object, bool replayed);

#endif
