#ifndef CLI_OUTDATED_H
#define CLI_OUTDATED_H

#include "cli/common/cli.h"
#include "protocol/lambda/backfill/replace.h"

/* Prints a response's list of outdated lambdas, which may be NULL, on standard error. Each command has its own line. */
void cli_tell_outdated(const struct cli_common *common, const json_t *list);
/* Adds the list of a response to `*all`, which may be NULL, and keeps that in order. */
void cli_merge_outdated(json_t **all, const json_t *response);

#endif
