/* Packs a folder into one object's value (protocol/lambda/files/folder.h). */
#ifndef CLI_FOLDER_H
#define CLI_FOLDER_H

#include "cli/common/cli.h"
#include "protocol/lambda/files/folder.h"

#define CLI_FOLDER_ERROR_BYTES 1400U

bool cli_is_folder(const char *path);
/* Returns a descriptor of a temporary file with the archive, which is the same for the same files; or -1 with a
 * message. It leaves out hidden files and those in `private_files`, a list of paths or NULL. */
int cli_folder_pack(const char *path, const json_t *private_files, char error[CLI_FOLDER_ERROR_BYTES]);

#endif
