"""A lambda that logs faster than the node can send the lines neither stalls nor crashes the node."""

import contextlib
import http.client
import signal

from delivery_kit import put, upload, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S, value

SOURCE = """
#include <pthread.h>
#include <stdatomic.h>
#include "api/sluice_lambda.h"

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;
static atomic_bool started, stopping;
static pthread_t thread;

static void *flood(void *host)
{
    while (!stopping)
        ((const struct sluice_host *)host)->print(host, "more");
    return NULL;
}

static int run(struct sluice_context *context, const struct sluice_event *event, void *host)
{
    return atomic_exchange(&started, 1) ? 0 : pthread_create(&thread, NULL, flood, host);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    return host->watch(host, SLUICE_PREFIX, "flood/", run, (void *)host);
}

void sluice_lambda_shutdown(void *state)
{
    stopping = 1;
    if (started)
        pthread_join(thread, NULL);
}
"""
FOLLOWERS = 16
STOPS = 10


def follow(cluster):
    stream = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=PATIENCE_S)
    stream.request("GET", "/v1/lambdas/flood/log")
    return stream.getresponse()


def test_the_node_serves_and_stops_cleanly(tmp_path):
    with Cluster(nodes=1, sluiced_options=("--allow-compiler", "yes")) as cluster:
        upload(cluster, tmp_path, "flood.c", SOURCE, "--isolation", "inprocess")
        node = cluster.nodes[1]
        for stop in range(STOPS):
            wait_status(cluster, "flood", lambda now: now["state"] == "active")
            with contextlib.ExitStack() as followers:
                lines = [followers.enter_context(follow(cluster)) for _ in range(FOLLOWERS)][0]
                put(cluster, "flood/begin")
                assert any(b"more" in line for line in lines)
                put(cluster, f"other/{stop}")
                node.child.send_signal(signal.SIGTERM)
                assert node.child.wait(PATIENCE_S) == 0
            node.start()
            assert value(cluster, f"other/{stop}") == b"x"
