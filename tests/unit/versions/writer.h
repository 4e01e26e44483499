/* A process that writes until the test kills it. The pipe `go` starts it, and `told` reports what is durable. */
#ifndef TESTS_UNIT_VERSIONS_WRITER_H
#define TESTS_UNIT_VERSIONS_WRITER_H

#include <criterion/criterion.h>
#include <unistd.h>

struct writer {
    pid_t pid;
    int go, told;
};

static inline struct writer fork_writer(const char *path,
                                        void (*write_until_killed)(const char *path, int go, int told))
{
    int go[2], told[2];
    cr_assert_eq(pipe(go), 0);
    cr_assert_eq(pipe(told), 0);
    pid_t pid = fork();
    if (pid == 0) {
        close(told[0]);
        write_until_killed(path, go[0], told[1]);
    }
    close(go[0]);
    close(told[1]);
    return (struct writer){.pid = pid, .go = go[1], .told = told[0]};
}

#endif
