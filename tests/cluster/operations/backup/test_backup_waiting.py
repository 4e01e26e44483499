"""Events that wait for a lambda during a backup run after its restore: once, in order, and at their own cut.

That holds for images, also if their versions are moved, and for the backups of 0.7.0. A copy of versions has only the parked events."""

import json
import os
import signal
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from backup_tools import WRITERS, Store, blocks, stream_of, writer_build
from harness import BUILD, Empty
from mirror_sites import Site
from sluice_cli import AS_COPY
from token_tools import secured

import sluice

COPY = """
import os
from sluice_lambda import on_prefix

@on_prefix("{source}/")
def copy(event, context):
    name, value = event.key.split("/", 1)[1], bytes(event.value).decode()
    {extra}
    context.put("{target}/" + name, value)
"""


def install(store, folder, name, *options, source="in", target="out", extra="pass"):
    path = folder / f"{name}.py"
    path.write_text(COPY.format(source=source, target=target, extra=extra))
    store.cli("lambda", "put", path, *options, *(["--isolation", "inprocess"] if "os.path" in extra else []))


def status(store, name):
    return store.client.call("GET", f"/v1/lambdas/{name}").json


def disable(store, name):
    store.cli("lambda", "disable", name)
    store.wait_for(lambda: not status(store, name)["cursors"], 30, f"{name} still runs")


def values(store, key):
    """By version, without restated copies; None where the store lacks one."""
    listed = store.client.call("GET", f"/v1/objects?prefix={key}").json["objects"]
    answers = [store.client.call("GET", f"/v1/objects/{key}?version={n + 1}") for each in listed for n in range(int(each["version"]))]
    return [answer.body.decode() if answer.status == 200 else None for answer in answers if "sluice/restated" not in str(answer.headers)]


def await_value(store, key, value):
    store.wait_for(lambda: store.client.get(key).body == value.encode(), 60, f"{key} does not become {value}")


def restart(store):
    store.nodes[1].kill(signal.SIGTERM)
    store.nodes[1].start()


def restore(store, *arguments):
    done = store.run("restore", *arguments)
    assert done.returncode == 0, done.stderr.decode()
    return done.stderr.decode()


def restore_waiting(target, source, folder, count):
    """The restore of an image knows nothing of events."""
    said = restore(target, folder)
    assert ("moves versions" in said) == (source.writer == "moved"), said
    if source.writer == "moved":  # also those that had just finished, and had written nothing
        assert "queued " in said, said
    else:
        assert (f"queued {count} waiting event" in said) == (source.writer == "0.7.0"), said
    return said


def checked(running):
    with running:
        yield running
        assert not [line for node in running.nodes.values() for line in node.log.read_text().splitlines() if "is corrupt" in line]


@pytest.fixture
def store(request):
    yield from checked(Store(nodes=getattr(request, "param", 1)))


@pytest.fixture(params=[*WRITERS, pytest.param("moved", marks=pytest.mark.long)])
def source(request):
    store = Store(writer_build(request, request.param))
    store.writer = request.param
    yield from checked(store)


@pytest.fixture
def target(request):
    with Store() as running:
        if "source" in request.fixturenames and request.node.callspec.params["source"] == "moved":
            running.put_pool("elsewhere", shards=1)
        yield running


def test_a_backlog_runs_in_order_at_its_own_cuts(source, target, tmp_path):
    source.put_pool("in", shards=1)
    if source.writer != "image":
        target.put_pool("in", shards=3)
    install(source, tmp_path, "copy", extra='value += bytes(context.get("unit").value).decode()')
    install(source, tmp_path, "newest", "--order", "latest", target="last")
    source.put("unit", "m")
    source.put("in/done", "0")
    await_value(source, "out/done", "0m")
    await_value(source, "last/done", "0")
    for name in "copy", "newest":
        disable(source, name)
    for number, unit in enumerate("xyz"):
        source.put("unit", unit)
        for key in "abc":
            source.put(f"in/{key}", str(number))
    source.backup(tmp_path / "b")
    for _ in range(2):
        restore_waiting(target, source, tmp_path / "b", 9)
    assert not status(target, "copy")["enabled"]
    target.put("in/a", "new")
    for name in "copy", "newest":
        target.works("lambda", "enable", name)
    for key, value in {"out/a": "newz", "out/b": "2z", "out/c": "2z", "last/b": "2"}.items():
        await_value(target, key, value)
    assert values(target, "out/a") == ["0x", "1y", "2z", "newz"]
    assert values(target, "last/b") == ["2"] and values(target, "out/done") == ["0m"]
    assert target.client.call("GET", "/v1/cause/out/b").json["event"]["key"] == "in/b"
    assert "left out 9 waiting events" in source.cli("restore", "--only-lambdas", tmp_path / "b", build=BUILD).stderr
    assert not any(each["key"].startswith("_") for each in target.objects())
    assert target.client.call("POST", "/v1/restore?waiting=true", "{}", Content_Type="application/json").status == 400


