"""Per-key and periodic timers."""

import itertools
import random
import time

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda
from reads_kit import act, fresh_name, put, status
from timed_kit import MS, REPORT, VARIANTS, each_node_killed, expect, install, parked, reports, state_keys

WATCHDOG = """
@on_prefix("in/")
def heard(event, context):
    context.cancel_timer("silent") if event.deleted else context.set_timer("silent", 0.4)

@on_timer("silent")
def silent(event, context):
    report(context, "silent", event.key, event.time_ns)
"""
TICKS = """
@every(0.2)
def tick(event, context):
    report(context, "tick", event.key, event.time_ns)
"""


def silences(times):
    """The reference: a key is silent 400 ms after each write that no other follows by then."""
    return [(key, time + 400 * MS) for key, each in times.items()
            for time, following in itertools.pairwise([*each, 2**63]) if following > time + 400 * MS]


def write(cluster, times, until):
    client, chance = cluster.http(), random.Random(17)
    while not until():
        key = f"in/cow{chance.randrange(12)}"
        times.setdefault(key, []).append(int(put(client, key, b"x")["time_ns"]))
        time.sleep(0.02)


@pytest.mark.deep
@VARIANTS
@pytest.mark.long_variants("py-process", "cc-inprocess")
def test_silences_and_ticks_are_exact_while_nodes_are_killed(tmp_path, language, manifest):
    with Cluster() as cluster:
        install(cluster, tmp_path, language, WATCHDOG + TICKS, "timers", **manifest)
        times = {}
        with each_node_killed(cluster) as over:
            write(cluster, times, over)
        assert 12 < len(silences(times)) < sum(map(len, times.values()))
        expect(cluster, "silent", silences(times))
        now = time.time_ns()
        cluster.wait_for(lambda: reports(cluster, "tick")[-1][1] > now, PATIENCE_S, "the ticks have stopped")
        ticks = [each for _, each in reports(cluster, "tick")]
        assert ticks[0] % (200 * MS) == 0 and len(ticks) > 10
        assert ticks == list(range(ticks[0], ticks[-1] + 1, 200 * MS))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.mark.deep
def test_a_backlog_neither_raises_nor_hides_a_silence_and_removal_deletes_the_state(cluster):
    install_lambda(cluster, "timed", REPORT + WATCHDOG + """
@on_prefix("in/")
def remember(event, context):
    __import__("time").sleep(0.01)
    context.state.put("last", event.key)
""", deletes=True)
    act(cluster, "timed", "disable")
    times, ends = {}, time.monotonic() + 1.5
    write(cluster, times, lambda: time.monotonic() > ends)
    put(cluster.http(), "in/sold", b"x")
    cluster.http().call("DELETE", "/v1/objects/in/sold")
    act(cluster, "timed", "enable")
    cluster.wait_for(lambda: len(reports(cluster, "silent")) >= len(silences(times)) and len(state_keys(cluster)) == 1,
                     PATIENCE_S, "timers are left")
    assert reports(cluster, "silent") == sorted(silences(times))
    assert status(cluster, "timed")["timers"] == ["timer silent"]
    cluster.cli("lambda", "rm", "--yes", "timed")
    cluster.wait_for(lambda: state_keys(cluster) == [], PATIENCE_S, "the state stays")


@pytest.mark.deep
def test_an_overtaken_event_neither_moves_nor_cancels_a_timer_and_a_dropped_timer_is_counted(cluster):
    name = fresh_name()
    source = f"""
from sluice_lambda import on_prefix, on_timer

@on_prefix("{name}/in/")
def heard(event, context):
    if event.key.endswith("cancel"):
        context.cancel_timer("first", key="k")
    else:
        context.set_timer("first", 6, key="k")
    assert READY or event.key.endswith("late")

@on_timer("first")
def first(event, context):
    context.put("{name}/fired", str(event.time_ns))
"""
    install_lambda(cluster, name, source.replace("READY", "False"))
    for key in ("set", "cancel"):
        put(cluster.http(), f"{name}/in/{key}", b"")
    cluster.wait_for(lambda: len(status(cluster, name).get("parked_events", [])) == 2, PATIENCE_S, "they are not parked")
    install_lambda(cluster, name, source.replace("READY", "True"))
    late = int(put(cluster.http(), f"{name}/in/late", b"")["time_ns"])
    cluster.wait_for(lambda: state_keys(cluster, name), PATIENCE_S, "the timer is not set")
    cluster.cli("lambda", "replay", name)
    assert int(value(cluster, f"{name}/fired")) == late + 6000 * MS

    put(cluster.http(), f"{name}/in/late", b"")
    cluster.wait_for(lambda: state_keys(cluster, name), PATIENCE_S, "the timer is not set")
    install_lambda(cluster, name, source.replace("READY", "True").replace('"first"', '"second"'))
    cluster.wait_for(lambda: status(cluster, name)["counters"].get("dropped_timers") == 1, PATIENCE_S, "no timer is dropped")


