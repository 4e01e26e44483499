"""Labels over REST, and with the CLI and the Python client."""

import itertools
import json
import os
import random
import urllib.parse

import pytest
from labels_kit import APPEND, FULL, TRACE, client_of, documents, header, ok, pages, refused, sluice


def test_every_read_returns_the_labels(store, http, prefix):
    key, labels = f"{prefix}/cow", {"cow": "2716", "name": ' Zoë, "the 2nd"; 100%+ ', "none": ""}
    written = ok(http.put(key, b"moo", Sluice_Labels=header(labels), Content_Type="text/plain", Content_Encoding="br", traceparent=TRACE)).json
    assert written["labels"] == labels
    for method, headers in ("GET", {}), ("HEAD", {}), ("GET", {"Range": "bytes=0-1"}):
        answer = ok(http.call(method, f"/v1/objects/{key}", **headers))
        assert answer.headers["Sluice-Labels"] == "cow=2716, name=%20Zo%C3%AB%2C%20%22the%202nd%22%3B%20100%25%2B%20, none="
        assert (answer.headers["Content-Type"], answer.headers["Content-Encoding"]) == ("text/plain", "br")
    with client_of(store) as client, client.watch(key=key, start=int(written["time_ns"]) - 1) as watch:
        found = [client.get(key), client.head(key), *client.list(prefix), *client.history(key), *client.history(prefix=prefix),
                 client.snapshot([key])[key], client.snapshot(prefixes=[prefix])[key], next(watch)]
    assert [(each.labels, each.content_type) for each in found] == [(labels, "text/plain")] * 8
    assert json.loads(http.call("GET", f"/v1/history/{key}", Accept="application/x-ndjson").body)["labels"] == labels
    assert b"\r\nSluice-Labels: cow=2716, name=%20Zo" in http.call("GET", f"/v1/history/{key}", Accept="multipart/mixed").body
    assert http.get(key, "?since=1").headers["Sluice-Labels"].startswith("cow=2716")


def test_a_patch_keeps_or_replaces_labels_and_a_put_or_delete_drops_them(store, prefix):
    with client_of(store) as client:
        client.put(prefix, {"a": 1}, labels=FULL)
        client.patch(prefix, {"b": 2})
        client.patch(prefix, b"", "append", labels={"reviewed": "yes"})
        assert client.patch(prefix, b" ", "append").labels == {"reviewed": "yes"}
        client.put(prefix, {"c": 3})
        client.patch(prefix, {"d": 4}, labels={"cow": 7})
        client.delete(prefix)
        versions = list(client.history(prefix))
    assert [each.labels for each in versions] == [FULL, FULL, {"reviewed": "yes"}, {"reviewed": "yes"}, {}, {"cow": "7"}, {}]
    assert {each.content_type for each in versions[:-1]} == {"application/json"} and versions[3].decode() == {"a": 1, "b": 2}


def test_each_operation_of_a_batch_has_its_own_labels(store, http, prefix):
    with client_of(store) as client:
        client.put_pool(prefix, shards=1)
        client.put(f"{prefix}/log", "a", labels={"old": "1"})
        results = client.batch([sluice.Put(f"{prefix}/a", "x", labels={"cow": "a,b"}), sluice.Put(f"{prefix}/b", "x"),
                                sluice.Patch(f"{prefix}/log", "b", "append", labels={"new": "2"})])
        assert [each.labels for each in results] == [each.labels for each in client.list(prefix)] == [{"cow": "a,b"}, {}, {"new": "2"}]
    for operation, text in (({"op": "put", "data": "", "labels": {"cow": 7}}, "operations[0]: labels: a label's value must be a string"),
                            ({"op": "put", "data": "", "labels": ["cow=7"]}, "an object"),
                            ({"op": "put", "data": "", "labels": {"a": "1\nb=2"}}, "control characters"),
                            ({"op": "delete", "labels": {"cow": "7"}}, "a delete carries no labels")):
        refused(http.call("POST", "/v1/batch", json.dumps({"operations": [{"key": f"{prefix}/a", **operation}]})), 400, text)
    refused(http.call("POST", "/v1/batch", json.dumps({"operations": [{"op": "delete", "key": f"{prefix}/a"}]}), Sluice_Labels="a=1"), 400, "Sluice-Labels")


