/* What the gateway's backups and mirrors need. The rules of api/sluice.h hold here too. */
#ifndef CLIENT_RETAINED_H
#define CLIENT_RETAINED_H

#include <string.h>

#include "api/sluice.h"

/* With `gaps` and from the beginning, the range of a backup or a mirror starts with the versions that were restored
 * from a cut. They have this flag in `ranged`, and a cursor has RANGE_UNORDERED_TIME in place of their time. */
#define RANGE_UNORDERED      1U
#define RANGE_UNORDERED_TIME 1U
#define RANGE_HELD           2U /* see WIRE_RECORD_HELD */
#define RANGE_DELAYED        8U /* see WIRE_RECORD_DELAYED */

/* As sluice_backup_range, or with `incremental` as sluice_range. It also has the versions that only holds keep, and
 * sets the two flags above. With `tags_from` 1, each object has its origin tag and its order in `epoch`, and with
 * ORDER_WITHOUT_TAGS only the order; see protocol/backup/restored_order.h. RANGE_WITH_ORIGINS does more than 1. */
void sluice__site_range(struct sluice_client *client, const struct sluice_range *request, bool incremental,
                        uint64_t tags_from, sluice_done done, void *arg);
/* As sluice_backup_range, but the gap of a shared pool, even of a removed one, has that pool's name. */
void sluice__backup_gaps(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg);
/* As sluice_range, but with every version as it is stored: with restatements, and none marked as superseded. */
void sluice__stored_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done,
                          void *arg);
struct site_list {
    uint64_t written_from, replaced_by; /* only such versions are listed; 0: all */
    uint64_t tags_from;                 /* not 0: `epoch` has the order, and from this time on the origin tag */
    bool carries;         /* with orders: an object can follow another one of its key; see LIST_CARRIES_READINGS */
    uint64_t readings_at; /* not 0: the time of a backup; see LIST_LACKING_READINGS */
};
/* As sluice_backup_list. */
void sluice__site_list(struct sluice_client *client, const struct sluice_list *request, struct site_list site,
                       sluice_done done, void *arg);
/* As sluice_restore, with an origin tag for each version, or NULL. */
void sluice__restore_tagged(struct sluice_client *client, const struct sluice_call *call,
                            const struct sluice_version *versions, const uint64_t *tags, size_t count, sluice_done done,
                            void *arg);
/* Gives the shards the body of a backup's VANISHED_NOTE. */
void sluice__restore_vanished(struct sluice_client *client, const struct sluice_call *call, const char *note,
                              size_t size, sluice_done done, void *arg);

/* Has a get failed because no replica has the value? Only then does the message name the version. Other corruption may
 * yet be repaired, so a reader must not skip it. */
static inline bool sluice__value_lost(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_CORRUPT && strcmp(answer->detail, sluice_status_text(SLUICE_CORRUPT)) != 0;
}

/* As sluice_pool_after, in the order of a backup: volatile pools come first, since they cannot wait long. */
uint32_t sluice__backup_pool_after(const struct sluice_client *client, uint32_t pool);
/* The prefix of that pool, borrowed until the client is next processed. Empty if the pool is gone. */
const char *sluice__pool_prefix(const struct sluice_client *client, uint32_t pool);
/* When it was created; 0 if that is unknown. */
uint64_t sluice__pool_created_ns(const struct sluice_client *client, uint32_t pool);

/* Keeps one time readable in the pools that remove history. The client renews it until it is destroyed, and the shards
 * let it expire afterwards. */
struct sluice__pin;
/* Retention also waits with the earlier versions. NULL: the client is busy or has no memory. */
struct sluice__pin *sluice__pin_create(struct sluice_client *client, uint64_t time_ns);
void sluice__pin_destroy(struct sluice__pin *self);

/* Places a new pin in all pools. GONE: retention has passed its time in at least one. A pin that is not placed only
 * renews what an earlier one of the same time has placed. */
void sluice__pin_place(struct sluice__pin *self, const struct sluice_call *call, sluice_done done, void *arg);
/* Releases the pools before `pool` in the order of a backup, or with 0 all of them. NULL is allowed. */
void sluice__pin_advance(struct sluice__pin *self, uint32_t pool);
/* The data of the response's one object is the times that are pinned in the key's shard, each a uint64_t. The key is
 * borrowed until then. */
void sluice__pins_of(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                     sluice_done done, void *arg);

#endif