RETRIES = """
from sluice_lambda import on_prefix, on_timer

@on_prefix("NAME/in/")
def start(event, context):
    context.set_timer("again", at=event.time_ns + 10**8, key="NAME/in/" + "k" * 1000)

@on_timer("again")
def again(event, context):
    assert READY
    count = int(context.state.get("count", 0)) + 1
    context.state.put("count", str(count))
    if count < 3:
        context.set_timer("again", 0)
    else:
        context.put("NAME/done", f"{event.time_ns} {event.hops} {context.get(event.key)} {bytes(context.get('NAME/in/a').value)}")
"""


@pytest.mark.parametrize("isolation", [pytest.param("inprocess", marks=pytest.mark.deep), "process"])
def test_a_parked_timer_is_replayed_at_its_time_and_can_set_itself_again(cluster, isolation):
    name = fresh_name()
    source = RETRIES.replace("NAME", name)
    install_lambda(cluster, name, source.replace("READY", "False"), isolation=isolation)
    began = int(put(cluster.http(), f"{name}/in/a", b"then")["time_ns"])
    note = parked(cluster, name)
    assert note["timer"] == "timer again" and "AssertionError" in note["error"]
    assert state_keys(cluster, name) == []
    install_lambda(cluster, name, source.replace("READY", "True").replace("context.set_timer(\"again\", at", "dict(at"), isolation=isolation)
    put(cluster.http(), f"{name}/in/a", b"later")
    cluster.cli("lambda", "replay", name)
    assert value(cluster, f"{name}/done").decode() == f"{began + 10**8} 0 None b'then'"


@pytest.mark.parametrize(
    ("decorator", "options", "words"),
    [
        ("on_timer('two words')", [], "a timer's name must have 1 to 64"),
        ("on_timer", [], "takes the name of a timer"),
        ("every(0.001)", [], "from 10 ms to 366 days"),
        ("every('5s')", [], "a number of seconds"),
        ("daily('24:00', time_zone='UTC')", [], "from 00:00 to 23:59:59"),
        ("daily('06:00', time_zone='Berlin')", [], "such as Europe/Berlin"),
        ("daily(6, time_zone='UTC')", [], "takes two texts"),
        ("every(1)", ["--placement", "all"], "allows no timers"),
        ("on_window('a/', size=1, step=2)", [], "at most its size"),
        ("on_window('a/', size=10, step=0.01)", [], "at least a hundredth"),
        ("on_window('a/', glob='a/*', size=1)", [], "exactly one of"),
        ("on_window('a/', size=1)", ["--order", "latest"], "a run for every event"),
        ("on_all(['a/'], timeout=1)", [], "2 to 16 inputs"),
        ("on_all(list(map(str, range(17))), timeout=1)", [], "2 to 16 inputs"),
    ],
)
def test_a_bad_registration_is_refused_with_its_cause(cluster, tmp_path, decorator, options, words):
    (tmp_path / "bad.py").write_text(f"from sluice_lambda import *\n@{decorator}\ndef handle(event, context): pass\n")
    done = cluster.cli("lambda", "put", tmp_path / "bad.py", *options, status=None)
    assert done.returncode != 0 and words in done.stderr, done.stderr


def test_a_timer_needs_a_handler(cluster):
    install_lambda(cluster, "lost", """
from sluice_lambda import on_key

@on_key("lost/in")
def start(event, context):
    try:
        context.set_timer("nobody", 1)
    except ValueError as error:
        context.put("lost/out", str(error))
""")
    put(cluster.http(), "lost/in", b"")
    assert b"needs an @on_timer handler" in value(cluster, "lost/out")
