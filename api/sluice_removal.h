/* libsluice: deleting many objects, and purging one key's history. See sluice.h for how calls are answered. */
#ifndef SLUICE_REMOVAL_H
#define SLUICE_REMOVAL_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_DELETE_PREFIX_LIMIT 1000U

struct sluice_delete_prefix {
    struct sluice_call call;
    const char *prefix; /* plain bytes, as in a list; never empty */
    size_t prefix_size;
    const char *after; /* "next" of the previous step; size 0: start at the first key */
    size_t after_size;
    uint32_t limit; /* keys of this step, at most SLUICE_DELETE_PREFIX_LIMIT; 0: that many */
    bool dry_run;   /* delete nothing, and name the keys that would be deleted */
};
/* One step of deleting the objects under a prefix, in key order and in all pools. Each key is deleted by itself, unless
 * it is written after the step has listed it. The JSON answer has
 *   "deleted": the keys that this step deleted,
 *   "changed": the keys that it left because they were written meanwhile,
 *   "more": whether another step is needed, and then in "next" its `after`, unless that is the first key again.
 * A step that meets an error after it has deleted a key succeeds, and its "next" leads to the keys that failed. Any
 * step may be repeated. */
void sluice_delete_prefix(struct sluice_client *client, const struct sluice_delete_prefix *request, sluice_done done,
                          void *arg);

/* Deletes the object, if it is not deleted yet, and makes all earlier versions of the key unreadable for good. The
 * answer's object is the new tombstone. NOT_FOUND: the key has no versions. CONFLICT: a hold keeps one of them, or the
 * shard has reached its limit of purged keys. */
void sluice_purge(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif

#endif
