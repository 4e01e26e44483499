/* The options of `sluice import` that say how its file is written. Their input is a `struct conversion`. */
#ifndef CLI_TABLE_LAYOUT_OPTIONS_H
#define CLI_TABLE_LAYOUT_OPTIONS_H

#include <argp.h>

extern const struct argp table_layout_argp;

#endif
