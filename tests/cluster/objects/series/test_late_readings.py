"""An aggregate by event time counts the late readings that the last release's level has hidden from it."""

import time

import pytest
import sluice
from grpc_stubs import Client, pb
from harness import Cluster
from mixed import held, upgrade
from waiting import wait_for

T0 = 1_700_002_800 * 10**9
SECOND = 10**9

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")


@pytest.fixture
def cluster():
    with held(Cluster(nodes=1)) as started:
        yield started


def strict_pool(client, pool):
    client.put_pool(pool, shards=1, lateness="1h")
    wait_for(lambda: client.put(f"{pool}/-", 0, event_time=1).late, what="the lateness does not apply")


def late_counts(client, pool, **query):
    page = client.request("GET", "/v1/aggregates", query={"prefix": f"{pool}/k", "step": "1d", "clock": "event", **query})
    assert "cursor" not in page
    return {each["key"].partition("/")[2]: each.get("late") for each in page["series"]}


def test_every_interface_counts_them_and_names_the_remedy(cluster, client, pool):
    strict_pool(client, pool)
    for key, second in ("k1", 1), ("k1", 2), ("k1", 30), ("k2", 3):
        client.put(f"{pool}/{key}", second, event_time=T0 + second * SECOND)
    for key in "k1", "k3":
        client.put(f"{pool}/{key}", 7, event_time=time.time_ns())
    upgrade(cluster)
    assert client.put(f"{pool}/k3", 7, event_time=T0).late
    assert late_counts(client, pool) == {"k1": 3, "k2": 1, "k3": None}
    assert late_counts(client, pool, **{"from": T0 + 2 * SECOND, "to": T0 + 29 * SECOND}) == {"k1": 1, "k2": 1}
    assert late_counts(client, pool, clock="commit") == {"k1": None, "k2": None, "k3": None}
    table = cluster.http().call("GET", f"/v1/aggregates/{pool}/k1?step=1d&clock=event", Accept="text/csv")
    assert "leaves out 3 late readings from before 0.8.0" in table.headers["Sluice-Warning"]
    request = pb.AggregateRequest(key=f"{pool}/k1", step="1d", clock="OBJECT")
    page, call = Client(f"127.0.0.1:{cluster.grpc_port}").store.Aggregate.with_call(request)
    assert page.series[0].late == 3 and "import them again" in dict(call.trailing_metadata())["sluice-warning"]
    said = cluster.cli("aggregate", "--prefix", f"{pool}/k", "--step", "1d", "--clock", "event").stderr
    assert "import them again" in said and f"{pool}/k2: left out 1 late reading" in said
    assert "has 1 late version," in cluster.cli("history", f"{pool}/k2").stderr
    with pytest.warns(sluice.InputWarning, match="leaves out 3 late readings"):
        assert client.tensor(f"{pool}/k1", clock="event").resample("1d").sum().numpy().tolist() == [7]


def test_a_reading_that_is_imported_again_is_no_longer_missing(cluster, client, pool):
    strict_pool(client, pool)
    for second in 1, 2:
        client.put(f"{pool}/k", b"5", "application/json", event_time=T0 + second * SECOND)
    line = f'{{"key": "{pool}/k", "object_time": "{T0 + SECOND}", "data": "NQ==", "content_type": "application/json"}}\n'
    assert cluster.http().call("POST", "/v1/bulk", line, Content_Type="application/x-ndjson").status == 200
    assert late_counts(client, pool) == {"k": 1}


def test_the_search_covers_a_backlog_and_the_newest_versions_of_a_long_history(client, pool):
    strict_pool(client, pool)
    client.put(f"{pool}/k", 1, event_time=T0)
    now = time.time_ns()
    assert client.put_many(sluice.Put(f"{pool}/k", 1, event_time=now + i) for i in range(12_000)).stored == 12_000
    client.put(f"{pool}/k", 1, event_time=T0 + 1)
    assert late_counts(client, pool, to=T0 + SECOND) == {"k": 2}
