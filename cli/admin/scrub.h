#ifndef CLI_ADMIN_SCRUB_H
#define CLI_ADMIN_SCRUB_H

int cli_cluster_scrub(int argc, char **argv);

#endif
