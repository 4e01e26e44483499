/* The program sluice-gateway: flags and environment to options, then the loop. */
#include <argp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_version.h"
#include "core/base/log/log.h"
#include "core/base/log/log_capture.h"
#include "core/base/system/files.h"
#include "gateway/options.h"

static const char doc[] =
    "Serves the store over HTTP (REST and server-sent events) and gRPC. It is stateless, so you can run any number "
    "of gateways.\v"
    "Examples:\n"
    "  sluice-gateway --nodes shm:node1\n"
    "  sluice-gateway --nodes tcp:10.0.0.1:7400,tcp:10.0.0.2:7400 \\\n"
    "      --listen 0.0.0.0:8443 --grpc 0.0.0.0:8444 --tokens tokens.json \\\n"
    "      --tls-cert chain.pem --tls-key key.pem\n\n"
    "tokens.json: {\"tokens\":[{\"token\":\"…\",\"role\":\"write\",\"prefix\":\"farm/\",\"subject\":\"barn\"}]}. A "
    "role is metrics, read, write or admin. An entry can give \"sha256\" instead of \"token\".\n\n"
    "Unlike in sluiced, the command line and the file override the environment. A SIZE is a number of bytes, or has a "
    "unit: 512M, 1.5GiB, 8GB.";

static struct gateway *running;

static void on_signal(int number)
{
    if (number == SIGHUP)
        gateway_reload(running);
    else
        gateway_stop(running);
}

static void hold_sighup(int how)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(how, &signals, NULL);
}

const char *argp_program_version = "sluice-gateway " SLUICE_RELEASE;

int main(int argc, char **argv)
{
    static struct gateway_settings settings;
    struct option_reader reader = {.table = gateway_option_table,
                                   .settings = &settings,
                                   .variable_prefix = "SLUICE_GATEWAY_",
                                   .any_word_is_yes = true};
    char error[OPTION_ERROR_BYTES] = "";
    gateway_settings_init(&settings);
    log_hold();
    bool good = option_read_environment(&reader, error);
    option_read_arguments(&reader, doc, argc, argv);
    log_begin("sluice-gateway", 0);
    if (!good || !gateway_settings_finish(&settings, error)) {
        log_failure("sluice-gateway", error);
        return argp_err_exit_status;
    }
    if (reader.check_only) {
        if (!reader.syntax_only && !gateway_check(&settings.options, error, sizeof(error))) {
            log_failure("sluice-gateway", error);
            return EXIT_FAILURE;
        }
        puts("the options are well-formed");
        return EXIT_SUCCESS;
    }

    hold_sighup(SIG_BLOCK); /* it waits while there is no gateway, and the gateway's threads never take it */
    files_raise_limit();
    log_capture_begin(false); /* standard output may be the audit log */
    if (gateway_create(&settings.options, &running, error, sizeof(error)) != SLUICE_OK) {
        log_failure("sluice-gateway", error);
        return EXIT_FAILURE;
    }
    struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    hold_sighup(SIG_UNBLOCK);
    gateway_run(running);
    hold_sighup(SIG_BLOCK);
    gateway_destroy(running);
    return EXIT_SUCCESS;
}
