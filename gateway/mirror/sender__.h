/* Detects that a copy of this cluster, such as a cloned disk image, pushes the same mirror. See README.md. */
#ifndef GATEWAY_MIRROR_SENDER___H
#define GATEWAY_MIRROR_SENDER___H

#include "gateway/mirror/mirror__.h"

struct sender {
    uint64_t nonce;
    uint64_t renewed_ns; /* monotonic; 0: the next page needs a new nonce */
    uint64_t respite_ns; /* the next page may have a nonce that is so much older than usual */
};

/* Puts a nonce that this cluster has recorded into the end position of a page. `state` is the target's latest. */
bool sender__stamp(struct sender *self, struct local_store *store, const struct map_mirror *end, const json_t *state,
                   struct position *position);
struct position sender__unstamped(struct position position);
/* Has a copy of this cluster brought the target to `state`? */
bool sender__is_displaced(struct local_store *store, const struct map_mirror *end, const json_t *state, bool *out);
/* Sets the error for that case, and returns false. */
bool sender__refuse(struct local_store *store);
/* Call it once the target's end is closed. */
void sender__forget(struct local_store *store, const struct map_mirror *end);

#endif
