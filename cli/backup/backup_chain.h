/* Reads a chain of backups in order and checks that each continues the one before. Verifying and restoring use the
 * same reader, so a chain that verifies is a chain that restores. */
#ifndef CLI_BACKUP_CHAIN_H
#define CLI_BACKUP_CHAIN_H

#include "cli/backup/backup_notes.h"

struct backup_chain_key;

/* Set the first five members and zero the rest. */
struct backup_chain {
    const struct cli_common *common;
    const struct backup_link *const *links; /* oldest first; NULL: standard input, which cannot be read ahead */
    size_t length;
    uint64_t at;     /* later versions are left out; 0: none are */
    bool drops_held; /* so are those that only holds need */

    bool is_preceded; /* versions of an earlier image come first */
    bool has_waiting; /* the restore will queue events for lambdas */

    struct backup_file file; /* has the current block */
    size_t next;             /* the link to open next */
    json_t *previous;        /* the BEGIN document of the backup before the current one; NULL: none */
    json_t *removed;         /* the current backup's pools that a later one lacks or replaces, by prefix */
    json_t *replaced;        /* by prefix, the last link that has the whole pool; from backup_chain_check */
    json_t *gaps;            /* the current backup's pools, by prefix: up to when versions may be missing */
    json_t *renewed;         /* the same: does this backup replace the pool? */
    json_t *keyed;           /* the same: is the pool known to have all its keys? */
    json_t *windowed;        /* the same: does this cut have the pool's history, for its open windows? */
    uint64_t cut;            /* the parameter with which the current block is restored */
    bool all_keys;           /* and the other one: its pool had lost no key altogether */
    uint64_t first_version;  /* the earliest commit timestamp so far; 0: there was none */
    struct backup_chain_key *keys;
    uint64_t chunk_bytes; /* of the CHUNK blocks since the last version */
    uint32_t chunk_crc;
    bool chunk_wanted; /* the block is a CHUNK of a version that is to be restored */
};

/* 1: `file` has the next block, without the versions that a restore leaves out; 0: the end; -1: after a complaint. */
int backup_chain_next(struct backup_chain *self);
void backup_chain_close(struct backup_chain *self);

/* Reads all of a chain of files. With `lambdas`, their files must be complete. `notes` may be NULL. Returns
 * the time of the last backup, or 0 after a complaint. */
uint64_t backup_chain_check(struct backup_chain *chain, bool lambdas, struct backup_notes *notes);
/* Does this note of the current backup concern what is restored? */
bool backup_chain_heeds(const struct backup_chain *self, const json_t *note);
/* The current block's note, if it does; else NULL. */
const json_t *backup_chain_note(const struct backup_chain *self);
/* The current block is KEYS. Does its list cover this key? */
bool backup_chain_lists(const struct backup_chain *self, const char *key, size_t size);
/* The last link that replaces the pool; 0: none does. */
size_t backup_chain_replaces(const struct backup_chain *self, const char *prefix);

/* The pools in a BEGIN document, borrowed. */
json_t *backup_pools(const json_t *begin);
/* The live pool with this prefix in a BEGIN document, borrowed; NULL: none. */
json_t *backup_pool(const json_t *begin, const char *prefix);
/* Of an object whose names are the prefixes of pools: the member for the innermost one that holds the key. */
const json_t *backup_of_pool(const json_t *pools, const char *key, size_t size);
/* Do two pools have the same kind, number of shards and affinity, which cannot change? */
bool backup_pools_alike(const json_t *pool, const json_t *other);
/* Does a later BEGIN document lack this pool, which stores versions? */
bool backup_removes_pool(const json_t *later, const json_t *pool);
/* Was this pool of link `index` removed before the time to which the chain is restored? */
bool backup_chain_removes(const struct backup_chain *self, size_t index, const json_t *pool);

#endif