def test_the_header_is_read_as_people_type_it(http, prefix):
    assert ok(http.put(prefix, b"", Sluice_Labels=" b = Zoë 2 ,, a=x=1+2,".encode())).json["labels"] == {"a": "x=1+2", "b": "Zoë 2"}
    assert "labels" not in ok(http.put(prefix, b"", Sluice_Labels="")).json
    assert ok(http.put(prefix, b"", Sluice_Labels="a=1", sluice_labels="b=2")).json["labels"] == {"a": "1", "b": "2"}


def test_bad_labels_are_refused_and_nothing_is_written(http, prefix):
    for text, why in (("cow", "name=value"), ("a=1,b", "%2C"), ("a=100%", "%25"), ("a b=1", "name"), ("a=1,a=2", "twice"),
                      ("a=%0D%0ASet-Cookie: x", "control"), ("a=%1B[2J", "control"), ("a=%E2%80%AE", "control"), ("a=%EB", "UTF-8"),
                      (header(FULL) + "x", "1,024 bytes"), (",".join(f"n{i}=" for i in range(33)), "32 labels")):
        refused(http.put(prefix, b"x", Sluice_Labels=text), 400, why)
    assert http.get(prefix).status == 404
    ok(http.put(prefix, b"x", Sluice_Labels=header(FULL), Content_Type="a/" + "b" * 253))
    refused(http.call("DELETE", f"/v1/objects/{prefix}", Sluice_Labels="a=1"), 400, "a delete carries no labels")
    assert urllib.parse.unquote(ok(http.get(prefix)).headers["Sluice-Labels"]) == f"cow=2716, note={FULL['note']}"
    for path in "/v1/objects?prefix=", "/v1/history?prefix=", f"/v1/history/{prefix}?order=asc", "/v1/watch?prefix=":
        for query, why in ("label=", "name=value"), ("label=a%0Ab", "name=value"), ("&".join(["label=a"] * 33), "32 requirements"):
            refused(http.call("GET", f"{path}&{query}"), 400, why)
    refused(http.call("GET", f"/v1/history/{prefix}?label=a&versions=1", Accept="application/x-ndjson"), 400, "label")


def test_labels_are_part_of_the_idempotency_fingerprint(http, prefix):
    ok(http.put(prefix, b"x", Sluice_Labels="a=1,b=2", Idempotency_Key="k"))
    again = ok(http.put(prefix, b"x", Sluice_Labels="b=2, a=%31", Idempotency_Key="k"))
    assert (again.headers["Idempotency-Replayed"], again.json["labels"]) == ("true", {"a": "1", "b": "2"})
    assert http.put(prefix, b"x", Sluice_Labels="a=1,b=3", Idempotency_Key="k").status == 422
    assert http.put(prefix, b"x", Idempotency_Key="k").status == 422


FILTERS = {"cow=1": lambda labels: labels.get("cow") == "1", "cow!=1": lambda labels: labels.get("cow") != "1",
           "seen": lambda labels: "seen" in labels, "!seen": lambda labels: "seen" not in labels, "cow=9": lambda _: False}


