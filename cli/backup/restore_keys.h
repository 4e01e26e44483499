/* The KEYS blocks of an incremental backup. Retention has removed versions under their prefix since the previous
 * backup, so a key that the earlier backups have restored can be outdated. Such a key gets a tombstone in place of its
 * first missing version. */
#ifndef CLI_RESTORE_KEYS_H
#define CLI_RESTORE_KEYS_H

#include "cli/backup/backup_chain.h"

/* Set the first three members and zero the rest. */
struct restore_keys {
    const struct backup_chain *chain;
    backup_send send; /* gets blocks of tombstones */
    void *arg;

    json_t *keys; /* from the blocks of the current prefix so far */
};

/* Takes the chain's current block, which is KEYS. Returns an exit code. */
int restore_keys_take(struct restore_keys *self);
void restore_keys_free(struct restore_keys *self);

#endif
