"""What expires frees its bytes, whatever its size, the way it was written and its neighbors."""

import base64
import contextlib
import json
import shutil
import signal

import pytest
from harness import BUILD, Cluster, Empty
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed, Released, upgrade
from byte_counts import SIZES, call, io_bytes, noise, restart
from waiting import wait_for

OPTIONS = ("--history-ms-min", 500, "--segment-bytes", 4 << 20)
DETECTOR = """
from sluice_lambda import on_prefix

@on_prefix("camera/")
def detect(event, context):
    _, pool, name = event.key.split("/")
    context.put(f"results/{pool}/{name}", "cow")
    context.put(f"{pool}/lambda/{name}", bytes(event.value)[::-1])
"""


def record(key, value):
    return {"key": key, "data": base64.b64encode(value).decode()}


def put_batch(cluster, values):
    call(cluster, "POST", "batch", {"operations": [{"op": "put", **record(*item)} for item in values.items()]})


def make_pools(cluster, **brief):
    for name, policy in {"brief": brief, "results": {}, "camera": {"kind": "volatile"}, "volatile": {"kind": "volatile"}}.items():
        call(cluster, "PUT", f"pools/{name}", {"shards": 1, **policy})


def write(cluster, ways):
    """Returns the frames, and the results beside them."""
    frames, results = {}, {}
    if "lambda" in ways:
        install_lambda(cluster, "detector", DETECTOR)
    for way in ways:
        for size in SIZES:
            values = {key: noise(key, size) for key in (f"brief/{way}/{size}-{number}" for number in range(2))}
            result = {f"brief/{way}/{size}-result": noise(f"{way} {size}", 700)}
            if way == "batch":
                put_batch(cluster, values | result)
            elif way == "bulk":
                lines = "".join(json.dumps(record(*item)) + "\n" for item in (values | result).items())
                assert cluster.http().call("POST", "/v1/bulk", lines, Content_Type="application/x-ndjson").status == 200
            elif way == "put":
                assert all(cluster.http().put(*item).status == 201 for item in (values | result).items())
            else:
                values = {key: noise(key, size) for key in (f"brief/lambda/{size}", f"volatile/lambda/{size}")}
                result = {f"results/{pool}/{size}": b"cow" for pool in ("brief", "volatile")}
                assert all(cluster.http().put("camera/" + key.replace("lambda/", ""), value[::-1]).status == 201 for key, value in values.items())
            frames |= values
            results |= result
    await_values(cluster, frames)
    return frames, results


def await_values(cluster, values):
    for key, value in values.items():
        wait_for(lambda key=key, value=value: cluster.http().get(key).body == value, 60, f"{key} is wrong")


def expire(cluster, frames):
    keys = [key for key in frames if key.startswith("brief/")]
    put_batch(cluster, dict.fromkeys(keys, b""))
    wait_for(lambda: cluster.http().get(keys[-1], "?version=1").status == 410, 60, "retention does not begin")


def stored_bytes(cluster, node):
    total = 0
    for path in (cluster.directory / f"node{node}/store").iterdir():
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512 if path.suffix in (".sst", ".blob", ".values") else 0
    return total


def await_freed(cluster, results):
    """A node tolerates more dead bytes than these tests write. A purge ends the log's tail, and a pool's removal starts a reclaim."""
    for pool in ("brief", "results"):
        assert cluster.http().put(f"{pool}/purged", b"").status == 201
        assert cluster.http().call("POST", f"/v1/purge/{pool}/purged").status == 200
    allowed = sum(len(value) + 1000 for value in results.values()) + 48_000

    def freed():
        nonlocal allowed
        sizes = [stored_bytes(cluster, node) for node in cluster.nodes]
        allowed += 4000  # the cluster map's log keeps these changes
        call(cluster, "PUT", "pools/scratch", {"shards": 1})
        assert cluster.http().put("scratch/a", b"").status == 201
        cluster.cli("pool", "rm", "scratch", "--force")
        print(f"{sizes} bytes are stored, and {allowed} allowed")
        return max(sizes) <= allowed

    wait_for(freed, 90, "expired bytes stay on the disk", interval=2)
    await_values(cluster, results)
    assert all(cluster.http().get(key, "?version=2").status == 404 for key in results)
    cluster.cli("cluster", "scrub")


@pytest.mark.deep
def test_puts_batches_bulk_writes_lambdas_and_restores_free_their_bytes(tmp_path):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as cluster, Empty(nodes=1, sluiced_options=OPTIONS) as restored:
        make_pools(cluster, retention={"count": 1})
        frames, results = write(cluster, ("put", "batch", "bulk", "lambda"))
        cluster.cli("backup", "--no-history", tmp_path / "backup")
        restored.cli("restore", tmp_path / "backup")
        for each in (cluster, restored):
            expire(each, frames)
        for each in (cluster, restored):
            await_freed(each, results)


