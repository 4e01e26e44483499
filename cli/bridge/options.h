#ifndef CLI_BRIDGE_OPTIONS_H
#define CLI_BRIDGE_OPTIONS_H

#include "cli/common/cli.h"

#define BRIDGE_LIST_MAX      64
#define BRIDGE_IN_FLIGHT_MAX 1000 /* puts of one commit */

struct bridge_list {
    const char *items[BRIDGE_LIST_MAX];
    size_t count;
};

/* Strings live as long as the process. Those of options that were not given are NULL. */
struct bridge_options {
    struct cli_common common;
    const char *name;
    const char *prefix, *publish, *state; /* each ends with a slash */
    struct bridge_list filters, time_fields;
    const char *time_property;
    const char *source; /* its name among the sources of a pool: `state` without the slash */
    const char *marker_topic;
    uint64_t delay_ns;
    int in_flight;
    const char *other_marker_topic; /* to try if the broker refuses marker_topic; NULL: none */
    bool retain;
    const char *metrics_address;

    const char *broker, *host;
    int port, keepalive_s;
    bool tls, mqtt5;
    const char *ca_path, *certificate_path, *key_path;
    const char *username, *password_path;
};

extern const struct argp_option bridge_option_table[];
/* Does each use of the option with this name add a value? */
bool bridge_option_repeats(const char *name);

/* A mistake ends the process as a usage error. */
void bridge_options_parse(int argc, char **argv, struct bridge_options *out);
bool bridge_list_has(const struct bridge_list *list, const char *item);

#endif
