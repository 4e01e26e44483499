/* Several core nodes and a gateway, each a process: started, watched over, started again, stopped. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/service/hangup.h"
#include "cli/up/up.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"

#define READY_POLL_NS  (100 * NS_PER_MS)
#define READY_WAIT_NS  (300 * NS_PER_S) /* a start takes dozens of syncs */
#define TAIL_POLL_NS   (250 * NS_PER_MS)
#define STOP_WAIT_NS   (30 * NS_PER_S) /* beyond the drain timeout */
#define LOG_BYTES_MAX  (16 << 20)      /* a longer log is put aside at the next start */
#define LAST_WORDS     2000
#define EXIT_NOT_FOUND 127 /* the program could not be executed */

struct process {
    char name[16];    /* node1, gateway */
    char **arguments; /* ends with NULL */
    size_t argument_count;
    char *log;
    pid_t pid;           /* 0: it does not run */
    uint64_t restart_at; /* 0: not planned */
    off_t shown;         /* how much of the log a terminal has seen */
};

struct cluster {
    struct up *up;
    struct process processes[UP_NODES_MAX + 1]; /* the nodes, then the gateway */
    size_t count;
    size_t started; /* of the nodes */
    int signal_fd;
    bool greeted, stopping;
    int code;
};

/* --- one process ------------------------------------------------------------------------------------------------- */

static void add_argument(struct process *self, const char *text)
{
    self->arguments = cli_must(reallocarray(self->arguments, self->argument_count + 2, sizeof(char *)));
    self->arguments[self->argument_count++] = cli_must(strdup(text));
    self->arguments[self->argument_count] = NULL;
}

static void add_option(struct process *self, const char *name, const char *value)
{
    add_argument(self, name);
    add_argument(self, value);
}

static void add_given(struct process *self, const struct up_given *given)
{
    for (size_t i = 0; i < given->count; i++) {
        char name[OPTION_NAME_BYTES];
        if (given->items[i].row->per_node)
            continue;
        snprintf(name, sizeof(name), "--%s", given->items[i].row->name);
        add_option(self, name, given->items[i].text);
    }
}

/* Programs lie beside this one. */
static void add_program(struct process *self, const char *name)
{
    char own[4096];
    ssize_t length = readlink("/proc/self/exe", own, sizeof(own) - 1);
    own[length > 0 ? length : 0] = '\0';
    char *slash = strrchr(own, '/'), *path = NULL;
    if (slash != NULL)
        *slash = '\0';
    if (asprintf(&path, "%s/%s", slash != NULL ? own : ".", name) < 0)
        cli_must(NULL);
    add_argument(self, path);
    free(path);
}

static bool is_kept(const struct up *up, const char *variable)
{
    static const struct {
        const char *start, *option;
    } kept[] = {{"SLUICE_LOG_LEVEL=", "log-level"},
                {"SLUICE_LAMBDA_ENV=", "lambda-env"},
                {"SLUICE_PYTHON_ENVIRONMENTS=", "python-environments"}};
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++)
        if (strncmp(variable, kept[i].start, strlen(kept[i].start)) == 0)
            return !up_is_given(&up->node_given, kept[i].option);
    return false;
}

/* What the command line says must not be overruled by an environment that was meant for other programs. */
static void forget_environment(const struct up *up)
{
    extern char **environ;
    for (char **at = environ; *at != NULL;) {
        char name[128];
        size_t length = strcspn(*at, "=");
        if (strncmp(*at, "SLUICE_", 7) == 0 && !is_kept(up, *at) && length < sizeof(name)) {
            memcpy(name, *at, length);
            name[length] = '\0';
            (void)unsetenv(name);
            at = environ;
        } else {
            at++;
        }
    }
}

/* In the child, between fork and exec. It dies with its parent; the terminal's Ctrl-C is the parent's business. */
static void become(const struct process *self, int log_fd, pid_t parent)
{
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGHUP); /* a reload must not kill a child that has just started */
    (void)sigprocmask(SIG_SETMASK, &blocked, NULL);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)setpgid(0, 0);
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent || null < 0 || dup2(null, STDIN_FILENO) < 0 ||
        dup2(log_fd, STDOUT_FILENO) < 0 || dup2(log_fd, STDERR_FILENO) < 0)
        _exit(CLI_ERROR);
    execv(self->arguments[0], self->arguments);
    dprintf(STDERR_FILENO, "%s cannot be started: %s\n", self->arguments[0], strerror(errno));
    _exit(EXIT_NOT_FOUND);
}

