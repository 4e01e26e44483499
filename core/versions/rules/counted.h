/* What a count limit keeps of a key with VERSION_IMPORTED: see docs/design/imports.md.
 *
 * Invariants: the first kept number never falls with a later version or a lower limit. It depends on missing versions
 * only where a stricter rule has removed those, so all replicas agree on the highest result of all rules. */
#ifndef VERSIONS_RULES_COUNTED_H
#define VERSIONS_RULES_COUNTED_H

#include "core/versions/versions.h"

/* Frozen. Above this limit, counting could stall a shard, so versions with the flag are only sampled at first. */
#define COUNTED_KEEP_MAX 65536U

/* Does the version push out the one that is 2 * keep numbers before it? */
static inline bool counted_doubles(const struct version *version, uint64_t keep)
{
    return keep > COUNTED_KEEP_MAX && (version->flags & VERSION_IMPORTED) != 0;
}

/* Belongs to one thread, and only saves time. NULL is an empty one. */
struct counted_cache;
void counted_cache_destroy(struct counted_cache *self);

struct counted_key {
    struct counted_cache **cache;
    uint32_t group; /* keeps the windows of equal names apart */
    struct slice name;
    /* Visits all stored versions within these numbers, rising. They need their number, times, flags and type. */
    enum sluice_status (*walk)(void *arg, uint64_t from, uint64_t to, versions_visit visit, void *visit_arg);
    void *arg;
};

/* The first number that the limit keeps, given the newest version at its cutoff. 1 < keep < number. */
enum sluice_status counted_first(const struct counted_key *key, uint64_t keep, uint64_t number, uint64_t time,
                                 uint64_t *out) SLUICE_MUST_CHECK;

#endif
