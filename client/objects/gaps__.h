/* Turns the gaps that shards report into those of pools. */
#ifndef CLIENT_GAPS___H
#define CLIENT_GAPS___H

#include "client/client__.h"
#include "protocol/retained.h"

/* One gap for each pool. Zero at first; it owns the names. */
struct gaps {
    struct sluice_gap *items;
    size_t count;
    bool names_removed; /* a removed shared pool's gap keeps that pool's name */
};

/* Does the pool remove history? */
bool gaps__possible(const struct map_pool *pool);
/* Does the page begin with a gap? Its pool's name is borrowed from the map. */
bool gaps__read(const struct sluice_client *client, const struct reply *reply, struct sluice_gap *out);
/* False: no memory. */
bool gaps__merge(struct gaps *self, const struct sluice_gap *gap) SLUICE_MUST_CHECK;
/* Merges the gaps with which an aligned page begins, and sets `offset` to their end. False: no memory. */
bool gaps__take(struct gaps *self, const struct sluice_client *client, struct slice page,
                size_t *offset) SLUICE_MUST_CHECK;
void gaps__free(struct gaps *self);
/* The message of a shard's GONE or EPOCH_LOST, with the name of its pool. */
const char *gaps__refusal(const struct ask *ask, const struct reply *reply, char out[CLIENT_DETAIL_BYTES]);

#endif
