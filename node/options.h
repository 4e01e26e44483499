/* The node's table of options, for sluiced and `sluice up`. */
#ifndef NODE_OPTIONS_H
#define NODE_OPTIONS_H

#include "core/base/options/option.h"
#include "node/node.h"

/* What the rows write to. It points into itself, so it must not be copied. */
struct node_settings {
    struct node_options options;
    struct option_list listen, peers, join;
};

extern const struct option_row node_option_table[];

void node_settings_init(struct node_settings *self);
/* Completes `options` after all options are set, and checks them against each other. */
bool node_settings_finish(struct node_settings *self, char error[OPTION_ERROR_BYTES]);

#endif
