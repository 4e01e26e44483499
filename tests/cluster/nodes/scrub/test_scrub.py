"""The scrub finds corruption that no client reads, repairs it, and names what it cannot repair."""

import itertools
import json
import random
import re
import signal

import pytest
import sluice
from harness import Busy, Cluster
from mixed import LEVEL, Mixed, Released, upgrade
from stream_kit import make_pool
from waiting import wait_for


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def put_all(cluster, values):
    client = cluster.http()
    for key, value in values.items():
        assert client.put(key, value).status in (200, 201)


def flip(cluster, node, value):
    """Flips a bit of a stored value under the running node."""
    sample = value[-300:-268]

    def flipped():
        for path in (cluster.directory / f"node{node}" / "store").iterdir():
            if path.suffix in (".blob", ".values") and (at := path.read_bytes().find(sample)) >= 0:
                with path.open("r+b") as file:
                    file.seek(at)
                    return file.write(bytes([sample[0] ^ 1]))
        return False
    wait_for(flipped, 60, "the value is in none of the node's files")


def restart(cluster, *nodes):
    for node in nodes:
        cluster.nodes[node].kill(signal.SIGTERM)
        cluster.nodes[node].start()
    cluster.wait_ready(60)
    wait_for(lambda: all(node["reachable"] for node in cluster.status()["nodes"]), 60, "a node does not return")


def scrub(cluster, status=0):
    """Each node's pass."""
    report = json.loads(cluster.cli("cluster", "scrub", "--json", status=status).stdout)
    return {node["id"]: node.get("last") for node in report["nodes"]}


def counts(passes, name):
    return [each[name] for each in passes.values()]


def state(cluster, node):
    return cluster.http().call("GET", "/v1/cluster/scrub").json["nodes"][node - 1]


def test_a_pass_repairs_each_kind_of_value_and_names_those_without_a_good_copy():
    values = {f"cam/{size}": noise(size, size) for size in (10_000, 100_000, 1_500_000)}
    small = {f"cam/small{number}": noise(number, 3000) for number in range(40)}
    with Cluster(sluiced_options=("--root-shards", 1)) as cluster:
        put_all(cluster, values | small | {"cam/lost": noise("lost", 50_000)})
        first = scrub(cluster)
        assert min(counts(first, "bytes")) > 1_700_000
        assert counts(first, "repaired_entries") == [0, 0, 0]

        # Node 1 needs its peers. Node 2 has everything in its caches, which must not hide the disk.
        restart(cluster, 1)
        for node in (1, 2):
            for value in (*values.values(), small["cam/small20"]):
                flip(cluster, node, value)
        assert counts(scrub(cluster), "repaired_entries")[1:] == [4, 0]
        assert "every node finished a scrub" in cluster.cli("doctor", status=None).stdout

        restart(cluster, 1, 2, 3)
        for node in cluster.nodes:
            flip(cluster, node, noise("lost", 50_000))
        done = cluster.cli("cluster", "scrub", status=1)
        assert done.stdout.count("version 1 of cam/lost is corrupt and could not be repaired") == 3
        assert "scrubbing: " in done.stderr
        for node in cluster.status()["nodes"]:
            assert (node["scrub"]["last"]["repaired_entries"], node["scrub"]["corrupt_shards"]) == (0, [1])
        assert "the last scrub left 1 corrupt" in cluster.cli("doctor", status=1).stdout
        assert all(cluster.http().get(key).body == value for key, value in (values | small).items())


@pytest.mark.deep
def test_a_paced_pass_resumes_after_a_restart():
    with Cluster(nodes=1, sluiced_options=("--root-shards", 1, "--scrub-rate", "64K")) as cluster:
        put_all(cluster, {f"cam/{number}": noise(number, 40_000) for number in range(100)})
        started = cluster.http().call("POST", "/v1/cluster/scrub").json["nodes"][0]["running"]
        wait_for(lambda: state(cluster, 1)["running"]["bytes"] > 150_000, 60, "the pass does not advance")
        # Only a pass that started over would meet the first value again.
        flip(cluster, 1, noise(0, 40_000))
        flip(cluster, 1, noise(99, 40_000))
        cluster.nodes[1].command[-1] = "1G"
        restart(cluster, 1)
        wait_for(lambda: "last" in state(cluster, 1), 60, "the pass does not end")
        last = state(cluster, 1)["last"]
        assert last["started_ns"] == started["started_ns"]
        assert [finding["key"] for finding in last["findings"]] == ["cam/99"]
        assert "cam/99" in cluster.cli("cluster", "scrub", "--status", status=1).stdout


