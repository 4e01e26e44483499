"""What counts as a number, pages and their cut, and failures."""

import json
import random

import pytest
import sluice
from corruption import corrupt_value
from harness import Cluster

T0 = 1_700_002_800 * 10**9  # a full hour
SECOND = 10**9
JSON = "application/json"


def aggregate(client, key, **query):
    return client.request("GET", f"/v1/aggregates/{key}".rstrip("/"), query={"step": "1s", "clock": "object", **query})


@pytest.mark.parametrize(("member", "cases"), [
    (None, [("21.5\r\n", 21.5), ("\ufeff +7", 7), ("-.5e1", -5), ("0.30000000000000004", 0.1 + 0.2), ("1e23", 1e23), ("5e-324", 5e-324), (str(2**70), 2.0**70),
            *((text, None) for text in ["", "21,5", "21 C", "1 2", "0x10", "1e", "-", "1e999", "NaN", "true", "null", '"7"', "[7]", "7" + " " * 65536])]),
    ("t", [('{"a":{"t":1},"s":"\\"t\\":2","t":3}', 3), ('{"t":1,"t":2}', 2), ('{"n":NaN, "t" : 4}\n', 4), ('{"t":21', None), ('{"t":1}}', None), ("5", None),
           ('{"t":1,"deep":' + "[" * 5000, None)]),
    ("m/s °€🐄", [(json.dumps({"m/s °€🐄": 1}), 1), ('{"m\\/s °€🐄":2}', 2), ('{"m":{"s °€🐄":3}}', None)]),
    ("/a~1b/1/~0", [('{"a/b":[{"~":1},{"~":2}]}', 2), ('{"a/b":{"1":{"~":3}}}', 3), ('{"a/b":[0,{"~":4}],"a/b":5}', None)]),
])
def test_a_value_is_a_number_or_is_counted_as_skipped(client, pool, member, cases):
    for i, (text, _) in enumerate(cases):
        client.put(pool, text.encode(), JSON, event_time=T0 + i * SECOND)
    steps = aggregate(client, pool, member=member)["series"][0]["steps"]
    assert [(each["last"], each["skipped"]) for each in steps] == [(number, number is None) for _, number in cases]


def test_patches_and_default_types_count_but_images_do_not(cluster, client, pool):
    for value, kind in (b"1e16", "application/x-www-form-urlencoded"), (b"1", "application/octet-stream"), (b"4", "image/png"), (bytes(2 << 20), JSON), (b"-1e16", "text/csv"):
        client.put(pool, value, kind, labels={"a": "b"})
    client.put(pool, " " * 5000 + "2")
    cluster.cli("patch", pool, "--append", input="0")
    result = cluster.cli("aggregate", pool, "--step", "36500d")
    assert result.stdout.splitlines()[1].split() == ["1970-01-01T00:00:00Z", "5", "2", "-1e+16", "1e+16", "4.6", "23", "1e+16", "20"]
    assert "skipped 2 of 7 values" in result.stderr


def test_the_cli_prints_exact_json_also_for_a_time_beyond_2262(cluster, client, pool):
    client.put(pool, 0.1 + 0.2, event_time=T0)
    assert cluster.http().put(pool, b"1", Sluice_Object_Time=str(2**63)).status < 300
    command = ["aggregate", pool, "--step", "1h", "--clock", "event", "--json"]
    assert [(each["start"][:4], each["max"]) for each in map(json.loads, cluster.cli(*command).stdout.splitlines())] == [("2023", 0.1 + 0.2), ("2262", 1)]
    assert f"version 2 of {pool} has an event time after" in cluster.http().call("GET", f"/v1/columns/{pool}?clock=object").json["detail"]


def test_all_pages_of_a_prefix_have_one_cut(client, pool):
    keys = [f"{pool}/many/{i:03}" for i in range(600)] + [f"{pool}/z{i}" for i in range(5)]
    client.put_pool(f"{pool}/many", shards=1, kind="volatile", retention={"count": 10})
    client.batch([sluice.Put(key, 1, event_time=T0) for key in keys[:600]])
    for key in keys[600:]:
        client.put(key, 1, event_time=T0)
    client.delete(keys[-2])
    pages = [aggregate(client, "", prefix=f"{pool}/")]
    for key in keys[-1], f"{pool}/zz":
        client.put(key, 5, event_time=T0)
    while "cursor" in pages[-1]:
        pages.append(aggregate(client, "", prefix=f"{pool}/", cursor=pages[-1]["cursor"]))
    assert [(series["key"], step["sum"]) for page in pages for series in page["series"] for step in series["steps"]] == [(key, 1) for key in keys]
    for other in {"prefix": f"{pool}/z"}, {"step": "2s"}, {"member": "t"}, {"clock": "platform"}:
        with pytest.raises(sluice.Invalid, match="another request"):
            aggregate(client, "", **{"prefix": f"{pool}/", "cursor": pages[0]["cursor"], **other})
    client.request("DELETE", f"/v1/pools/{pool}/many", query={"force": True})
    with pytest.raises(sluice.Gone, match="was removed"):
        aggregate(client, "", prefix=f"{pool}/", cursor=pages[0]["cursor"])
    assert not any(each["key"].startswith("_sluice") for each in aggregate(client, "")["series"])


def test_a_result_is_closed_once_the_lateness_has_passed(client, pool):
    client.put_pool(pool, shards=1, lateness=60 * SECOND)
    now = client.put(f"{pool}/a", 1).time_ns
    assert [aggregate(client, f"{pool}/a", to=to)["closed"] for to in (now - 61 * SECOND, now, None)] == [True, False, False]


@pytest.mark.parametrize(("query", "words"), [
    ({"step": None}, "step"), ({"step": 3600}, "with a unit"), ({"step": "0s"}, "above 0"), ({"step": "-1h"}, "a duration"), ({"step": "200000d"}, "292 years"),
    ({"member": "m" * 256}, "255 bytes"), ({"member": "/a" * 33}, "32 levels"), ({"member": "/~"}, "tilde"), ({"from": T0, "to": T0 - 1}, "after its end"),
    ({"to": 0}, "later than 1970"), ({"origin": "noon"}, "origin:"), ({"at": T0 // SECOND}, "at:"), ({"cursor": "x"}, "cursor"), ({"limit": 10001}, "10000"),
])
def test_a_bad_argument_is_named(client, query, words):
    with pytest.raises(sluice.Invalid, match=words):
        aggregate(client, "any", **query)


@pytest.mark.deep
def test_a_scan_continues_on_another_replica():
    with Cluster(nodes=3) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        for i in range(9):
            client.put("sensor", i, event_time=T0 + i * SECOND)
        first = aggregate(client, "sensor", step="3s", limit=1)
        cluster.nodes[cluster.leader_of("sensor")].kill()
        assert [each["sum"] for each in aggregate(client, "sensor", step="3s", cursor=first["cursor"])["series"][0]["steps"]] == [12, 21]


@pytest.mark.deep
def test_a_corrupt_reading_is_an_error_that_names_it():
    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        value = random.Random(1).randbytes(6000)
        for each in b"1", value, b"3":
            client.put("sensor", each, "text/plain")
        corrupt_value(cluster, value)
        with pytest.raises(sluice.Error, match="version 2 of sensor is corrupt"):
            aggregate(client, "sensor")