@pytest.mark.parametrize("options", [[], pytest.param(["--deterministic"], marks=pytest.mark.long)])
def test_a_run_with_unsent_effects_is_finished(source, target, tmp_path, options):
    source.put("out/full", "")
    source.works("quota", "put", "out", "--objects", "1")
    source.wait_for(lambda: source.client.put(f"out/x{time.time_ns()}", b"").status > 400, 30, "the quota has no effect")
    draw = "" if options else "value = os.urandom(8).hex(); "
    install(source, tmp_path, "copy", *options, extra=draw + 'context.put("first", value); context.put("second", value)')
    source.put("in/a", "1")
    source.wait_for(lambda: values(source, "second"), 30, "no run")
    source.backup(tmp_path / "b")
    restore_waiting(target, source, tmp_path / "b", 1)
    target.works("quota", "put", "out", "--objects", "100000")
    (drawn,) = values(source, "first")
    await_value(target, "out/a", drawn)
    assert values(target, "first") == values(target, "second") == values(target, "out/a") == [drawn]


@pytest.mark.long
def test_retrying_and_parked_events_keep_their_versions(source, target, tmp_path):
    broken = tmp_path / "broken"
    broken.touch()
    extra = f'assert value != "bad" or not os.path.exists("{broken}")'
    source.put_pool("in", shards=1, retention={"count": 1})
    install(source, tmp_path, "parks", source="p", target="q", extra=extra)
    install(source, tmp_path, "retries", "--retry-ms", "600000", extra=extra)
    for key, value in ("p/a", "bad"), ("p/a", "good"), ("in/a", "bad"), ("in/a", "good"), ("in/b", "good"):
        source.put(key, value)
    await_value(source, "q/a", "good")
    await_value(source, "out/b", "good")
    source.backup("--history", tmp_path / "b")
    broken.unlink()
    assert "perhaps" not in restore_waiting(target, source, tmp_path / "b", 2)
    await_value(target, "out/a", "good")
    assert values(target, "out/a") == ["bad", "good"] and values(target, "out/b") == ["good"]
    assert target.pools()["in"]["retention"] == source.pools()["in"]["retention"]
    target.works("lambda", "replay", "parks")
    target.wait_for(lambda: target.client.get("q/a", "?version=2").body == b"bad", 60, "the replay writes nothing")
    assert target.client.get("q/a").body == b"good"


@pytest.mark.long
def test_a_later_backup_replaces_the_backlog_and_a_restored_one_is_backed_up(source, target, tmp_path):
    chain = tmp_path / "chain"
    install(source, tmp_path, "copy", extra='assert value != "bad"')
    disable(source, "copy")
    source.put("in/a", "1")
    source.backup(chain)
    restore(target, chain)
    source.works("lambda", "enable", "copy")
    await_value(source, "out/a", "1")
    disable(source, "copy")
    for value in "2", "bad", "3":
        source.put("in/a", value)
    source.backup("--since", chain, chain)
    restore(target, chain)
    target.backup(tmp_path / "again")
    with Store() as third:
        restore(third, tmp_path / "again")
        for each in target, third:
            each.works("lambda", "enable", "copy")
            await_value(each, "out/a", "3")
            assert values(each, "out/a") == ["1", "2", "3"]
            assert [event["version"] for event in status(each, "copy")["parked_events"]] == [3]


@pytest.mark.long
def test_an_event_that_waits_for_a_join_runs(source, target, tmp_path):
    source.works("pool", "put", "sensor", "--lateness", "20s")
    extra = 'value = bytes(context.get("sensor/t", event_time=event.object_time_ns).value)'
    install(source, tmp_path, "copy", "--wait-for", "sensor/", extra=extra)
    source.put("sensor/t", "before")
    source.put("in/a", "")
    source.put("sensor/t", "after")
    source.backup(tmp_path / "b")
    restore_waiting(target, source, tmp_path / "b", 1)
    await_value(target, "out/a", "before")


@pytest.mark.long
def test_a_long_backlog_is_read_from_disk(source, target, tmp_path):
    install(source, tmp_path, "copy")
    disable(source, "copy")
    for number in range(1100):
        source.put("in/a", str(number))
    source.nodes[1].kill()
    source.nodes[1].start()
    source.backup(tmp_path / "b")
    restore_waiting(target, source, tmp_path / "b", 1100)
    target.works("lambda", "enable", "copy")
    await_value(target, "out/a", "1099")
    assert values(target, "out/a") == [str(number) for number in range(1100)]


