/* gRPC promises no order among completions. This forces a rare one on the gateway in this process. */
#ifndef TESTS_UNIT_GATEWAY_GRPC_ORDER_H
#define TESTS_UNIT_GATEWAY_GRPC_ORDER_H

/* Holds back all further completions until the server's shutdown has completed. Once per process. */
void grpc_order_shutdown_first(void);

/* How many completions were held back. */
unsigned grpc_order_held(void);

#endif