static bool start(struct cluster *self, struct process *process)
{
    struct stat info;
    int fd = open(process->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
    if (fd < 0 || fstat(fd, &info) != 0) {
        cli_complain(&self->up->common, "%s cannot be written: %s", process->log, strerror(errno));
        if (fd >= 0)
            close(fd);
        return false;
    }
    process->shown = info.st_size;
    process->restart_at = 0;
    pid_t parent = getpid();
    process->pid = fork();
    if (process->pid == 0)
        become(process, fd, parent);
    close(fd);
    if (process->pid > 0)
        return true;
    cli_complain(&self->up->common, "%s cannot be started: %s", process->name, strerror(errno));
    process->pid = 0;
    return false;
}

/* --- logs -------------------------------------------------------------------------------------------------------- */

static void show_line(const struct process *self, const char *line, size_t length)
{
    if (!log_is_json()) {
        fprintf(stderr, "%-8s| ", self->name);
        cli_print_text(stderr, line, length);
        return;
    }
    /* A process that fails before it has read its options writes text. */
    const bool whole = line[length - 1] == '\n';
    json_t *record = json_loadb(line, length, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    if (whole && json_is_object(record))
        (void)fwrite(line, 1, length, stderr);
    else
        log_always(LOG_LEVEL_WARN, self->name, line, length - whole);
    json_decref(record);
}

/* Prints the log from `from` on, each line behind the process's name; returns where that ended: at the end of a line.
 */
static off_t show_log(const struct process *self, off_t from)
{
    char text[4096];
    int fd = open(self->log, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return from;
    for (;;) {
        ssize_t got = pread(fd, text, sizeof(text), from);
        char *last = got > 0 ? memrchr(text, '\n', (size_t)got) : NULL;
        size_t whole = last != NULL ? (size_t)(last + 1 - text) : got == (ssize_t)sizeof(text) ? sizeof(text) : 0;
        if (whole == 0)
            break;
        for (const char *line = text; line < text + whole;) {
            const char *end = memchr(line, '\n', (size_t)(text + whole - line));
            size_t length = end != NULL ? (size_t)(end + 1 - line) : (size_t)(text + whole - line);
            show_line(self, line, length);
            line += length;
        }
        from += (off_t)whole;
    }
    close(fd);
    return from;
}

static void show_last_words(const struct process *self)
{
    struct stat info;
    if (stat(self->log, &info) == 0)
        (void)show_log(self, info.st_size - self->shown > LAST_WORDS ? info.st_size - LAST_WORDS : self->shown);
}

static void put_log_aside(const char *path)
{
    struct stat info;
    char *old = NULL;
    if (stat(path, &info) != 0 || info.st_size < LOG_BYTES_MAX || asprintf(&old, "%s.1", path) < 0)
        return;
    (void)rename(path, old);
    free(old);
}

/* --- all of them ------------------------------------------------------------------------------------------------- */

static bool founded(const struct up *up)
{
    bool found = false;
    for (unsigned id = 1; id <= up->nodes && !found; id++)
        found = up_has_joined(up, id);
    return found;
}

static void prepare_node(const struct up *up, struct process *process, unsigned id)
{
    char address[UP_ADDRESS_BYTES], peer[UP_ADDRESS_BYTES + 8], number[CLI_NUMBER_BYTES];
    char *data = up_path(up, "node%u", id);
    snprintf(process->name, sizeof(process->name), "node%u", id);
    snprintf(number, sizeof(number), "%u", id);
    up_address(up, id, address);
    add_program(process, "sluiced");
    add_option(process, "--id", number);
    add_option(process, "--data", data);
    add_option(process, "--cluster-name", up->cluster);
    add_option(process, "--listen", address);
    add_option(process, "--bootstrap", founded(up) ? "never" : "auto");
    for (unsigned other = 1; other <= up->nodes && other <= NODE_FOUNDERS_MAX; other++) {
        up_address(up, other, address);
        snprintf(peer, sizeof(peer), "%u=%s", other, address);
        add_option(process, "--peer", peer);
    }
    if (up->node.options.health_address != NULL) {
        char *health = up_health_address(up, id);
        add_option(process, "--health", health);
        free(health);
    }
    add_given(process, &up->node_given);
    free(data);
}

static void prepare_gateway(const struct up *up, struct process *process)
{
    char address[UP_ADDRESS_BYTES];
    struct bytes nodes = {0};
    snprintf(process->name, sizeof(process->name), "gateway");
    add_program(process, "sluice-gateway");
    add_option(process, "--listen", up->http);
    add_option(process, "--grpc", up->grpc);
    for (unsigned id = 1; id <= up->nodes; id++) {
        up_address(up, id, address);
        cli_must_status(bytes_printf(&nodes, "%s%s", id > 1 ? "," : "", address));
    }
    for (size_t i = 0; i < up->gateway.nodes.count; i++)
        cli_must_status(bytes_printf(&nodes, ",%s", up->gateway.nodes.items[i]));
    add_given(process, &up->gateway_given);
    add_option(process, "--nodes", cli_text(&nodes));
    bytes_free(&nodes);
}

static void prepare(struct cluster *self)
{
    self->count = self->up->nodes + 1;
    for (unsigned i = 0; i < self->up->nodes; i++)
        prepare_node(self->up, &self->processes[i], i + 1);
    prepare_gateway(self->up, &self->processes[self->up->nodes]);
    for (size_t i = 0; i < self->count; i++) {
        self->processes[i].log = up_path(self->up, "%s.log", self->processes[i].name);
        put_log_aside(self->processes[i].log);
    }
}

static void signal_all(struct cluster *self, size_t from, size_t to, int signal)
{
    for (size_t i = from; i < to; i++)
        if (self->processes[i].pid > 0)
            (void)kill(self->processes[i].pid, signal);
}

static void died(struct cluster *self, struct process *process, int status)
{
    const struct cli_common *common = &self->up->common;
    uint32_t after = self->up->restart_after_s;
    char how[80];
    if (WIFSIGNALED(status))
        snprintf(how, sizeof(how), "was killed by signal %d (%s)", WTERMSIG(status), strsignal(WTERMSIG(status)));
    else
        snprintf(how, sizeof(how), "ended with status %d", WEXITSTATUS(status));
    pid_t pid = process->pid;
    process->pid = 0;
    if (self->stopping) {
        if (!WIFEXITED(status) || WEXITSTATUS(status) != 0)
            cli_complain(common, "%s (pid %ld) %s; its log: %s", process->name, (long)pid, how, process->log);
    } else if (!self->greeted) {
        cli_complain(common, "%s (pid %ld) %s before the cluster was ready; the end of its log, %s:", process->name,
                     (long)pid, how, process->log);
        show_last_words(process);
        self->stopping = true;
        self->code = CLI_ERROR;
    } else if (after == 0) {
        cli_complain(common, "%s (pid %ld) %s; it stays down", process->name, (long)pid, how);
    } else {
        cli_complain(common, "%s (pid %ld) %s; it is started again in %u s", process->name, (long)pid, how, after);
        process->restart_at = clock_monotonic_ns() + after * NS_PER_S;
    }
}

static void reap(struct cluster *self)
{
    for (size_t i = 0; i < self->count; i++) {
        int status = 0;
        if (self->processes[i].pid > 0 && waitpid(self->processes[i].pid, &status, WNOHANG) > 0)
            died(self, &self->processes[i], status);
    }
}

static void restart_due(struct cluster *self, uint64_t now)
{
    for (size_t i = 0; i < self->count; i++) {
        struct process *process = &self->processes[i];
        if (process->restart_at == 0 || process->restart_at > now)
            continue;
        if (start(self, process))
            cli_complain(&self->up->common, "%s was started again (pid %ld)", process->name, (long)process->pid);
        else
            process->restart_at = now + self->up->restart_after_s * NS_PER_S;
    }
}

static void start_all(struct cluster *self, size_t from, size_t to)
{
    for (size_t i = from; i < to && !self->stopping; i++)
        if (!start(self, &self->processes[i])) {
            self->stopping = true;
            self->code = CLI_ERROR;
        }
}

/* New nodes start once the others serve, so a mistake in an option adds no member. True: all have joined. */
static bool grow(struct cluster *self)
{
    start_all(self, self->started, self->up->nodes);
    self->started = self->up->nodes;
    for (unsigned id = self->up->members + 1; self->up->members > 0 && id <= self->up->nodes; id++)
        if (!up_has_joined(self->up, id))
            return false;
    return !self->stopping;
}

static void greet(struct cluster *self)
{
    unsigned victim = self->up->nodes > 2 ? 1 : 0;
    printf("Sluice is running: %u nodes and a gateway.\n\n", self->up->nodes);
    for (size_t i = 0; i < self->count; i++)
        printf("  %-8s pid %-8ld log %s/%s.log\n", self->processes[i].name, (long)self->processes[i].pid,
               self->up->data, self->processes[i].name);
    up_greet(self->up);
    if (self->up->nodes > 2)
        printf("Kill a node and see nothing happen:  kill -9 %ld\n", (long)self->processes[victim].pid);
    fflush(stdout);
    self->greeted = true;
}

/* Takes what signals there are; true where the user wants an end. */
static bool take_signals(struct cluster *self)
{
    struct signalfd_siginfo info;
    bool end = false;
    while (read(self->signal_fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
        if (info.ssi_signo == SIGHUP) {
            hangup_note();
            signal_all(self, 0, self->count, SIGHUP);
            up_site_reload(&self->up->site);
        } else if (info.ssi_signo != SIGCHLD) {
            end = true;
        }
    }
    reap(self);
    return end;
}

/* How long to sleep: to the next restart, look at readiness or logs; -1 for ever. */
static int sleep_ms(const struct cluster *self, uint64_t now)
{
    uint64_t until = UINT64_MAX;
    for (size_t i = 0; i < self->count; i++)
        if (self->processes[i].restart_at != 0 && self->processes[i].restart_at < until)
            until = self->processes[i].restart_at;
    if (!self->greeted && now + READY_POLL_NS < until)
        until = now + READY_POLL_NS;
    if (self->up->site.path != NULL && now + UP_SITE_POLL_MS * NS_PER_MS < until)
        until = now + UP_SITE_POLL_MS * NS_PER_MS;
    if (self->up->verbose && now + TAIL_POLL_NS < until)
        until = now + TAIL_POLL_NS;
    if (hangup_is_recent() && now + HANGUP_POLL_MS * NS_PER_MS < until)
        until = now + HANGUP_POLL_MS * NS_PER_MS;
    return until == UINT64_MAX ? -1 : until <= now ? 0 : (int)((until - now) / NS_PER_MS + 1);
}

static void wait_for_signal(struct cluster *self, int timeout_ms)
{
    struct pollfd watched = {.fd = self->signal_fd, .events = POLLIN};
    (void)poll(&watched, 1, timeout_ms);
    for (size_t i = 0; self->up->verbose && i < self->count; i++)
        self->processes[i].shown = show_log(&self->processes[i], self->processes[i].shown);
}

static void serve(struct cluster *self)
{
    uint64_t started = clock_monotonic_ns();
    while (!self->stopping) {
        uint64_t now = clock_monotonic_ns();
        restart_due(self, now);
        wait_for_signal(self, sleep_ms(self, now));
        if (take_signals(self) || hangup_is_final()) {
            self->stopping = true;
        } else if (!self->greeted && !self->stopping && up_ready(self->up) && grow(self)) {
            up_layout_commit(self->up);
            greet(self);
        } else if (!self->greeted && !self->stopping && now - started > READY_WAIT_NS) {
            cli_complain(&self->up->common, "the cluster is not ready after 5 minutes; the logs are in %s",
                         self->up->data);
            self->stopping = true;
            self->code = CLI_ERROR;
        }
        if (self->greeted && !self->stopping && !up_site_tend(&self->up->site)) {
            self->stopping = true;
            self->code = CLI_ERROR;
        }
    }
}

/* Ends processes `from` … `to` - 1; those that take too long, or all at a second Ctrl-C, are killed. */
static void stop(struct cluster *self, size_t from, size_t to)
{
    uint64_t deadline = clock_monotonic_ns() + self->up->gateway.options.drain_ms * NS_PER_MS + STOP_WAIT_NS;
    bool killed = false;
    signal_all(self, from, to, SIGTERM);
    for (;;) {
        bool running = false;
        for (size_t i = from; i < to; i++)
            running = running || self->processes[i].pid > 0;
        if (!running)
            return;
        uint64_t now = clock_monotonic_ns();
        wait_for_signal(self, killed ? -1 : now < deadline ? (int)((deadline - now) / NS_PER_MS + 1) : 0);
        bool again = take_signals(self);
        if (!killed && (again || clock_monotonic_ns() >= deadline)) {
            signal_all(self, from, to, SIGKILL);
            killed = true;
        }
    }
}

int up_cluster(struct up *up)
{
    struct cluster self = {.up = up, .code = CLI_OK};
    const sigset_t signals = hangup_supervisor_signals();
    self.signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (self.signal_fd < 0) {
        cli_complain(&up->common, "cannot wait for signals: %s", strerror(errno));
        return CLI_ERROR;
    }
    forget_environment(up);
    prepare(&self);
    self.started = founded(up) ? up->members : up->nodes;
    start_all(&self, 0, self.started);
    start_all(&self, up->nodes, self.count);
    serve(&self);
    if (self.greeted && self.code == CLI_OK) {
        puts("stopping");
        fflush(stdout);
    }
    up_site_stop(&up->site);
    stop(&self, up->nodes, self.count); /* requests under way still find their nodes */
    stop(&self, 0, up->nodes);
    close(self.signal_fd);
    for (size_t i = 0; i < self.count; i++) {
        for (size_t k = 0; k < self.processes[i].argument_count; k++)
            free(self.processes[i].arguments[k]);
        free(self.processes[i].arguments);
        free(self.processes[i].log);
    }
    return self.code;
}
