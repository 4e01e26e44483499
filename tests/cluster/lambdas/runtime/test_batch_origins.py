"""Batches whose writes name their events: they span shards and calls, and each write keeps its event's origin."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from delivery_kit import Feeder, kill_leader, names, objects, pool, put, status, upload, wait_idle, wait_status
from harness import ROOT, Cluster
from lambda_kit import PATIENCE_S, log_until, value

# Each answers with the size of its batch, and with what the event's cut shows of a setting.
SOURCES = {
    "py": """
from sluice_lambda import on_prefix

@on_prefix("NAME/", batch=True)
def run(events, context):
    for event in sorted(events, key=lambda each: each.key):
        with context.for_event(event):
            context.put("out/" + event.key, b"%d %s" % (len(events), context.get("setting/NAME").value))
""",
    "c": """
#include <stdio.h>
#include "api/sluice_lambda.h"

static const struct sluice_host *host;

static int run(struct sluice_context *context, const struct sluice_event *const *events, size_t count, void *closure)
{
    char key[64], text[64];
    struct sluice_lambda_object setting;
    (void)closure;
    for (size_t i = 0; i < count; i++) {
        if (host->for_event(context, events[i]) != 0 || host->get(context, "setting/NAME", &setting) != 0)
            return 1;
        snprintf(key, sizeof(key), "out/%s", events[i]->object.key);
        int size = snprintf(text, sizeof(text), "%zu %.*s", count, (int)setting.size, (const char *)setting.value);
        if (host->put(context, key, text, (uint64_t)size, "text/plain") != 0)
            return 1;
    }
    return 0;
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config, void **state)
{
    (void)config, (void)state;
    host = given;
    return host->watch_batch(host, SLUICE_PREFIX, "NAME/", run, NULL);
}
""",
    "cc": """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    (void)config;
    sluice::on_prefix("NAME/", [](const sluice::batch &events, sluice::context &context) {
        for (const sluice::event &event : events)
            context.for_event(event, [&] {
                context.put("out/" + std::string(event.key()),
                            std::to_string(events.size()) + " " + std::string(context.get("setting/NAME")->value()), "text/plain");
            });
    });
}
""",
}
FORGETFUL = """
from sluice_lambda import on_prefix

@on_prefix("forget/", batch=True)
def run(events, context):
    for event in events:
        if event.key.endswith("first"):
            with context.for_event(event):
                context.put("kept/first", b"")
        else:
            context.put(f"kept/{event.key}/{len(events)}", b"")
"""
CARELESS = """
from sluice_lambda import on_prefix

@on_prefix("careless/", batch=True)
def run(events, context):
    for event in events:
        context.put("parts/" + event.key, str(len(events)))
"""
COUNTING = """
from sluice_lambda import on_prefix

@on_prefix("NAME/", batch=True)
def run(events, context):
    count = int(context.state.get("count") or 0)
    for number, event in reversed([*enumerate(events, count + 1)]):
        with context.for_event(event):
            context.put("out/" + event.key, b"%d %d" % (len(events), number))
    context.state.put("count", str(count + len(events)))
"""
RANDOM = """
import time, uuid
from sluice_lambda import on_prefix

@on_prefix("in/", batch=True)
def run(events, context):
    time.sleep(0.03)
    run = uuid.uuid4()
    for event in events:
        with context.for_event(event):
            context.put(f"out/{event.key}/{event.version}/{run}/{len(events)}", b"")
            context.patch(f"order/{event.key}", f"{event.version} ", "append")
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def install(cluster, folder, language, name, *options):
    file = folder / f"{name}.{language}"
    file.write_text(SOURCES[language].replace("NAME", name))
    if language != "py":
        compiler = ["cc"] if language == "c" else ["c++", "-std=c++17"]
        subprocess.run([*compiler, "-shared", "-fPIC", f"-I{ROOT}", "-o", folder / f"{name}.so", file], check=True)
        file = folder / f"{name}.so"
    put(cluster, f"setting/{name}", b"first")
    done = cluster.cli("lambda", "put", file, "--name", name, *options, status=None)
    assert done.returncode == 0, done.stderr
    wait_status(cluster, name, lambda now: now["state"] == "active")


def call(cluster, key):
    return cluster.http().call("POST", f"/v1/call/{key}?result=out/", b"x").body


def cause(cluster, key):
    return cluster.http().call("GET", f"/v1/cause/{key}").json


