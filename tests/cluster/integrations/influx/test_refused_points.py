"""Whatever refuses some points of a batch, the others are stored, and the status is 400."""

import json
import time

import pytest
from harness import Cluster
from influx_kit import T0, Database
from token_tools import secured
from waiting import wait_for

MS = 10**6


def write_partly(db, lines, words, query="", **sender):
    """The numbers of refused and stored points."""
    answer = db.write(lines if not isinstance(lines, list) else "\n".join(lines), query, **sender)
    error = answer.json["error"] if answer.body else ""
    assert answer.status == 400 and error.startswith("partial write: line ") and words in error, answer.body
    refused, stored = error.split("Points refused: ")[1].split("; stored: ")
    return int(refused), int(stored)


def test_points_that_a_source_has_passed_count_and_their_refused_replacements_cost_no_others(db):
    db.cluster.cli("pool", "put", db.name, "--shards", "1", "--lateness", "10m", "--sources", "analyzer")
    db.cluster.cli("pool", "put", f"{db.name}/patient", "--lateness", "1h")
    passed = time.time_ns() - 60_000 * MS
    db.cluster.cli("input", "progress", "analyzer", "--until", f"{passed}ns")
    lines = [f"{name},s={s} v=1 {passed + (step * 10 + 1) * MS}" for step in range(-20, 2) for s in range(3) for name in ("m", "patient")]
    with secured(db.cluster) as server:
        writer = {"port": server.port, "Authorization": f"Token {server.root.create(f'write:{db.name}/').token}"}
        wait_for(lambda: db.write(f"probe w=1 {passed - time.time_ns() % MS - 1}", "&replace=true", **writer).status == 400)
        assert write_partly(db, lines, "admin role", "&replace=true", **writer) == (60, 72)
    assert db.count("v") == 72
    assert db.write("\n".join(lines)).status == 204
    assert db.count("v") == 132


@pytest.mark.parametrize("limit", ["bytes", "objects"])
def test_a_full_quota_costs_only_its_own_series(db, limit):
    db.cluster.cli("pool", "put", db.name, "--shards", "1")
    assert db.cluster.http().call("PUT", f"/v1/quotas/{db.name}/full", json.dumps({limit: 0})).status == 200
    wait_for(lambda: db.write(f"full,probe={time.time_ns()} w=1").status == 400)
    lines = [f"{name},s={s} v=1 {T0 + i}" for i in range(3) for s in range(200) for name in ("full", "free")]
    for _ in range(2):
        assert write_partly(db, lines, "quota") == (600, 600)
    assert db.count("v") == 600


def test_any_number_of_lines_make_one_point(db):
    assert db.write("\n".join([f"m v={i} {T0}" for i in range(1026)] + [f"m v=1 {T0 + 1}", f"n v=1 {T0}"])).status == 204
    assert db.readings() == [("m", T0, {"v": 1025}), ("m", T0 + 1, {"v": 1}), ("n", T0, {"v": 1})]


def test_old_points_without_room_cost_no_new_ones(db):
    db.cluster.cli("pool", "put", db.name, "--policy", '{"retention": {"count": 5}}')
    assert db.write(f"m v=1 {T0}").status == 204
    assert write_partly(db, [f"m old=1 {T0 - i * 10**15}" for i in range(1, 20)] + [f"m v=2 {T0 + 1}", f"n v=1 {T0}"], "evict") == (19, 2)
    assert db.count("v") == 3


def test_replace_refuses_only_the_point_without_a_timestamp(db):
    assert write_partly(db, ["m v=1", f"m v=2 {T0}"], "replace needs", "&replace=true") == (1, 1)
    assert db.readings() == [("m", T0, {"v": 2})]


@pytest.mark.deep
def test_a_full_volatile_pool_costs_only_its_own_series():
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", "4M")) as cluster:
        cluster.cli("pool", "put", "farm/live", "--policy", '{"kind": "volatile", "shards": 1}')
        db = Database(cluster, "farm")
        lines = [line for s in range(12) for line in (f'live,s={s} t="{"x" * 500_000}" {T0}', f"air,s={s} v=1 {T0}")]
        refused, stored = write_partly(db, lines, "volatile")
        assert refused + stored == 24 and db.count("v") == 12
