#ifndef CLI_ADMIN_BALANCE_H
#define CLI_ADMIN_BALANCE_H

int cli_cluster_balance(int argc, char **argv);

#endif
