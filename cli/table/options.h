/* The options that import and export share. A wrong value ends the process as a usage error. */
#ifndef CLI_TABLE_OPTIONS_H
#define CLI_TABLE_OPTIONS_H

#include "cli/table/read/table.h"

/* The position of `text` among `choices`, such as "csv, jsonl", counting from 1. */
unsigned table_option_choice(const struct argp_state *state, const char *option, const char *text, const char *choices);
enum table_format table_option_format(const struct argp_state *state, const char *text);
char table_option_delimiter(const struct argp_state *state, const char *text);
char table_option_decimal(const struct argp_state *state, const char *text);

#endif
