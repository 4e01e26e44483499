/* What becomes of a node when a lambda in its process crashes.
 *
 * The thread that crashed waits in its signal handler, and its event with it. Meanwhile another one has the version
 * taken out of service in the cluster map, so that the event does not end the next leader too, and the node hands over
 * what it leads. Then the program starts again, in the same process: what the lambda has written where is not known.
 *
 * Where nobody can change the map in time the new start is told by its environment, and does not load that version. */
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/log/log_capture.h"
#include "core/base/text.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/run__.h"

#define STACK_BYTES     (64u << 10)
#define ARGUMENTS_BYTES (64u << 10)
#define ARGUMENTS_MAX   512u
#define VARIABLES_MAX   4096u
#define FRAMES_MAX      24
#define WAIT_NS         (6 * NS_PER_S) /* for the cluster to hear of it, and others to lead */
#define LOOK_NS         (5 * NS_PER_MS)
#define VARIABLE        "SLUICE_LAMBDA_CRASHED" /* NAME VERSION */

_Thread_local struct lambda__running lambda__running;

static const int signals[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT};

/* One for the process: the first crash is the last. */
static struct {
    struct lambda_host *host; /* NULL: crashes are not looked after */
    struct sigaction former[sizeof(signals) / sizeof(signals[0])];
    pthread_t mourner, restarter;
    sem_t happened; /* posted once for each of them */
    atomic_bool taken, over, told, restart_failed;
    int parent_death_signal;
    const struct lambda *lambda;
    char words[LAMBDA__ERROR_BYTES];
    char arguments_text[ARGUMENTS_BYTES], variable[sizeof(VARIABLE) + LAMBDA_NAME_BYTES_MAX + 32];
    char *arguments[ARGUMENTS_MAX + 1], *variables[VARIABLES_MAX + 2];
} crash;

/* --- In the signal handler: what may be called there ----------------------------------------------------------------
 */

static void append(char *out, size_t size, const char *text)
{
    size_t used = strlen(out), more = strlen(text);
    if (more > size - used - 1)
        more = size - used - 1;
    memcpy(out + used, text, more);
    out[used + more] = '\0';
}

static void append_number(char *out, size_t size, uint64_t number)
{
    char digits[21] = "", *at = digits + sizeof(digits) - 1;
    do
        *--at = (char)('0' + number % 10);
    while ((number /= 10) > 0);
    append(out, size, at);
}

static void say(const char *text)
{
    ssize_t written = write(STDERR_FILENO, text, strlen(text));
    (void)written;
}

static void describe(const char *how)
{
    const struct lambda__running *running = &lambda__running;
    append(crash.words, sizeof(crash.words), how);
    append(crash.words, sizeof(crash.words), " in ");
    append(crash.words, sizeof(crash.words), running->event == NULL ? running->step : "the callback for ");
    if (running->event == NULL)
        return;
    append(crash.words, sizeof(crash.words), running->event->object.key);
    append(crash.words, sizeof(crash.words), " version ");
    append_number(crash.words, sizeof(crash.words), running->event->object.version);
}

/* The same program with the same arguments. Returns if that can't be. */
static void begin_again(void)
{
    size_t count = 0;
    sigset_t blocked;
    for (char **each = environ; *each != NULL && count < VARIABLES_MAX; each++)
        if (strncmp(*each, VARIABLE "=", sizeof(VARIABLE)) != 0)
            crash.variables[count++] = *each;
    if (!atomic_load(&crash.told)) {
        append(crash.variable, sizeof(crash.variable), VARIABLE "=");
        append(crash.variable, sizeof(crash.variable), lambda_name(crash.lambda));
        append(crash.variable, sizeof(crash.variable), " ");
        append_number(crash.variable, sizeof(crash.variable), crash.lambda->version);
        crash.variables[count] = crash.variable;
    }
    log_capture_end();
    /* Nobody is left to wait for the processes of lambdas, which end with this one's threads. */
    signal(SIGCHLD, SIG_IGN);
    (void)syscall(SYS_close_range, STDERR_FILENO + 1, ~0u, 4u /* CLOSE_RANGE_CLOEXEC */);
    /* A pending request to stop takes effect here. A request to reload waits for the new process. */
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGHUP);
    sigprocmask(SIG_SETMASK, &blocked, NULL);
    if (crash.arguments[0] != NULL)
        execve("/proc/self/exe", crash.arguments, crash.variables);
}

/* How the lambda that this thread runs has crashed. */
static void mourn(const char *how)
{
    void *frames[FRAMES_MAX];
    const struct timespec pause = {.tv_nsec = (long)LOOK_NS};
    while (atomic_exchange(&crash.taken, true)) /* another one was first */
        nanosleep(&pause, NULL);
    crash.lambda =
        (const struct lambda *)(const void *)((const char *)lambda__running.library - offsetof(struct lambda, library));
    describe(how);
    lambda__work_end(); /* this end is told by other ways */
    say("lambda ");
    say(lambda_name(crash.lambda));
    say(" has crashed this node: ");
    say(crash.words);
    say("\n");
    backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDERR_FILENO);
    sem_post(&crash.happened);
    sem_post(&crash.happened);
    while (!atomic_load(&crash.restart_failed))
        nanosleep(&pause, NULL);
}

static void on_signal(int number)
{
    char how[16] = "SIG";
    if (lambda__running.library != NULL) {
        append(how, sizeof(how), lambda__signal_name(number));
        mourn(how);
    }
    /* What a lambda has broken may end others too, before the node has left. */
    while (atomic_load(&crash.taken) && lambda__running.library == NULL)
        pause();
    /* Not a lambda's doing, or no way to begin again: it ends as it would have. */
    lambda__marks_own_end();
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        if (signals[i] == number)
            (void)sigaction(number, &crash.former[i], NULL);
    (void)raise(number); /* once this returns */
}

