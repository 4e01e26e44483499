/* What a node's program does when the node itself has started it. */
#include "core/lambda/lambda.h"
#include "node/node.h"

int node_helper_main(int argc, char **argv)
{
    return lambda_child_main(argc, argv);
}