@pytest.mark.deep
def test_an_unreadable_table_and_a_corrupt_entry_without_a_version_are_reported():
    rejected = noise(0, 100_000)
    with Cluster(nodes=1, sluiced_options=("--root-shards", 1)) as cluster:
        put_all(cluster, {"cam/a": b"a"})
        assert cluster.http().put("cam/a", rejected, If_None_Match="*").status == 412
        put_all(cluster, {"cam/b": b"b"})
        restart(cluster, 1)
        scrub(cluster)
        # The storage engine keeps its tables open, so only the scrub meets these loops.
        tables = list(cluster.directory.glob("node1/store/*.sst"))
        assert len(tables) > 1
        for table in tables:
            table.rename(table.with_suffix(".aside"))
            table.symlink_to(table)
        output = cluster.cli("cluster", "scrub", status=1).stdout
        assert f"could not read {len(tables)} tables" in output and "shard 0" not in output
        for table in tables:
            table.with_suffix(".aside").rename(table)

        flip(cluster, 1, rejected)
        assert re.search(r"shard 1: revision \d+ is corrupt", cluster.cli("cluster", "scrub", status=1).stdout)


@pytest.mark.deep
def test_a_corrupt_table_is_rebuilt_and_a_missing_node_is_reported():
    with Cluster(sluiced_options=("--root-shards", 1)) as cluster:
        put_all(cluster, {f"sensor/{number}": noise(number, 40) for number in range(50)})
        restart(cluster, 3)
        scrub(cluster)
        with max((cluster.directory / "node3" / "store").glob("*.sst"), key=lambda path: path.stat().st_size).open("r+b") as table:
            table.write(b"\xff" * 8)
        scrub(cluster, status=None)
        wait_for(lambda: any(cluster.directory.glob("node3/store.damaged-*")), 60, "the database is not rebuilt")
        wait_for(lambda: cluster.status()["nodes"][2].get("storage", {}).get("whole"), 60, "node 3 is not refilled")
        assert min(counts(scrub(cluster), "versions")) > 50

        cluster.nodes[3].kill()
        output = cluster.cli("cluster", "scrub", status=1).stdout
        assert "unreachable" in output
        assert "node 1, shard 1: could not check the replica on node 3" in output


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_flipped_bit_in_a_copy_of_rows_is_never_served(nodes):
    rows = [[noise(f"{sensor} {turn}", 300) for turn in range(64)] for sensor in range(16)]

    def read(sensor):
        return [each.value for each in sluice.Client(cluster.url).history(f"field/{sensor}")]

    with Mixed(nodes=nodes, sluiced_options=("--root-shards", 1)) as cluster:
        cluster.wait_level(LEVEL)
        client = sluice.Client(cluster.url)
        for turn in range(64):
            client.batch(sluice.Put(f"field/{sensor}", values[turn], event_time=10**18 + turn) for sensor, values in enumerate(rows))
        restart(cluster, 1)
        # Only a copy has two rows of one sensor side by side.
        seams = [first[-8:] + second[:8] for first, second in itertools.pairwise(rows[7])]
        path, at = next((path, at) for path in sorted(cluster.data(1).glob("store/*.sst"), reverse=True) for seam in seams if (at := path.read_bytes().find(seam)) >= 0)
        with path.open("r+b") as table:
            table.seek(at)
            table.write(bytes([path.read_bytes()[at] ^ 4]))
        assert read(7) == rows[7]
        scrub(cluster, status=1 if nodes == 1 else None)
        if nodes > 1:
            wait_for(lambda: any(cluster.directory.glob("node1/store.damaged-*")) and cluster.whole(), 90, "the database is not rebuilt")
            scrub(cluster)
        assert [read(sensor) for sensor in range(16)] == rows


@pytest.mark.deep
def test_a_corrupt_chunk_is_reported_under_the_key_of_its_large_object():
    value = noise(0, 65 << 20)
    with Cluster(nodes=1) as cluster:
        put_all(cluster, {"models/big": value})
        restart(cluster, 1)
        flip(cluster, 1, value[:1000])
        assert "a chunk of models/big is corrupt" in cluster.cli("cluster", "scrub", status=1).stdout