def test_filtered_pages_equal_the_unfiltered_ones_without_what_does_not_match(store, http, prefix):
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print("seed", seed)
    chance = random.Random(seed)
    keys = [f"{prefix}/{group}/{number}" for group in "abc" for number in range(6)]
    for key in [*keys, *chance.choices(keys, k=20), *[keys[0]] * 12]:
        labels = {name: chance.choice("12") for name in ("cow", "seen") if chance.random() < 0.6}
        ok(http.put(key, key.encode(), Sluice_Labels=header(labels)))
    for key in chance.sample(keys, 3):
        ok(http.call("DELETE", f"/v1/objects/{key}"))
    paths = [(f"/v1/objects?prefix={prefix}/", "objects"), (f"/v1/objects?prefix={prefix}/&clock=object", "objects"),
             (f"/v1/history?prefix={prefix}/", "versions"), (f"/v1/history/{keys[0]}?order=asc", "versions"),
             (f"/v1/history/{keys[0]}?order=desc&clock=object", "versions")]
    for path, member in paths:
        everything = [*itertools.chain(*pages(http, path, member))]
        for wanted in [[each] for each in FILTERS] + [["cow=1", "!seen"]]:
            query = "".join(f"&label={each}" for each in wanted)
            expected = [each for each in everything if all(FILTERS[one](each.get("labels", {})) for one in wanted)]
            assert [*itertools.chain(*pages(http, f"{path}{query}&limit={chance.randint(2, 5)}", member))] == expected, (path, wanted)
    for path in f"/v1/history?prefix={prefix}/&data=true", f"/v1/history/{keys[0]}?data=true":
        whole, part = ([json.loads(line) | {"cursor": ""} for line in ok(http.call("GET", path + query, Accept="application/x-ndjson")).body.splitlines()]
                       for query in ("", "&label=seen"))
        assert part == [each for each in whole if "seen" in each.get("labels", {})]
    with client_of(store) as client:
        groups = {each.key.rpartition("/")[0] + "/" for each in client.list(f"{prefix}/", labels={"cow": 1, "seen": 2})}
        assert client.list(f"{prefix}/", delimiter="/", labels=["cow=1", "seen=2"]).prefixes == sorted(groups)


@pytest.mark.deep
def test_a_long_search_ends_its_pages_early_and_misses_nothing(store, http, prefix):
    ok(http.call("PUT", f"/v1/pools/{prefix}", json.dumps({"shards": 1})))
    for start in range(0, 150_000, 1000):
        operations = [{"op": "put", "key": f"{prefix}/{n:06}", "data": "", "labels": {"rest": str(n % 70_000)}} for n in range(start, start + 1000)]
        ok(http.call("POST", "/v1/batch", json.dumps({"operations": operations}), Sluice_Timeout="30s"))
    found, cursor, empty, timeout_ms = [], "", 0, 4
    while cursor is not None:
        answer = http.call("GET", f"/v1/objects?prefix={prefix}/&label=rest=1" + (f"&cursor={cursor}" if cursor else ""), Sluice_Timeout=f"{timeout_ms}ms")
        if answer.status in (429, 503, 504):
            timeout_ms += 1
            continue
        found += [each["key"] for each in ok(answer).json["objects"]]
        cursor = answer.json.get("cursor")
        empty += not answer.json["objects"]
    print("empty pages:", empty)
    assert found == [f"{prefix}/{n:06}" for n in (1, 70_001, 140_001)]


def test_watches_with_different_filters_get_their_own_puts_and_every_delete(store, prefix):
    with client_of(store) as client, client.watch(prefix, labels={"cow": 1}) as one, client.watch(prefix, labels={"cow": 2}) as two:
        for cow in 1, 2, 3, 1:
            client.put(prefix, "x", labels={"cow": cow})
        client.patch(prefix, "y", "append")
        client.delete(prefix)
        assert [each.version for each in itertools.islice(one, 4)] == [1, 4, 5, 6]
        assert [each.version for each in itertools.islice(two, 2)] == [2, 6]


def test_events_of_a_trigger_pool_carry_labels(store, prefix):
    with client_of(store) as client:
        client.put_pool(prefix, kind="trigger", shards=1)
        with client.watch(f"{prefix}/", labels="cow") as watch:
            client.trigger(f"{prefix}/a", "plain")
            client.trigger(f"{prefix}/a", "labeled", labels=FULL)
            event = next(watch)
    assert (event.value, event.labels) == (b"labeled", FULL)


