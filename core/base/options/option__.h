/* Shared by the readers of options. */
#ifndef BASE_OPTION___H
#define BASE_OPTION___H

#include "core/base/options/option.h"

bool option__apply(const struct option_reader *self, const struct option_row *row, const char *text,
                   char error[OPTION_ERROR_BYTES]);
/* The environment variable for `name`, which is the row's name or one of its aliases. */
void option__variable(const struct option_row *row, const char *prefix, const char *name, char out[OPTION_NAME_BYTES]);

#endif
