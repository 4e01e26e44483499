#ifndef CLI_LAMBDA_RUN_H
#define CLI_LAMBDA_RUN_H

int cli_lambda_run(int argc, char **argv);

#endif