@pytest.mark.parametrize(("language", "isolation"), [("py", "process"), ("c", "inprocess"), pytest.param("cc", "process", marks=pytest.mark.deep)])
def test_a_batch_spans_shards_and_calls(cluster, tmp_path, language, isolation):
    pool(cluster, language, shards=4)
    install(cluster, tmp_path, language, language, "--batch", 6, "--batch-ms", 10000, "--isolation", isolation)
    assert call(cluster, f"{language}/alone") == b"1 first"  # nothing is known yet of its writes
    wait_idle(cluster, language, 1)
    events = []
    for number in range(6):
        put(cluster, f"setting/{language}", str(number))
        events.append(put(cluster, f"{language}/{number}"))
    assert len({each["shard"] for each in events}) > 1
    for number in range(6):
        assert value(cluster, f"out/{language}/{number}") == b"6 %d" % number
        found = cause(cluster, f"out/{language}/{number}")
        assert (found["event"]["key"], found["origin"]["time_ns"]) == (f"{language}/{number}", events[number]["time_ns"]) and not found.get("batch"), found
        assert [(read["key"], read["version"]) for read in found["run"]["reads"]] == [(f"setting/{language}", number + 2)]
    wait_idle(cluster, language, 7)
    with ThreadPoolExecutor(6) as callers:
        assert list(callers.map(lambda number: call(cluster, f"{language}/{number // 2}"), range(6))) == [b"6 5"] * 6
    assert wait_idle(cluster, language, 13)["runs"] == 3


def test_each_event_reads_at_its_own_origin(cluster, tmp_path):
    install(cluster, tmp_path, "py", "late", "--batch", 3, "--batch-ms", 10000, "--cut", "origin")
    put(cluster, "late/alone")
    assert value(cluster, "out/late/alone") == b"1 first"
    wait_idle(cluster, "late", 1)
    upload(cluster, tmp_path, "relay.py", 'from sluice_lambda import on_prefix\n'
           'on_prefix("early/")(lambda event, context: context.put("late/" + event.key[6:], b""))')
    assert cluster.cli("lambda", "disable", "relay", status=None).returncode == 0
    for number in range(3):
        put(cluster, "setting/late", str(number))
        put(cluster, f"early/{number}")
    put(cluster, "setting/late", b"too new")
    assert cluster.cli("lambda", "enable", "relay", status=None).returncode == 0
    assert [value(cluster, f"out/late/{number}") for number in range(3)] == [b"3 0", b"3 1", b"3 2"]


def test_a_write_without_an_event_ends_batches(cluster, tmp_path):
    pool(cluster, "forget", shards=4)
    upload(cluster, tmp_path, "forget.py", FORGETFUL, "--batch", 6, "--batch-ms", 300)
    put(cluster, "forget/first")
    wait_idle(cluster, "forget", 1)
    for number in range(6):
        put(cluster, f"forget/{number}")
    wait_idle(cluster, "forget", 7)
    assert sorted(names(cluster, "kept/forget/")) == [[str(number), "1"] for number in range(6)]
    log_until(cluster, "forget", "a batch handler writes outside for_event, so its events run one by one")


@pytest.mark.parametrize("cut", ["event", pytest.param("origin", marks=pytest.mark.deep)])
def test_a_batch_with_state_keeps_each_origin(cluster, tmp_path, cut):
    name = "count" + cut
    pool(cluster, name)
    upload(cluster, tmp_path, name + ".py", COUNTING.replace("NAME", name), "--batch", 4, "--batch-ms", 10000, "--cut", cut)
    assert call(cluster, f"{name}/alone") == b"1 1"
    wait_idle(cluster, name, 1)
    events = [put(cluster, f"{name}/{number}") for number in range(4)]
    for number, event in enumerate(events):
        assert value(cluster, f"out/{name}/{number}") == b"4 %d" % (number + 2)
        found = cause(cluster, f"out/{name}/{number}")
        assert (found["event"]["key"], found["origin"]["time_ns"], found["hops"]) == (event["key"], event["time_ns"], 1) and not found.get("batch"), found
        assert cut == "event" or found["object"]["object_time_ns"] == event["time_ns"]
    with ThreadPoolExecutor(4) as callers:
        answers = [*callers.map(lambda number: call(cluster, f"{name}/call{number}"), range(4))]
    assert sorted(answers) == [b"4 6", b"4 7", b"4 8", b"4 9"]
    assert answers == [value(cluster, f"out/{name}/call{number}") for number in range(4)]
    assert wait_idle(cluster, name, 9)["runs"] == 3


