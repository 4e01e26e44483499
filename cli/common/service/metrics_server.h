/* The HTTP server of a bridge's --metrics. */
#ifndef CLI_COMMON_METRICS_SERVER_H
#define CLI_COMMON_METRICS_SERVER_H

#include "core/base/memory/buf.h"

struct metrics_server {
    void (*write_page)(const void *arg, struct bytes *out); /* runs on the server's thread */
    const void *arg;
    struct MHD_Daemon *daemon;
};

/* Serves /metrics at HOST:PORT. Returns NULL, or a static error. */
const char *metrics_server_start(struct metrics_server *self, const char *address);
/* Also for a server that has not started. */
void metrics_server_stop(struct metrics_server *self);

#endif
