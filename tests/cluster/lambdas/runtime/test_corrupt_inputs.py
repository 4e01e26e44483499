"""A value that no replica can repair costs a lambda that value alone."""

import random
import subprocess
import time

import pytest
from corruption import corrupt_value
from designated_kit import Designated
from harness import ROOT, Cluster
from lambda_kit import log_until
from lambda_upload import install_lambda, lambda_status
from ledger import make_pool
from reads_kit import act, put, result
from timed_kit import REPORT, parked, reports, state_keys
from waiting import wait_for

BAD = random.Random(1).randbytes(5000)
READERS = {
    "window": """
@on_window("in/", size=0.1)
def total(window, context):
    context.allow_partial_reads()
    report(context, "window", [each.version for each in window.versions()], context.lost_pools())
""",
    "join": """
@on_all(["in/", "never/"], timeout=0.1)
def join(inputs, context):
    report(context, "join", bytes(inputs[0].value).decode())
""",
    "batch": """
@on_prefix("in/", batch=True)
def each(events, context):
    for event in events:
        with context.for_event(event):
            report(context, "batch", event.version)
""",
}
RANGER = r"""
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("ask", [](auto &event, auto &context) {
        std::string text = "[\"" + event.id() + "\"";
        try {
            for (const auto &each : context.range("in/a"))
                (void)each;
        } catch (const sluice::error &) {
            text += ",null";
        }
        context.allow_partial_reads();
        for (const auto &each : context.range("in/a"))
            text += "," + each.text();
        for (const auto &name : context.lost_pools())
            text += ",\"" + name + "\"";
        context.put("answer", text + "]", "application/json");
    });
}
"""
KEEPER = REPORT + """
import random

@on_prefix("set/")
def remember(event, context):
    context.state.put(event.key, random.Random(1).randbytes(5000) if event.key == "set/bad" else "good")
    context.set_timer("later", 3600)

@on_prefix("ask")
def ask(event, context):
    context.put(f"answer/{event.version}", json.dumps([context.state.get(name, b"none").decode() for name in ("set/bad", "set/good")]))
    context.state.put("set/bad", "new")

@on_timer("later")
def later(event, context):
    pass

@every(0.5)
def tick(event, context):
    context.put("tick", str(event.time_ns))
"""


@pytest.mark.deep
def test_windows_fan_ins_and_batches_continue_past_a_corrupt_event():
    with Cluster(nodes=1) as cluster:
        make_pool(cluster, "in", shards=1, lateness="1h")
        for name, source in READERS.items():
            install_lambda(cluster, name, REPORT + source, **({"batch": 8} if name == "batch" else {}))
            act(cluster, name, "disable")
        wait_for(lambda: not any(lambda_status(cluster, name)["cursors"] for name in READERS))
        now = time.time_ns()
        for value, event_time in (b"1", now - 10**9), (BAD, now), (b"3", now):
            put(cluster.http(), "in/a", value, event_time)
        cluster.cli("pool", "set", "in", "--lateness", "100ms")
        corrupt_value(cluster, BAD)
        for name in READERS:
            act(cluster, name, "enable")

        expected = {"window": [([1], []), ([3], ["in/a"])], "join": [("1",), ("3",)], "batch": [(1,), (3,)]}

        def found():
            return {name: reports(cluster, name) for name in READERS}

        wait_for(lambda: found() == expected, show=lambda: (found(), [lambda_status(cluster, name)["last_error"] for name in READERS]), interval=0.2)
        for name in READERS:
            error = parked(cluster, name)["error"]
            assert "in/a" in error and "corrupt" in error
        log_until(cluster, "join", "in/a cannot be read: its value is corrupt")


@pytest.mark.deep
def test_corrupt_state_counts_as_removed_and_other_timers_still_fire():
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "timed", KEEPER)
        for key in "set/bad", "set/good":
            put(cluster.http(), key, b"")
        wait_for(lambda: len(state_keys(cluster)) == 5, show=lambda: state_keys(cluster))
        timer, state = sorted((key for key in state_keys(cluster) if key.endswith("set/bad")), key=lambda key: "later" not in key)
        corrupt_value(cluster, BAD)
        restarted = put(cluster.http(), "ask", b"")["time_ns"]
        assert result(cluster, "timed", "answer/1") == ["none", "good"]
        put(cluster.http(), "ask", b"")
        assert result(cluster, "timed", "answer/2") == ["new", "good"]
        wait_for(lambda: result(cluster, "timed", "tick") > int(restarted))
        log_until(cluster, "timed", f"the state {state} is corrupt on all replicas, and counts as removed",
                  f"the timer {timer} is corrupt on all replicas, and is removed")
        wait_for(lambda: len(state_keys(cluster)) == 4, show=lambda: state_keys(cluster))
        assert lambda_status(cluster, "timed")["counters"]["lost_state"] >= 2


@pytest.mark.deep
def test_cpp_names_what_a_range_left_out_and_has_the_same_event_id_as_python(tmp_path):
    library = tmp_path / "ranger.so"
    subprocess.run(["c++", "-std=c++17", "-fno-gnu-unique", "-shared", "-fPIC", "-I", ROOT, "-o", library, "-xc++", "-"], input=RANGER, text=True, check=True)
    with Cluster(nodes=1) as cluster:
        for value in b"1", BAD, b"3":
            put(cluster.http(), "in/a", value)
        corrupt_value(cluster, BAD)
        install_lambda(cluster, "ranger", library.read_bytes())
        install_lambda(cluster, "name", REPORT + 'on_prefix("ask")(lambda event, context: context.put("id", json.dumps(event.id)))')
        put(cluster.http(), "ask", b"")
        assert result(cluster, "ranger", "answer") == [result(cluster, "name", "id"), None, 1, 3, "in/a"]


@pytest.mark.deep
def test_a_corrupt_event_opens_the_window_of_a_lambda_that_runs_on_another_node():
    with Designated("") as cluster:
        cluster.join(2, "gpu=yes")
        make_pool(cluster, "in", shards=1, lateness="100ms")
        put(cluster.http(), "in/a", BAD)
        corrupt_value(cluster, BAD)
        cluster.wait_registered(2)
        install_lambda(cluster, "window", REPORT + READERS["window"], selector="gpu", isolation="process", **{"from": "0"})
        assert wait_for(lambda: reports(cluster, "window"), show=lambda: lambda_status(cluster, "window"), interval=0.2) == [([], ["in/a"])]
        assert "corrupt" in parked(cluster, "window")["error"]
