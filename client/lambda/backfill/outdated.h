/* Which lambdas' results a change of old readings outdates, and the replacing backfills that recompute them. */
#ifndef CLIENT_OUTDATED_H
#define CLIENT_OUTDATED_H

#include "core/base/memory/buf.h"
#include "protocol/lambda/backfill/replace.h"

enum outdated_cause {
    OUTDATED_BY_IMPORT,      /* within the lateness of the readings' pool, if it has one */
    OUTDATED_BY_LATE_IMPORT, /* beyond that lateness */
    OUTDATED_BY_CORRECTION,
    OUTDATED_BY_WITHDRAWAL, /* which is no event, so even the lambdas that otherwise follow keep its results */
};

/* The lambdas that read the changed keys. All zero at first; free `readers`. */
struct outdated {
    struct bytes readers;
};

/* False: no memory. */
bool outdated_note(struct outdated *self, const struct map *map, const char *key, size_t size,
                   struct withdrawn_range range) SLUICE_MUST_CHECK;
/* These give the list for a response, in the order in which to run it, with the lambdas that `grants` own. NULL: it is
 * empty. */
struct json_t *outdated_list(const struct outdated *self, const struct map *map, enum outdated_cause cause,
                             const struct json_t *grants);
/* The same for all lambdas, without the entries that have OUTDATED_UNKNOWN. */
struct json_t *outdated_known(const struct outdated *self, const struct map *map, enum outdated_cause cause);
/* For a replacing backfill of `lambda`: the stages that do not follow by themselves. */
struct json_t *outdated_by_replace(const struct map *map, const struct map_lambda *lambda, struct withdrawn_range range,
                                   const struct json_t *grants);
/* The joins and windows that have not waited for the results of `stage` from this event time on. Without a stage, those
 * that the map marks. */
struct json_t *outdated_by_lag(const struct map *map, const struct map_lambda *stage, uint64_t from,
                               const struct json_t *grants);

#endif
