/* Runs Criterion's tests in builds with sanitizers: the same macros, each test in a forked child. Criterion's own
 * runner starts each test over memory at a fixed address, which ThreadSanitizer's shadow takes, and overlooks the exit
 * status by which LeakSanitizer reports. `make test` uses this runner too, because Criterion's loads the program and
 * its libraries again for each test, which takes longer than most tests do. */
#include <criterion/criterion.h>
#include <criterion/logging.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/unit/times.h"

#define TEST_TIMEOUT_S 600u /* ends a test that hangs, and none that waits for a processor */

/* The macros leave pointers to tests and suites in these sections. */
extern struct criterion_test *__start_cr_tst[], *__stop_cr_tst[];
extern struct criterion_suite *__start_cr_sts[] __attribute__((weak)), *__stop_cr_sts[] __attribute__((weak));

#define EXIT_SKIPPED 77

static const struct criterion_test *current;
static unsigned skipped;

const char *__tsan_default_options(void);
const char *__tsan_default_options(void)
{
    return "halt_on_error=1:second_deadlock_stack=1";
}

/* GCC 12's AddressSanitizer guesses the bounds of a loaded library's thread-local storage from its address. When the
 * guess is wrong, the leak check crashes. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "intercept_tls_get_addr=0";
}

/* RocksDB is not instrumented: its atomics order what the sanitizer then takes for races within it. */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
    /* Only RocksDB calls LZ4. */
    return "called_from_lib:librocksdb\ncalled_from_lib:liblz4\ncalled_from_lib:libstdc++\nrace:librocksdb\nrace:"
           "libstdc++\n";
}

void criterion_send_assert(struct criterion_assert_stats *stats)
{
    if (stats->passed)
        return;
    fprintf(stderr, "[----] %s:%u: %s\n", stats->file, stats->line, stats->message);
    exit(EXIT_FAILURE);
}

void cr_log(enum criterion_severity severity, const char *format, ...)
{
    (void)severity;
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
}

void criterion_skip_test(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fprintf(stderr, "skipped: %s/%s: ", current->category, current->name);
    vfprintf(stderr, *format != '\0' ? format : "no reason given", arguments);
    va_end(arguments);
    fputc('\n', stderr);
    fflush(NULL);
    _exit(EXIT_SKIPPED); /* without a leak check: the test stops halfway */
}

void criterion_abort_test(void)
{
    exit(EXIT_FAILURE);
}

static const struct criterion_test_extra_data *suite_of(const struct criterion_test *test)
{
    for (struct criterion_suite **suite = __start_cr_sts; suite < __stop_cr_sts; suite++)
        if (strcmp((*suite)->name, test->category) == 0)
            return (*suite)->data;
    return NULL;
}

void criterion_internal_test_setup(void)
{
    const struct criterion_test_extra_data *suite = suite_of(current);
    if (suite != NULL && suite->init != NULL)
        suite->init();
    if (current->data->init != NULL)
        current->data->init();
}

void criterion_internal_test_main(void (*body)(void))
{
    body();
}

void criterion_internal_test_teardown(void)
{
    const struct criterion_test_extra_data *suite = suite_of(current);
    if (current->data->fini != NULL)
        current->data->fini();
    if (suite != NULL && suite->fini != NULL)
        suite->fini();
}

/* Several tests run at a time, as under Criterion's own runner. What a test says is kept aside and shown in one piece
 * when it ends. */
#define JOBS_MAX 64
#define SLOW_S   5 /* tests that take longer are named, so that they are not overlooked */

struct job {
    const struct criterion_test *test;
    pid_t child; /* 0: the place is free */
    int said;    /* a file in memory that holds its standard output and error */
    time_t began;
};
static struct job jobs[JOBS_MAX];

static void show(int said)
{
    char bytes[4096];
    off_t at = 0;
    for (ssize_t got; (got = pread(said, bytes, sizeof(bytes), at)) > 0; at += got)
        (void)!write(STDERR_FILENO, bytes, (size_t)got);
    (void)close(said);
}

/* AddressSanitizer does not lock its allocator around fork(). If another thread holds that lock, the child hangs in its
 * next allocation. This makes the rare hang a failure in every run. */
static void refuse_fork_with_threads(void)
{
#ifdef __SANITIZE_ADDRESS__
    struct stat tasks; /* a folder has two links, and one for each folder in it */
    /* The kernel still lists a joined thread until that thread has been scheduled once more. */
    for (int waited_ms = 0; stat("/proc/self/task", &tasks) == 0 && tasks.st_nlink > 3; waited_ms++) {
        if (waited_ms == 10000) {
            fprintf(stderr, "[----] the test forks while it has other threads; fork before they start\n");
            _exit(EXIT_FAILURE);
        }
        (void)usleep(1000);
    }
#endif
}

