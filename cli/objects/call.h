#ifndef CLI_CALL_H
#define CLI_CALL_H

int cli_call(int argc, char **argv);

#endif
