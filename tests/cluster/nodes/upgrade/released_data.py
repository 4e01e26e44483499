"""A data set that uses each stored feature of the released commit, and a dump to compare stores by."""

import json
import random

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
POOLS = {"herd": {"shards": 3, "affinity": "herd/(cow[0-9]+)/.*"}, "cameras": {"shards": 1}}
# Larger than a log segment of these clusters, and stored in chunks.
LARGE = random.Random(1).randbytes(3 << 20)
KEYS = ["notes", "empty", "gone", "again", "document", "keyed", "cameras/gate", "cameras/large", *(f"herd/cow{i}/weight" for i in range(6))]


def ok(answer):
    assert answer.status in (200, 201), f"{answer.status}: {answer.body[:300]}"
    return answer


def populate(cluster):
    http = cluster.http()
    for prefix, policy in POOLS.items():
        ok(http.call("PUT", f"/v1/pools/{prefix}", json.dumps(policy), Content_Type="application/json"))
    for version in range(3):
        ok(http.put("notes", f"note {version}".encode(), Content_Type="text/plain; charset=utf-8", traceparent=TRACEPARENT))
        for cow in range(6):
            ok(http.put(f"herd/cow{cow}/weight", str(600 + cow + version).encode()))
    for day in (3, 1, 2):
        ok(http.put("cameras/gate", f"day {day}".encode(), Sluice_Object_Time=f"2020-01-0{day}T00:00:00Z"))
    ok(http.put("cameras/large", LARGE, Content_Type="image/x-raw"))
    ok(http.put("empty", b""))
    for key in ("gone", "again"):
        ok(http.put(key, b"first"))
        ok(http.call("DELETE", f"/v1/objects/{key}"))
    ok(http.put("again", b"second"))
    ok(http.put("document", b'{"ill":true,"name":"Berta"}', Content_Type="application/json"))
    ok(http.call("PATCH", "/v1/objects/document", b'{"ill":false}', Content_Type="application/merge-patch+json"))
    ok(http.put("keyed", b"once", Idempotency_Key="released"))


def dump(cluster):
    """Every version of the data set, with the value found by version number and by timestamp."""
    http, found = cluster.http(), {}
    for key in KEYS:
        for entry in ok(http.call("GET", f"/v1/history/{key}?limit=1000")).json["versions"]:
            reads = [http.get(key, f"?version={entry['version']}"), http.get(key, f"?at={entry['time_ns']}")]
            values = None if entry["deleted"] else [ok(read).body for read in reads]
            found[key, entry["version"]] = {
                **{name: entry.get(name) for name in ("time_ns", "object_time_ns", "content_type", "size", "deleted", "traceparent")}, "values": values}
    assert found["cameras/large", 1]["values"] == [LARGE, LARGE]
    assert found["notes", 3]["traceparent"] == TRACEPARENT
    found["by event time"] = ok(http.get("cameras/gate", "?at=2020-01-02T12:00:00Z&clock=object")).body
    found["listing"] = [each["key"] for each in ok(http.call("GET", "/v1/objects?limit=1000")).json["objects"] if each["key"] in KEYS]
    found["pools"] = {prefix: {name: ok(http.call("GET", f"/v1/pools/{prefix}")).json[name] for name in policy} for prefix, policy in POOLS.items()}
    return found


def wait_value(cluster, key, value):
    http = cluster.http()
    cluster.wait_for(lambda: http.get(key).body == value, 30, f"{key} does not become {value!r}", show=lambda: http.get(key).body)


def assert_greets(cluster, name):
    """Asserts that one of the hello lambdas handles a new object."""
    ok(cluster.http().put(f"hello/{name}", name.encode()))
    wait_value(cluster, f"greetings/{name}", f"Hello, {name}!\n".encode())
