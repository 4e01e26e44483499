/* The command line of `sluice backup`, for a site file. */
#ifndef CLI_BACKUP_COMMAND_H
#define CLI_BACKUP_COMMAND_H

#include <argp.h>

extern const struct argp_option backup_options[];
/* A mistake ends the process as a usage error. */
void backup_check_arguments(int argc, char **argv);

#endif
