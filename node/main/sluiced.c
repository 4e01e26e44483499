/* sluiced: a core node. Options from the command line, then a configuration file, then the environment; the latter
 * wins. */
#include <argp.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "api/sluice_version.h"
#include "core/base/log/log.h"
#include "core/base/log/log_capture.h"
#include "core/base/log/log_faults.h"
#include "core/base/options/reload.h"
#include "core/base/system/files.h"
#include "node/options.h"
#include "node/preflight.h"

#define AGAIN_S 5
#define ANEW    (-1) /* instead of an exit status: the process begins anew */

static const char doc[] =
    "Runs one core node of a Sluice cluster.\v"
    "The environment overrides the command line and the file. The variables of repeatable options are comma-separated "
    "lists. A SIZE is a number of bytes, or has a unit: 512M, 1.5GiB, 8GB.\n\n"
    "Three nodes on one host:\n"
    "  export SLUICE_PEERS=1=shm:a,2=shm:b,3=shm:c\n"
    "  sluiced --id 1 --data n1 --listen shm:a &\n"
    "  sluiced --id 2 --data n2 --listen shm:b &\n"
    "  sluiced --id 3 --data n3 --listen shm:c &\n"
    "Add a fourth, from another shell:\n"
    "  sluiced --id 4 --data n4 --listen shm:d --join shm:a\n\n"
    "Exit status: 0 stopped on request; 1 failed to start or run; 64 invalid options.";

static int serve(struct node *node)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (fd < 0 || node_start(node) != SLUICE_OK) {
        LOG_ERROR("sluiced", "the threads could not be started");
        return 1;
    }
    for (unsigned i = 0; node_address(node, i) != NULL; i++)
        LOG_INFO("sluiced", "listening on %s", node_address(node, i));
    struct pollfd watched[2] = {{.fd = fd, .events = POLLIN}, {.fd = node_failed_fd(node), .events = POLLIN}};
    for (;;) {
        struct signalfd_siginfo info;
        if (poll(watched, 2, reload_poll() ? RELOAD_POLL_MS : -1) > 0 && watched[1].revents != 0)
            break;
        if (read(fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
            if (info.ssi_signo != SIGHUP)
                break;
            LOG_INFO("sluiced", "SIGHUP: reloading the TLS files, if there are any");
            reload_request();
        }
    }
    close(fd);
    if (watched[1].revents != 0)
        return 1;
    /* Blocked, so it stays pending: if a lambda has crashed, it ends the process instead of a restart. */
    (void)kill(getpid(), SIGTERM);
    LOG_INFO("sluiced", "stopping");
    return 0;
}

static int run(const struct node_options *options)
{
    char error[512];
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    sigdelset(&signals, SIGHUP); /* it stays pending until the node serves */
    signal(SIGPIPE, SIG_IGN);
    struct node *node = NULL;
    enum sluice_status status;
    while ((status = node_create(options, &node, error, sizeof(error))) != SLUICE_OK) {
        const struct timespec pause = {.tv_sec = AGAIN_S};
        if (status == SLUICE_CLOSED)
            return 0;
        log_failure("sluiced", error);
        if (status != SLUICE_AGAIN)
            return 1;
        if (sigtimedwait(&signals, NULL, &pause) > 0)
            return 0;
    }
    int result = serve(node);
    if (result != 0 && node_begins_anew(node))
        result = ANEW;
    node_stop(node);
    node_destroy(node);
    return result;
}

const char *argp_program_version = "sluiced " SLUICE_RELEASE;

int main(int argc, char **argv)
{
    int helper = node_helper_main(argc, argv);
    if (helper >= 0)
        return helper;
    static struct node_settings settings;
    struct option_reader reader = {.table = node_option_table, .settings = &settings, .variable_prefix = "SLUICE_"};
    char error[OPTION_ERROR_BYTES];
    node_settings_init(&settings);
    log_hold();
    option_read_arguments(&reader, doc, argc, argv);
    const bool good = option_read_environment(&reader, error);
    log_begin("sluiced", settings.options.id);
    if (!good || !node_settings_finish(&settings, error)) {
        log_failure("sluiced", error);
        return argp_err_exit_status;
    }
    if (reader.check_only) {
        if (!reader.syntax_only && !node_check(&settings.options, error, sizeof(error))) {
            log_failure("sluiced", error);
            return 1;
        }
        puts("the options are well-formed");
        return 0;
    }
    files_raise_limit();
    log_capture_begin(true);
    log_faults();
    int result = run(&settings.options);
    if (result != ANEW)
        return result;
    /* As a fresh process under the same number, so that nothing of before is left and no supervisor is needed. */
    log_capture_end();
    execv("/proc/self/exe", argv);
    snprintf(error, sizeof(error), "cannot restart: %s", strerror(errno));
    log_failure("sluiced", error);
    return 1;
}