def test_writes_outside_for_event_keep_their_origins_and_are_reported(cluster, tmp_path):
    pool(cluster, "careless")
    upload(cluster, tmp_path, "careless.py", CARELESS, "--batch", 4, "--batch-ms", 10000)
    events = [put(cluster, f"careless/{number}") for number in range(4)]
    for event in events:
        assert value(cluster, "parts/" + event["key"]) == b"1"
        assert cause(cluster, "parts/" + event["key"])["origin"]["time_ns"] == event["time_ns"]
    assert [each["version"] for each in objects(cluster, "parts/")] == [1] * 4
    words = "its batch handler writes outside for_event, so its events run one by one"
    assert status(cluster, "careless")["batch_warning"] == words
    assert words in cluster.cli("lambda", "get", "careless", status=None).stdout
    assert words in " ".join(cluster.cli("doctor", "--only", "cluster", status=None).stdout.split())


@pytest.mark.deep
def test_a_run_on_another_node_keeps_each_origin(tmp_path):
    cluster = Cluster(nodes=2)
    cluster.nodes[2].env = {"SLUICE_LABELS": "gpu=a100"}
    with cluster:
        pool(cluster, "far", shards=4)
        pool(cluster, "tally", shards=4)
        cluster.wait_for_preferred_leaders()
        install(cluster, tmp_path, "py", "far", "--batch", 8, "--batch-ms", 300, "--selector", "gpu")
        with ThreadPoolExecutor(16) as callers:
            for _ in range(2):
                sizes = [int(body.split()[0]) for body in callers.map(lambda number: call(cluster, f"far/{number}"), range(16))]
        away = [number for number in range(16) if cluster.leader_of(f"far/{number}") == 1]
        assert max(sizes[number] for number in away) > 1
        upload(cluster, tmp_path, "tally.py", COUNTING.replace("NAME", "tally"), "--batch", 4, "--batch-ms", 300, "--selector", "gpu")
        with ThreadPoolExecutor(16) as writers:
            events = [*writers.map(lambda number: put(cluster, f"tally/{number}"), range(16))]
        assert sorted(int(value(cluster, "out/" + each["key"]).split()[1]) for each in events) == [*range(1, 17)]
        assert any(cluster.leader_of(each["key"]) == 1 and value(cluster, "out/" + each["key"])[:1] > b"1" for each in events)
        for event in events:
            found = cause(cluster, "out/" + event["key"])
            assert (found["event"]["key"], found["origin"]["time_ns"]) == (event["key"], event["time_ns"]), found
        for number in away:
            found = cause(cluster, f"out/far/{number}")
            assert (found["event"]["key"], found["run"]["reads"][0]["key"]) == (f"far/{number}", "setting/far") and not found.get("batch"), found


@pytest.mark.long
@pytest.mark.parametrize("state", ["", """    context.state.put(f"last{events[0].shard}", str(run))"""], ids=["split", "state"])
def test_under_kills_each_event_has_its_effects_once_and_in_order(tmp_path, state):
    with Cluster() as cluster:
        pool(cluster, "in", shards=6)
        keys = [f"in/{name}" for name in "abcdefgh"]
        for key in keys:
            put(cluster, f"order/{key}", b"")
        upload(cluster, tmp_path, "model.py", RANDOM + state, "--batch", 32)
        with Feeder(cluster, keys, 0.004):
            for key in keys[:2]:
                count = len(objects(cluster, "out/"))
                cluster.wait_for(lambda old=count: len(objects(cluster, "out/")) > old + 60, PATIENCE_S, "no progress")
                kill_leader(cluster, key)
        latest = {each["key"]: each["version"] for each in objects(cluster, "in/")}
        cluster.wait_for(lambda: len(objects(cluster, "out/")) >= sum(latest.values()), PATIENCE_S, "events are left")
        wait_idle(cluster, "model", 0)
        results = names(cluster, "out/")
        assert sorted((f"in/{name}", int(version)) for _, name, version, _, _ in results) == [(key, n + 1) for key in keys for n in range(latest[key])]
        assert all(value(cluster, f"order/{key}").split() == [b"%d" % (n + 1) for n in range(latest[key])] for key in keys)
        assert max(int(size) for *_, size in results) > 1 and status(cluster, "model")["parked"] == 0
        for result in results:
            found = cause(cluster, "out/" + "/".join(result))
            assert (found["event"]["key"], found["event"]["version"]) == (f"in/{result[1]}", int(result[2])), found
            assert found["origin"]["time_ns"] == found["event"]["time_ns"], found
