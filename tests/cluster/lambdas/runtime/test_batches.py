"""Micro-batches: several events in one run with one commit."""

import collections
import subprocess

import pytest
from delivery_kit import Feeder, kill_leader, names, objects, pool, put, status, upload, wait_idle, wait_status
from harness import ROOT, Cluster
from lambda_kit import PATIENCE_S, value

# Each joins the values of a batch, and adds what it reads of the last event's key.
SOURCES = {
    "py": """
from sluice_lambda import on_prefix

@on_prefix("py/", batch=True)
def run(events, context):
    with context.for_event(events[-1]):
        context.put("joined/" + events[0].key, b"".join(event.value for event in [*events, context.get(events[-1].key)]))
""",
    "c": """
#include <stdio.h>
#include <string.h>
#include "api/sluice_lambda.h"

static const struct sluice_host *host;

static int run(struct sluice_context *context, const struct sluice_event *const *events, size_t count, void *closure)
{
    char key[64], joined[16];
    struct sluice_lambda_object last;
    (void)closure;
    if (host->for_event(context, events[count - 1]) != 0 || host->get(context, events[count - 1]->object.key, &last) != 0)
        return 1;
    for (size_t i = 0; i <= count; i++)
        memcpy(joined + i, i < count ? events[i]->object.value : last.value, 1);
    snprintf(key, sizeof(key), "joined/%s", events[0]->object.key);
    return host->put(context, key, joined, count + 1, "text/plain");
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config, void **state)
{
    (void)config, (void)state;
    host = given;
    return host->watch_batch(host, SLUICE_PREFIX, "c/", run, NULL);
}
""",
    "cc": """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    (void)config;
    sluice::on_prefix("cc/", [](const sluice::batch &events, sluice::context &context) {
        std::string joined;
        for (const sluice::event &event : events)
            joined += event.value();
        joined += context.get(std::string(events.back().key()))->value();
        context.for_event(events.back(), [&] { context.put("joined/" + std::string(events.front().key()), joined, "text/plain"); });
    });
}
""",
}
POISONED = """
from sluice_lambda import on_prefix

@on_prefix("poison/")
def run(event, context):
    context.put("cured/" + event.key, str(1 / int(bytes(event.value))))
"""
RANDOM = """
import time, uuid
from sluice_lambda import on_prefix

@on_prefix("in/", batch=True)
def run(events, context):
    time.sleep(0.03)
    run = uuid.uuid4()
    total = int(context.state.get("total") or 0) + len(events)
    context.state.put("total", str(total))
    with context.for_event(events[-1]):
        context.put("total", str(total))
    for event in events:
        with context.for_event(event):
            context.put(f"out/{event.key}/{event.version}/{run}/{len(events)}", b"")
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:  # a new leader would repeat events and form other batches
        yield running


@pytest.mark.parametrize("language", ["py", "c", pytest.param("cc", marks=pytest.mark.deep)])
def test_a_batch_runs_when_it_is_full_or_its_time_is_up(cluster, tmp_path, language):
    file = tmp_path / f"join.{language}"
    file.write_text(SOURCES[language])
    if language != "py":
        compiler = ["cc"] if language == "c" else ["c++", "-std=c++17"]
        subprocess.run([*compiler, "-shared", "-fPIC", f"-I{ROOT}", "-o", tmp_path / "join.so", file], check=True)
        file = tmp_path / "join.so"
    pool(cluster, language)

    def install(*options):
        done = cluster.cli("lambda", "put", file, "--name", language, *options, status=None)
        assert done.returncode == 0, done.stderr
        wait_status(cluster, language, lambda now: now["state"] == "active")

    install()
    put(cluster, f"{language}/alone", b"a")
    assert value(cluster, f"joined/{language}/alone") == b"aa"
    for isolation in "inprocess", "process":
        install("--batch", 3, "--batch-ms", 10000, "--isolation", isolation, "--placement", "leader")
        for key, body in (isolation, b"1"), ("other", b"2"), (isolation, b"3"):
            put(cluster, f"{language}/{key}", body)
        assert value(cluster, f"joined/{language}/{isolation}") == b"1233"
    install("--batch", 3, "--batch-ms", 20)
    put(cluster, f"{language}/late", b"z")
    assert value(cluster, f"joined/{language}/late") == b"zz"
    assert (wait_idle(cluster, language, 8)["runs"], status(cluster, language)["events"]) == (4, 8)


@pytest.mark.deep
def test_a_failed_batch_parks_only_the_faulty_event(cluster, tmp_path):
    pool(cluster, "poison")
    upload(cluster, tmp_path, "poison.py", POISONED, "--batch", 4, "--batch-ms", 10000)
    for number in 1, 2, 0, 4:
        put(cluster, f"poison/{number}", str(number))
    parked = wait_status(cluster, "poison", lambda now: now["parked"] == 1 and now["queued"] == 0)["parked_events"]
    assert [each["key"] for each in parked] == ["poison/0"]
    assert [(each["key"], each["version"]) for each in objects(cluster, "cured/")] == [(f"cured/poison/{number}", 1) for number in (1, 2, 4)]


@pytest.mark.deep
def test_under_kills_and_upgrades_each_event_is_in_exactly_one_batch(tmp_path):
    """A batch with state has one commit. test_batch_origins.py covers those whose events commit apart."""
    with Cluster() as cluster:
        pool(cluster, "in")
        upload(cluster, tmp_path, "model.py", RANDOM, "--batch", 32)
        with Feeder(cluster, [f"in/{name}" for name in "abc"], 0.004):
            for options in ("--batch", 32), ("--order", "free"), ("--batch", 16, "--placement", "spread"):
                count = len(objects(cluster, "out/"))
                cluster.wait_for(lambda old=count: len(objects(cluster, "out/")) > old + 30, PATIENCE_S, "no progress")
                kill_leader(cluster, "in/a")
                upload(cluster, tmp_path, "model.py", RANDOM, "--reset", "all", *options)
        events = sorted([each["key"][3:], str(version)] for each in objects(cluster, "in/") for version in range(1, each["version"] + 1))
        cluster.wait_for(lambda: len(objects(cluster, "out/")) >= len(events), PATIENCE_S, "events are left")
        wait_idle(cluster, "model", 0)
        results = names(cluster, "out/in/")
        assert sorted(name[:2] for name in results) == events
        runs = collections.Counter((run, int(size)) for _, _, run, size in results)
        assert all(size == count for (_, size), count in runs.items())
        assert max(runs.values()) > 1
        assert int(value(cluster, "total")) == len(events)
