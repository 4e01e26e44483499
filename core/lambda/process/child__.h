/* This program as a node starts it again, for users' code: to compile it, to try an upload, or to handle events. */
#ifndef LAMBDA_CHILD_INTERNAL_H
#define LAMBDA_CHILD_INTERNAL_H

#include <stdint.h>
#include <sys/types.h>

#define CHILD_CHECK   "--lambda-check"   /* FILE CONFIG [jailed]: see check_child.c */
#define CHILD_RUN     "--lambda-run"     /* FILE: see run_child.c */
#define CHILD_COMPILE "--lambda-compile" /* COMPILER FOLDER: see compile_child.c */
#define CHILD_FD      LAMBDA__SPAWN_FD   /* what it talks to the node over */
#define CHILD_JAILED  "jailed"
#define CHILD_MEMORY  (1ull << 30) /* of a compiler */

/* In the compiler's folder. The first one is what its errors call the upload. */
#define COMPILE_SOURCE "lambda.c"
#define COMPILE_OBJECT "lambda.so"

/* How far it came; the node says it in words where the process ended there. */
#define CHILD_STEP_JAIL       'j'
#define CHILD_STEP_LOAD       'l'
#define CHILD_STEP_INITIALIZE 'i'
#define CHILD_STEP_SHUTDOWN   's'

/* In the node: how long the child's main thread has waited for a CPU; 0: unknown. */
uint64_t child__starved_ns(pid_t pid);

int child__check(int argc, char **argv);
int child__run(int argc, char **argv);
int child__compile(char **argv);

#endif
