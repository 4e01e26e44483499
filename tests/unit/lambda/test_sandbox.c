/* A sandbox can open files for writing. The values that the node lends it must stay read-only all the same. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/memory/shared.h"
#include "core/lambda/sandbox/jail__.h"
#include "core/lambda/sandbox/sandbox__.h"

/* The number of the first step that went wrong, or 0. */
static int use_value(int fd)
{
    char path[32], first = 0;
    int ends[2];
    if (pread(fd, &first, 1, 0) != 1 || first != 'v' || open("file", O_RDWR | O_CREAT, 0600) < 0 || pipe(ends) != 0)
        return 1;
    (void)jail_path(fd, path);
    (void)fchmod(fd, 0666);
    (void)chmod(path, 0666);
    if (open(path, O_RDWR) >= 0 || open(path, O_WRONLY) >= 0 || open(path, O_RDONLY) >= 0 || open(path, O_PATH) >= 0)
        return 2;
    if (pwrite(fd, "x", 1, 0) >= 0 || mmap(NULL, 1, PROT_WRITE, MAP_SHARED, fd, 0) != MAP_FAILED)
        return 3;
    if (splice(fd, NULL, ends[1], NULL, 1, 0) >= 0 || sendfile(ends[1], fd, NULL, 1) >= 0)
        return 4;
    return 0;
}

/* A descriptor as the node lends it, or -1. This starts a thread, so it must come after the fork. */
static int lent_value(void)
{
    shared_enable(true);
    struct buf *value = shared_create(SHARED_BYTES_MIN, 0);
    if (value == NULL)
        return -1;
    memset(value->data, 'v', SHARED_BYTES_MIN);
    return shared_read_fd(value);
}

static void expect_read_only(const struct lambda_limits *limits)
{
    char scratch[] = "/tmp/sluice-sandbox-test.XXXXXX";
    int status = -1;
    cr_assert_not_null(mkdtemp(scratch));
    pid_t pid = fork();
    if (pid == 0) {
        (void)setenv("TMPDIR", scratch, 1);
        int fd = lent_value();
        jail_enter(limits, open("/dev/null", O_RDONLY), NULL);
        _exit(10 + use_value(fd));
    }
    cr_assert(pid > 0 && waitpid(pid, &status, 0) == pid);
    sandbox__scratch_remove(scratch);
    cr_expect(WIFEXITED(status) && WEXITSTATUS(status) == 10, "status %#x", status);
    cr_expect_neq(access(scratch, F_OK), 0);
}

Test(sandbox, a_lent_value_is_read_only)
{
    expect_read_only(&(struct lambda_limits){.threads = 8});
}

/* With devices, the sandbox of a root node keeps the user that owns the value's file. */
Test(sandbox, a_lent_value_is_read_only_for_the_user_of_the_node)
{
    expect_read_only(
        &(struct lambda_limits){.threads = 8, .subprocesses = 1, .network = 1, .devices = LAMBDA_DEVICE_CUDA});
}
