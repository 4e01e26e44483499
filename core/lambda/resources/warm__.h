/* Loads a lambda's declared resources without an event, and tries candidates for them. See docs/design/warm-up.md. */
#ifndef LAMBDA_WARM_INTERNAL_H
#define LAMBDA_WARM_INTERNAL_H

#include "core/lambda/resources/resources__.h"
#include "protocol/lambda/files/model_trial.h"

/* An upload that a client has announced. */
struct resource__candidate {
    struct resource__candidate *next;
    uint64_t time;     /* of its first announcement; its entries have this timestamp until it is stored. 0: none */
    uint64_t until_ns; /* of its lease */
    struct model_trial trial;
};

/* What the store has for one declared key. */
struct resource__declared {
    const char *key;
    struct resource_span latest; /* version 0: there is no such object */
    uint64_t next_version;       /* that the candidate will have */
    struct resource__candidate candidate;
    bool proven; /* the candidate has loaded */
};

/* --- warm.c --- */

/* Sets the keys of lambda->warmth, once its code has loaded. */
void lambda__warm_declare(struct lambda *lambda);
/* Under host->lock. NULL: the lambda, which may be NULL, does not declare that key. */
struct lambda__verdict *lambda__warm_verdict(const struct lambda *lambda, const char *key);
/* Under host->lock, which it releases meanwhile: fills in `out` for out->key, and watches that key. False: the store
 * has not answered. */
bool lambda__warm_survey(struct lambda *lambda, struct resource__declared *out);
/* A feed of no shard, for lambda__warm_up. Setting its `stopped` cancels that. The caller frees it. */
struct lambda_feed *lambda__warm_feed(struct lambda *lambda);
/* Loads the latest version or the candidate, in `process` or else in the node. False: `error` says why, and the process
 * may be dead. */
bool lambda__warm_up(struct lambda *lambda, struct lambda_feed *feed, struct lambda__process *process,
                     const struct resource__declared *declared, bool candidate, char error[LAMBDA__ERROR_BYTES]);
bool resource__is_warm_up(const struct sluice_context *context);
/* In a warm-up of the request's key: sets its span and its candidate. */
bool resource__warm_version(struct resource__request *request);
/* Under host->lock, before a load: must the run be repeated instead, because the next version may take its event? */
bool resource__warm_yields(const struct resource__request *request);

/* --- candidates.c; under host->lock --- */

/* Adds, renews or ends a candidate. True: the lambdas that declare its key have to look at it. */
bool resource__candidate_announce(struct lambda_host *host, const struct model_trial *trial);
/* Removes one whose lease has ended, which the caller frees. NULL: there is none. */
struct resource__candidate *resource__candidate_expire(struct lambda_host *host, uint64_t now, uint64_t *until);
/* The newest one of a key; its time is 0 if there is none. */
struct resource__candidate resource__candidate_of(const struct lambda_host *host, const char *key);
bool resource__candidate_loaded(const struct lambda *lambda, const struct resource__declared *declared);
/* If a loaded candidate equals this stored version, its entries become that version's. Releases the lock meanwhile. */
void resource__candidates_adopt(const struct lambda *lambda, const char *key, const struct resource_span *stored,
                                uint64_t deadline_ns);
/* Unloads the lambda's candidates for a key, except for the current one. Releases the lock meanwhile. */
void resource__candidates_drop(const struct lambda *lambda, const struct resource__declared *declared);

#endif
