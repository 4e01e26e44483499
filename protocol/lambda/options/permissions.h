/* What a lambda may read and write, and which callers may manage it.
 *
 * A lambda's permissions are a JSON object, the same in manifests, the cluster map, backups and the status:
 *
 *     {"owner": "farm/", "read": ["farm/", "weather/"], "write": ["farm/alarms/"]}
 *
 * A caller's grants are {"admin": […], "write": […], "read": […]}, where "write" repeats the prefixes of "admin". In
 * both, writing includes reading, a prefix ends with a slash, "" means all keys outside _sluice/, and NULL means no
 * restriction. Neither is changed once it is built, so threads may share it. */
#ifndef SLUICE_PERMISSIONS_H
#define SLUICE_PERMISSIONS_H

#include <stdbool.h>
#include <stddef.h>

#include "protocol/map/map.h"

#define PERMISSIONS_LEVEL        MAP_LEVEL_OPTIONS
#define PERMISSIONS_PREFIXES_MAX 32u /* in each list of a lambda */
#define PERMISSIONS_ERROR_BYTES  256u

/* In the flags of WIRE_LAMBDA_CHECK: the lambda has an owner. */
#define WIRE_FLAG_OWNED (1u << 20)

enum permission { PERMISSION_READ, PERMISSION_WRITE };

/* Checks a lambda's permissions and gives them in canonical form, as a new reference; NULL for NULL or null. INVALID
 * with a message in `error`, or MEMORY. */
enum sluice_status permissions_read(const struct json_t *given, struct json_t **out,
                                    char error[PERMISSIONS_ERROR_BYTES]) SLUICE_MUST_CHECK;
bool permissions_equal(const struct json_t *self, const struct json_t *other);
/* NULL: only an admin of all keys manages the lambda. */
const char *permissions_owner(const struct json_t *self);
/* Why a lambda with these permissions cannot have this isolation or these limits; NULL if it can. */
const char *permissions_sandbox_error(const struct json_t *self, const char *isolation,
                                      const struct lambda_limits *limits);

/* The following take permissions or grants. */
/* Is every key allowed that begins with these bytes, which may be a whole key? */
bool permissions_allow(const struct json_t *self, enum permission access, const char *start, size_t size);
/* `pool` is a pool's prefix. With `partly`, one readable key at or below it is enough. */
bool permissions_allow_pool(const struct json_t *self, const char *pool, bool partly);

/* Can the pool hold events of the lambda or its canary, including its timers and replays? */
bool permissions_reach_pool(const struct map_lambda *lambda, const char *pool);

/* Do the grants include the owner's admin role and every permission? If not, `error` says what they lack. It may be
 * NULL. */
bool grants_cover(const struct json_t *grants, const struct json_t *permissions, char *error);
/* Do they cover the lambda and its canary? */
bool grants_own_lambda(const struct json_t *grants, const struct map_lambda *lambda);
/* Does the graph have a stage, and do they own all of its stages? */
bool grants_own_graph(const struct json_t *grants, const struct map *map, const char *graph);

#endif
