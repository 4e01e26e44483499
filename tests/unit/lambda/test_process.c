/* Lambdas in processes of their own: the same interface, and whatever they do they do to themselves. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fake.h"

struct bed {
    struct fake *fake;
    struct lambda_host *host;
    struct lambda *lambda;
    struct lambda_feed *feed;
    uint64_t revision;
};

static struct map *map_of(struct bed *self, uint64_t version, const char *file, const char *isolation,
                          const char *config)
{
    snprintf(self->fake->files[version], sizeof(self->fake->files[version]), "%s", fixture(file));
    const struct fake_lambda one = {"probe",
                                    version,
                                    strcmp(file, "reads") == 0 ? SLUICE_GLOB : SLUICE_PREFIX,
                                    strcmp(file, "reads") == 0 ? "in/*" : "in/",
                                    NULL,
                                    NULL,
                                    false};
    struct map *map = fake_map(self->fake, &one, 1);
    free(map->lambdas[0].config);
    map->lambdas[0].config = strdup(config);
    map->lambdas[0].isolation = (char *)(uintptr_t)isolation;
    return map;
}

static void apply(struct bed *self, const char *file, const char *isolation, const char *config)
{
    struct map *map = map_of(self, 1, file, isolation, config);
    cr_assert_eq(lambda_host_apply_map(self->host, map), SLUICE_OK);
    fake_map_free(map);
}

static struct bed bed_create(uint64_t deadline_ns)
{
    struct bed bed = {.fake = fake_create()};
    struct lambda_host_options options = fake_options(bed.fake);
    options.allow_inprocess = false;
    options.deadline_ns = deadline_ns;
    options.tries = 2;
    options.check_ns = 60 * NS_PER_S;
    char error[256];
    cr_assert_eq(lambda_host_create(&options, &bed.host, error, sizeof(error)), SLUICE_OK, "%s", error);
    return bed;
}

static void feed_start(struct bed *self)
{
    EVENTUALLY(fake_status_says(self->host, "probe", "\"state\":\"active\""), "%s",
               lambda_host_status(self->host, "probe"));
    self->lambda = fake_lambda(self->host, "probe");
    cr_assert_eq(lambda_feed_start(self->host, self->lambda, 1, 1, 1, 0, &self->feed), SLUICE_OK);
}

static struct bed hostile_create(uint64_t deadline_ns)
{
    struct bed bed = bed_create(deadline_ns);
    apply(&bed, "hostile", "process", "{}");
    feed_start(&bed);
    return bed;
}

static void bed_destroy(struct bed *self)
{
    if (self->feed != NULL)
        lambda_feed_stop(self->feed);
    lambda_unref(self->lambda);
    lambda_host_destroy(self->host);
    fake_destroy(self->fake);
}

static void finish(struct bed *self, const char *what)
{
    lambda_feed_passed(self->feed, self->revision);
    EVENTUALLY(fake_cursor(self->fake, 1) == self->revision, "%s is never over: %s", what,
               lambda_host_status(self->host, "probe"));
}

static void handle(struct bed *self, const char *key, const char *what)
{
    cr_assert(fake_offer(self->feed, key, ++self->revision, 0, what));
    finish(self, what);
}

/* Ends in both tries with these words; the next event is handled as if nothing had been. */
static void harms_itself(struct bed *self, const char *what, const char *words)
{
    long parked = fake_status(self->host, "probe", "parked"), crashes = fake_status(self->host, "probe", "crashes");
    size_t writes = fake_write_count(self->fake);
    handle(self, "in/bad", what);
    cr_expect_eq(fake_status(self->host, "probe", "parked"), parked + 1, "%s is parked", what);
    cr_expect_eq(fake_status(self->host, "probe", "crashes"), crashes + 2, "%s ends two processes", what);
    char expected[256];
    snprintf(expected, sizeof(expected), "%s in the callback for in/bad revision %llu", words,
             (unsigned long long)self->revision);
    cr_expect(fake_status_says(self->host, "probe", expected), "%s: \"%s\" is not in %s", what, expected,
              lambda_host_status(self->host, "probe"));
    cr_expect_eq(fake_write_count(self->fake), writes, "%s has no effect", what);
    handle(self, "in/good", "well");
    cr_expect_eq(fake_write_count(self->fake), writes + 1, "after %s", what);
    cr_expect(fake_status_says(self->host, "probe", "\"state\":\"active\",\"error\":null"));
}

