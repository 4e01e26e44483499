/* libsluice: what a backup or restore needs from the cluster map. See sluice.h for how calls are answered.
 *
 * A history is identified by the commit timestamp at which it started. The identity is 0 in a store that was founded
 * by the first release and has not been restored or recovered since. */
#ifndef SLUICE_BACKUP_H
#define SLUICE_BACKUP_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* As sluice_list, but a key whose version at that time was purged is left out, instead of making the page GONE, and
 * a version whose value is corrupt on all replicas comes as `lost`. The timeout is for each step, as in a range. */
void sluice_backup_list(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg);
/* As sluice_range, but versions that were purged by the end of the range are left out. An incremental backup must
 * notice purges, and uses sluice_range: with `values` and no prefix or filter, that too has every stored version. */
void sluice_backup_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg);

struct sluice_backup_state {
    struct sluice_call call;
    uint64_t since_ns;      /* not 0: the time of a backup that an incremental backup is to continue */
    uint64_t since_history; /* the history of that backup; 0 if it names none */
    bool lambdas;           /* include the definitions of lambdas, graphs and signing keys; needs call.admin */
    bool await_founding;    /* has no effect: a new cluster always has a history */
};
/* Reads the newest cluster map. The JSON answer has
 *   "recorded": whether the cluster records histories,
 *   "history" and "changed": the store's history and the time of its last change, such as a pool removal,
 *   "cause": how that history began: "original", "founded", "restored" or "recovered",
 *   "restore": {"first", "current", "last", "until_ns"} as last given to sluice_restore_record, and "known_ns", the
 *     time of the latest backup in the folder of a restore that went back in time, or 0,
 *   "lambdas": {"lambdas", "graphs", "keys"} on request.
 * GONE, with the cause: the backup of since_ns cannot be continued. */
void sluice_backup_state(struct sluice_client *client, const struct sluice_backup_state *request, sluice_done done,
                         void *arg);

struct sluice_restore_record {
    struct sluice_call call; /* needs admin */
    uint64_t history;        /* in which the caller examined the store */
    const char *first;       /* ID of the full backup at the start of the chain */
    const char *current;     /* ID that names this run; "" when it has ended */
    const char *last;        /* ID of the latest backup that is restored in full, or "" */
    uint64_t until_ns;       /* no restored version is later; 0: unknown */
};
/* Starts a new history of the store, which invalidates its ETags and cursors. Call it before the first and after the
 * last sluice_restore. CONFLICT: another restore has started meanwhile, or until_ns is more than 3 s ahead of the
 * cluster's time. The call waits for a smaller lead to pass. */
void sluice_restore_record(struct sluice_client *client, const struct sluice_restore_record *request, sluice_done done,
                           void *arg);

#ifdef __cplusplus
}
#endif
#endif