static void on_exit_called(int status, void *arg)
{
    (void)status;
    (void)arg;
    if (lambda__running.library != NULL && crash.host != NULL)
        mourn("exit");
    lambda__marks_own_end();
}

/* --- Before and after -----------------------------------------------------------------------------------------------
 */

static void *mourner(void *arg)
{
    (void)arg;
    lambda__wait_wake(&crash.happened);
    struct lambda_host *host = crash.host;
    size_t size = strlen(crash.words); /* may have been cut off within a character */
    while (!text_utf8_valid(crash.words, size))
        size--;
    crash.words[size] = '\0';
    if (host != NULL && crash.lambda != NULL && lambda__env_enter(host)) {
        const struct lambda_env *env = &host->options.env;
        atomic_store(&crash.told,
                     env->crashed(env->arg, lambda_name(crash.lambda), crash.lambda->version, crash.words));
        env->leave(env->arg);
        lambda__env_leave(host);
    }
    atomic_store(&crash.over, true);
    return NULL;
}

/* A program inherits the priority, scheduling policy, affinity and parent-death signal of the thread that calls execve,
 * so a lambda's thread must not call it. Nor can the mourner, which may block on a lock that the lambda holds. */
static void *restarter(void *arg)
{
    const struct timespec pause = {.tv_nsec = (long)LOOK_NS};
    (void)arg;
    lambda__wait_wake(&crash.happened);
    if (crash.lambda != NULL) {
        for (uint64_t waited = 0; waited < WAIT_NS && !atomic_load(&crash.over); waited += LOOK_NS)
            nanosleep(&pause, NULL);
        (void)prctl(PR_SET_PDEATHSIG, (unsigned long)crash.parent_death_signal);
        begin_again();
    }
    atomic_store(&crash.restart_failed, true);
    return NULL;
}

static bool start_threads(void)
{
    atomic_store(&crash.restart_failed, false);
    (void)prctl(PR_GET_PDEATHSIG, &crash.parent_death_signal);
    if (pthread_create(&crash.restarter, NULL, restarter, NULL) != 0)
        return false;
    if (pthread_create(&crash.mourner, NULL, mourner, NULL) == 0)
        return true;
    sem_post(&crash.happened);
    (void)pthread_join(crash.restarter, NULL);
    return false;
}

static void arguments_read(void)
{
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, crash.arguments_text, sizeof(crash.arguments_text));
    size_t count = 0;
    if (fd >= 0)
        close(fd);
    if (size <= 0 || (size_t)size == sizeof(crash.arguments_text))
        return;
    for (char *at = crash.arguments_text; at < crash.arguments_text + size && count < ARGUMENTS_MAX;
         at += strlen(at) + 1)
        crash.arguments[count++] = at;
    if (count == ARGUMENTS_MAX)
        crash.arguments[0] = NULL;
}

void lambda__crash_watch(struct lambda_host *host)
{
    void *frame;
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_ONSTACK};
    const char *before = getenv(VARIABLE);
    signal(SIGCHLD, SIG_DFL); /* may have been left otherwise by begin_again */
    if (!host->options.allow_inprocess || host->options.env.crashed == NULL || crash.host != NULL)
        return;
    if (before != NULL) {
        snprintf(host->crashed, sizeof(host->crashed), "%s", before);
        snprintf(host->crash_words, sizeof(host->crash_words), "see the log of the node that it crashed");
        unsetenv(VARIABLE);
    }
    lambda__marks_open(host);
    sem_init(&crash.happened, 0, 0);
    if (!start_threads()) {
        LOG_WARN(
            "lambda",
            "cannot start the crash handler's thread: if a lambda crashes this node, the node will not restart itself");
        return;
    }
    arguments_read();
    (void)backtrace(&frame, 1); /* loads what it needs */
    crash.host = host;
    sigfillset(&action.sa_mask);
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        (void)sigaction(signals[i], &action, &crash.former[i]);
}

void lambda__crash_watch_exit(void)
{
    (void)on_exit(on_exit_called, NULL);
}

void lambda__crash_unwatch(struct lambda_host *host)
{
    if (crash.host != host)
        return;
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        (void)sigaction(signals[i], &crash.former[i], NULL);
    crash.host = NULL;
    lambda__marks_close(host);
    sem_post(&crash.happened);
    sem_post(&crash.happened);
    (void)pthread_join(crash.mourner, NULL);
    (void)pthread_join(crash.restarter, NULL);
    sem_destroy(&crash.happened);
    atomic_store(&crash.over, false);
}

bool lambda__crash_untold(struct lambda_host *host, const struct lambda *lambda)
{
    char own[sizeof(host->crashed)];
    const struct lambda_env *env = &host->options.env;
    snprintf(own, sizeof(own), "%s %llu", lambda_name(lambda), (unsigned long long)lambda->version);
    if (strcmp(own, host->crashed) != 0 || !lambda__env_enter(host))
        return false;
    bool told = env->crashed(env->arg, lambda_name(lambda), lambda->version, host->crash_words);
    lambda__env_leave(host);
    if (told) /* from now on it is for the map to say whether it runs */
        host->crashed[0] = '\0';
    return !told;
}

void *lambda__crash_join(struct lambda_host *host)
{
    lambda__marks_join(host);
    const stack_t stack = {.ss_sp = malloc(STACK_BYTES), .ss_size = STACK_BYTES};
    if (stack.ss_sp != NULL)
        (void)sigaltstack(&stack, NULL);
    return stack.ss_sp;
}

void lambda__crash_part(void *stack)
{
    const stack_t none = {.ss_flags = SS_DISABLE};
    (void)sigaltstack(&none, NULL);
    free(stack);
}
