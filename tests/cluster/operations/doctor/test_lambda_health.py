"""The health of lambdas in the status, `lambda ls`, the doctor and the metrics."""

import pytest
from delivery_kit import Feeder, pool, put, wait_idle, wait_status
from doctor_kit import until
from harness import Cluster
from lambda_upload import install_lambda, lambda_status

SOURCE = """
import time
from sluice_lambda import config, on_prefix

pause = config()["pause"]

@on_prefix(config()["prefix"])
def run(event, context):
    time.sleep(pause)
    if event.key.endswith("bad"):
        raise KeyError("threshold")
"""


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def install(cluster, name, pause, **options):
    install_lambda(cluster, name, SOURCE, config={"prefix": f"{name}/", "pause": pause}, load_timeout_ms=30000, **{"order": "latest", **options})


def health(cluster, name, **wanted):
    return wait_status(cluster, name, lambda now: wanted.items() <= now["health"].items())["health"]


def row(cluster, name, *options):
    heading, *rows = cluster.cli("lambda", "ls", *options).stdout.splitlines()
    columns = heading.split()
    return next(dict(zip(columns, line.split(None, len(columns) - 1), strict=True)) for line in rows if line.split()[0] == name)


def test_a_lambda_that_starts_to_fail_is_reported_until_it_is_replaced(store):
    install(store, "spotter", 0)
    for number in range(50):
        put(store, f"spotter/{number}")
    assert wait_idle(store, "spotter", 50)["health"]["status"] == "ok"
    assert list(row(store, "spotter")) == ["NAME", "VERSION", "STATE", "PLACEMENT", "ORDER", "EVENTS", "FAILURES", "PARKED", "QUEUED", "ERROR"]
    with Feeder(store, ["spotter/bad"], 0.05):
        assert health(store, "spotter", status="failing")["failed_share"] >= 0.1
        until(store, lambda report: report.says("lambdas", "warning", "runs: KeyError"))
        assert row(store, "spotter")["ERROR"].startswith("has failed in")
        assert b'sluice_lambda_health{lambda="spotter",status="failing"} 1' in store.http().call("GET", "/metrics").body
    wait_idle(store, "spotter", 50)
    install(store, "spotter", 0.001)
    assert lambda_status(store, "spotter")["health"]["status"] == "ok"


@pytest.mark.parametrize(("limit", "keys", "processes"), [("order", 1, 2), ("processes", 4, 1)])
def test_an_overloaded_lambda_names_its_limit(store, limit, keys, processes):
    install(store, limit, 0.3, processes=processes)
    with Feeder(store, [f"{limit}/{number}" for number in range(keys)], 0.03):
        until(store, lambda report: report.says("load", "ok", f"{limit}: ") and report.says("lambdas", "note", f"{limit} skips"))
        found = health(store, limit, status="limited", limit=limit, workers=processes)
        assert 0 < found["busy_workers"] <= 1 and 0.1 < found["skipped_share"] < 1
        assert 3e8 <= found["result_age_ns"] <= found["result_age_ns_max"]
        store.wait_for(lambda: {"LIMIT": limit, "ERROR": "-"}.items() <= row(store, limit, "--wide").items(), 30, "ls lacks the limit")
    health(store, limit, status="ok")


@pytest.mark.deep
def test_idle_nodes_beside_a_backlog_are_a_warning():
    with Cluster(nodes=3) as cluster:
        pool(cluster, "cams")
        install(cluster, "cams", 1, order="key", placement="leader", processes=1)
        for number in range(60):
            put(cluster, f"cams/{number}")
        until(cluster, lambda report: report.says("lambdas", "warning", " idle"))
        assert "--placement auto" in health(cluster, "cams", limit="placement", workers=3)["advice"]


@pytest.mark.long
def test_old_failures_are_forgotten(store):
    install(store, "once", 0)
    put(store, "once/bad")
    wait_status(store, "once", lambda now: now["parked"] == 1 and now["health"]["status"] == "failing")
    store.cli("lambda", "skip", "once")  # or each retry would fail anew
    store.wait_for(lambda: lambda_status(store, "once")["health"]["failed_share"] == 0, 60, "the failures stay")
    assert lambda_status(store, "once")["health"]["status"] == "ok"
