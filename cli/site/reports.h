/* What the supervisor tells the gateways: the state of its backups, and of inputs that cannot say it themselves. A
 * child process sends the reports, so that an outage of the store delays nothing else. */
#ifndef CLI_SITE_REPORTS_H
#define CLI_SITE_REPORTS_H

#include <sys/types.h>

#include "cli/site/service.h"

/* Zero-initialize it. */
struct reports {
    json_t *waiting; /* the latest one for each input's name */
    pid_t pid;
};

/* `error` says why the service does not work; NULL: it works. */
void reports_heartbeat(struct reports *self, const json_t *service, const char *error);
/* The service is gone for good. */
void reports_dismiss(struct reports *self, const json_t *service);
void reports_tend(struct reports *self, const struct cli_common *common);
void reports_deinit(struct reports *self);

#endif
