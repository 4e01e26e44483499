/* Resolves the pins of an upload or a replay to versions that exist. */
#ifndef CLIENT_LAMBDA_PINNING_INTERNAL_H
#define CLIENT_LAMBDA_PINNING_INTERNAL_H

#include "client/client__.h"
#include "protocol/lambda/backfill/lambda_pins.h"

/* Part of a job; all zero at first. */
struct pinning {
    json_t *pins;                  /* NULL: none */
    struct pinning_lookup *lookup; /* under way */
};

/* `requested` may be NULL. False: the call has been refused. */
bool pinning__take(struct pinning *self, struct job *job, json_t *requested);
/* False: all pins are resolved. True: the job has failed, or `again` will be called. `permissions` are the lambda's. */
bool pinning__resolve(struct pinning *self, struct job *job, const json_t *permissions, void (*again)(struct job *job));
void pinning__deinit(struct pinning *self);

#endif
