/* The lambdas, graphs and signing keys in one backup, collected from its blocks. */
#ifndef CLI_BACKUP_LAMBDAS_H
#define CLI_BACKUP_LAMBDAS_H

#include <stdio.h>

#include "cli/common/cli.h"
#include "core/base/backup.h"

/* Zero-initialize it. */
struct backup_lambdas {
    json_t *begin;       /* of the backup; its "content" has the definitions */
    json_t *files;       /* by SHA-256; the strings hold raw bytes, and are empty unless `keep` is set */
    json_t *parked;      /* notes of parked events, by the key under which they are restored */
    json_t *sources;     /* by the same keys: [key, commit timestamp] in the original store */
    json_t *fan_ins;     /* its keys are the state prefixes of the lambdas whose fan-ins continue */
    json_t *waiting;     /* by lambda: its waiting events; empty unless `keep` is set */
    uint64_t waiting_ns; /* the time at which they waited */
    json_t *state;       /* by key: [content type, raw bytes]; empty unless `keep` is set */
    json_t *wheels;      /* by the key of a chunk: its [offset, size] in `spool` */
    FILE *spool;         /* a temporary file, because wheels can have gigabytes; NULL unless `keep` is set */
    int spool_error;     /* the errno of the first failure to write it */
    json_t *needs;       /* by the SHA-256 of a bundle: the names of its wheels, by the keys of their chunks */
    uint64_t newest_ns;  /* the time of the latest upload */
    bool keep;           /* keep the contents of files and notes */
};

/* Starts over with the backup whose BEGIN document this is. */
void backup_lambdas_start(struct backup_lambdas *self, json_t *begin);
/* Takes the checked body of a LAMBDAS block. Events parked after `until_ns` are left out, unless that is 0. */
void backup_lambdas_take(struct backup_lambdas *self, const void *body, size_t size, uint64_t until_ns);
/* Takes the waiting events and fan-ins from the backlog of an image (image/backlog.h), as of `at_ns`. */
void backup_lambdas_take_backlog(struct backup_lambdas *self, const json_t *backlog, uint64_t at_ns);
/* The name under which the state and the parked events of a listed lambda are filed. */
const char *backup_lambda_first_name(const json_t *lambda);
/* "lambdas", "graphs" or "keys": a borrowed array, or NULL if the backup was made without them. */
json_t *backup_lambdas_list(const struct backup_lambdas *self, const char *name);
/* A new array of phrases for the unfinished work that the backup has counted but lacks. */
json_t *backup_lambdas_omitted(const struct backup_lambdas *self);
/* Are the file and the wheels of every lambda there? False after a complaint that starts with `where`. */
bool backup_lambdas_complete(const struct cli_common *common, const struct backup_lambdas *self, const char *where);
/* Reads a chunk that `wheels` lists into an empty buffer. Needs `keep`. False after a complaint. */
bool backup_lambdas_chunk(const struct cli_common *common, const struct backup_lambdas *self, const char *key,
                          struct bytes *out);
void backup_lambdas_free(struct backup_lambdas *self);

#endif
