/* One node and the gateway in this process. */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "cli/up.h"
#include "cli/up_hangup.h"
#include "core/base/clock.h"
#include "core/base/log.h"
#include "core/base/log_capture.h"
#include "core/base/reload.h"

#define READY_POLL_MS  50
#define READY_WAIT_MAX (30 * NS_PER_S)

static void *run_gateway(void *arg)
{
    gateway_run(arg);
    return NULL;
}

/* Takes what signals there are; true if the user wants an end. */
static bool take_signals(int fd)
{
    struct signalfd_siginfo info;
    while (read(fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
        if (info.ssi_signo != SIGHUP)
            return true;
        up_hangup_note();
        reload_request();
        reload_poll();
    }
    return up_hangup_is_final();
}

/* Until a signal, or until the node has to stop. */
static int serve(const struct up *self, const struct node *node)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (fd < 0) {
        cli_complain(&self->common, "signals cannot be waited for");
        return CLI_ERROR;
    }
    struct pollfd watched[2] = {{.fd = fd, .events = POLLIN}, {.fd = node_failed_fd(node), .events = POLLIN}};
    uint64_t started = clock_monotonic_ns();
    bool greeted = false;
    int code = CLI_OK;
    for (;;) {
        int ready = poll(watched, 2, !greeted ? READY_POLL_MS : up_hangup_is_recent() ? UP_HANGUP_POLL_MS : -1);
        if (ready > 0 && watched[1].revents != 0) {
            cli_complain(&self->common, "the node had to stop: %s", node_error(node));
            code = CLI_ERROR;
        }
        if (code != CLI_OK)
            break;
        if (take_signals(fd)) {
            /* Blocked, so it stays pending: if a lambda has crashed, it ends the process instead of a restart. */
            (void)kill(getpid(), SIGTERM);
            break;
        }
        if (greeted)
            continue;
        if (node_ready(node) && up_ready(self)) {
            printf("Sluice is running: one node and the gateway in this process (pid %ld).\n\n", (long)getpid());
            up_greet(self);
            greeted = true;
        } else if (clock_monotonic_ns() - started > READY_WAIT_MAX) {
            cli_complain(&self->common, "the node is not ready after 30 seconds; its words are above");
            code = CLI_ERROR;
            break;
        }
    }
    close(fd);
    return code;
}

static int with_gateway(const struct up *self, struct node *node)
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

int up_single(struct up *self)
{
    char error[OPTION_ERROR_BYTES];
    char *data = up_path(self, "node1");
    struct node *node = NULL;
    int code = CLI_ERROR;
    log_begin("sluice", self->node.options.id);
    log_capture_begin(false);
    if (!complete_options(self, data, error) ||
        node_create(&self->node.options, &node, error, sizeof(error)) != SLUICE_OK) {
        cli_complain(&self->common, "%s", error);
    } else {
        code = with_gateway(self, node);
        node_destroy(node);
    }
    free(data);
    return code;
}
