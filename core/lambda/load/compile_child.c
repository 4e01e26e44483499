/* The process that becomes the compiler: locks itself in, and executes it. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"
#include "core/lambda/process/child__.h"
#include "core/lambda/sandbox/jail__.h"

#define CPU_SECONDS  2           /* of each of its parts: who uploads hears of it before the deadline */
#define OUTPUT_BYTES (16u << 20) /* of each file */

int child__compile(char **argv)
{
    static char *const environment[] = {"PATH=/usr/bin:/bin", "TMPDIR=.", "LC_ALL=C", NULL};
    /* The words of the first errors are what fits into an answer. A function that nobody declared would else be missed
     * only when it is loaded, without its line. */
    char *const arguments[] = {argv[2],
                               "-x",
                               "c",
                               "-std=gnu11",
                               "-O2",
                               "-fPIC",
                               "-fvisibility=hidden",
                               "-fmax-errors=8",
                               "-Werror=implicit-function-declaration",
                               "-I.",
                               "-Iapi",
                               "-pipe",
                               "-shared",
                               "-o",
                               COMPILE_OBJECT,
                               COMPILE_SOURCE,
                               "-lm",
                               NULL};
    (void)dup2(CHILD_FD, STDERR_FILENO);
    (void)close(CHILD_FD);
    jail_limit(CHILD_MEMORY, OUTPUT_BYTES, CPU_SECONDS);
    (void)umask(022); /* the node may be another user, and reads what is made */
    if (chdir(argv[3]) != 0) {
        dprintf(STDERR_FILENO, "the compiler's folder can't be entered: %s\n", strerror(errno));
        return 1;
    }
    if (!jail_enter_compiler()) {
        dprintf(STDERR_FILENO, "this node does not compile source code, because its kernel cannot sandbox the compiler "
                               "(that needs Landlock and seccomp): upload the shared object\n");
        return 1;
    }
    (void)execve(argv[2], arguments, environment);
    dprintf(STDERR_FILENO, "%s can't be started: %s\n", argv[2], strerror(errno));
    return 1;
}
