#ifndef CLI_SITE_COMMAND_H
#define CLI_SITE_COMMAND_H

int cli_run(int argc, char **argv);

#endif
