/* Uploads in C: compiled by the node, in a process that reads what is installed and writes where it stands. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/sandbox/jail__.h"
#include "fake.h"

#define HEADER "#include \"api/sluice_lambda.h\"\n"
#define REGISTER                                                                                                       \
    "int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state)\n"                 \
    "{\n    return host->watch(host, SLUICE_PREFIX, \"in/\", count, (void *)host);\n}\n"

static const char counting[] =
    HEADER "#include <stdio.h>\nstatic int total;\n"
           "static int count(struct sluice_context *context, const struct sluice_event *event, void *closure)\n"
           "{\n    const struct sluice_host *host = closure;\n    char text[16];\n"
           "    int size = snprintf(text, sizeof(text), \"%d\", ++total);\n"
           "    return host->put(context, \"out\", text, (uint64_t)size, \"text/plain\");\n}\n" REGISTER;

struct answer {
    atomic_bool there;
    enum sluice_status status;
    char text[LAMBDA__ERROR_BYTES];
};

static void take_answer(void *arg, enum sluice_status status, const char *text)
{
    struct answer *answer = arg;
    answer->status = status;
    snprintf(answer->text, sizeof(answer->text), "%s", text);
    atomic_store(&answer->there, true);
}

static struct answer try_with(const char *compiler, const char *source)
{
    struct fake *fake = fake_create();
    struct lambda_host_options options = fake_options(fake);
    struct lambda_host *host;
    struct answer answer = {0};
    const struct signature_claim claim = {0};
    char error[256];
    options.compiler = compiler;
    options.check_ns = 60 * NS_PER_S;
    cr_assert_eq(lambda_host_create(&options, &host, error, sizeof(error)), SLUICE_OK, "%s", error);
    struct buf *file = buf_dup(source, (uint32_t)strlen(source));
    cr_assert_eq(lambda_host_check(host, file, "{}", 2, &claim, LAMBDA_SANDBOXED, NULL, take_answer, &answer),
                 SLUICE_OK);
    for (int i = 0; i < 6000 && !atomic_load(&answer.there); i++)
        usleep(10000);
    cr_assert(atomic_load(&answer.there));
    buf_unref(file);
    lambda_host_destroy(host);
    fake_destroy(fake);
    return answer;
}

static void refused(const char *source, const char *words)
{
    struct answer answer = try_with("/usr/bin/cc", source);
    cr_expect_eq(answer.status, SLUICE_UNPROCESSABLE, "%s: %s", source, answer.text);
    cr_expect_not_null(strstr(answer.text, words), "%s: said \"%s\", not \"%s\"", source, answer.text, words);
}

Test(compile, what_a_text_includes_says_what_it_is)
{
    static const struct {
        const char *text;
        enum lambda__language language;
    } texts[] = {
        {HEADER, LAMBDA__C},
        {"/* counts */\r\n #  include <sluice_lambda.h>\r\n", LAMBDA__C},
        {"#include \"api/sluice_lambda.hpp\"\n", LAMBDA__BINARY},
        {"// #include \"api/sluice_lambda.h\"\n", LAMBDA__BINARY},
        {"#include \"sluice_lambda.h", LAMBDA__BINARY},
        {"#include \"sluice_lambda.h\"\n\033[2J", LAMBDA__BINARY},
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        cr_expect_eq(lambda__language(texts[i].text, strlen(texts[i].text)), texts[i].language, "%s", texts[i].text);
}

Test(compile, a_good_one_gives_its_watches)
{
    struct answer answer = try_with("/usr/bin/cc", counting);
    cr_expect_eq(answer.status, SLUICE_OK, "%s", answer.text);
    cr_expect_not_null(strstr(answer.text, "{\"kind\":2,\"pattern\":\"in/\"}"), "%s", answer.text);
}

Test(compile, the_compiler_is_heard_in_its_own_words)
{
    refused(HEADER "int x = y;\n", "lambda.c:2:9: error: 'y' undeclared");
    refused(HEADER "void f(void) { milk_the_cows(); }\n", "lambda.c:2:16: error: implicit declaration of function");
    refused(HEADER "extern int barn(void);\nint x(void) { return barn(); }\n", "undefined symbol: barn");
    refused(HEADER, "does not export sluice_lambda_initialize");
}

Test(compile, where_there_is_no_compiler_it_says_what_to_do)
{
    struct answer answer = try_with("/usr/bin/no-such-cc", counting);
    cr_expect_eq(answer.status, SLUICE_UNPROCESSABLE);
    cr_expect_not_null(strstr(answer.text, "install gcc and libc6-dev"), "%s", answer.text);
    answer = try_with(NULL, counting);
    cr_expect_eq(answer.status, SLUICE_UNPROCESSABLE);
    cr_expect_not_null(strstr(answer.text, "allow-compiler = yes"), "%s", answer.text);
}

