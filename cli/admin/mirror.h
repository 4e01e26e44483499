#ifndef CLI_MIRROR_H
#define CLI_MIRROR_H

int cli_mirror(int argc, char **argv);

#endif