@pytest.mark.long
def test_events_that_have_passed_lagging_keys_do_not_wait(source, target, tmp_path):
    source.put_pool("in", shards=1)
    install(source, tmp_path, "copy", "--retry-ms", "3600000", extra='assert value != "bad"')
    for number in range(40):
        source.put(f"in/slow{number}", "bad")
    for number in range(30):
        source.put(f"in/fast{number}", "1")
        await_value(source, f"out/fast{number}", "1")
        time.sleep(0.1)  # checkpoints begin after a second
    source.backup(tmp_path / "b")
    restore_waiting(target, source, tmp_path / "b", 40)


FAN_IN = """
from sluice_lambda import on_all

@on_all(["in/", "left/", "right/"], timeout=%d)
def join(inputs, context):
    context.put("out/" + inputs[0].key[3:], b"".join(b"-" if each is None else each.value for each in inputs))
"""


def install_fan_in(store, folder, timeout, *options):
    (folder / "join.py").write_text(FAN_IN % timeout)
    store.works("lambda", "put", folder / "join.py", *options)
    for side in "left", "right":
        install(store, folder, side, target=side)


def await_values(store, key, count):
    store.wait_for(lambda: len(values(store, key)) >= count, 60, f"{key} lacks versions", show=lambda: values(store, key))


def await_handled(store, name, count):
    store.wait_for(lambda: (now := status(store, name))["events"] >= count and not now["queued"], 60, f"{name} has work left")


@pytest.mark.deep
@pytest.mark.parametrize("cut", ["origin", pytest.param("event", marks=pytest.mark.long)])
def test_unfinished_fan_ins_complete_once_also_after_a_second_backup(source, target, tmp_path, cut):
    install_fan_in(source, tmp_path, 3600, "--cut", cut)
    source.put("in/a", "0")
    await_value(source, "out/a", "000")
    disable(source, "right")
    source.put("in/a", "1")  # its timeout is set
    await_handled(source, "join", 5)
    disable(source, "join")
    source.works("lambda", "enable", "right")
    source.put("in/a", "2")  # all of its inputs wait
    await_value(source, "right/a", "2")
    disable(source, "right")
    source.put("in/a", "3")  # one is still to be written
    await_value(source, "left/a", "3")
    assert "lacks" not in source.cli("backup", tmp_path / "b").stderr
    assert "fan-in" not in restore(target, tmp_path / "b")
    target.backup(tmp_path / "again")
    with Store() as third:
        restore(third, tmp_path / "again")
        for each in target, third:
            for name in "join", "right":
                each.works("lambda", "enable", name)
            await_values(each, "out/a", 4)
            await_handled(each, "join", 7)
            assert sorted(values(each, "out/a")) == ["000", "111", "222", "333"], status(each, "join")
            state = each.client.call("GET", "/v1/objects?prefix=_sluice/state/").json["objects"]
            assert [item["key"].rsplit("/", 1)[1] for item in state if "/i/" in item["key"]] == ["pauses"] * (source.writer != "image")


LISTED = """
from sluice_lambda import on_results

@on_results("found/", "classes/", timeout=3600)
def join(results, context):
    context.put("out/a", b",".join([b"%d" % len(results), *(each.value for each in results.values())]))
"""


@pytest.mark.deep
def test_unfinished_lists_get_their_own_results_after_a_restore(source, target, tmp_path):
    (tmp_path / "join.py").write_text(LISTED)
    source.works("lambda", "put", tmp_path / "join.py")
    install(source, tmp_path, "detect", target="found",
            extra='names = [*map(str, range(int(value)))]; [context.put("crops/" + each, value) for each in names]; value = str(names).replace("\'", chr(34))')
    install(source, tmp_path, "classify", source="crops", target="classes")
    source.put("in/a", "1")
    await_value(source, "out/a", "1,1")
    disable(source, "classify")
    source.put("in/a", "2")  # its timeout is set
    await_handled(source, "join", 3)
    disable(source, "join")
    source.put("in/a", "0")
    source.put("in/a", "3")  # its list waits, and its results are still to be written
    await_handled(source, "detect", 4)
    assert "lacks" not in source.cli("backup", tmp_path / "b").stderr
    assert "fan-in" not in restore(target, tmp_path / "b")
    for name in "classify", "join":
        target.works("lambda", "enable", name)
    await_values(target, "out/a", 4)
    await_handled(target, "join", 7)
    assert sorted(values(target, "out/a")) == ["0", "1,1", "2,2,2", "3,3,3,3"], status(target, "join")


@pytest.mark.long
def test_the_timeout_of_a_fan_in_runs_after_a_restore(source, target, tmp_path):
    install_fan_in(source, tmp_path, 10)
    source.works("lambda", "rm", "right")
    for value in "12":
        source.put("in/a", value)
    await_handled(source, "join", 4)
    source.backup(tmp_path / "b")
    restore(target, tmp_path / "b")
    target.wait_for(lambda: sorted(values(target, "out/a")) == ["11-", "22-"], 60, "the timeouts do not run")


