/* The requests of the node that carries out a replacing backfill; see protocol/lambda/backfill/replace.h. The rules of
 * api/sluice.h hold. */
#ifndef CLIENT_REPLACING_H
#define CLIENT_REPLACING_H

#include "api/sluice.h"
#include "protocol/lambda/author.h"
#include "protocol/map/map.h"

struct version_writer {
    struct wire_author author;
    char lambda[EVIDENCE_TEXT_BYTES + 1]; /* from the evidence; empty: there is none */
    uint8_t evidence_flags;
};
/* Borrows the key, and fills `out` before it answers OK. */
void sluice__version_writer(struct sluice_client *client, const struct sluice_call *call, const char *key,
                            uint64_t version, struct version_writer *out, sluice_done done, void *arg);

/* Sends a copy of a REPLACE_STEP. */
void sluice__replace_step(struct sluice_client *client, const struct sluice_call *call, const struct json_t *step,
                          sluice_done done, void *arg);

#endif