@pytest.mark.long
def test_purged_values_leave_their_batches_and_a_backup_has_the_others(tmp_path):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as cluster, Empty(nodes=1, sluiced_options=OPTIONS) as restored:
        make_pools(cluster)
        frames, results = write(cluster, ("batch", "lambda"))
        assert all(cluster.http().call("POST", f"/v1/purge/{key}").status == 200 for key in frames)
        await_freed(cluster, results)
        restart(cluster)
        cluster.cli("backup", "--no-history", tmp_path / "backup")
        restored.cli("restore", tmp_path / "backup")
        await_values(restored, results)


@pytest.mark.long
def test_a_mirror_frees_its_bytes():
    with Cluster(nodes=1, sluiced_options=OPTIONS) as source, Cluster(nodes=1, sluiced_options=OPTIONS) as target:
        make_pools(source)
        make_pools(target, retention={"count": 1})
        frames, results = write(source, ("batch",))
        source.cli("mirror", "add", "frames", "--prefix", "brief/batch/", "--to", target.url, "--into", "brief/batch/")
        await_values(target, frames)
        put_batch(source, dict.fromkeys(frames, b""))
        await_values(target, dict.fromkeys(frames, b""))
        await_freed(target, results)


@pytest.mark.long
def test_trimmed_entries_refill_and_repair_other_replicas():
    with Mixed(sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(LEVEL)
        make_pools(cluster, retention={"count": 1})
        frames, results = write(cluster, ("batch", "lambda"))
        frames["brief/pair/0"], results["brief/pair/1"] = noise(0, 40_000), noise(1, 40_000)
        put_batch(cluster, {"brief/pair/0": frames["brief/pair/0"], "brief/pair/1": results["brief/pair/1"]})
        expire(cluster, frames)
        await_freed(cluster, results)
        cluster.nodes[3].kill()
        shutil.rmtree(cluster.data(3) / "store")
        cluster.nodes[3].start()
        wait_for(lambda: cluster.whole() and any(cluster.data(3).glob("store/*.values")), 90, "the node is not refilled")
        cluster.nodes[1].kill(signal.SIGTERM)
        for path in cluster.data(1).glob("store/*.values"):
            path.write_bytes(path.read_bytes().replace(results["brief/pair/1"][:16], bytes(16)))
        cluster.nodes[1].start()
        cluster.wait_level(LEVEL)
        report = json.loads(cluster.cli("cluster", "scrub", "--json").stdout)
        assert [node["last"]["repaired_entries"] for node in report["nodes"]] == [1, 0, 0]
        await_freed(cluster, results)


@pytest.mark.parametrize("release", ["a977242", "67483e2b", "502ddcb5"], indirect=True)  # later releases free it themselves
@pytest.mark.long_variants("a977242", "67483e2b")
def test_a_store_of_a_release_gets_its_space_back(release):
    with Released(release.build, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(release.level)
        make_pools(cluster, retention={"count": 1})
        frames, results = write(cluster, ("batch", "lambda") if release.level > 3 else ("batch",))
        expire(cluster, frames)
        if release.level > 3:
            assert cluster.http().call("POST", f"/v1/purge/{next(iter(frames))}").status == 200
        restart(cluster)
        assert stored_bytes(cluster, 1) > 2 * sum(SIZES)
        upgrade(cluster)
        await_freed(cluster, results)


@pytest.mark.long
@pytest.mark.parametrize("upgraded", [False, True], ids=["new", "upgraded"])
def test_the_frames_of_an_idle_detector_go_without_any_command(released_5, upgraded):
    with Released(released_5 if upgraded else BUILD, sluiced_options=OPTIONS) as cluster:
        make_pools(cluster)
        install_lambda(cluster, "detector", DETECTOR)
        for number in range(300):
            assert cluster.http().put("camera/volatile/gate", noise(number, 1_000_000)).status < 300
            wait_for(lambda number=number: cluster.http().get("results/volatile/gate", f"?version={number + 1}").status == 200, 60, "the lambda stalls")
        if upgraded:
            assert stored_bytes(cluster, 1) > 250e6
            upgrade(cluster)
        wait_for(lambda: stored_bytes(cluster, 1) < 100e6, 150, "the frames stay on the disk")


@pytest.mark.parametrize("size", [2000, 20_000])
def test_a_batch_of_frames_is_written_once_and_a_cold_get_reads_one_of_them(size):
    values = {f"frames/{number}": noise(number, size) for number in range(200)}
    with Mixed(nodes=1, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(LEVEL)
        call(cluster, "PUT", "pools/frames", {"shards": 1})
        put_batch(cluster, values)
        restart(cluster)
        files = [path for path in cluster.data(1).rglob("*") if path.is_file() and values["frames/7"] in path.read_bytes()]
        assert [path.suffix for path in files] == [".values"]
        await_values(cluster, {"frames/0": values["frames/0"]})
        before = io_bytes(cluster, "rchar")
        await_values(cluster, dict(list(values.items())[1::10]))
        assert io_bytes(cluster, "rchar") - before < 100 * size