@pytest.mark.long
def test_the_time_until_a_restore_does_not_count_toward_a_fan_ins_timeout(source, target, tmp_path):
    install_fan_in(source, tmp_path, 20)
    disable(source, "right")
    source.put("in/a", "1")
    await_handled(source, "join", 2)
    source.backup(tmp_path / "b")
    await_value(source, "out/a", "11-")
    restore(target, tmp_path / "b")
    target.works("lambda", "enable", "right")
    assert target.wait_for(lambda: values(target, "out/a"), 60, "the fan-in does not run") == ["111"]


@pytest.mark.long
def test_an_origins_cut_does_not_depend_on_event_times(source, target, tmp_path):
    install(source, tmp_path, "side", target="side", extra='context.put("timed/a", value, event_time=1.8e9 - int(value) * 1e8)')
    install(source, tmp_path, "one", target="mid")
    reads = '[context.get("side/a"), context.get("timed/a"), [*context.range(prefix="side/", start=event.origin_time_ns)][-1]]'
    install(source, tmp_path, "two", "--cut", "origin", source="mid", extra=f'value = b"".join(each.value for each in {reads})')
    source.works("lambda", "set", "side", "--cut", "origin")
    disable(source, "one")
    with sluice.Client(source.url) as client:
        for value in "123":
            client.put("in/a", value, event_time=1.7e9)
    await_value(source, "side/a", "3")
    source.backup(tmp_path / "b")
    restore(target, tmp_path / "b")
    target.backup(tmp_path / "again")
    with Store() as third:
        restore(third, tmp_path / "again")
        for each in target, third:
            each.works("lambda", "enable", "one")
            await_handled(each, "two", 3)
            assert values(each, "out/a") == ["111", "222", "333"], status(each, "two")


@pytest.mark.parametrize("kind", ["chain", "image", pytest.param("cold", marks=pytest.mark.long), pytest.param("plain", marks=pytest.mark.long)])
def test_a_replay_reads_its_own_side_result_or_stays_parked(store, target, tmp_path, kind):
    broken, backup = tmp_path / "broken", tmp_path / "b"
    broken.touch()
    install(store, tmp_path, "side", target="side", extra='context.put("timed/a", value, event_time=1.7e9 + int(value) % 2)')
    install(store, tmp_path, "one", target="mid")
    install(store, tmp_path, "two", "--cut", "origin", source="mid", extra=f'assert not os.path.exists("{broken}"); name, value = value, context.get("timed/a").value; '
            'assert [each.version for each in context.list("side/")] == [int(name)]')
    disable(store, "one")
    if kind == "chain":
        store.backup("--no-history", backup)
    with sluice.Client(store.url) as client:
        for value in "123":
            client.put("in/a", value, event_time=1.7e9)
    await_value(store, "side/a", "3")
    store.works("lambda", "enable", "one")
    store.wait_for(lambda: len(status(store, "two")["parked_events"]) == 3, 30, "they are not parked")
    if kind == "cold":
        restart(store)
    store.backup(*{"chain": ["--since", backup], "image": [], "cold": [AS_COPY], "plain": ["--no-history"]}[kind], backup)
    broken.unlink()
    restore(target, backup)
    if kind == "cold":
        restart(target)
        assert "origin of a restored version" in target.fails("lambda", "run", tmp_path / "two.py", "mid/a")
    target.works("lambda", "replay", "two")
    await_handled(target, "two", 3)
    results = {value: found for value in "123" if (found := values(target, f"out/{value}"))}
    assert all(found == [value] for value, found in results.items()), results
    assert len(results) + len(status(target, "two")["parked_events"]) == 3
    assert len(results) == 3 or kind == "plain"


@pytest.mark.deep
@pytest.mark.parametrize(("store", "cold"), [(3, False), (1, True)], indirect=["store"])
def test_a_backup_without_history_has_the_origins_of_objects_that_are_newer_than_a_parked_event(store, target, tmp_path, cold):
    broken = tmp_path / "broken"
    broken.touch()
    install(store, tmp_path, "one", target="mid", extra='context.put("side/a", "own")')
    install(store, tmp_path, "two", "--cut", "origin", source="mid", extra=f'assert not os.path.exists("{broken}"); value = context.get("side/a").value')
    store.put("in/a", "1")
    store.wait_for(lambda: status(store, "two")["parked_events"], 30, "nothing is parked")
    later = {f"later/{size}": os.urandom(size) for size in (1, 3000, 100_000, 2_000_000)}
    for key, value in later.items():
        assert store.client.put(key, value).status == 201
    store.works("pool", "set", "--yes", "/", "--backlog-age", "1s")
    time.sleep(1)
    if cold:
        restart(store)
    store.backup("--no-history", tmp_path / "b")
    broken.unlink()
    restore(target, tmp_path / "b")
    assert all(target.client.get(key).body == value for key, value in later.items())
    target.works("lambda", "replay", "two")
    await_value(target, "out/a", "own")


