#ifndef CLI_APPLY_COMMAND_H
#define CLI_APPLY_COMMAND_H

int cli_apply(int argc, char **argv);

#endif
