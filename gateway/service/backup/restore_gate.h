/* Decides whether a restore may write to the store, and records it as a new history. A restore needs an empty store,
 * or one that holds nothing but an earlier part of the same chain of backups. Event-loop thread only. */
#ifndef GATEWAY_RESTORE_GATE_H
#define GATEWAY_RESTORE_GATE_H

#include "api/sluice.h"
#include "core/base/backup.h"

enum restore_step {
    RESTORE_BEGIN,      /* of a run, which starts with `backup` */
    RESTORE_BLOCK,      /* of the run that started with `backup` */
    RESTORE_LONE_BLOCK, /* of `backup`, from a client that does not announce its runs */
    RESTORE_END,        /* of the run that started with `backup` */
};

struct restore_gate {
    enum restore_step step;
    char backup[BACKUP_ID_TEXT_BYTES];
    char since[BACKUP_ID_TEXT_BYTES]; /* BEGIN: the backup that `backup` continues; empty for a full backup */
    char last[BACKUP_ID_TEXT_BYTES];  /* END: the latest backup that the run restored in full; may be empty */
    uint64_t until_ns;                /* BEGIN, END: the time up to which the run restores */
    bool final;                       /* BEGIN, END: no further run follows, so nothing later may be in the store */
    bool cut;                         /* LONE_BLOCK: the backup has a cut, so it is a full backup */
};

/* Calls `done` exactly once. CONFLICT names the reason; the store is unchanged then. */
void restore_gate_pass(struct sluice_client *client, const struct sluice_call *call, const struct restore_gate *gate,
                       sluice_done done, void *arg);

#endif