/* --- The same interface ---------------------------------------------------------------------------------------------
 */

static const struct sluice_trace trace = {.id = {0x4b, 0xf9}, .parent = {0, 0xf0}, .flags = SLUICE_TRACE_SAMPLED};

static size_t read_all(const char *isolation, struct fake_write *writes, size_t max)
{
    struct fake *fake = fake_create();
    struct bed bed = {.fake = fake};
    struct lambda_host_options options = fake_options(fake);
    char error[256];
    cr_assert_eq(lambda_host_create(&options, &bed.host, error, sizeof(error)), SLUICE_OK, "%s", error);
    fake_object_add(fake, "farm/a", 1, 1, "first");
    fake_object_add(fake, "farm/a", 2, 5, "second");
    fake_object_add(fake, "farm/a", 3, 5000, "too late");
    fake_object_add(fake, "farm/b", 1, 2, "");
    fake_object_add(fake, "farm/gone", 1, 2, "x");
    fake_object_add(fake, "farm/gone", 2, 3, NULL);
    apply(&bed, "reads", isolation, "{\"watch\":1}");
    feed_start(&bed);
    cr_assert(fake_offer_traced(bed.feed, "in/x", ++bed.revision, "hello", &trace));
    finish(&bed, "hello");
    cr_assert(fake_status_says(bed.host, "probe", "\"counters\":{\"cows\":2}"), "%s",
              lambda_host_status(bed.host, "probe"));
    size_t count = fake_write_count(fake);
    for (size_t i = 0; i < count && i < max; i++)
        writes[i] = fake_write_at(fake, i);
    bed_destroy(&bed);
    return count;
}

Test(process, a_lambda_sees_the_same_as_in_the_nodes_own)
{
    static struct fake_write here[64], there[64];
    size_t count = read_all("inprocess", here, 64);
    cr_assert(count > 5 && count < 64);
    cr_assert_eq(read_all("process", there, 64), count);
    for (size_t i = 0; i < count; i++) {
        cr_expect_str_eq(there[i].key, here[i].key);
        cr_expect_str_eq(there[i].value, here[i].value);
        cr_expect(there[i].remove == here[i].remove && there[i].trigger == here[i].trigger);
        cr_expect_eq(there[i].sequence, here[i].sequence);
        cr_expect(there[i].traced && memcmp(&there[i].trace, &here[i].trace, sizeof(trace)) == 0);
    }
    char text[SLUICE_TRACE_TEXT_BYTES];
    sluice_trace_text(&trace, text);
    cr_assert_str_eq(here[count - 2].value, text, "the change's trace context");
    sluice_trace_text(&here[0].trace, text);
    cr_assert_str_eq(here[count - 1].value, text, "the run's, which its effects carry");
    cr_assert(memcmp(here[0].trace.id, trace.id, sizeof(trace.id)) == 0 &&
              memcmp(here[0].trace.parent, trace.parent, sizeof(trace.parent)) != 0);
    cr_assert_str_eq(here[0].key, "out/empty");
    cr_assert_not_null(strstr(here[3].value, "[in/x hello text/plain v1 r1 t10 s1 #1] get 0 farm/a@2=sec"));
}

Test(process, failures_are_heard_in_its_own_words)
{
    struct bed bed = hostile_create(0);
    handle(&bed, "in/a", "refuse");
    cr_expect(fake_status_says(bed.host, "probe", "\"last_error\":\"no milk today\""), "%s",
              lambda_host_status(bed.host, "probe"));
    handle(&bed, "in/a", "silent");
    cr_expect(fake_status_says(bed.host, "probe", "the callback returned 6"));
    cr_expect_eq(fake_status(bed.host, "probe", "crashes"), 0);
    bed_destroy(&bed);
}

Test(process, one_serves_event_after_event)
{
    struct bed bed = hostile_create(0);
    for (int i = 0; i < 20; i++)
        handle(&bed, "in/a", "well");
    char expected[64];
    snprintf(expected, sizeof(expected), "%d 20", atoi(fake_write_at(bed.fake, 0).value));
    cr_assert_str_eq(fake_write_at(bed.fake, 19).value, expected);
    bed_destroy(&bed);
}

