/* Which data a change of a pool's limits deletes, for `sluice pool` and `sluice apply`. Pools and policies are
 * documents of the REST API, and NULL is one without limits. */
#ifndef CLI_ADMIN_POOL_LIMITS_H
#define CLI_ADMIN_POOL_LIMITS_H

#include "cli/common/cli.h"

/* The innermost live pool around a key in a list of pools, borrowed; NULL: the token may not see it. */
json_t *pool_limits_around(const json_t *pools, const char *key);
/* Does a pool at `prefix` govern this key below it, rather than a nested one? */
bool pool_limits_govern(const json_t *pools, const char *prefix, const char *key);

/* Makes `policy` a complete description: a member that only `current` has becomes null, so that a put resets it. */
void pool_limits_reset_omitted(json_t *policy, const json_t *current);

/* The limit of this name in "retention", in nanoseconds, bytes or versions; 0: there is none. */
uint64_t pool_limits_get(const json_t *pool, const char *name);
bool pool_limits_shorten_backlog(const json_t *before, const json_t *after);
/* A new string that lists what the limits of `after` delete beyond those of `before`; NULL: nothing. `own` says that
 * `before` is the same pool, and not the enclosing one. */
json_t *pool_limits_deleted(const json_t *before, const json_t *after, bool own);

#endif