@pytest.mark.long
def test_an_origins_cut_has_no_limit_of_side_results(source, target, tmp_path):
    source.put_pool("many", shards=1)
    install(source, tmp_path, "side", target="side", extra='[context.put(f"many/{n}", value) for n in range(1000)]')
    install(source, tmp_path, "one", target="mid")
    install(source, tmp_path, "two", "--cut", "origin", source="mid", extra='value = context.get("many/999").value')
    disable(source, "one")
    names = [f"{number:02}" for number in range(34)]
    for name in names:  # each write of a run is a commit, and only the runs of different keys share a flush
        source.put(f"in/{name}", name)
    for n in range(len(names)):
        source.wait_for(lambda n=n: source.client.get("many/999", f"?version={n + 1}").status == 200, 300, "the writes stall")
    for name in names:
        await_value(source, f"side/{name}", name)
    assert "lacks" not in source.cli("backup", "--timeout", "60", tmp_path / "b").stderr
    restore(target, tmp_path / "b")
    target.works("lambda", "enable", "one")
    await_handled(target, "two", len(names))
    assert [values(target, f"out/{name}") for name in names] == [[name] for name in names]


@pytest.mark.long
def test_a_parked_event_does_not_change_what_a_backup_has_of_later_writes(store, target, tmp_path):
    install(store, tmp_path, "copy", extra="assert False")
    store.put("in/a", "1")
    store.wait_for(lambda: status(store, "copy")["parked_events"], 30, "nothing is parked")
    for pool, policy in ("brief", {"retention": {"ttl": "100ms"}}), ("memory", {"kind": "volatile"}), ("rows", {}):
        assert store.put_pool(pool, shards=1, **policy).status in (200, 201)
    with sluice.Client(store.url, timeout=60) as client:
        client.put("brief/a", "1")
        client.put_many((f"rows/{n % 20}", n, 1.7e9 + n) for n in range(100))
        client.put_many([("rows/1", -1, 1.7e9 + 1)], replace=True)
        client.delete("rows/2")
        store.wait_for(lambda: store.client.get("brief/a").status == 404, 30, "nothing expires")
        restart(store)
        client.put("memory/a", "1")
    store.backup("--no-history", tmp_path / "b")
    restore(target, tmp_path / "b")
    assert target.contents() == store.contents()


@pytest.mark.long
def test_a_replay_completes_fan_ins_that_began_in_one_batch_before_the_backlog_limit(source, target, tmp_path):
    broken = tmp_path / "broken"
    broken.touch()
    source.put_pool("in", shards=1)
    install_fan_in(source, tmp_path, 3600)
    install(source, tmp_path, "right", target="right", extra=f'assert not os.path.exists("{broken}")')
    batch = {"operations": [{"op": "put", "key": f"in/{key}", "data": value} for key, value in (("a", "MQ=="), ("b", "Mg=="))]}
    assert source.client.call("POST", "/v1/batch", json.dumps(batch)).status == 200
    await_handled(source, "join", 4)
    source.wait_for(lambda: len(status(source, "right")["parked_events"]) == 2, 30, "they are not parked")
    for pool in "/", "in":
        source.put_pool(pool.strip("/"), backlog={"age": "1s"})
    time.sleep(1)
    source.backup(tmp_path / "b")
    broken.unlink()
    restore(target, tmp_path / "b")
    target.works("lambda", "replay", "right")
    await_handled(target, "join", 2)
    assert [values(target, f"out/{key}") for key in "ab"] == [["111"], ["222"]]


@pytest.mark.long
def test_a_fan_in_parks_an_input_whose_origin_the_backup_does_not_identify(store, target, tmp_path):
    broken, backup = tmp_path / "broken", tmp_path / "b"
    broken.touch()
    install_fan_in(store, tmp_path, 3600)
    install(store, tmp_path, "right", target="right", extra=f'assert not os.path.exists("{broken}")')
    store.put("in/a", "1")
    store.wait_for(lambda: status(store, "right")["parked_events"], 30, "nothing is parked")
    store.backup("--history", "--no-lambdas", backup)
    store.backup("--since", backup, backup)
    broken.unlink()
    restore(target, backup)
    target.works("lambda", "replay", "right")
    (event,) = target.wait_for(lambda: status(target, "join")["parked_events"], 30, "nothing is parked")
    assert "restored inputs" in event["error"] and not values(target, "out/a")