def test_the_cli_writes_filters_shows_and_replays_labels(store, prefix):
    [first] = documents(store, "put", f"{prefix}/a", "--label", "name=Zoë, 100%", "--label", "cow=2716", input=b"x")
    store.cli("put", f"{prefix}/b", input=b"x")
    store.cli("patch", f"{prefix}/b", "--append", "--label", "cow=a&b+c")
    assert documents(store, "get", f"{prefix}/a")[0]["labels"] == first["labels"] == {"cow": "2716", "name": "Zoë, 100%"}
    assert store.cli("ls", prefix, "--label", "cow=a&b+c").stdout == f"{prefix}/b\n"
    assert store.cli("ls", prefix, "--label", "cow", "--label", "name=Zoë, 100%", "--show-labels").stdout == f"{prefix}/a  cow=2716, name=Zoë, 100%\n"
    assert [line.split()[-1] for line in store.cli("history", f"{prefix}/b", "--label", "cow", "--show-labels").stdout.splitlines()] == ["LABELS", "cow=a&b+c"]
    assert store.cli("watch", f"{prefix}/b", "--from", first["time_ns"], "--label", "cow", "-n", 1).stdout.endswith("  labels cow=a&b+c\n")
    assert "control characters" in store.cli("put", prefix, "--label", "a=\x1b[2J", status=2).stderr
    store.cli("replay", f"{prefix}/", "--from", first["time_ns"], "--speed", "max", "--prefix-to", f"copy{prefix}/")
    assert [each["labels"] for each in documents(store, "ls", f"copy{prefix}/")] == [first["labels"], {"cow": "a&b+c"}]


def test_the_python_client_refuses_labels_that_a_header_would_garble(store, prefix):
    with client_of(store) as client:
        for labels, error in ({"a": None}, TypeError), ({"a": True}, TypeError), (["a=1"], TypeError), ({"a=1,b": "2"}, ValueError), ({"a": "1\n"}, sluice.Invalid):
            with pytest.raises(error):
                client.put(prefix, "x", labels=labels)
        assert client.list(prefix) == []


def test_a_difference_carries_the_labels_of_the_new_version(http, prefix):
    ok(http.put(prefix, random.Random(1).randbytes(20_000), Sluice_Labels="step=1"))
    ok(http.call("PATCH", f"/v1/objects/{prefix}", b"more", Content_Type=APPEND, Sluice_Labels="step=2"))
    answer = ok(http.get(prefix, "?since=1"))
    assert (answer.headers["Sluice-Since"], answer.headers["Sluice-Labels"]) == ("1", "step=2")


def test_the_longest_labels_fit_beside_the_longest_key_and_headers(http, prefix):
    key = urllib.parse.quote(f"{prefix}/" + "ë" * 500)
    ok(http.put(key, b"x", Sluice_Labels=header(FULL), Content_Type="a/" + "b" * 253))
    assert "Sluice-Labels" in ok(http.get(key, "?version=1", X_Padding="c" * 3000)).headers
    assert "Sluice-Labels" in ok(http.get(key, X_Padding="c" * 6000)).headers


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_the_largest_batch_can_have_the_longest_labels(store, prefix, kind):
    keys = [f"{prefix}/{number:01000}" for number in range(1024)]
    with client_of(store) as client:
        client.put_pool(prefix, shards=1, kind=kind)
        assert all(each.labels == FULL for each in client.batch(sluice.Put(key, "x", labels=FULL) for key in keys))
        assert all(each.labels == FULL for each in client.batch(sluice.Patch(key, "y", "append") for key in keys))
        assert [(each.key, each.labels) for each in client.list(prefix, labels={"cow": 2716})] == [(key, FULL) for key in keys]
