#ifndef CLI_COPY_COMMAND_H
#define CLI_COPY_COMMAND_H

int cli_cp(int argc, char **argv);

#endif
