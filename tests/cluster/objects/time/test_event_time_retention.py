"""Reads by event time after retention has removed versions, and what a writer hears of a late write."""

import datetime
import time

import pytest
import sluice
from harness import Cluster
from lambda_upload import install_lambda
from ledger import make_pool
from reads_kit import result
from waiting import wait_for

SECOND = 10**9
START = 1_700_000_000 * SECOND
NEAREST = f"""
from sluice_lambda import on_prefix
@on_prefix("ask/")
def ask(event, context):
    context.put("answer", context.nearest("one/quiet/a", {START + 4 * SECOND}, {60 * SECOND}).value)
"""


@pytest.fixture(scope="module")
def cluster():
    """Each value is its own event time, in seconds from the start."""
    readings = {"one/quiet/a": [1, 2, 3], "one/quiet/b": [1, 5, 2, 6], "one/quiet/c": [1, 7, 7], "two/mixed": [1, 5, 3, 8]}
    with Cluster(nodes=1, sluiced_options=["--history-ms-min", "1000"]) as cluster:
        make_pool(cluster, "one", shards=1, retention={"count": 1})
        make_pool(cluster, "two", shards=1, retention={"count": 2})
        http = cluster.http()
        for key, seconds in readings.items():
            for number, each in enumerate(seconds):  # with a condition, each becomes current and counts toward the limit
                condition = {"If_Match": "*"} if number else {}
                assert http.put(key, str(each).encode(), Sluice_Object_Time=str(START + each * SECOND), **condition).status < 300
        wait_for(lambda: all(http.call("GET", f"/v1/objects/{key}?version=2").status == 410 for key in readings))
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        yield cluster


def test_the_last_reading_of_a_quiet_sensor_stays_readable(cluster):
    client, now = sluice.Client(cluster.url), time.time_ns()
    assert client.get("one/quiet/a", event_time=now).value == b"3"
    assert [each.version for each in client.list("one/quiet/", event_time=now)] == [3, 4, 3]
    assert [each.value for each in client.snapshot(prefixes=["one/"], event_time=now).values()] == [b"3", b"6", b"7"]
    with pytest.raises(sluice.Gone):
        client.get("one/quiet/a", event_time=START + 2 * SECOND)
    install_lambda(cluster, "ask", NEAREST)
    client.put("ask/1", b"")
    assert result(cluster, "ask", "answer") == 3


def test_a_tensor_fails_only_where_a_removed_version_could_be_the_result(cluster):
    client = sluice.Client(cluster.url)
    assert client.tensor("one/quiet/c", clock="event", decode=json_number)[START + 7 * SECOND] == 7
    mixed = client.tensor("two/mixed", clock="event", decode=json_number)
    assert mixed[START + 9 * SECOND] == 8
    with pytest.raises(sluice.Gone):
        mixed[START + 6 * SECOND]
    with pytest.raises(sluice.Gone):
        len(mixed[START + 6 * SECOND:START + 9 * SECOND:datetime.timedelta(seconds=1)])


def test_a_sample_never_shows_an_older_version_in_place_of_a_removed_one(cluster):
    def sample(second):
        query = f"clock=object&from={START + second * SECOND}&to={START + 20 * SECOND}&step={60 * SECOND}"
        return cluster.http().call("GET", "/v1/history/two/mixed?" + query, Accept="application/x-ndjson")

    assert sample(6).status == 410
    assert sample(9).json["version"] == 4


def json_number(found):
    return int(found.value)


def test_a_late_write_is_reported_to_its_writer(cluster):
    make_pool(cluster, "strict", shards=1, lateness=str(600 * SECOND))
    client = sluice.Client(cluster.url)
    assert not client.put("strict/a", 1, event_time=time.time_ns()).late
    with pytest.warns(sluice.InputWarning, match="the write is late"):
        assert client.put("strict/a", 2, event_time=START).late
    with pytest.warns(sluice.InputWarning, match="1 of 2 writes came late"):
        written = client.batch([sluice.Put("strict/b", 1), sluice.Put("strict/c", 1, event_time=START)])
    assert [each.late for each in written] == [False, True]
    assert [each.decode() for each in client.history("strict/a", clock="event")] == [2, 1]
    assert "the write is late" in cluster.cli("put", "strict/a", "--event-time", START, input="3").stderr
    assert cluster.cli("put", "strict/a", "--event-time", time.time_ns(), input="4").stderr == ""
