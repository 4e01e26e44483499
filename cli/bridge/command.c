/* bridge: runs a thread for each direction until a signal arrives or one of them fails. */
#include "cli/bridge/command.h"

#include <mosquitto.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cli/bridge/bridge.h"
#include "cli/bridge/health.h"
#include "cli/video/command.h"

#define STOP_GRACE_S 5 /* beyond the timeout of a request */

static bool start(struct bridge *bridge, void *(*run)(void *), pthread_t *out)
{
    const int error = pthread_create(out, NULL, run, bridge);
    if (error != 0)
        bridge_fail(bridge, "cannot start a thread: %s", strerror(error));
    return error == 0;
}

static int run_mqtt(int argc, char **argv)
{
    static struct bridge bridge;
    const struct bridge_options *options = &bridge.options;
    bridge_options_parse(argc, argv, &bridge.options);
    log_set_json(options->common.json);
    log_begin("sluice", 0);
    (void)mosquitto_lib_init();

    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    const char *address = options->metrics_address;
    const char *error = address != NULL ? bridge_metrics_serve(&bridge.metrics, options->name, address) : NULL;
    if (error != NULL) {
        LOG_ERROR(BRIDGE_LOG, "cannot serve --metrics at %s: %s", address, error);
        return CLI_ERROR;
    }
    pthread_t threads[2];
    size_t count = 0;
    if (options->filters.count > 0 && start(&bridge, subscriber_run, &threads[count]))
        count++;
    if (options->publish != NULL && start(&bridge, publisher_run, &threads[count]))
        count++;
    bridge_health_start(&bridge);
    int received = 0;
    (void)sigwait(&signals, &received);
    bridge.stopping = true;

    /* libmosquitto cannot interrupt a name lookup or a connect. Exiting at any point loses nothing. */
    const struct timespec deadline = {.tv_sec = time(NULL) + options->common.timeout_ms / 1000 + STOP_GRACE_S};
    for (size_t i = 0; i < count; i++)
        if (pthread_timedjoin_np(threads[i], NULL, &deadline) != 0)
            _exit(bridge.failed ? CLI_ERROR : CLI_OK);
    bridge_health_stop();
    metrics_server_stop(&bridge.metrics.server);
    (void)mosquitto_lib_cleanup();
    return bridge.failed ? CLI_ERROR : CLI_OK;
}

int cli_bridge(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"camera", "record cameras or video files", cli_bridge_camera},
        {"mqtt", "store the messages of an MQTT broker, and publish changes back", run_mqtt},
        {0},
    };
    return cli_dispatch("sluice bridge", "A bridge connects the store to cameras or to a messaging system.\n", commands,
                        argc, argv);
}
