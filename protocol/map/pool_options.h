/* The options of a pool. pool_option_list.c declares each one once, and these follow from it: reading and writing in
 * the cluster map and the API, the check of the cluster level, what a put or a patch keeps, the flag of `sluice pool
 * put`, the units in site files, and what a restore sets. */
#ifndef PROTOCOL_MAP_POOL_OPTIONS_H
#define PROTOCOL_MAP_POOL_OPTIONS_H

#include <jansson.h>

#include "protocol/map/map.h"

enum pool_option_kind {
    /* Numbers. Each is a member of struct map_pool, of type uint64_t unless noted, and 0 is its default. */
    POOL_NUMBER,
    POOL_DURATION,
    POOL_SIZE,      /* only in a group */
    POOL_TIME_UNIT, /* uint32_t */
    /* core/cluster/pools.c has a reader for each option of these kinds. */
    POOL_TEXT,
    POOL_COUNT,
    POOL_BOOLEAN,
    POOL_SELECTOR,
    POOL_SOURCES,
    POOL_DELTAS,
};

enum pool_trait {
    /* A setting has exactly one of these four. */
    POOL_LAYOUT = 1 << 0,    /* fixed when the pool is created */
    POOL_PLACEMENT = 1 << 1, /* changing it moves replicas */
    POOL_RESET = 1 << 2,     /* the map resets it unless a put has it; it concerns what is stored */
    POOL_STICKY = 1 << 3,    /* the map keeps it unless a put has it */
    POOL_SETTING = POOL_LAYOUT | POOL_PLACEMENT | POOL_RESET | POOL_STICKY,

    POOL_OWN = 1 << 4,     /* a shared pool has its own, and not that of its host */
    POOL_DELETES = 1 << 5, /* a restore sets it after the objects */
    POOL_ALWAYS = 1 << 6,  /* the map has it even if it is 0 */
    POOL_SECONDS = 1 << 7, /* its flag takes a number alone as seconds, instead of refusing it */
};

enum pool_section { POOL_STORAGE, POOL_RETENTION, POOL_EVENT_TIME, POOL_SECTIONS };

struct pool_option {
    const char *group; /* NULL, or the member of the policy that holds it; core/cluster/retention.c checks those */
    const char *name;
    enum pool_option_kind kind;
    unsigned traits;
    unsigned level; /* from which a policy may have it; a group has that of its first option */
    size_t offset;  /* of a number */
    uint64_t max;   /* of a number or a count; 0: no limit */
    /* For `sluice pool put`. NULL: only --policy sets it. */
    const char *flag, *argument;
    enum pool_section section;
    const char *help;
};

constexpr size_t POOL_OPTIONS_MAX = 64;
/* A row without a name ends it. */
extern const struct pool_option pool_options[];

static inline bool pool_option_is_number(const struct pool_option *self)
{
    return self->kind <= POOL_TIME_UNIT;
}

/* The member of a policy that is the option, or holds it. */
static inline const char *pool_option_member(const struct pool_option *self)
{
    return self->group != nullptr ? self->group : self->name;
}

/* The first option of that member, or NULL. */
const struct pool_option *pool_option_find(const char *member);
/* For numbers. */
uint64_t pool_option_get(const struct pool_option *self, const struct map_pool *pool);
void pool_option_set(const struct pool_option *self, struct map_pool *pool, uint64_t value);

struct pool_members {
    const char *names[POOL_OPTIONS_MAX]; /* NULL ends them */
    size_t count;
};
/* The members that have any of the traits `with`, and none of `without`. */
struct pool_members pool_members(unsigned with, unsigned without);

/* Adds the options with any of these traits in the map's form, except for the layout and the number of replicas. False:
 * no memory. */
[[nodiscard]] bool pool_options_write(const struct map_pool *pool, unsigned traits, json_t *document);

#endif
