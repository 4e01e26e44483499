#ifndef CLI_BENCH_COMMAND_H
#define CLI_BENCH_COMMAND_H

int cli_bench(int argc, char **argv);

#endif
