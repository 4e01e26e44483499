/* How a client lets the nodes load an upload before it commits it. See docs/design/warm-up.md. */
#ifndef PROTOCOL_MODEL_TRIAL_H
#define PROTOCOL_MODEL_TRIAL_H

#include "protocol/large.h"
#include "protocol/wire.h"

#define MODEL_TRIAL_LEASE_MS 10000U /* a node forgets a candidate that has not been announced for so long */

/* Client to every node. Body: a struct model_trial. Reply: an empty JSON object. */
#define WIRE_MODEL_TRIAL 56

enum model_trial_step {
    MODEL_TRIAL_HOLD = 1, /* only versions that have yet to take over load it */
    MODEL_TRIAL_TRY = 2,  /* those that serve do too */
    MODEL_TRIAL_END = 3,  /* it has been committed or given up */
};

/* The texts end with a NUL. */
struct model_trial {
    uint64_t size;
    uint32_t crc;  /* CRC32C of the value */
    uint32_t step; /* enum model_trial_step */
    char upload[LARGE_ID_DIGITS + 8];
    char key[WIRE_KEY_BYTES_MAX + 8];
    char content_type[WIRE_CONTENT_TYPE_BYTES_MAX + 1];
};
_Static_assert(sizeof(struct model_trial) == 1344, "frozen layout");

#endif
