"""A key's history that a release began continues in pages and blocks."""

import base64
import json
import os
import random
import signal
import time

from mixed import LEVEL, NODE_FORMAT, Released, upgrade
from released_data import ok
from waiting import wait_for

SIZES = {"farm/reading": 5, "farm/report": 1024, "farm/secret": 24}
VERSIONS = 40


def write(cluster, written):
    """Every seventh event time lies before the previous ones. With a condition, its version counts toward a limit like those."""
    http, values = cluster.http(), random.Random(len(written["farm/reading"]))
    for number in range(VERSIONS):
        for key, size in SIZES.items():
            value, event_ns = values.randbytes(size), time.time_ns() - (50_000_000 if number % 7 == 6 else 0)
            result = ok(http.put(key, value, Sluice_Object_Time=event_ns, **({"If_Match": "*"} if number else {}))).json
            written[key].append({**result, "value": value, "event_ns": event_ns})


def history(cluster, key, clock="platform"):
    response = ok(cluster.http().call("GET", f"/v1/history/{key}?data=true&clock={clock}", Accept="application/x-ndjson"))
    return [base64.b64decode(line["data"]) for line in map(json.loads, response.body.splitlines()) if line.get("data")]


def restart(cluster, stop):
    """Empties the caches, so that reads go to the disk."""
    cluster.nodes[1].kill(stop)
    for path in cluster.data(1).glob("store/*.values"):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    cluster.nodes[1].start()
    cluster.wait_level(LEVEL)


def assert_histories(cluster, written):
    for key, versions in written.items():
        assert history(cluster, key) == [each["value"] for each in versions]
        assert history(cluster, key, "object") == [each["value"] for each in sorted(versions, key=lambda each: each["event_ns"])]


def set_pool(cluster, **policy):
    ok(cluster.http().call("PUT", "/v1/pools/farm", json.dumps({"shards": 1, "lateness": 3600 * 10**9, **policy}), Content_Type="application/json"))


def is_stored(cluster, values):
    """Removing a pool makes the node compact its database."""
    ok(cluster.http().call("PUT", "/v1/pools/junk", b'{"shards": 1}', Content_Type="application/json"))
    cluster.cli("pool", "rm", "junk", "--force")
    try:
        stored = b"".join(path.read_bytes() for path in (cluster.data(1) / "store").iterdir())
    except FileNotFoundError:
        return True
    return any(value[4:20] in stored for value in values)


def test_a_released_history_is_continued_retained_and_purged(release):
    written = {key: [] for key in SIZES}
    with Released(release.build) as cluster:
        cluster.wait_level(release.level)
        set_pool(cluster)
        write(cluster, written)
        cluster.nodes[1].command += ["--history-ms-min", "100"]
        upgrade(cluster)
        restart(cluster, signal.SIGTERM)
        wait_for(lambda: cluster.format_of(1) == NODE_FORMAT, 30, "the new format is not written")
        for stop in signal.SIGKILL, signal.SIGTERM:
            write(cluster, written)
            restart(cluster, stop)
        assert_histories(cluster, written)

        secrets = [each["value"] for each in written["farm/secret"]]
        assert is_stored(cluster, secrets[:VERSIONS]) and is_stored(cluster, secrets[VERSIONS:])
        set_pool(cluster, retention={"count": 25})
        wait_for(lambda: len(ok(cluster.http().call("GET", "/v1/history/farm/report")).json["versions"]) == 25, 60, "retention drops nothing")
        assert len(history(cluster, "farm/report")) == 25
        ok(cluster.http().call("POST", "/v1/purge/farm/secret"))
        wait_for(lambda: not is_stored(cluster, secrets), 90, "purged values stay on the disk", interval=0.5)
        restart(cluster, signal.SIGTERM)
        assert_histories(cluster, {key: [] if key == "farm/secret" else versions[-25:] for key, versions in written.items()})
        assert cluster.http().get("farm/report", f"?version={VERSIONS}").status == 410
        assert " error " not in cluster.log(1)
