/* Uploading bundles (protocol/lambda/files/bundle.h). Functions that return an int give an exit code, after a
 * complaint. */
#ifndef CLI_BUNDLE_H
#define CLI_BUNDLE_H

#include "cli/common/cli.h"
#include "protocol/lambda/files/bundle.h"

struct cli_bundle {
    const char *path;            /* a folder, or one Python file */
    const char *environment;     /* replaces that of the manifest; or NULL */
    const char *secret;          /* a file that must not be packed, or NULL */
    const json_t *private_files; /* a list of more such files, or NULL */
    bool *lacks_wheels;          /* not NULL: no wheel is stored, and this is set if the store lacks one */
    /* A list. If the folder holds a site file or a private file, this gets the names of the small files other than code
     * that were packed, since the secrets of other sites may be among them. */
    json_t *maybe_secret;
};

/* Resolves the requirements, stores the wheels, and makes the archive. */
int cli_bundle_pack(const struct cli_common *common, const struct cli_bundle *bundle, struct bytes *archive);

/* Does nothing if the list is empty. */
void cli_bundle_warn_of_secrets(const struct cli_common *common, const json_t *maybe_secret);

bool cli_folder_holds(const char *folder, const char *name);

/* Gives the lock of a folder whose wheels are now in the store, or NULL if it asks for no packages. */
int cli_wheels_provide(const struct cli_common *common, const struct cli_bundle *bundle, const json_t *manifest,
                       json_t **lock);
/* Creates WHEELS_POOL, unless it exists. */
int cli_wheels_pool(const struct cli_common *common);
/* Writes one key of that pool. */
int cli_wheels_put(const struct cli_common *common, const char *key, const void *data, size_t size);

#endif
