#include "cli/up/up_site.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/site/child.h"
#include "cli/site/command.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/system/files.h"

#define RESTART_NS      NS_PER_S
#define RESTART_SLOW_NS (30 * NS_PER_S) /* after a faulty file */

bool up_site_add_option(struct up_site *self, const char *option, const char *value, char error[OPTION_ERROR_BYTES])
{
    if (self->option_count == UP_SITE_OPTIONS_MAX) {
        (void)snprintf(error, OPTION_ERROR_BYTES, "there are more than %d; use --vars", UP_SITE_OPTIONS_MAX);
        return false;
    }
    if (asprintf(&self->options[self->option_count++], "%s=%s", option, value) < 0)
        cli_must(NULL);
    return true;
}

/* Appends the options and the file. */
static char **make_arguments(const struct up_site *self, json_t *first)
{
    for (size_t i = 0; i < self->option_count; i++)
        json_array_append_new(first, cli_must(json_string_nocheck(self->options[i])));
    if (log_is_json())
        json_array_append_new(first, cli_must(json_string("--json")));
    json_array_append_new(first, cli_must(json_string("--")));
    json_array_append_new(first, cli_must(json_string_nocheck(self->path)));
    return child_argv(first);
}

bool up_site_check(const struct up_site *self)
{
    int status = 0, output = -1;
    if (self->path == NULL)
        return true;
    (void)signal(SIGCHLD, SIG_DFL); /* if it is ignored, a child leaves no status */
    const pid_t pid = child_fork_captured(log_is_json(), &output);
    if (pid == 0) {
        json_t *first = cli_must(json_pack("[s, s]", "sluice up", "--check-config"));
        char **argv = make_arguments(self, first);
        (void)unsetenv("SLUICE_URL");
        _exit(freopen("/dev/null", "w", stdout) != NULL ? cli_run((int)json_array_size(first), argv) : CLI_ERROR);
    }
    const bool good = pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
    child_log_output(&output, "up", !good);
    return good;
}

/* Did a process with this ID start the site before it replaced itself, as it does after the crash of a lambda? */
static bool is_restart(void)
{
    char own[CLI_NUMBER_BYTES];
    (void)snprintf(own, sizeof(own), "%ld", (long)getpid());
    const char *started = getenv("SLUICE_SITE_STARTED_BY");
    const bool again = started != NULL && strcmp(started, own) == 0;
    (void)setenv("SLUICE_SITE_STARTED_BY", own, 1);
    return again;
}

bool up_site_init(struct up_site *self, const struct cli_common *common)
{
    char program[PATH_MAX] = "";
    if (self->path == NULL)
        return true;
    /* A file that is being edited must not keep a restarted store down. Its errors wait for the store, which finds some
     * of them. */
    self->starts = is_restart();
    if (self->starts == 0 && access(self->path, R_OK) != 0) {
        cli_complain(common, "--site: cannot read %s: %s", self->path, strerror(errno));
        return false;
    }
    (void)signal(SIGCHLD, SIG_DFL);
    if (!files_own_program(program)) {
        cli_complain(common, "cannot find this program's file: %s", strerror(errno));
        return false;
    }
    json_auto_t *first = cli_must(json_pack("[o, s, s, s]", json_string_nocheck(program), "run", "--url", common->url));
    json_auto_t *environment = cli_must(json_array());
    for (char **each = environ; *each != NULL; each++)
        json_array_append_new(environment, cli_must(json_string_nocheck(*each)));
    self->common = common;
    self->arguments = make_arguments(self, first);
    self->environment = child_argv(environment); /* several nodes start without SLUICE_TOKEN */
    self->log_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1); /* before a JSON log captures it */
    return true;
}

/* The parent has threads, so the child makes only system calls. It inherits the blocked signals, which `sluice run`
 * reads once it is ready for them. */
static void start(struct up_site *self)
{
    if (access(self->arguments[0], X_OK) != 0) {
        cli_complain(self->common, "cannot start the site with %s: %s", self->arguments[0], strerror(errno));
        self->start_at_ns = clock_monotonic_ns() + RESTART_NS;
        return;
    }
    const pid_t parent = getpid();
    self->pid = fork();
    if (self->pid == 0) {
        (void)setsid(); /* this process decides what the end of its terminal means */
        (void)dup2(self->log_fd, STDERR_FILENO);
        (void)close_range(STDERR_FILENO + 1, ~0U, 0);
        if (prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && getppid() == parent)
            execve(self->arguments[0], self->arguments, self->environment);
        _exit(CLI_ERROR);
    }
    if (self->pid < 0)
        cli_complain(self->common, "cannot start the site: %s", strerror(errno));
    self->starts += self->pid > 0;
}

bool up_site_tend(struct up_site *self)
{
    int status = 0;
    if (self->path == NULL || (self->pid > 0 && waitpid(self->pid, &status, WNOHANG) == 0))
        return true;
    if (self->pid > 0) {
        const bool faulty = WIFEXITED(status) && WEXITSTATUS(status) == CLI_USAGE;
        const uint64_t pause_ns = faulty ? RESTART_SLOW_NS : RESTART_NS;
        self->pid = 0;
        if (faulty && self->starts == 1)
            return false;
        cli_complain(self->common, "the site has stopped; it is started again in %u s",
                     (unsigned)(pause_ns / NS_PER_S));
        self->start_at_ns = clock_monotonic_ns() + pause_ns;
    }
    if (clock_monotonic_ns() >= self->start_at_ns)
        start(self);
    return true;
}

void up_site_reload(const struct up_site *self)
{
    if (self->pid > 0)
        (void)kill(self->pid, SIGHUP);
}

void up_site_stop(struct up_site *self)
{
    if (self->pid <= 0)
        return;
    (void)kill(self->pid, SIGTERM);
    (void)kill(self->pid, SIGCONT);
    while (waitpid(self->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    self->pid = 0;
}
