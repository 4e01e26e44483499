/* What a shard's versions need of the store. Private to core/versions. */
#ifndef VERSIONS_STORE_H
#define VERSIONS_STORE_H

#include "core/versions/cold/cold.h"
#include "core/versions/dedup/dedup.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/versions.h"

/* How far the index thread may be behind before versions_apply waits. */
#define STORE_BEHIND_BYTES_MAX   (64u << 20)
#define STORE_BEHIND_ENTRIES_MAX 16384u

struct store_group;
struct store_item;

/* What the store holds of a group. */
struct store_found {
    struct cold_state state;
    uint64_t held; /* of a snapshot that was being taken in; 0: none */
    uint64_t gaps; /* up to here compaction or a snapshot may have left revisions out */
};
/* Joins a group. What the store holds under an older epoch is erased; under a newer one: CONFLICT. */
enum sluice_status store__group_open(struct store *self, uint32_t group, uint64_t epoch, struct store_group **out,
                                     struct store_found *found) SLUICE_MUST_CHECK;
/* Does not wait: the index thread still writes what is queued, and the next opening of the group waits for that. */
void store__group_close(struct store_group *group);
const struct cold *store__cold(const struct store_group *group);
struct fetcher *store__fetcher(const struct store_group *group);

/* One entry on its way to the index thread; holds a reference on the body and copies of the rest. NULL: no memory. */
struct store_item *store__item_create(struct store_group *group, const struct entry *entry, const struct version *made,
                                      uint32_t made_count, const struct versions_fact *facts, uint32_t fact_count);
void store__item_destroy(struct store_item *item);
/* Takes the item. Waits while the index thread is too far behind. The store's error when it can't go on (the item is
 * gone then, too). */
enum sluice_status store__push(struct store_group *group, struct store_item *item) SLUICE_MUST_CHECK;
/* Is the index thread behind by a quarter of what makes store__push wait? */
bool store__crowded(const struct store_group *group);
/* As store__push, for an entry of a snapshot. `held`: beyond this there is none of any. */
enum sluice_status store__push_ingested(struct store_group *group, struct store_item *item,
                                        uint64_t held) SLUICE_MUST_CHECK;
/* Ends a snapshot: its facts take the place of all others, and `upto` is what the store has. The versions that `stale`
 * names go in the same step. Durable on return, unless it defers the flush. */
enum sluice_status store__finish(struct store_group *group, uint64_t upto, uint64_t time, uint64_t held,
                                 const struct versions_fact *facts, uint32_t fact_count, struct slice stale,
                                 bool defers_flush) SLUICE_MUST_CHECK;
/* Adds the key's versions below `floor` to such a list. */
enum sluice_status store__stale_add(struct bytes *stale, struct slice key, uint64_t floor) SLUICE_MUST_CHECK;
/* Drops entries up to there that made no version, by and by; revisions up to `gaps` may be missing then. */
enum sluice_status store__compact(struct store_group *group, uint64_t upto, uint64_t gaps) SLUICE_MUST_CHECK;
/* Has the index thread drop a piece of what retention does not keep, of revisions up to `upto`; `restart`: from the
 * first object on. `*more`: that is under way, or there is more. */
enum sluice_status store__sweep(struct store_group *group, const struct scope_rules *rules, uint64_t upto, bool restart,
                                bool *more) SLUICE_MUST_CHECK;
/* Has the index thread drop a piece of the key's versions below `floor`. `*begun` is false at the first call for a
 * floor, and true until all have gone. */
enum sluice_status store__sweep_floor(struct store_group *group, struct slice key, uint64_t floor, uint64_t upto,
                                      bool *begun) SLUICE_MUST_CHECK;
/* Removes, in one atomic step, all that snapshots have brought beyond the applied entries. */
enum sluice_status store__discard(struct store_group *group) SLUICE_MUST_CHECK;
/* The cluster's generation in which those came. */
uint32_t store__generation(struct store_group *group);
void store__set_generation(struct store_group *group, uint32_t generation);
/* Has the index thread call `call` once it has written what was pushed for the group (NULL: all). False: no memory. */
bool store__call(struct store *store, struct store_group *group, void (*call)(void *arg), void *arg);
/* Writes an entry anew. Durable on return. */
enum sluice_status store__repair(struct store_group *group, const struct entry *entry) SLUICE_MUST_CHECK;
/* The highest revision of the group that can be read from the store. */
uint64_t store__indexed(const struct store_group *group);
/* Waits until all that was pushed for this group can be read from the store. */
enum sluice_status store__drain(struct store_group *group) SLUICE_MUST_CHECK;
/* The same, and until all merges and rewrites that would follow in the background are done. */
enum sluice_status store__tidy(struct store_group *group) SLUICE_MUST_CHECK;
/* Drops all of the group, durably. */
enum sluice_status store__erase(struct store_group *group) SLUICE_MUST_CHECK;

/* store_dedup.c. `second`: the deduplication table's time. */
uint32_t store__dedup_generation(uint32_t second);
/* Queues the records, and the deletion of all generations before `expire_before`. */
enum sluice_status store__dedup_push(struct store_group *group, const struct dedup_record *records, uint32_t count,
                                     uint32_t expire_before) SLUICE_MUST_CHECK;
/* The key's newest record up to revision `applied` in the last two generations. It may have expired. */
enum sluice_status store__dedup_find(const struct store_group *group, uint32_t second, const uint8_t *key,
                                     uint64_t applied, struct dedup_record *out) SLUICE_MUST_CHECK;
/* As dedup_read. */
enum sluice_status store__dedup_read(const struct store_group *group, uint32_t second, uint64_t from, uint64_t upto,
                                     struct dedup_record *out, uint32_t *count) SLUICE_MUST_CHECK;

#endif
