#ifndef CLI_LAMBDA_GET_H
#define CLI_LAMBDA_GET_H

int cli_lambda_get(int argc, char **argv);

#endif