@pytest.mark.deep
def test_background_passes_raise_no_alarm_beside_retention_expiry_and_purges():
    pools = {"aged": {"retention": {"age": "1s"}}, "counted": {"retention": {"count": 2}}, "expired": {"retention": {"ttl": "1s"}},
             "memory": {"kind": "volatile", "retention": {"count": 2}}}
    with Cluster(sluiced_options=("--root-shards", 1, "--history-ms-min", 100, "--scrub-interval-ms", 1000)) as cluster:
        def churn(pool):
            client, rng = cluster.http(), random.Random(pool)
            while not busy.stopping.wait(0.03):
                key = f"{pool}/{rng.randrange(12)}"
                if rng.random() < 0.8:
                    client.put(key, rng.randbytes(rng.choice((20, 2000, 9000, 40_000))))
                else:
                    client.call(*rng.choice((("DELETE", f"/v1/objects/{key}"), ("POST", f"/v1/purge/{key}"))))

        for pool, policy in pools.items():
            make_pool(cluster, pool, **{"kind": "persistent", "shards": 1} | policy)
        busy = Busy(churn, pools)
        with busy:
            wait_for(lambda: all(state(cluster, node).get("last", {}).get("number", 0) >= 2 for node in cluster.nodes), 120, "no passes")
            scrub(cluster)
        logs = "".join(node.log.read_text() for node in cluster.nodes.values())
        assert "corrupt" not in logs
        assert "differ" not in logs


@pytest.mark.long
def test_a_replica_that_the_first_release_let_diverge_is_rebuilt(released):
    with Released(released, nodes=3, sluiced_options=("--segment-bytes", 1 << 20, "--history-ms-min", 100)) as cluster:
        client = cluster.http()
        make_pool(cluster, "cam", kind="persistent", shards=1, retention={"age": "1s"})
        put_all(cluster, {"cam/kept": b"kept", "cam/deleted": b"deleted", "cam/other": b"x"})
        # The preferred leader misses the delete, so that clients see its contents afterward.
        [stale] = [shard["replicas"][0]["node"] for shard in cluster.status()["shards"] if shard["pool"] == "cam"]
        cluster.wait_for_preferred_leaders()
        cluster.nodes[stale].kill(signal.SIGTERM)
        assert client.call("DELETE", "/v1/objects/cam/deleted").status == 200

        def expire(value):
            version = client.put("cam/other", value, Sluice_Timeout="25s").json["version"]
            put_all(cluster, {"cam/other": b"z"})
            wait_for(lambda: client.call("HEAD", f"/v1/objects/cam/other?version={version}").status == 410, 60, "history stays")
            return client.get("cam/deleted").code

        # The log keeps its last 16 MiB for followers that lag.
        expire(bytes(17 << 20))
        wait_for(lambda: expire(b"x") == "not_found", 60, "the tombstone stays")
        expire(b"x")
        for node in cluster.nodes.keys() - {stale}:
            cluster.run(node, released / "sluiced")  # its cache still has the tombstone
        cluster.nodes[stale].start()
        wait_for(lambda: client.get("cam/deleted").status == 200, 60, "the replica has not diverged", show=lambda: client.get("cam/deleted").body)

        upgrade(cluster)
        cluster.wait_level(LEVEL)

        # While a peer is down, the scrub keeps the divergent replica, and so must a lower replica count.
        down = min(cluster.nodes.keys() - {stale})
        cluster.nodes[down].kill(signal.SIGTERM)
        assert scrub(cluster, status=1)[stale]["divergent_versions"] > 0
        cluster.nodes[down].start()
        wait_for(lambda: all(shard["state"] == "ok" for shard in cluster.status()["shards"]), 60, "the node does not return")
        assert "divergent" in cluster.cli("pool", "set", "cam", "--replicas", 1, status=1).stderr

        assert counts(scrub(cluster), "rebuilt_replicas") == [node == stale for node in cluster.nodes]
        assert "version 1 of cam/deleted is missing or different on 2 other replicas" in cluster.log(stale)
        cluster.wait_for_preferred_leaders()
        assert (cluster.http().get("cam/deleted").status, cluster.http().get("cam/kept").body) == (404, b"kept")
        # The rebuilt replica has the new stored formats, and the others have the old ones.
        assert counts(scrub(cluster), "rebuilt_replicas") == [0, 0, 0]
