/* The gateway's table of options, for sluice-gateway and `sluice up`. */
#ifndef GATEWAY_OPTIONS_H
#define GATEWAY_OPTIONS_H

#include "core/base/options/option.h"
#include "gateway/gateway.h"

/* What the rows write to. It points into itself, so it must not be copied. */
struct gateway_settings {
    struct gateway_options options;
    struct option_list nodes, hosts, origins;
};

extern const struct option_row gateway_option_table[];

void gateway_settings_init(struct gateway_settings *self);
/* Completes `options` after all options are set, and checks them against each other. */
bool gateway_settings_finish(struct gateway_settings *self, char error[OPTION_ERROR_BYTES]);

#endif
