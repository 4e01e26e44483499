"""A read of a small part of a store does not cost more as the rest grows."""

import contextlib
import json
import time
import urllib.request

import pytest
import sluice
from byte_counts import call, cold_cost_below, noise
from harness import BUILD, Empty
from lambda_upload import install_lambda
from mixed import LEVEL, Released, upgrade
from sluice_cli import AS_COPY
from waiting import wait_for

OPTIONS = ("--segment-bytes", 1 << 20, "--cache-bytes", 1 << 20)
SECOND = 10**9
PUT_EVENT = b"event: put\n"


@contextlib.contextmanager
def site(released=None, **pool):
    with Released(released or BUILD, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(5 if released else LEVEL)
        call(cluster, "PUT", "pools/site", {"shards": 1, **pool})
        yield cluster, sluice.Client(cluster.url, timeout=90)


def convert(cluster):
    upgrade(cluster)
    wait_for(lambda: "finished reorganizing" in (cluster.directory / "node1.log").read_text(), 60, "nothing is converted")


def frame(name, size, compresses):
    return noise(name, size * 2 // 3).ljust(size) if compresses else noise(name, size)


def stream(cluster, query):
    response = cluster.http(90).call("GET", f"/v1/history?{query}&data=true", Accept="application/x-ndjson")
    return [sluice._objects.from_json(json.loads(line)).value for line in response.body.splitlines()]


def replay(cluster, query, count):
    """A watch's first values. It decodes them only at the end, because a watcher that falls behind starts a new walk."""
    received, seen = bytearray(), 0
    with urllib.request.urlopen(f"{cluster.url}/v1/watch?{query}&data=true", timeout=90) as response:
        while seen < count or not received.endswith(b"\n\n"):
            start = max(len(received) - len(PUT_EVENT) + 1, 0)
            chunk = response.read1(1 << 20)
            assert chunk, "the watch has ended"
            received += chunk
            seen += received.count(PUT_EVENT, start)
    events = (event.partition(b"data: ")[2] for event in bytes(received).split(b"\n\n") if PUT_EVENT in event)
    return [sluice._objects.from_json(json.loads(event)).value for event in events]


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize("upgraded", [False, long(True)])
def test_a_label_filter_loads_no_short_values_that_it_skips(upgraded, request):
    with site(upgraded and request.getfixturevalue("released_5")) as (cluster, client):
        start = time.time_ns()
        client.put_many([sluice.Put(f"site/{n % 8}", noise(n, 240), event_time=start + n, labels={"rare": "yes"} if n == 999 else None) for n in range(4000)])
        if upgraded:
            convert(cluster)
        with cold_cost_below(cluster, 4000 * 50):
            assert stream(cluster, "prefix=site/&label=rare") == [noise(999, 240)]


@pytest.mark.parametrize(("size", "cameras", "compresses"), [(8000, 1, False), long(20_000, 1, True), long(20_000, 60, True), long(20_000, 60, False)])
def test_a_backfill_of_key_frames_loads_no_other_frames(size, cameras, compresses):
    with site() as (cluster, client):
        call(cluster, "PUT", "pools/copy", {"shards": 1})
        frames = [sluice.Put(f"site/{n % cameras}", frame(n, size, compresses), labels={"index": str(n % 60)}) for n in range(300)]
        for at in range(0, len(frames), cameras):
            client.batch(frames[at:at + cameras])
        with cold_cost_below(cluster, (5 * 3 + cameras) * size + 300_000):  # it starts with one entry of the log
            install_lambda(cluster, "keys", (BUILD / "lambdas/relay.so").read_bytes(), config={"from": "site/", "to": "copy/"}, label="index=0", **{"from": "0"})
            wait_for(lambda: [each.version for each in client.list("copy/")] == [5], 60, "the backfill does not finish")
        assert [each.value for each in client.history("copy/0")] == [each.value for each in frames[::60]]


@pytest.mark.parametrize(("sizes", "compresses"), [pytest.param([20_000], False, marks=pytest.mark.deep), long([20_000], True), long([300], False), long([9000, 40_000], False)])
def test_a_get_reads_a_small_part_of_a_batch_of_level_5(released_5, sizes, compresses):
    values = {f"site/{n}": frame(n, sizes[n % len(sizes)], compresses) for n in range(min(1000, 2_000_000 // sizes[0]))}
    with site(released_5) as (cluster, client):
        client.batch(sluice.Put(*each) for each in values.items())
        convert(cluster)
        with cold_cost_below(cluster, 5 * 70_000):
            assert all(client.get(key).value == values[key] for key in [*values][::len(values) // 5][:5])
        assert {each.key: each.value for each in client.history(prefix="site/")} == values
        cluster.cli("cluster", "scrub")


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:.*late")
@pytest.mark.parametrize("way", ["written", "upgraded", "restored"])
def test_bounds_of_event_time_skip_the_rest_of_a_history_with_late_versions(way, request, tmp_path):
    with contextlib.ExitStack() as stack:
        cluster, client = stack.enter_context(site(way == "upgraded" and request.getfixturevalue("released_5"), lateness="1h"))
        start = time.time_ns() - 1800 * SECOND
        times = [start + n * 10**7 + int.from_bytes(noise(n, 2), "big") for n in range(20_000)]
        late = start - 7200 * SECOND
        client.put("site/0", b"late", event_time=late)
        client.put_many([sluice.Put(f"site/{n % 4}", noise(n, 24), event_time=times[n]) for n in range(len(times))])
        if way == "upgraded":
            convert(cluster)
        elif way == "restored":
            cluster.cli("backup", AS_COPY, tmp_path / "backup")
            cluster = stack.enter_context(Empty(nodes=1, sluiced_options=OPTIONS))
            cluster.cli("restore", tmp_path / "backup")
        with cold_cost_below(cluster, 100_000):
            found = stream(cluster, f"prefix=site/&object_from={late}&object_to={times[9]}")
        assert sorted(found) == sorted([b"late", *(noise(n, 24) for n in range(10))])


@pytest.mark.long
@pytest.mark.parametrize("shards", [1, 2])
def test_more_keys_than_a_walk_can_hold_do_not_make_it_read_the_whole_log(shards):
    keys = [f"site/results/{noise(n, 4).hex()}".ljust(900, "-") for n in range(5000 * shards)]  # a walk holds 4,000 of these
    puts = [sluice.Put(key, b"%d" % n) for n, key in enumerate(keys + keys[::5])]
    returned = len(puts) * len(keys[0])
    with site(shards=shards) as (cluster, client):
        begin = time.time_ns()
        for at in range(0, len(puts), 100):
            client.put_many(puts[at:at + 100])
            client.put(f"site/frames/{at}", frame(at, 900_000, True))
        with cold_cost_below(cluster, 3 * returned):
            assert sorted(map(int, stream(cluster, "prefix=site/results/"))) == [*range(len(puts))]
        with cold_cost_below(cluster, 3 * returned):
            assert sorted(map(int, replay(cluster, f"prefix=site/results/&from={begin}", len(puts)))) == [*range(len(puts))]


@pytest.mark.long
@pytest.mark.parametrize("neighbors", [20, 80])
@pytest.mark.parametrize("is_json", [False, True])
def test_a_short_value_without_a_copy_costs_at_most_one_block(neighbors, is_json):
    values = [json.dumps([noise(n, 70).hex()]).encode() if is_json else noise(n, 150) for n in range(40)]
    with site() as (cluster, client):
        for number, value in enumerate(values):
            client.put("site/slow", value)
            for n in range(neighbors):
                client.put(f"site/other/{n}", noise((number, n), 150))
            time.sleep(0.2 * is_json)  # too few for a copy share a window
        with cold_cost_below(cluster, len(values) * 10_000):
            assert [each.value for each in client.history("site/slow")] == values