/* A test's own limit does not allow for sanitizers. */
static unsigned timeout_s(const struct criterion_test *test)
{
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    (void)test;
    return TEST_TIMEOUT_S;
#else
    const struct criterion_test_extra_data *suite = suite_of(test);
    const double own = test->data->timeout > 0 || suite == NULL ? test->data->timeout : suite->timeout;
    return own >= 1 ? (unsigned)own : TEST_TIMEOUT_S;
#endif
}

static bool start(struct job *job, const struct criterion_test *test)
{
    fflush(NULL);
    *job = (struct job){.test = test, .said = memfd_create("said", MFD_CLOEXEC), .began = time(NULL)};
    /* Appended to by both descriptors, whatever a test writes in its children. */
    if (job->said < 0 || fcntl(job->said, F_SETFL, O_APPEND) != 0) {
        perror("memfd_create");
        return false;
    }
    job->child = fork();
    if (job->child == 0) {
        (void)dup2(job->said, STDOUT_FILENO);
        (void)dup2(job->said, STDERR_FILENO);
        current = test;
        (void)pthread_atfork(refuse_fork_with_threads, NULL, NULL);
        alarm(getenv("SLUICE_STRESS") == NULL ? timeout_s(test) : 0);
        test->test();
        exit(EXIT_SUCCESS);
    }
    if (job->child > 0)
        return true;
    perror("fork");
    (void)close(job->said);
    job->child = 0;
    return false;
}

/* Waits for one of those that run. Returns whether it passed. */
static bool finish(void)
{
    int status;
    pid_t child;
    struct job *job = NULL;
    while (job == NULL) { /* others than ours are orphans of a test */
        child = wait(&status);
        if (child < 0) {
            perror("wait");
            exit(EXIT_FAILURE);
        }
        for (unsigned i = 0; i < JOBS_MAX && job == NULL; i++)
            job = jobs[i].child == child ? &jobs[i] : NULL;
    }
    job->child = 0;
    show(job->said);
    const struct criterion_test *test = job->test;
    record_time(test, difftime(time(NULL), job->began));
    if (time(NULL) - job->began > SLOW_S)
        fprintf(stderr, "[SLOW] %s::%s took %ld s\n", test->category, test->name, (long)(time(NULL) - job->began));
    if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SKIPPED) {
        skipped++;
        return false;
    }
    const struct criterion_test_extra_data *suite = suite_of(test);
    int expected_signal = test->data->signal != 0 ? test->data->signal : suite != NULL ? suite->signal : 0;
    if (WIFSIGNALED(status) && WTERMSIG(status) == expected_signal)
        return true;
    if (WIFEXITED(status) && WEXITSTATUS(status) == test->data->exit_code && expected_signal == 0)
        return true;
    fprintf(stderr, "[FAIL] %s::%s (%s %d)\n", test->category, test->name,
            WIFSIGNALED(status) ? "signal" : "exit status",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    return false;
}

static struct job *free_job(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        if (jobs[i].child == 0)
            return &jobs[i];
    return NULL;
}

/* Options of Criterion's own runner are passed over, but for --filter SUITE/TEST and --jobs N. */
int main(int argc, char **argv)
{
    const char *filter = NULL;
    long wanted = sysconf(_SC_NPROCESSORS_ONLN);
    for (int i = 1; i + 1 < argc; i++) {
        filter = strcmp(argv[i], "--filter") == 0 ? argv[i + 1] : filter;
        wanted = strcmp(argv[i], "--jobs") == 0 ? atol(argv[i + 1]) : wanted;
    }
    unsigned tested = 0, passing = 0, running = 0;
    unsigned count = wanted < 1 ? 1 : wanted > JOBS_MAX ? JOBS_MAX : (unsigned)wanted;
    for (struct criterion_test **test = __start_cr_tst; test < __stop_cr_tst; test++) {
        char name[256];
        (void)snprintf(name, sizeof(name), "%s/%s", (*test)->category, (*test)->name);
        if ((*test)->data->disabled || (filter != NULL && fnmatch(filter, name, FNM_EXTMATCH) != 0))
            continue;
        tested++;
        if ((*test)->data->kind_ != CR_TEST_NORMAL) {
            fprintf(stderr, "[FAIL] %s::%s: parameterized tests do not run here\n", (*test)->category, (*test)->name);
            continue;
        }
        if (running == count) {
            passing += finish();
            running--;
        }
        running += start(free_job(count), *test);
    }
    for (; running > 0; running--)
        passing += finish();
    if (tested == 0) {
        fprintf(stderr, "[FAIL] no test matches \"%s\"\n", filter != NULL ? filter : "*");
        return EXIT_FAILURE;
    }
    tested -= skipped;
    fprintf(stderr, "[====] Synthesis: Tested: %u | Passing: %u | Failing: %u | Crashing: 0 \n", tested, passing,
            tested - passing);
    return passing == tested ? EXIT_SUCCESS : EXIT_FAILURE;
}
