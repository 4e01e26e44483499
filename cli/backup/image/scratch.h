/* A private temporary folder, and a private store in it. Neither outlasts this process, however that ends. */
#ifndef CLI_BACKUP_IMAGE_SCRATCH_H
#define CLI_BACKUP_IMAGE_SCRATCH_H

#include <sys/types.h>

#include "cli/common/cli.h"

#define SCRATCH_TOKEN_BYTES 32

/* Zero at first. */
struct scratch {
    char *folder;  /* NULL: not created */
    pid_t remover; /* deletes the folder once no process has `in_use` open */
    int in_use;

    pid_t pid; /* of the store; 0: it does not run */
    struct cli_common store;
    char token[2 * SCRATCH_TOKEN_BYTES + 1];
};

/* The path of a new file in the folder, which the first call creates: heap. NULL after a complaint. */
char *scratch_path(struct scratch *self, const struct cli_common *common, const char *name);
/* Starts an empty store, which `store` then addresses. Its clock starts at `at_ns`, whatever this machine's says.
 * False after a complaint. */
bool scratch_start_store(struct scratch *self, const struct cli_common *common, uint64_t at_ns);
/* Also deletes its data. */
void scratch_stop_store(struct scratch *self);
void scratch_remove(struct scratch *self);

#endif
