/* Stands between the copy of a lambda and its host (protocol/lambda/trial.h). A process has one such lambda at most. */
#ifndef LAMBDA_SHADOW_INTERNAL_H
#define LAMBDA_SHADOW_INTERNAL_H

#include <jansson.h>

#include "core/lambda/load/code__.h"

struct lambda__shadow {
    struct sluice_host real;
    const char *results;
    size_t results_size;
    const json_t *shadowed, *models;
    uint64_t from, to, fan_in_ns;
    /* In a run for a shadow: when the pipeline would have read the other keys. Otherwise 0, for the run's own cut. */
    uint64_t real_time_ns;
};
extern struct lambda__shadow lambda__shadow;

/* Room for a key that is too long, which the host then refuses. */
typedef char lambda__shadow_key[2 * WIRE_KEY_BYTES_MAX + 2];
const char *lambda__shadow_of(const char *key, lambda__shadow_key out);
/* Takes the prefix off the key of a shadow. False: it is none. */
bool lambda__shadow_reveal(struct sluice_lambda_object *object);

/* Before initialize. If `config` is that of a copy, it replaces calls of the host. Returns the lambda's own. */
const char *lambda__shadow_enter(struct lambda__library *library, const char *config);
/* After initialize: loads the tried models ahead, instead of those in service. */
void lambda__shadow_warm_ups(struct lambda__library *library);
/* shadow_access.c */
void lambda__shadow_offer_access(struct sluice_host *host);

#endif
