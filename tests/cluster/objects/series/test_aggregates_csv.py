"""Aggregates as one CSV table."""

import csv
import http.client
import io
import urllib.parse

import pandas
import pytest
from gateway_tools import connect, metric
from harness import Cluster

T0 = 1_700_002_800 * 10**9  # a full hour
SECOND = 10**9


def target(key="", **query):
    return f"/v1/aggregates/{key}".rstrip("/") + "?" + urllib.parse.urlencode({"step": "1s", "clock": "event", **query}, quote_via=urllib.parse.quote)


def table(cluster, key="", accept="text/csv", **query):
    return cluster.http().call("GET", target(key, **query), Accept=accept)


def rows(answer):
    assert answer.status == 200, answer.body
    return list(csv.DictReader(io.StringIO(answer.body.decode(), newline="")))


def test_a_table_has_a_row_for_each_key_and_step(cluster, client, pool):
    client.put_many([(f"{pool}/a", 2, T0), (f"{pool}/a", -0.5, T0 + 1), (f"{pool}/a", "off", T0 + 3600 * SECOND), (f"{pool}/b", 1e300, T0)])
    answer = table(cluster, prefix=f"{pool}/", step="1h")
    assert answer.headers["Content-Type"] == "text/csv; charset=utf-8" and answer.headers["Sluice-Time"]
    assert answer.body.decode().split("\r\n") == [
        "key,start,count,skipped,min,max,sum,mean,first,last",
        f"{pool}/a,2023-11-14T23:00:00Z,2,0,-0.5,2,1.5,0.75,2,-0.5",
        f"{pool}/a,2023-11-15T00:00:00Z,0,1,,,0,,,",
        f"{pool}/b,2023-11-14T23:00:00Z,1,0,1e+300,1e+300,1e+300,1e+300,1e+300,1e+300", ""]
    row, = rows(table(cluster, f"{pool}/a", step="1d", time_zone="Europe/Berlin", increase="true", gaps="true"))
    assert list(row.items())[-6:] == [("increase", "-2.5"), ("resets", "0"), ("glitches", "1"), ("unconfirmed", "false"),
                                      ("local_start", "2023-11-15T00:00:00+01:00"), ("incomplete", "false")]
    assert rows(table(cluster, f"{pool}/b", step="500ms"))[0]["start"] == "2023-11-14T23:00:00.000000000Z"
    assert table(cluster, prefix=f"{pool}/none").body == b"key,start,count,skipped,min,max,sum,mean,first,last\r\n"


def test_a_table_has_all_pages(cluster, client, pool):
    client.put_many((f"{pool}/{key}", i, T0 + i * SECOND) for key in "abc" for i in range(4000))
    frame = pandas.read_csv(io.BytesIO(table(cluster, prefix=f"{pool}/").body), parse_dates=["start"])
    assert list(zip(frame["key"], frame["start"].astype("int64"), frame["last"], strict=True)) == [(f"{pool}/{key}", T0 + i * SECOND, i) for key in "abc" for i in range(4000)]
    assert table(cluster, f"{pool}/a", step="1m", limit=1).body == table(cluster, f"{pool}/a", step="1m").body


def test_keys_stay_text_in_a_spreadsheet():
    guarded = ["=1+1", "+cmd|' /C calc'!A0", "-2+3", "@SUM(A1)", " =1", "'=1", "007", "1/2", "2024-03-01", "1e5", "TRUE", "NaN", '=HYPERLINK("a","b")']
    plain = ["barn/°C", 'a,"b"', "a;=1", "1st floor", 'x' + '"' * 1023]
    with Cluster(nodes=1) as cluster:
        for key in guarded + plain:
            assert cluster.http().put(urllib.parse.quote(key), b"1").status == 201
        answer = table(cluster, step="36500d", clock="commit")
    assert {row["key"] for row in rows(answer)} == {*(f"'{key}" for key in guarded), *plain, "_ready"}
    assert b'\n"a;=1",' in answer.body


@pytest.mark.parametrize(("bound", "clock"), [("from", "commit"), ("to", "commit"), ("origin", "commit"), ("at", "commit"), ("at", "event")])
def test_bare_milliseconds_are_refused_with_the_remedy(cluster, client, pool, clock, bound):
    client.put(pool, 1)
    answer = table(cluster, pool, clock=clock, **{bound: "1700002800000"})
    assert answer.status == 400 and answer.json["detail"].startswith(bound) and '"1700002800000ms"' in answer.json["detail"]


def test_milliseconds_work_with_their_unit_or_the_pools(cluster, client, pool):
    client.put(pool, 1, event_time=T0)
    assert len(rows(table(cluster, pool, **{"from": "1700002800000ms", "to": "1700002800001ms"}))) == 1
    for unit, status in ("ms", 200), ("s", 400), ("", 400):
        cluster.cli("pool", "put", pool + unit, "--event-time-unit", unit)
        client.put(f"{pool}{unit}/a", 1, event_time=T0)
        answer = table(cluster, f"{pool}{unit}/a", **{"from": "1700002800000", "to": "1700002800001"})
        assert answer.status == status and (status == 400 or len(rows(answer)) == 1), answer.body


@pytest.mark.parametrize(("accept", "kind"), [
    ("*/*", "application/json"), ("text/csv;q=0", "application/json"), ("application/json, text/csv", "application/json"), ("text/csv;q=0.5, application/json", "application/json"),
    ("TEXT/CSV; charset=utf-8, */*", "text/csv"), ("application/json;q=0.5, text/csv", "text/csv"), ("application/json;q=0.1, text/csv;q=0.25", "text/csv"),
])
def test_json_stays_the_default(cluster, accept, kind):
    assert table(cluster, prefix="none/", accept=accept).headers.get_content_type() == kind


def test_a_loss_is_an_error_or_is_marked(cluster, client, pool):
    cluster.cli("pool", "put", pool, "--policy", '{"retention": {"count": 1}}')
    client.put(f"{pool}/a", 1, event_time=T0)
    client.put(f"{pool}/a", 2, event_time=T0 + SECOND)
    for i in range(3):
        client.put(f"{pool}/b", i, event_time=T0 - (10 - i) * SECOND)
    start = {"from": T0 - 9 * SECOND}
    Cluster.wait_for(lambda: all(table(cluster, f"{pool}/{key}", **start).status == 410 for key in "ab"), 60, "retention removes nothing")
    client.put(f"{pool}/0", 1, event_time=T0)
    with pytest.raises(http.client.IncompleteRead):
        table(cluster, prefix=f"{pool}/", limit=1, **start)
    marked = rows(table(cluster, prefix=f"{pool}/", gaps="true", to=T0, **start))
    assert [(row["key"][-1], row["last"], row["incomplete"]) for row in marked] == [("0", "1", "false"), ("a", "", "true"), ("b", "2", "true")]
    assert table(cluster, f"{pool}/none").status == 404


def test_a_client_may_leave_at_any_time(cluster, client, pool):
    client.put_many((pool, i, T0 + i * SECOND) for i in range(3000))
    for wanted in 0, 1, 500, 5000:
        with connect(cluster.http_port) as connection, connection.makefile("rb") as reader:
            connection.sendall(f"GET {target(pool, limit=1)} HTTP/1.1\r\nHost: localhost\r\nAccept: text/csv\r\n\r\n".encode())
            assert len(reader.read(wanted)) == wanted
    Cluster.wait_for(lambda: metric(cluster.http(), "sluice_http_in_flight") == 1, 20, "the tables are still being sent")
