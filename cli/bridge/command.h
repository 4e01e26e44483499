#ifndef CLI_BRIDGE_COMMAND_H
#define CLI_BRIDGE_COMMAND_H

int cli_bridge(int argc, char **argv);

#endif
