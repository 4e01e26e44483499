/* Files with a token or with certificates, which an option names. */
#ifndef CLI_CREDENTIAL_H
#define CLI_CREDENTIAL_H

#include "cli/common/cli.h"

#define CREDENTIAL_BYTES_MAX 16384

/* Reads a text file, or standard input for "-", without surrounding white space. False after a complaint. */
[[nodiscard]] bool credential_read(const struct cli_common *common, const char *option, const char *path,
                                   char out[CREDENTIAL_BYTES_MAX + 1]);
/* The same for a file that contains only a token. */
[[nodiscard]] bool credential_read_token(const struct cli_common *common, const char *option, const char *path,
                                         char out[CREDENTIAL_BYTES_MAX + 1]);
/* The first line of a file, with its spaces. Returns NULL, or what is wrong. The caller frees `out` in either case. */
[[nodiscard]] const char *credential_read_password(const char *path, struct bytes *out);

#endif
