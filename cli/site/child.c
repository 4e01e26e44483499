#include "cli/site/child.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "core/base/log/log.h"

pid_t child_fork(void)
{
    const pid_t parent = getpid();
    (void)fflush(NULL);
    const pid_t pid = fork();
    if (pid != 0)
        return pid;
    sigset_t none;
    sigemptyset(&none);
    (void)setpgid(0, 0);
    (void)signal(SIGHUP, SIG_IGN);
    (void)signal(SIGTTOU, SIG_IGN); /* its group is in the terminal's background */
    (void)signal(SIGTERM, SIG_DFL);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    const int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent || null < 0 || dup2(null, STDIN_FILENO) < 0)
        _exit(CLI_ERROR);
    return 0;
}

pid_t child_fork_captured(bool capture, int *output)
{
    *output = capture ? child_memory_file("", 0) : -1;
    const pid_t pid = child_fork();
    if (pid == 0 && *output >= 0) {
        (void)dup2(*output, STDOUT_FILENO);
        (void)dup2(*output, STDERR_FILENO);
    }
    if (*output >= 0)
        (void)fcntl(*output, F_SETFD, FD_CLOEXEC);
    return pid;
}

void child_log_output(int *output, const char *component, bool failed)
{
    struct bytes text = {0};
    if (*output < 0)
        return;
    child_read_file(*output, &text);
    for (const char *line = cli_text(&text); *line != '\0';) {
        const size_t size = strcspn(line, "\n");
        log_always(failed ? LOG_LEVEL_ERROR : LOG_LEVEL_INFO, component, line, size);
        line += size + (line[size] == '\n');
    }
    bytes_free(&text);
    (void)close(*output);
    *output = -1;
}

char **child_argv(const json_t *texts)
{
    char **argv = cli_must(calloc(json_array_size(texts) + 1, sizeof(*argv)));
    for (size_t i = 0; i < json_array_size(texts); i++)
        argv[i] = cli_must(strdup(json_string_value(json_array_get(texts, i))));
    return argv;
}

bool child_enter_folder_of(const struct cli_common *common, const char *path)
{
    char *copy = cli_must(strdup(path));
    const bool good = chdir(dirname(copy)) == 0;
    if (!good)
        cli_complain(common, "cannot enter the folder of %s: %s", path, strerror(errno));
    free(copy);
    return good;
}

int child_memory_file(const void *data, size_t size)
{
    const int fd = memfd_create("sluice", 0);
    if (fd < 0 || pwrite(fd, data, size, 0) != (ssize_t)size) {
        cli_complain(NULL, "cannot create a file in memory: %s", strerror(errno));
        exit(CLI_ERROR);
    }
    return fd;
}

void child_read_file(int fd, struct bytes *out)
{
    char block[4096];
    off_t offset = 0;
    for (ssize_t size; (size = pread(fd, block, sizeof(block), offset)) > 0; offset += size)
        cli_must_status(bytes_append(out, block, (size_t)size));
}