@pytest.mark.long
def test_a_waiting_stage_reads_its_origins_cut(source, target, tmp_path):
    install(source, tmp_path, "one", "--cut", "origin", target="mid", extra='context.put("side/a", value)')
    reads = '[context.get("in/a"), context.get("side/a"), [*context.range("side/a")][-1], [*context.range(prefix="side/", start=event.origin_time_ns)][-1]]'
    install(source, tmp_path, "two", "--cut", "origin", source="mid", extra=f'value = b"".join(each.value for each in {reads})')
    for name in "one", "two":
        disable(source, name)
    for value in "123":
        source.put("in/a", value)
    source.works("lambda", "enable", "one")
    await_value(source, "mid/a", "3")
    source.backup(tmp_path / "b")
    restore(target, tmp_path / "b")
    target.works("lambda", "enable", "two")
    await_handled(target, "two", 3)
    assert values(target, "out/a") == ["1111", "2222", "3333"], status(target, "two")


@pytest.mark.deep
def test_a_background_backfill_continues_with_its_pins(source, target, tmp_path):
    broken = tmp_path / "broken"
    broken.touch()
    for value in "123":
        source.put("in/a", value)
    source.put("in/b", "2")
    source.put("in/c", "2")
    source.put("out/c", "an earlier model's")
    source.put("model", "m")
    code = COPY.format(source="in", target="out", extra=f'assert value != "2" or not os.path.exists("{broken}"); value += model.get(context); name = name[0]')
    (tmp_path / "copy.py").write_text(code + 'from sluice_lambda import resource\nmodel = resource("model")(lambda load: str(load.value, "ascii"))')
    with sluice.Client(source.url) as client:
        client.put_lambda(tmp_path / "copy.py", isolation="inprocess", retry_ms=600_000, pins={"model": "latest"}, **{"from": "0", "to": "now"})
    source.put("in/b2", "4")  # shares its output with in/b
    await_value(source, "out/a", "1m")
    await_value(source, "out/b", "4m")
    assert "lacks" not in source.cli("backup", tmp_path / "b").stderr
    broken.unlink()
    restore_waiting(target, source, tmp_path / "b", 4)
    target.wait_for(lambda: values(target, "out/a")[2:] and values(target, "out/b")[1:] and values(target, "out/c")[1:], 60, "the backfill stops")
    assert values(target, "out/a") == ["1m", "2m", "3m"]
    assert [target.client.get(key).body for key in ("out/a", "out/b", "out/c")] == [b"3m", b"4m", b"2m"]
    assert target.client.get("out/b", "?version=2").body == b"2m"


def test_a_backfill_that_waits_for_another_continues_too(source, target, tmp_path):
    broken = tmp_path / "broken"
    broken.touch()
    for value in "123":
        source.put("in/a", value)
    code = COPY.format(source="in", target="out", extra=f'assert value != "3" or not os.path.exists("{broken}")')
    (tmp_path / "copy.py").write_text(code)
    with sluice.Client(source.url) as client:
        for version in 3, 1:
            at = str(client.head("in/a", version=version).time_ns)
            client.put_lambda(tmp_path / "copy.py", isolation="inprocess", retry_ms=600_000, **{"from": at, "to": at})
    source.cli("backup", tmp_path / "b")
    broken.unlink()
    restore_waiting(target, source, tmp_path / "b", 2)
    target.wait_for(lambda: set(values(target, "out/a")) == {"1", "3"}, 60, "a backfill does not continue")
    await_handled(target, "copy", 2)
    assert target.client.get("out/a").body == b"3"


@pytest.mark.long
@pytest.mark.parametrize("moved", [False, True])
@pytest.mark.parametrize("kind, options", [("persistent", []), ("volatile", ["--batch", "4"])])
def test_backups_of_a_busy_graph_lose_and_repeat_nothing(tmp_path, kind, options, moved):
    count = 'n = int(context.state.get(name, b"0")) + 1; context.state.put(name, str(n)); context.put("count/" + name, str(n))'
    vertices = [{"name": "one", "prefix": "in/", "lambda": "one"}, {"name": "two", "prefix": "mid/", "lambda": "two"}]
    (tmp_path / "g.json").write_text(json.dumps({"vertices": vertices, "edges": []}))
    with Empty(nodes=3) as source, ThreadPoolExecutor() as threads:
        source.cli("pool", "put", "mid", "--kind", kind)
        install(source, tmp_path, "one", "--for-graphs", target="mid", extra='context.put("side/" + name, value)')
        install(source, tmp_path, "two", "--for-graphs", *options, source="mid", extra="import time; time.sleep(0.02); " + count)
        source.cli("graph", "apply", tmp_path / "g.json")
        client, number = source.http(), 0
        for index in range(4):
            backup = None
            while backup is None or not backup.done():
                number += 1
                assert all(client.put(f"in/{key}", str(number).encode()).status < 300 for key in "abc")
                if backup is None and number % 20 == 0:
                    backup = threads.submit(source.cli, "backup", tmp_path / str(index))
            backup.result()
    for index in range(4):
        with Store() as target:
            if moved:
                target.put_pool("in", shards=3)
            restore(target, tmp_path / str(index))
            for key in "abc":
                last = int(target.client.get(f"in/{key}").body) + 1
                target.put(f"in/{key}", str(last))
                await_value(target, f"out/{key}", str(last))
                for stage in "side", "mid", "count", "out":
                    found = values(target, f"{stage}/{key}")
                    assert len(found) == last and all(each in (None, str(n + 1)) for n, each in enumerate(found))


