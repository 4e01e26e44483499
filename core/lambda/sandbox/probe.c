/* Initializes a device in a child process, as a lambda would. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"
#include "core/lambda/sandbox/jail__.h"
#include "core/lambda/sandbox/sandbox__.h"

#define TIMEOUT_S 30

/* The first line of the report is the reason for a failure, or empty. */
static _Noreturn void probe(struct sandbox *sandbox, const char *device, int report)
{
    const int null = open("/dev/null", O_RDWR);
    for (int fd = STDIN_FILENO; null >= 0 && fd <= STDERR_FILENO; fd++)
        (void)dup2(null, fd);
    (void)setpgid(0, 0);
    if (sandbox->confined) {
        environ = sandbox->environment;
        const struct lambda_limits limits = jail_limit_lambda(true);
        jail_enter(&limits, null, NULL);
    }
    if (sandbox__driver_start(device, report))
        (void)dprintf(report, "\n");
    _exit(0);
}

static bool await(pid_t pid, int report, char *error, size_t size)
{
    const bool in_time = poll(&(struct pollfd){.fd = report, .events = POLLIN}, 1, TIMEOUT_S * 1000) > 0;
    const ssize_t got = in_time ? read(report, error, size - 1) : 0;
    const int status = lambda__spawn_reap(pid);
    error[got > 0 ? got : 0] = '\0';
    if (got > 0)
        *strchrnul(error, '\n') = '\0';
    else if (!in_time)
        (void)snprintf(error, size, "the driver has not returned within %d s", TIMEOUT_S);
    else if (WIFSIGNALED(status))
        (void)snprintf(error, size, "the driver crashed with SIG%s", lambda__signal_name(WTERMSIG(status)));
    else
        (void)snprintf(error, size, "the process exited with status %d", WEXITSTATUS(status));
    return error[0] == '\0';
}

bool sandbox_probe(const struct lambda_host_options *host, const char *device, enum lambda_trust trust, char *error,
                   size_t size)
{
    const uint32_t kind = sandbox_device_kind(device);
    const struct lambda_limits limits = {.load_timeout_ms = TIMEOUT_S * 1000,
                                         .memory_mib = SANDBOX_MEMORY_MIB,
                                         .threads = SANDBOX_THREADS,
                                         .scratch_mib = SANDBOX_SCRATCH_MIB,
                                         .subprocesses = kind == LAMBDA_DEVICE_OPENCL ? SANDBOX_OPENCL_SUBPROCESSES : 0,
                                         .network = host->caps.network,
                                         .devices = kind};
    struct sandbox *sandbox = sandbox_create(host, &limits, "/dev/null", trust, error, size);
    int ends[2] = {-1, -1};
    if (sandbox == NULL)
        return false;
    const pid_t pid = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (pid == 0)
        probe(sandbox, device, ends[1]);
    if (pid < 0)
        (void)snprintf(error, size, "cannot start a process: %s", strerror(errno));
    close(ends[1]);
    const bool good = pid > 0 && await(pid, ends[0], error, size);
    close(ends[0]);
    sandbox_destroy(sandbox);
    return good;
}