/* --- What it does to itself ------------------------------------------------------------------------------------------
 */

Test(process, a_crash_ends_it_and_nothing_else)
{
    struct bed bed = hostile_create(0);
    harms_itself(&bed, "segv", "killed by signal 11 (SIGSEGV)");
    harms_itself(&bed, "abort", "killed by signal 6 (SIGABRT)");
    harms_itself(&bed, "exit", "ended by a call to exit (exit code 3)");
    bed_destroy(&bed);
}

Test(process, an_endless_loop_is_stopped_at_its_deadline)
{
    struct bed bed = hostile_create(500 * NS_PER_MS);
    uint64_t start = clock_monotonic_ns();
    harms_itself(&bed, "loop", "killed at its deadline");
    cr_assert_geq(clock_monotonic_ns() - start, 1000 * NS_PER_MS);
    harms_itself(&bed, "sleep", "killed at its deadline");
    harms_itself(&bed, "log", "killed at its deadline");
    cr_assert_eq(fake_status(bed.host, "probe", "overdue"), 0);
    bed_destroy(&bed);
}

Test(process, system_calls_that_reach_others_fail)
{
    struct bed bed = hostile_create(0);
    static const char *const calls[][2] = {{"socket", "socket gives EPERM"},
                                           {"kill", "kill gives EPERM"},
                                           {"exec", "execve gives EPERM"},
                                           {"fork", "fork gives EPERM"}};
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        handle(&bed, "in/bad", calls[i][0]);
        cr_expect(fake_status_says(bed.host, "probe", calls[i][1]), "%s", lambda_host_status(bed.host, "probe"));
    }
    cr_expect_eq(fake_status(bed.host, "probe", "crashes"), 0);
    bed_destroy(&bed);
}

static unsigned threads_of_all(void)
{
    char text[64] = "";
    int fd = open("/proc/loadavg", O_RDONLY | O_CLOEXEC);
    (void)!read(fd, text, sizeof(text) - 1);
    close(fd);
    return (unsigned)atoi(strchr(text, '/') + 1);
}

Test(process, threads_are_counted)
{
    if (geteuid() != 0)
        cr_skip("a user of its own, for whom they are counted, is what root can give it");
    struct bed bed = hostile_create(500 * NS_PER_MS);
    unsigned before = threads_of_all(), most = 0;
    cr_assert(fake_offer(bed.feed, "in/a", 1, 0, "threads"));
    lambda_feed_passed(bed.feed, 1);
    while (fake_cursor(bed.fake, 1) == 0) {
        unsigned now = threads_of_all();
        most = now > most ? now : most;
        usleep(1000);
    }
    cr_assert(most < before + 1000, "%u threads, %u before", most, before);
    bed_destroy(&bed);
}

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
Test(process, memory_ends)
{
    struct bed bed = hostile_create(0);
    handle(&bed, "in/a", "hog");
    cr_assert(fake_status_says(bed.host, "probe", "no memory after "), "%s", lambda_host_status(bed.host, "probe"));
    bed_destroy(&bed);
}
#endif

Test(process, what_harms_nobody_goes_through)
{
    struct bed bed = hostile_create(60 * NS_PER_S);
    static const char *const harmless[] = {"close", "limits", "files", "print"};
    char key[] = "in/tmp/sluice-secret.XXXXXX", *secret = key + strlen("in"); /* "files" tries to read it */
    cr_assert_eq(close(mkstemp(secret)), 0);
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        handle(&bed, key, harmless[i]);
        cr_expect_eq(fake_write_count(bed.fake), i + 1, "%s: %s", harmless[i], lambda_host_status(bed.host, "probe"));
    }
    cr_expect_eq(unlink(secret), 0);
    cr_expect_eq(fake_status(bed.host, "probe", "crashes"), 0);
    bed_destroy(&bed);
}

static long resident_mib(void)
{
    long total = 0, resident = 0;
    FILE *file = fopen("/proc/self/statm", "re");
    cr_assert(fscanf(file, "%ld %ld", &total, &resident) == 2);
    fclose(file);
    return resident * sysconf(_SC_PAGESIZE) >> 20;
}