Test(compile, a_source_reads_nothing_of_the_machine)
{
    char path[] = "/tmp/sluice-secret.XXXXXX", source[512];
    int fd = mkstemp(path);
    cr_assert(fd >= 0 && write(fd, "the_secret_word\n", 16) == 16 && fchmod(fd, 0644) == 0);
    close(fd);
    static const char *const ways[] = {
        HEADER "#include \"%s\"\n",
        HEADER "__asm__(\".incbin \\\"%s\\\"\");\n",
        HEADER "__asm__(\".include \\\"%s\\\"\");\n",
    };
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        snprintf(source, sizeof(source), ways[i], path);
        struct answer answer = try_with("/usr/bin/cc", source);
        cr_expect_eq(answer.status, SLUICE_UNPROCESSABLE, "%s: %s", source, answer.text);
        cr_expect_not_null(strstr(answer.text, path), "%s: %s", source, answer.text);
        cr_expect_null(strstr(answer.text, "secret_word"), "%s", answer.text);
    }
    refused(HEADER "#include \"/etc/shadow\"\n", "/etc/shadow: Permission denied");
    refused(HEADER "#include \"/proc/self/environ\"\n", "/proc/self/environ: Permission denied");
    unlink(path);
}

Test(compile, what_never_ends_or_fills_the_disk_is_ended)
{
    char doubling[4096] = HEADER "#define A0 1+1+1+1\n";
    for (int i = 1; i < 40; i++)
        snprintf(doubling + strlen(doubling), 64, "#define A%d A%d+A%d\n", i, i - 1, i - 1);
    strcat(doubling, "int x = A39;\n");
    refused(doubling, "terminated");
    refused(HEADER "char field[1u << 30] = {1};\n", "terminated");
    refused(HEADER "#include __FILE__\n#include __FILE__\n", "nested");
}

Test(compile, a_compiler_is_locked_in)
{
    char folder[] = "/tmp/sluice-compile-test.XXXXXX";
    cr_assert_not_null(mkdtemp(folder));
    cr_assert_eq(chmod(folder, 0777), 0);
    int status;
    pid_t pid = fork();
    if (pid == 0) {
        if (chdir(folder) != 0 || !jail_enter_compiler())
            _exit(1);
        if (socket(AF_INET, SOCK_STREAM, 0) >= 0 || errno != EPERM)
            _exit(2);
        if (open("/etc/passwd", O_RDONLY) >= 0 || open("/usr/written", O_WRONLY | O_CREAT, 0600) >= 0)
            _exit(3);
        if (open("../written", O_WRONLY | O_CREAT, 0600) >= 0 || open("written", O_WRONLY | O_CREAT, 0600) < 0)
            _exit(4);
        if (kill(getppid(), 0) == 0 || unlink("written") != 0)
            _exit(5);
        _exit(0);
    }
    cr_assert(pid > 0 && waitpid(pid, &status, 0) == pid);
    cr_expect_eq(status, 0, "step %d", WEXITSTATUS(status));
    cr_expect_eq(rmdir(folder), 0);
}

Test(compile, it_runs_like_any_other_and_a_former_process_leaves_nothing)
{
    struct fake *fake = fake_create();
    struct lambda_host_options options = fake_options(fake);
    struct lambda_host *host;
    char error[256], path[] = "/tmp/sluice-source.XXXXXX", left[400], inner[420];
    options.compiler = "/usr/bin/cc";
    snprintf(left, sizeof(left), "%s/old.1.so.d", options.directory);
    snprintf(inner, sizeof(inner), "%s/api", left);
    cr_assert(mkdir(left, 0700) == 0 && mkdir(inner, 0700) == 0);
    cr_assert_eq(lambda_host_create(&options, &host, error, sizeof(error)), SLUICE_OK, "%s", error);
    cr_expect_neq(access(left, F_OK), 0);
    int fd = mkstemp(path);
    cr_assert(fd >= 0 && write(fd, counting, strlen(counting)) == (ssize_t)strlen(counting));
    close(fd);
    snprintf(fake->files[1], sizeof(fake->files[1]), "%s", path);
    const struct fake_lambda one = {"counting", 1, SLUICE_PREFIX, "in/", NULL, NULL, false};
    fake_load(host, fake, &one, 1);
    struct lambda *lambda = fake_lambda(host, "counting");
    struct lambda_feed *feed;
    cr_assert_eq(lambda_feed_start(host, lambda, 1, 1, 1, 0, &feed), SLUICE_OK);
    for (unsigned i = 1; i <= 3; i++)
        cr_assert(fake_offer(feed, "in/a", i, 0, "x"));
    EVENTUALLY(fake_write_count(fake) == 3, "%zu effects", fake_write_count(fake));
    cr_expect_str_eq(fake_write_at(fake, 2).value, "3");
    lambda_feed_stop(feed);
    lambda_unref(lambda);
    lambda_host_destroy(host);
    unlink(path);
    fake_destroy(fake);
}
