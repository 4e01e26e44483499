"""Wrong units and options that do not fit together give an error or a counter, never a silently wrong result."""

import uuid

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda
from reads_kit import put, status

EVALUATE = """
import time
from datetime import timedelta
from sluice_lambda import on_prefix, on_timer

@on_prefix("ask/")
def run(event, context):
    try:
        result = repr(eval(bytes(event.value)))
    except Exception as error:
        result = f"{type(error).__name__}: {error}"
    context.put("answer/" + event.key, result)

@on_timer("t")
def due(event, context):
    pass
"""
WINDOW = """
from sluice_lambda import on_window

@on_window("in/", size=3600)
def run(window, context):
    pass
"""
BRANCH = """
from sluice_lambda import on_key

@on_key("frame")
def run(event, context):
    context.put("left/a", event.value)
    context.put("right/a", event.value)
    context.put("right/b", event.value)
"""
JOIN = """
from sluice_lambda import on_all

@on_all(["left/", "right/"], timeout=60)
def run(inputs, context):
    context.put("joined", inputs[1].key)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        install_lambda(running, "evaluate", EVALUATE)
        yield running


@pytest.mark.parametrize(("expression", "answer"), [
    ("context.set_timer('t', 500_000_000)", "ValueError: after must be a duration in seconds"),
    ("context.set_timer('t', time.time() + 10)", "ValueError: after must be a duration in seconds"),
    ("context.set_timer('t', timedelta(days=366))", "None"),
    ("context.set_timer('t', at=int(time.time()) + 10)", "ValueError: at must be nanoseconds"),
    ("context.set_timer('t', at=time.time() * 1000)", "ValueError: '"),
    ("context.set_timer('t', at=event.time_ns - 1)", "None"),
    ("context.put('k', 'v', event_time=timedelta(0))", "TypeError: this time must be absolute"),
    ("context.put('k', 'v', event_time=event.time.replace(tzinfo=None))", "ValueError: the time 2"),
    ("context.get('k', at=int(time.time()))", "ValueError: commit timestamps are nanoseconds"),
    ("context.put('k', 'v', if_version=0)", "ValueError: if_version must be a version above 0 (put has if_absent=True"),
    ("context.put('k', 'v', if_version=1, if_absent=True)", "ValueError: put k: if_version and if_absent exclude"),
    ("context.range(event.key, end=int(time.time()))", "ValueError: commit timestamps are nanoseconds"),
    ("context.range(event.key, int(time.time() * 1000))", "ValueError: commit timestamps are nanoseconds"),
    ("len(list(context.range(event.key, 1)))", "1"),
    ("len(list(context.range(event.key, 10**10, clock='event')))", "ValueError: 10000000000 has no unit"),
    ("len(list(context.range(event.key, int(time.time()) - 3600, clock='event')))", "1"),
    ("context.nearest(event.key, event.time_ns, 2)", "ValueError: the tolerance 2 needs a unit"),
    ("context.nearest(event.key, event.time_ns + 10**9, timedelta(seconds=1)).version", "1"),
    ("context.nearest(event.key, event.time_ns + 10**9, timedelta(seconds=0.999))", "None"),
    ("context.snapshot('key', event_time=event.time_ns)", "TypeError: snapshot takes a list"),
])
def test_a_wrong_argument_is_refused_with_its_cause(cluster, expression, answer):
    key = f"ask/{uuid.uuid4()}"
    put(cluster.http(), key, expression.encode())
    assert value(cluster, "answer/" + key).decode().startswith(answer)


def test_a_fan_in_counts_the_writes_that_it_ignores(cluster):
    install_lambda(cluster, "branch", BRANCH)
    install_lambda(cluster, "join", JOIN)
    put(cluster.http(), "frame", b"1")
    assert value(cluster, "joined") == b"right/a"
    cluster.wait_for(lambda: status(cluster, "join")["counters"], PATIENCE_S, "nothing is counted")
    assert status(cluster, "join")["counters"] == {"extra_inputs": 1}
