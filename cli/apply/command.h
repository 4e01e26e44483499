#ifndef CLI_APPLY_COMMAND_H
#define CLI_APPLY_COMMAND_H

#include <argp.h>
#include <jansson.h>

int cli_apply(int argc, char **argv);
/* Takes the same arguments, but only reads the file, without the store and the lambdas' files. Returns
 * {"services": [...], "pools": [NAME...]}, or NULL after it has reported the errors. */
json_t *apply_outline(int argc, char **argv);
/* For a command's parser: takes the site file, which is its one argument. */
error_t apply_parse_file(int key, const char *arg, const struct argp_state *state, const char **path);

#endif
