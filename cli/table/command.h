#ifndef CLI_TABLE_COMMAND_H
#define CLI_TABLE_COMMAND_H

int cli_import(int argc, char **argv);
int cli_export(int argc, char **argv);
int cli_withdraw(int argc, char **argv);

#endif
