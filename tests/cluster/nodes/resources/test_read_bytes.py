"""A read costs what it returns, whatever the size of the values, the way they were written and their neighbors."""

import contextlib
import itertools
import json
import random
import shutil
import time

import pytest
import sluice
from harness import BUILD, Empty
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed, Released, upgrade
from byte_counts import SEED, SIZES, await_calm, call, cold_cost_below, io_bytes, noise, restart
from sluice_cli import AS_COPY
from waiting import wait_for

# No cache is large enough to hide what an earlier reader has read.
OPTIONS = ("--segment-bytes", 1 << 20, "--cache-bytes", 1 << 20)
WAYS = ("put", "batch", "bulk", "lambda", "restore", "mirror", "refill")
ROUNDS, RESULT_EVERY = 96, 32
SEEK_BYTES = 8192  # two blocks of a table, for each key
COPIER = """
from sluice_lambda import on_prefix

@on_prefix("camera/")
def copy(event, context):
    context.put(event.key.replace("camera/", "site/"), bytes(event.value), labels=dict(event.labels))
"""


def frame(name, size, compresses):
    return noise(name, size * 2 // 3).ljust(size, b" ") if compresses else noise(name, size)


def rounds(size, compresses, prefix):
    """Each has a frame of every camera, and a few have a result."""
    cameras, start = min(max(2, 40_000 // size), 16), time.time_ns()
    for number in range(ROUNDS):
        values = {f"{prefix}frames/{camera}": frame((number, camera), size, compresses) for camera in range(cameras)}
        if number % RESULT_EVERY == 1:
            values[f"{prefix}results/0"] = noise(number, 300)
        yield [sluice.Put(key, value, event_time=start + number, labels={"rare": "yes"} if number == 40 else None) for key, value in values.items()]


def write(cluster, way, size, compresses):
    client = sluice.Client(cluster.url, timeout=90)
    call(cluster, "PUT", "pools/site", {"shards": 1})
    if way == "lambda":
        call(cluster, "PUT", "pools/camera", {"shards": 1})
        install_lambda(cluster, "camera", COPIER)
    batches = list(rounds(size, compresses, "camera/" if way == "lambda" else "site/"))
    puts = [*itertools.chain(*batches)]
    if way == "bulk":
        client.put_many(puts)
    else:
        for batch in ([each] for each in puts) if way == "put" else batches:
            client.batch(batch)
    await_versions(cluster, "site/", len(puts))
    if way == "lambda":
        client.delete_lambda("camera")
    return len(puts)


def await_versions(cluster, prefix, count):
    wait_for(lambda: len([*sluice.Client(cluster.url).history(prefix=prefix, values=False)]) == count, 120, f"{prefix} lacks versions", interval=0.3)


def build(stack, way, size, compresses, tmp_path):
    source = stack.enter_context(Mixed(nodes=3 if way == "refill" else 1, sluiced_options=OPTIONS))
    source.wait_level(LEVEL)
    count = write(source, way, size, compresses)
    if way == "refill":
        for node in source.nodes:
            source.nodes[node].kill()
            shutil.rmtree(source.data(node) / "store")
            source.nodes[node].start()
            wait_for(lambda node=node: source.whole(node, LEVEL), 120, "the node is not refilled")
            wait_for(lambda: source.cli("cluster", "scrub", status=None).returncode == 0, 120, "the replicas differ")
    if way not in ("restore", "mirror"):
        return source
    target = stack.enter_context((Empty if way == "restore" else Mixed)(nodes=1, sluiced_options=OPTIONS))
    if way == "restore":
        source.cli("backup", AS_COPY, tmp_path / "backup")
        target.cli("restore", tmp_path / "backup")
    else:
        call(target, "PUT", "pools/site", {"shards": 1})
        source.cli("mirror", "add", "site", "--prefix", "site/", "--to", target.url, "--into", "site/")
        await_versions(target, "site/", count)
        source.cli("mirror", "rm", "site")
    return target


def settled_bytes(cluster, seconds):
    while True:
        before = io_bytes(cluster, "rchar")
        time.sleep(seconds)
        if io_bytes(cluster, "rchar") - before < 20_000:
            return io_bytes(cluster, "rchar")


def check_readers(cluster, tmp_path, restored=False):
    client = sluice.Client(cluster.url, timeout=90)
    everything = [version for each in client.list("site/") for version in client.history(each.key)]
    results = [each for each in everything if "/results/" in each.key]
    rare = [each for each in everything if "rare" in each.labels]
    camera = [each for each in everything if each.key == "site/frames/1"]
    stored, begin = sum(each.size for each in everything), min(each.time_ns for each in everything) - 1
    call(cluster, "PUT", "pools/copy", {"shards": 1})
    restart(cluster)
    settled_bytes(cluster, 0.5)
    excess = {}

    def check(name, read, expected, values=True):
        before = io_bytes(cluster, "rchar")
        found = sorted((each.key.removeprefix("copy/"), each.version, each.value if values else None) for each in read())
        cost = io_bytes(cluster, "rchar") - before
        assert found == sorted((each.key, each.version, each.value if values else None) for each in expected), name
        # A value that is not cached can be read twice: by a thread, and by the next page.
        allowed = sum(100 + 3 * each.size * values for each in expected) + stored // 6 + SEEK_BYTES * (len(latest) + 4)
        print(f"{name}: {cost} of {allowed} bytes; {stored} are stored")
        if cost > allowed:
            excess[name] = cost, allowed

    def stream(query):
        response = cluster.http(90).call("GET", f"/v1/history?{query}", Accept="application/x-ndjson")
        return [sluice._objects.from_json(json.loads(line)) for line in response.body.splitlines()]

    def replay(count, prefix, **options):
        with client.watch(prefix, start=begin, **options) as watch:
            return [watch.poll(90) for _ in range(count)]

    def backfill():
        install_lambda(cluster, "backfill", (BUILD / "lambdas/relay.so").read_bytes(), config={"from": "site/results/", "to": "copy/site/results/"}, **{"from": "0"})
        await_versions(cluster, "copy/", len(results))
        return client.history("copy/site/results/0")

    def limit(expires, **retention):
        call(cluster, "PATCH", "pools/site", {"retention": retention})
        wait_for(lambda: not expires or len(client.list("site/")) < len(latest), 60, "nothing expires")
        settled_bytes(cluster, 0.5)
        return []

    def back_up():
        cluster.cli("backup", "--no-history", tmp_path / "latest")
        return latest

    latest = [*{each.key: each for each in everything}.values()]
    low, high = camera[60].object_time_ns, camera[61].object_time_ns
    between = [each for each in everything if low <= each.object_time_ns <= high]
    check("get", lambda: [client.get(each.key, version=each.version) for each in [camera[7], *results]], [camera[7], *results])
    check("listing", lambda: client.list("site/"), latest, values=False)
    check("key without values", lambda: client.history(camera[0].key, values=False), camera, values=False)
    check("key by label", lambda: client.history(camera[0].key, labels="rare"), [camera[40]])
    check("key by event time", lambda: client.history(camera[0].key, low, high, clock="event"), camera[60:62])
    check("prefix without values", lambda: stream("prefix=site/"), everything, values=False)
    check("rare prefix", lambda: stream("prefix=site/results/&data=true"), results)
    check("prefix by label", lambda: stream("prefix=site/&label=rare&data=true"), rare)
    check("prefix by event time", lambda: stream(f"prefix=site/&object_from={low}&object_to={high}&data=true"), between)
    check("prefix by commit timestamp", lambda: stream(f"prefix=site/&from={camera[-2].time_ns}&data=true"),
          [each for each in everything if each.time_ns >= camera[-2].time_ns])
    check("whole prefix", lambda: stream("prefix=site/&data=true"), everything)
    check("backup", back_up, latest)
    if not restored:
        check("watch without values", lambda: replay(len(everything), "site/", values=False), everything, values=False)
        check("watch of a rare prefix", lambda: replay(len(results), "site/results/"), results)
        check("watch by label", lambda: replay(len(rare), "site/", labels="rare"), rare)
        check("backfill", backfill, results)
    check("ttl", lambda: limit(False, ttl="7d"), [])
    check("size limit", lambda: limit(True, max_bytes=1000), [])
    assert not excess


def shapes(ways, draws):
    """Every pair of way, size and content occurs, and the seed decides the third. CI runs a few."""
    generator = random.Random(SEED)
    way_order, size_order = (generator.sample(each, len(each)) for each in (ways, SIZES))
    every = [(way, size, (way_order.index(way) + size_order.index(size)) % 2 == 1) for way in ways for size in SIZES]
    drawn = generator.sample([each for each in every if each[0] != "refill" and 2000 < each[1] < 100_000], draws)
    return [pytest.param(*each, marks=pytest.mark.deep if each in drawn else pytest.mark.long) for each in every]


@pytest.mark.parametrize(("way", "size", "compresses"), shapes(WAYS, 2))
def test_a_read_costs_what_it_returns(way, size, compresses, tmp_path):
    with contextlib.ExitStack() as stack:
        check_readers(build(stack, way, size, compresses, tmp_path), tmp_path, restored=way == "restore")


@pytest.mark.parametrize(("way", "size", "compresses"), shapes(("put", "batch"), 1))
def test_so_does_a_read_of_what_level_5_wrote(released_5, way, size, compresses, tmp_path):
    with Released(released_5, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(5)
        write(cluster, way, size, compresses)
        upgrade(cluster)
        settled_bytes(cluster, 2)  # the one survey for dead bytes
        check_readers(cluster, tmp_path)


@pytest.mark.parametrize("size", [700, 20_000])
def test_a_get_reads_a_small_part_of_a_compressed_batch(size):
    values = {f"site/{number}": frame(number, size, True) for number in range(min(1000, 4_000_000 // size))}
    with Mixed(nodes=1, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(LEVEL)
        call(cluster, "PUT", "pools/site", {"shards": 1})
        client = sluice.Client(cluster.url, timeout=90)
        client.batch(sluice.Put(*each) for each in values.items())
        restart(cluster)
        before = settled_bytes(cluster, 0.2)
        assert all(client.get(key).value == values[key] for key in [*values][::len(values) // 5])
        assert io_bytes(cluster, "rchar") - before < 5 * 60_000
        assert {each.key: each.value for each in client.history(prefix="site/")} == values


@pytest.mark.long
@pytest.mark.parametrize("compresses", [False, True])
def test_finding_a_time_in_the_log_loads_no_values(compresses):
    size = 15_000
    with Mixed(nodes=1, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(LEVEL)
        call(cluster, "PUT", "pools/site", {"shards": 1})
        client = sluice.Client(cluster.url, timeout=90)
        written = [client.put("site/frame", frame(number, size, compresses)) for number in range(200)]
        if not compresses:  # otherwise the headers are compressed with the values
            with cold_cost_below(cluster, 2 * size):
                at = written[100].time_ns
                response = cluster.http(90).call("GET", f"/v1/history?prefix=site/&from={at}&to={at}", Accept="application/x-ndjson")
                assert [json.loads(line)["version"] for line in response.body.splitlines()] == [written[100].version]
        with cold_cost_below(cluster, 2 * size):
            call(cluster, "PATCH", "pools/site", {"retention": {"ttl": "7d"}})
            await_calm(cluster)
