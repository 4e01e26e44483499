#include "core/lambda/process/child__.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"

int lambda_child_main(int argc, char **argv)
{
    /* For in-process lambdas too. Otherwise ONNX Runtime writes a device ID and reports to its maker. */
    (void)setenv("ORT_DISABLE_TELEMETRY", "1", 0);
    bool check = argc > 1 && strcmp(argv[1], CHILD_CHECK) == 0;
    bool compile = argc > 1 && strcmp(argv[1], CHILD_COMPILE) == 0;
    if (!check && !compile && (argc < 2 || strcmp(argv[1], CHILD_RUN) != 0))
        return -1;
    if (argc < (check || compile ? 4 : 3) || fcntl(CHILD_FD, F_GETFD) < 0) {
        fprintf(stderr, "%s is an internal option that a node uses to %s\n", argv[1],
                check     ? "validate an upload"
                : compile ? "compile one"
                          : "run a lambda in a process of its own");
        return 2;
    }
    (void)fcntl(CHILD_FD, F_SETFD, FD_CLOEXEC);
    (void)close_range(CHILD_FD + 1, ~0u, 0);
    return compile ? child__compile(argv) : check ? child__check(argc, argv) : child__run(argc, argv);
}