@pytest.mark.long
def test_an_overdue_window_gets_the_results_of_waiting_events(source, target, tmp_path):
    broken = tmp_path / "broken"
    broken.touch()
    source.works("pool", "put", "out", "--lateness", "5s")
    extra = f'assert value == "1" or not os.path.exists("{broken}"); import time; time.sleep(0.5)'
    install(source, tmp_path, "copy", "--cut", "origin", "--retry-ms", "600000", extra=extra)
    (tmp_path / "sums.py").write_text(
        'from sluice_lambda import on_window\n@on_window("out/", size=1)\n'
        'def sums(window, context): context.put("sum", str(len(list(window.versions()))))')
    source.works("lambda", "put", tmp_path / "sums.py")
    start = int(time.time()) + 1
    for n in 1, 2, 3:
        assert source.client.call("PUT", "/v1/objects/in/a", str(n), Sluice_Object_Time=str(start * 10**9 + n)).status < 300
    await_value(source, "out/a", "1")
    source.wait_for(lambda: time.time() > start + 6, 30, "the window does not close")
    source.backup(tmp_path / "b")
    broken.unlink()
    restore(target, tmp_path / "b")
    assert target.wait_for(lambda: values(target, "sum"), 60, "the window does not run") == ["3"]


def test_a_copy_of_versions_says_that_it_has_no_waiting_events_and_adds_no_history_for_them(store, target, tmp_path):
    install(store, tmp_path, "copy")
    disable(store, "copy")
    for value in "an old value", "2":
        store.put("in/a", value)
    assert "lacks the work in progress of lambdas" in store.cli("backup", "--no-history", tmp_path / "b").stderr
    assert b"an old value" not in stream_of(tmp_path / "b")
    assert "the backlog of the lambda copy" in restore(target, tmp_path / "b")
    target.works("lambda", "enable", "copy")
    target.put("in/a", "3")
    await_value(target, "out/a", "3")
    assert values(target, "out/a") == ["3"]


@pytest.mark.long
@pytest.mark.parametrize("source", ["0.7.0"], indirect=True)
def test_a_restore_names_the_events_that_0_7_0_left_out(source, target, tmp_path):
    source.works("pool", "put", "in", "--backlog-age", "5s")
    install(source, tmp_path, "copy")
    disable(source, "copy")
    committed = int(source.put("in/a", "1")["time_ns"])
    time.sleep(5 + max(0, committed - time.time_ns()) / 1e9)  # a new cluster's timestamps can lead the clock
    for value in "23":
        source.put("in/a", value)
    source.backup(tmp_path / "b")
    assert "need a backup with history" in restore(target, tmp_path / "b")
    target.works("lambda", "enable", "copy")
    await_value(target, "out/a", "3")
    assert values(target, "out/a") == ["2", "3"]
    source.backup("--since", tmp_path / "b", tmp_path / "b")
    assert "--no-lambdas" in target.fails("restore", tmp_path / "b")


