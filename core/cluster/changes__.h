/* What the files of this folder share. */
#ifndef CLUSTER_CHANGES_INTERNAL_H
#define CLUSTER_CHANGES_INTERNAL_H

#include <jansson.h>

#include "core/cluster/changes.h"
#include "protocol/map/shared_pools.h"

/* One change under way: `next` is a copy of the map that may be altered freely. */
struct edit {
    struct change *change;
    struct map *next;
    json_t *document;
};

static inline const char *text_of(const struct edit *edit, const char *name)
{
    return json_string_value(json_object_get(edit->document, name));
}

__attribute__((format(printf, 3, 4))) void change__refuse(struct edit *edit, enum sluice_status outcome,
                                                          const char *format, ...);
/* 64-bit numbers come as text or as numbers. */
bool change__number(const json_t *value, uint64_t *out);

/* pools.c: the changes named "pool_*", and the shards of a new pool. */
enum sluice_status change__pool_begin(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__pool_patch(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__pool_live(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__pool_remove(struct edit *edit, bool abort_only) SLUICE_MUST_CHECK;
enum sluice_status change__add_shards(struct map *map, struct map_pool *pool, size_t pool_index,
                                      size_t count) SLUICE_MUST_CHECK;

/* retention.c: what a pool keeps, as its policy says it; false: it was refused. And holds. */
bool change__retention(struct edit *edit, const json_t *policy, struct map_limits *out);
/* The same for its "backlog". */
bool change__backlog(struct edit *edit, const json_t *policy, struct map_backlog *out);
enum sluice_status change__hold(struct edit *edit, const char *what) SLUICE_MUST_CHECK;

/* levels.c: gives the map of a new cluster its level; raises the level to what all members support; and, after any
 * change, records the effects of a rise that need the change's timestamp. */
void levels__found(struct map *map, uint32_t level, uint64_t time);
void levels__raise(struct map *map);
void levels__finish(struct edit *edit);

/* loosening.c: after any change, sets each pool's loosened_ns. */
void change__stamp_loosenings(struct edit *edit);

/* history.c: the changes named "history_*", and what other changes mean for histories. The pool functions are called
 * before the pool is changed. */
enum sluice_status change__history(struct edit *edit, const char *name) SLUICE_MUST_CHECK;
/* Starts a new history of the whole store; from MAP_LEVEL_IDENTITY on. */
void change__history_start(struct edit *edit, enum map_history_cause cause);
void change__history_pool_policy(struct edit *edit, struct map_pool *pool);
void change__history_pool_live(struct edit *edit, struct map_pool *pool);
enum sluice_status change__history_pool_removed(struct edit *edit, const struct map_pool *pool) SLUICE_MUST_CHECK;

/* keys.c: who may sign lambdas; and whether this one may come in: it is refused where the map has keys of which none
 * signed it. */
enum sluice_status change__lambda_key(struct edit *edit, const char *what) SLUICE_MUST_CHECK;
enum sluice_status change__lambda_signed(struct edit *edit, struct map_lambda *lambda) SLUICE_MUST_CHECK;

/* rename.c: gives this name to the lambda that the change continues, whose version is then 0. */
enum sluice_status change__lambda_rename(struct edit *edit, const char *name) SLUICE_MUST_CHECK;
/* Sets the first name of a new version. */
enum sluice_status change__lambda_first_name(struct edit *edit, struct map_lambda *lambda) SLUICE_MUST_CHECK;

/* owners.c: refuses a change whose author does not own what it names. Called before the change, and after it. */
void change__check_owner(struct edit *edit);

/* canary.c: a version on trial. */
enum sluice_status change__canary(struct edit *edit, const char *what) SLUICE_MUST_CHECK;
void change__canary_drop(struct map_lambda *lambda);
/* After any change: sets each lambda's selection_ns. */
void change__stamp_selections(struct edit *edit);
/* After that: sets the map's `unsubscribed`. */
void change__stamp_subscriptions(struct edit *edit);

/* lambdas.c: the changes "lambda_delete", "lambda_enable" and TAKEOVER_CHANGE. */
enum sluice_status change__lambda_delete(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__lambda_enable(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__lambda_takeover(struct edit *edit) SLUICE_MUST_CHECK;
/* What edit->document says of a lambda; `lambda` is to be cleared whatever came of it. */
enum sluice_status change__lambda_fill(struct edit *edit, struct map_lambda *lambda) SLUICE_MUST_CHECK;
/* What a rollback restores once `fresh` has replaced `old`: an identical version keeps the earlier target. On the heap;
 * NULL: no memory. */
char *change__lambda_rollback(const struct map *map, const struct map_lambda *old, const struct map_lambda *fresh);
/* A lambda as edit->document says; and one that goes. */
enum sluice_status change__lambda_put(struct edit *edit) SLUICE_MUST_CHECK;
void change__lambda_remove(struct map *map, struct map_lambda *lambda);

/* outputs.c: the change STAGES_CHANGE; the outputs that a restored lambda brings; and, after any change, those that
 * lambdas had before it, and when one was disabled. */
enum sluice_status change__lambda_outputs(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__take_outputs(struct edit *edit, struct map_lambda *lambda) SLUICE_MUST_CHECK;
enum sluice_status change__follow_stages(struct edit *edit) SLUICE_MUST_CHECK;

/* graphs.c: a pipeline with all its stages. */
enum sluice_status change__graph_put(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status change__graph_delete(struct edit *edit) SLUICE_MUST_CHECK;

/* restore.c: the changes named "image_*"; and whether the restore of an image has refused the change with this name. */
enum sluice_status change__image(struct edit *edit, const char *step) SLUICE_MUST_CHECK;
bool change__image_forbids(struct edit *edit, const char *name);

/* recovery.c: a forced recovery from a minority. */
enum sluice_status change__recover(struct edit *edit) SLUICE_MUST_CHECK;

/* members.c: nodes come and go, and with them the wanted placement. */
enum sluice_status membership__register(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status membership__add(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status membership__remove(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status membership__replace(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status membership__settled(struct edit *edit) SLUICE_MUST_CHECK;
enum sluice_status membership__admit(struct edit *edit) SLUICE_MUST_CHECK;
/* Marks the draining and dead nodes that hold nothing as gone. */
void membership__finish_drains(struct map *map);

/* replicas.c: which nodes the map wants each shard on. */
struct placement_shard;
void replicas__take(const struct map_shard *shard, uint32_t wanted, struct placement_shard *out);
/* False: more replicas would be on their way out than the map can name, and the shard is unchanged. */
bool replicas__give(const struct map *map, const struct placement_shard *placement, struct map_shard *shard);
/* Does the map group have a dead member, and a placement on nodes that are neither dead nor `silent`? */
bool replicas__heal_group(const struct map *map, uint64_t silent, struct placement_shard *out);
bool replicas__held(const struct map *map, uint16_t node);
/* The nodes that replicas may be put on, as a mask. */
uint64_t replicas__usable(const struct map *map);
/* Can the labels that changed since `before` affect the placement, through a selector or a failure domain? */
bool replicas__labels_matter(const struct map *before, const struct map *map);
/* Places all replicas anew, moving as few as possible. */
enum sluice_status replicas__replan(struct edit *edit) SLUICE_MUST_CHECK;
/* The same without node `old`, which hands its places to `new` unless that is 0. Refused if a pool with a selector
 * would lose replicas, unless the change says "force" and leaves it one. */
enum sluice_status replicas__replan_without(struct edit *edit, uint16_t old, uint16_t new) SLUICE_MUST_CHECK;
/* Evens out the preferred leaders of the pool with this index. No replica moves. */
enum sluice_status replicas__spread_leaders(struct map *map, size_t pool) SLUICE_MUST_CHECK;
/* Replicas for shards that are new, from `first` on: the others stay where they are. */
enum sluice_status replicas__place_new(struct map *map, size_t first) SLUICE_MUST_CHECK;

/* mirrors.c */
enum sluice_status change__mirror_put(struct edit *edit);
enum sluice_status change__mirror_delete(struct edit *edit);

#endif
