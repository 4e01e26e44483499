/* From a service to the process that runs it. */
#ifndef CLI_SITE_LAUNCH_H
#define CLI_SITE_LAUNCH_H

#include "cli/site/service.h"

/* For a child process: the command line of a service from its name on, with the list `more` among the options. */
json_t *launch_arguments(const json_t *service, const json_t *more);
/* Replaces a child process with the service's command. Its visible arguments have only the service's name. */
_Noreturn void launch_service(const char *program, const json_t *service, const json_t *more);

#endif