@pytest.mark.long
def test_a_backlog_of_large_values_is_read_from_disk(store, target, tmp_path):
    install(store, tmp_path, "copy")
    disable(store, "copy")
    for size in [20000, 300000, 5000000] * 4:
        assert store.client.put("in/a", os.urandom(size // 2).hex().encode()).status < 300
    store.nodes[1].kill(signal.SIGTERM)
    store.nodes[1].start()
    assert "lacks" not in store.cli("backup", tmp_path / "b").stderr
    restore(target, tmp_path / "b")
    target.works("lambda", "enable", "copy")
    target.wait_for(lambda: target.client.call("HEAD", "/v1/objects/out/a?version=12").status == 200, 60, "events are missing")


@pytest.mark.long
def test_backups_have_the_backlog_while_its_leader_fails(tmp_path):
    with Empty(nodes=3) as source, ThreadPoolExecutor() as threads:
        install(source, tmp_path, "copy")
        source.client = source.http()
        disable(source, "copy")
        assert all(source.client.put("in/a", b"").status < 300 for _ in range(200))
        leader = source.nodes[source.leader_of("in/a")]
        for index in range(6):
            backup = threads.submit(source.cli, "backup", "--timeout", "30", tmp_path / str(index))
            if index == 2:
                time.sleep(0.05)
                leader.kill()
            assert "lacks" not in backup.result().stderr
    for index in range(2, 6):
        with Store() as target:
            restore(target, tmp_path / str(index))
            target.works("lambda", "enable", "copy")
            await_handled(target, "copy", 200)
            assert len(values(target, "out/a")) == 200


def outbox_of(key, count=1):
    item = struct.pack("<40xIH10x", 0, len(key)) + key + bytes(-len(key) % 8)
    return (bytes(64) + item * count).hex()


@pytest.mark.long
def test_queued_events_need_an_admin_and_malformed_ones_are_parked(store, tmp_path):
    store.put_pool("bell", kind="trigger")
    install(store, tmp_path, "copy")
    store.backup("--no-history", tmp_path / "b")
    at = int(json.loads(next(blocks(stream_of(tmp_path / "b")))[1][64:])["at_ns"])
    bad = [outbox_of(b"out/a", 1025), outbox_of(b""), outbox_of(b"k" * 2000), outbox_of(b"_sluice/x"), "zz", 7]
    events = [{"key": "in/a", "outbox": each} for each in bad] + [{"key": "bell/a", "outbox": outbox_of(b"out/b")}]
    page = {"lambda": "copy", "at_ns": at, "first": 0, "events": events}
    with Site() as target, secured(target) as gate:
        target.cli("restore", tmp_path / "b")
        target.client = target.http()
        for caller in gate.root.create("write"), gate.root.create("admin:in/"):
            assert caller.call("POST", "/v1/restore?waiting=true", page).status == 403
            assert caller.put(f"_sluice/resumed/copy/{at}.0").status == 403
        assert gate.root.call("POST", "/v1/restore?waiting=true", page).status == 200
        target.wait_for(lambda: len(status(target, "copy")["parked_events"]) == len(bad), 30, "they are not parked")
        target.wait_for(lambda: values(target, "out/b"), 30, "the valid effect is not sent")
        assert gate.root.call("POST", "/v1/restore?waiting=true", page | {"first": -1}).status == 400
        assert not values(target, "out/a")


@pytest.mark.long
def test_a_backup_with_lambdas_has_origins_also_after_it_resumes(store, tmp_path):
    def records(query):
        found = list(blocks(store.client.call("GET", "/v1/backup?" + query).body))
        return [block for kind, block in found if kind == 2], next(block[64:].decode() for kind, block in found if kind == 3)

    install(store, tmp_path, "copy")
    store.put("in/a", "1")
    await_value(store, "out/a", "1")
    for lambdas, tagged in ("false", False), ("true", True):
        whole, mark = records(f"image=false&lambdas={lambdas}")
        assert [block[4] >= 8 for block in whole] == [tagged] and records(f"cursor={mark}")[0] == whole


def origin_tags(folder):
    """By key and version; 0 where a record has none."""
    tags = {}
    for body in (block[64:] for kind, block in blocks(stream_of(folder)) if kind == 2):
        at = 0
        while at < len(body):
            key_size, type_size, flags, value_size, version = struct.unpack_from("<HBBIQ", body, at)
            key, at = body[at + 32 : at + 32 + key_size].decode(), at + 32 + key_size + type_size
            tags[key, version] = struct.unpack_from("<Q", body, at)[0] % 2**56 if flags & 0x80 else 0
            at += 8 if flags & 0x80 else 0
            at += 2 + struct.unpack_from("<H", body, at)[0] if flags & 0x10 else 0
            at += value_size + -(at + value_size) % 8
    return tags


def test_a_backup_of_a_restored_store_keeps_every_origin_tag(store, target, tmp_path):
    """One tag in 512 is as small as a shard's epoch, and so is the 0 of a version without one."""
    (tmp_path / "join.py").write_text(FAN_IN % 3600)
    store.works("lambda", "put", tmp_path / "join.py")
    disable(store, "join")
    store.put_pool("other", shards=1)
    store.put("old", "")
    store.backup("--no-history", "--no-lambdas", tmp_path / "b")
    store.put("in/a", "")
    batch = json.dumps({"operations": [{"op": "put", "key": f"other/{n}"} for n in range(1000)]})
    assert all(store.client.call("POST", "/v1/batch", batch).status == 200 for _ in range(5))
    store.backup("--since", tmp_path / "b", tmp_path / "b")
    restore(target, tmp_path / "b")
    target.backup(AS_COPY, tmp_path / "again")
    tags = origin_tags(tmp_path / "b")
    assert len(tags) == 5002 and [name for name, tag in tags.items() if tag == 0] == [("old", 1)]
    assert origin_tags(tmp_path / "again") == tags
