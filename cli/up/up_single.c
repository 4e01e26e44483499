/* One node and the gateway in this process. */
#include <argz.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cli/common/service/hangup.h"
#include "cli/up/up.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/log/log_capture.h"
#include "core/base/options/reload.h"

#define READY_POLL_MS  50
#define READY_WAIT_MAX (300 * NS_PER_S) /* a start takes dozens of syncs */
#define AGAIN_S        5
#define FULL_BYTES     (UINT64_C(128) << 20) /* with less free space, a node that is not ready may be waiting for more */

static void *run_gateway(void *arg)
{
    gateway_run(arg);
    return NULL;
}

/* Takes what signals there are; true if the user wants an end. */
static bool take_signals(const struct up *self, int fd)
{
    struct signalfd_siginfo info;
    while (read(fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
        if (info.ssi_signo != SIGHUP)
            return true;
        hangup_note();
        reload_request();
        reload_poll();
        up_site_reload(&self->site);
    }
    return hangup_is_final();
}

static bool disk_is_full(const struct up *self)
{
    struct statvfs disk;
    return statvfs(self->node.options.data_path, &disk) == 0 && (uint64_t)disk.f_bavail * disk.f_frsize < FULL_BYTES;
}

/* Until a signal, or until the node has to stop. */
static int serve(struct up *self, const struct node *node)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (fd < 0) {
        cli_complain(&self->common, "cannot wait for signals");
        return CLI_ERROR;
    }
    struct pollfd watched[2] = {{.fd = fd, .events = POLLIN}, {.fd = node_failed_fd(node), .events = POLLIN}};
    uint64_t started = clock_monotonic_ns();
    bool greeted = false;
    int code = CLI_OK;
    for (;;) {
        const int idle_ms = hangup_is_recent() ? HANGUP_POLL_MS : self->site.path != NULL ? UP_SITE_POLL_MS : -1;
        int ready = poll(watched, 2, greeted ? idle_ms : READY_POLL_MS);
        if (ready > 0 && watched[1].revents != 0) {
            cli_complain(&self->common, "the node had to stop: %s", node_error(node));
            code = CLI_ERROR;
        }
        if (code != CLI_OK)
            break;
        if (take_signals(self, fd)) {
            /* Blocked, so it stays pending: if a lambda has crashed, it ends the process instead of a restart. */
            (void)kill(getpid(), SIGTERM);
            break;
        }
        if (greeted && !up_site_tend(&self->site)) {
            code = CLI_ERROR;
            break;
        }
        if (greeted)
            continue;
        if (node_ready(node) && up_ready(self)) {
            up_layout_commit(self);
            printf("Sluice is running: one node and the gateway in this process (pid %ld).\n\n", (long)getpid());
            up_greet(self);
            greeted = true;
            (void)up_site_tend(&self->site);
        } else if (disk_is_full(self)) {
            started = clock_monotonic_ns();
        } else if (clock_monotonic_ns() - started > READY_WAIT_MAX) {
            cli_complain(&self->common, "the node is not ready after 5 minutes; see its log above");
            code = CLI_ERROR;
            break;
        }
    }
    close(fd);
    return code;
}

static int with_gateway(struct up *self, struct node *node)
{
    struct gateway *gateway = NULL;
    char error[512];
    pthread_t thread;
    int code = CLI_ERROR;
    if (gateway_create(&self->gateway.options, &gateway, error, sizeof(error)) != SLUICE_OK) {
        cli_complain(&self->common, "%s", error);
        return CLI_ERROR;
    }
    if (node_start(node) != SLUICE_OK) {
        cli_complain(&self->common, "the node's threads could not be started");
    } else {
        if (pthread_create(&thread, NULL, run_gateway, gateway) != 0) {
            cli_complain(&self->common, "the gateway's thread could not be started");
        } else {
            code = serve(self, node);
            up_site_stop(&self->site);
            gateway_stop(gateway);
            pthread_join(thread, NULL);
        }
        node_stop(node);
    }
    gateway_destroy(gateway);
    return code;
}

/* Adds what the data directory decides to the options that were given. */
static bool complete_options(struct up *self, const char *data, char error[OPTION_ERROR_BYTES])
{
    char address[UP_ADDRESS_BYTES];
    up_address(self, 1, address);
    self->node.options.data_path = data;
    if (self->node.options.cluster_name == NULL)
        self->node.options.cluster_name = self->cluster;
    self->gateway.options.listen = self->http;
    self->gateway.options.grpc_listen = self->grpc;
    self->gateway.options.embedded = true;
    return option_set(option_find(node_option_table, "listen"), &self->node, address, error) &&
           option_parse_list(&self->gateway.nodes, address, error) && node_settings_finish(&self->node, error) &&
           gateway_settings_finish(&self->gateway, error);
}

/* Waits while the disk is too full to open the node's files. CLOSED: the user has stopped it. */
static enum sluice_status create_node(const struct up *self, struct node **out, char error[OPTION_ERROR_BYTES])
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    enum sluice_status status;
    while ((status = node_create(&self->node.options, out, error, OPTION_ERROR_BYTES)) == SLUICE_AGAIN) {
        cli_complain(&self->common, "%s; trying again in %d s", error, AGAIN_S);
        if (sigtimedwait(&signals, NULL, &(const struct timespec){.tv_sec = AGAIN_S}) > 0)
            return SLUICE_CLOSED;
    }
    return status;
}

/* Runs the same command line under the same process ID. Returns only if that fails. */
static void restart(const struct up *self)
{
    char *text = NULL, *word = NULL;
    size_t size = 0, capacity = 0;
    FILE *file = fopen("/proc/self/cmdline", "re");
    bool good = file != NULL;
    while (good && getdelim(&word, &capacity, '\0', file) > 0)
        good = argz_add(&text, &size, word) == 0;
    char **arguments = good ? calloc(argz_count(text, size) + 1, sizeof(*arguments)) : NULL;
    if (arguments != NULL) {
        argz_extract(text, size, arguments);
        log_capture_end();
        execv("/proc/self/exe", arguments);
    }
    cli_complain(&self->common, "cannot restart: %s", strerror(errno));
    if (file != NULL)
        (void)fclose(file);
    free(arguments);
    free(word);
    free(text);
}

int up_single(struct up *self)
{
    char error[OPTION_ERROR_BYTES];
    char *data = up_path(self, "node1");
    struct node *node = NULL;
    int code = CLI_ERROR;
    log_begin("sluice", self->node.options.id);
    log_capture_begin(false);
    const enum sluice_status status =
        complete_options(self, data, error) ? create_node(self, &node, error) : SLUICE_INVALID;
    if (status == SLUICE_CLOSED) {
        code = CLI_OK;
    } else if (status != SLUICE_OK) {
        cli_complain(&self->common, "%s", error);
    } else {
        code = with_gateway(self, node);
        const bool restarts = code != CLI_OK && node_begins_anew(node);
        node_destroy(node);
        if (restarts)
            restart(self);
    }
    free(data);
    return code;
}