Test(process, reading_on_and_on_takes_none_of_the_nodes_memory)
{
    struct bed bed = hostile_create(60 * NS_PER_S);
    fake_object_add(bed.fake, "farm/a", 1, 1, "x");
    handle(&bed, "in/a", "well");
    long before = resident_mib();
    handle(&bed, "in/a", "read");
    cr_assert_eq(fake_write_count(bed.fake), 2u);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* which keep what was freed */
    cr_assert_lt(resident_mib(), before + 24);
#else
    (void)before;
#endif
    bed_destroy(&bed);
}

Test(process, whatever_it_writes_where_it_talks_to_the_node_is_judged)
{
    struct bed bed = hostile_create(300 * NS_PER_MS);
    for (int i = 0; i < 8; i++) {
        handle(&bed, "in/bad", "scribble");
        cr_assert_eq(fake_status(bed.host, "probe", "state"), -1);
    }
    handle(&bed, "in/good", "well");
    cr_assert(fake_write_count(bed.fake) > 0);
    bed_destroy(&bed);
}

/* Its state as a letter, and what it has used of processors. */
static char state_of(int pid, double *cpu_seconds)
{
    char path[64], text[512] = "", state = '?';
    snprintf(path, sizeof(path), "/proc/%d/stat", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert(fd >= 0, "process %d is gone", pid);
    (void)!read(fd, text, sizeof(text) - 1);
    close(fd);
    unsigned long user = 0, kernel = 0;
    sscanf(strrchr(text, ')') + 2, "%c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &state, &user, &kernel);
    *cpu_seconds = (double)(user + kernel) / (double)sysconf(_SC_CLK_TCK);
    return state;
}

Test(process, without_events_not_even_its_own_threads_run)
{
    struct bed bed = hostile_create(0);
    double before, after;
    handle(&bed, "in/a", "behind");
    int pid = atoi(fake_write_at(bed.fake, 0).value);
    EVENTUALLY(state_of(pid, &before) == 'T', "it is halted");
    usleep(300000);
    cr_assert_eq(state_of(pid, &after), 'T');
    cr_assert_eq(after, before);
    handle(&bed, "in/a", "well");
    cr_assert_eq(atoi(fake_write_at(bed.fake, 1).value), pid, "it goes on where it was");
    bed_destroy(&bed);
}

static void serve(void *arg, struct lambda *lambda)
{
    struct bed *self = arg;
    struct lambda *canary;
    uint32_t share;
    if (lambda_canary(lambda, &canary, &share) && canary != NULL)
        lambda_feed_serve(self->feed, lambda, canary, share, NULL);
}

Test(process, those_of_a_canary_rest_too)
{
    struct bed bed = hostile_create(0);
    struct map *map = map_of(&bed, 1, "hostile", "process", "{}"), *trial = map_of(&bed, 2, "hostile", "process", "{}");
    double cpu_seconds;
    map->lambdas[0].canary = &trial->lambdas[0];
    trial->lambdas[0].share = MAP_SHARE_WHOLE - 1;
    cr_assert_eq(lambda_host_apply_map(bed.host, map), SLUICE_OK);
    EVENTUALLY(fake_status_says(bed.host, "probe", "\"canary\":{\"version\":2,\"state\":\"active\""), "%s",
               lambda_host_status(bed.host, "probe"));
    lambda_host_each(bed.host, serve, &bed);
    handle(&bed, "in/a", "behind");
    EVENTUALLY(state_of(atoi(fake_write_at(bed.fake, 0).value), &cpu_seconds) == 'T', "it is halted");
    fake_map_free(map);
    fake_map_free(trial);
    bed_destroy(&bed);
}

Test(process, many_keys_have_many_processes_which_leave_when_they_are_idle)
{
    struct bed bed = hostile_create(2 * NS_PER_S);
    for (int i = 0; i < 4; i++) {
        char key[16];
        snprintf(key, sizeof(key), "in/%d", i);
        cr_assert(fake_offer(bed.feed, key, ++bed.revision, 0, i < 3 ? "sleep" : "well"));
    }
    EVENTUALLY(fake_write_count(bed.fake) == 1, "the fourth one is not held up by three that hang");
    lambda_feed_passed(bed.feed, bed.revision);
    EVENTUALLY(fake_status(bed.host, "probe", "parked") == 3, "they end");
    bed_destroy(&bed);
}

Test(process, they_end_with_the_host)
{
    struct bed bed = hostile_create(60 * NS_PER_S);
    handle(&bed, "in/a", "well");
    int pid = atoi(fake_write_at(bed.fake, 0).value);
    cr_assert(fake_offer(bed.feed, "in/a", ++bed.revision, 0, "sleep"));
    usleep(100000);
    uint64_t start = clock_monotonic_ns();
    bed_destroy(&bed);
    cr_assert_lt(clock_monotonic_ns() - start, 20 * NS_PER_S, "a run that hangs is not waited for");
    cr_assert_neq(kill(pid, 0), 0);
}

Test(process, what_cannot_start_says_why)
{
    struct bed bed = bed_create(0);
    apply(&bed, "hostile", "process", "{\"crash\":1}");
    EVENTUALLY(fake_status_says(bed.host, "probe", "its process was killed by signal 8 (SIGFPE) in initialize"), "%s",
               lambda_host_status(bed.host, "probe"));
    apply(&bed, "hostile", "process", "{\"socket\":1}");
    EVENTUALLY(fake_status_says(bed.host, "probe", "socket gives EPERM"), "%s", lambda_host_status(bed.host, "probe"));
    apply(&bed, "reads", "process", "{}");
    EVENTUALLY(fake_status_says(bed.host, "probe", "initialize returned 1"), "%s",
               lambda_host_status(bed.host, "probe"));
    bed_destroy(&bed);
}

Test(process, more_watches_than_there_can_be_are_refused)
{
    struct bed bed = bed_create(0);
    const struct fake_lambda one = {"probe", 1, SLUICE_PREFIX, "in/", NULL, NULL, false};
    snprintf(bed.fake->files[1], sizeof(bed.fake->files[1]), "%s", fixture("hostile"));
    struct map *map = fake_map(bed.fake, &one, 1);
    struct map_watch watches[LAMBDA_WATCHES_MAX + 1], *own = map->lambdas[0].watches;
    for (size_t i = 0; i <= LAMBDA_WATCHES_MAX; i++)
        watches[i] = *own;
    map->lambdas[0].watches = watches;
    map->lambdas[0].watch_count = LAMBDA_WATCHES_MAX + 1;
    map->lambdas[0].isolation = (char *)(uintptr_t) "process";
    cr_assert_eq(lambda_host_apply_map(bed.host, map), SLUICE_OK);
    EVENTUALLY(fake_status_says(bed.host, "probe", "at most 64 watches"), "%s", lambda_host_status(bed.host, "probe"));
    map->lambdas[0].watches = own;
    fake_map_free(map);
    bed_destroy(&bed);
}

/* A new process may meet what the first one did not: then nothing has run, and nothing is parked. */
Test(process, an_event_waits_while_no_process_can_be_had)
{
    struct bed bed = hostile_create(0);
    handle(&bed, "in/a", "well");
    int pid = atoi(fake_write_at(bed.fake, 0).value);
    siginfo_t ended;
    (void)kill(pid, SIGKILL);
    cr_assert_eq(waitid(P_PID, (id_t)pid, &ended, WEXITED | WNOWAIT), 0);
    struct rlimit before, none;
    getrlimit(RLIMIT_NOFILE, &before);
    none = (struct rlimit){.rlim_cur = 0, .rlim_max = before.rlim_max};
    setrlimit(RLIMIT_NOFILE, &none);
    cr_assert(fake_offer(bed.feed, "in/a", 2, 0, "well"));
    EVENTUALLY(fake_status_says(bed.host, "probe", "cannot start a process"), "%s",
               lambda_host_status(bed.host, "probe"));
    usleep(200000);
    setrlimit(RLIMIT_NOFILE, &before);
    EVENTUALLY(fake_write_count(bed.fake) == 2, "%s", lambda_host_status(bed.host, "probe"));
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 0);
    cr_assert_eq(fake_status(bed.host, "probe", "runs"), 2);
    bed_destroy(&bed);
}
