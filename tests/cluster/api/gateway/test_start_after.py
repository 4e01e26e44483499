"""The list parameter start_after, against a model and through each client."""

import os
import random
import urllib.parse

import pytest

import sluice

SEED = int(os.environ.get("SLUICE_SEED", "1"))
# "-" sorts just before the slash, "0" just after it, and the last one has the highest first byte in UTF-8.
LETTERS = "ab-0é\U0010fffd"
EVENT_TIME = 1_700_000_000 * 10**9


def expected(keys, prefix, delimiter, start):
    """Python compares code points, which is the order of their UTF-8 bytes."""
    entries = set()
    for key in keys:
        if key.startswith(prefix):
            end = key.find(delimiter, len(prefix)) if delimiter else -1
            entries.add(key if end < 0 else key[:end + 1])
    return sorted(entry for entry in entries if entry > start)


def request(http, **query):
    return http.call("GET", "/v1/objects?" + urllib.parse.urlencode({name: value for name, value in query.items() if value is not None},
                                                                    quote_via=urllib.parse.quote))


def page(http, **query):
    answer = request(http, **query)
    assert answer.status == 200, (query, answer.body)
    assert answer.json["watch_cursor"]
    return sorted([each["key"] for each in answer.json["objects"]] + answer.json["prefixes"]), answer.json.get("cursor")


def client_of(cluster):
    return sluice.Client(f"127.0.0.1:{cluster.http_port}", timeout=30)


def fill(cluster, rng, root):
    """Returns the keys that each combination of `at` and `clock` shows."""
    def segment():
        return "".join(rng.choices(LETTERS, k=rng.randint(1, 2)))

    keys = sorted({root + "/".join(segment() for _ in range(rng.randint(1, 3))) for _ in range(150)})
    early = set(rng.sample(keys, len(keys) // 2))
    gone = set(rng.sample(sorted(early), 20))
    with client_of(cluster) as client:
        for key in keys:
            at = client.put(key, b"x", event_time=EVENT_TIME + (key not in early)).time_ns
        for key in gone:
            client.delete(key)
    return [({}, set(keys) - gone), ({"at": at}, set(keys)), ({"at": EVENT_TIME, "clock": "object"}, early)]


def test_listings_agree_with_a_model(shared_store):
    print("SEED", SEED)
    rng, http, root = random.Random(SEED), shared_store.http(), "model/"
    views = fill(shared_store, rng, root)
    for key in "model", "model-", "model0":
        assert http.put(key, b"outside of the prefix").status == 201
    names = sorted(views[1][1])
    for _ in range(400):
        instant, keys = rng.choice(views)
        near = rng.choice(names)
        prefix, delimiter = near[:len(root) + rng.choice((0, 0, 1, 2, 3))], rng.choice((None, "/", "/", "a"))
        base = rng.choice((near, rng.choice(names)))
        start = base[:rng.randint(len(root) - 2, len(base))] + rng.choice(("", "", "/", *LETTERS))
        query = {"prefix": prefix, "delimiter": delimiter, "limit": rng.choice((1, 7, 1000)), **instant}
        rest = expected(keys, prefix, delimiter, start)
        first, cursor = page(http, start_after=start, **query)
        assert first == rest[:query["limit"]], (start, query)
        assert (cursor is not None) == (len(rest) > len(first)), (start, query)
        if cursor is not None:
            second = rest[len(first):][:query["limit"]]
            assert page(http, start_after=first[-1], **query)[0] == second, (start, query)
            assert page(http, start_after=rng.choice(("a", start, "z")), cursor=cursor, **query)[0] == second, (start, query)


def test_the_longest_keys_groups_and_prefixes_can_be_passed(shared_store):
    http, stem = shared_store.http(), "long/" + "k" * 1018
    for key in stem + ":", stem + "a", "long/z":
        assert http.put(key, b"x").status == 201
    assert page(http, prefix="long/", delimiter=":", start_after=stem + ":")[0] == [stem + "a", "long/z"]
    assert page(http, prefix=stem + "a", start_after=stem)[0] == [stem + "a"]
    assert page(http, prefix=stem + "a", start_after="m")[0] == []


@pytest.mark.parametrize(("start", "detail"), [("x" * 1025, "at most 1,024 bytes"), (b"a\xff", "UTF-8")], ids=["long", "binary"])
def test_a_text_that_no_key_could_begin_with_is_refused(shared_store, start, detail):
    answer = request(shared_store.http(), start_after=start)
    assert answer.status == 400
    assert "start_after" in answer.json["detail"]
    assert detail in answer.json["detail"]


def test_the_python_client_and_the_cli_start_after_a_key_or_group(shared_store):
    with client_of(shared_store) as client:
        for name in "a", "b/1", "b/2", "c/1", "d":
            client.put(f"clients/{name}", b"x")
        assert [each.key for each in client.list("clients/", start_after="clients/b/1", limit=2)] == ["clients/b/2", "clients/c/1"]
        assert client.list("clients/", delimiter="/", start_after="clients/b/").prefixes == ["clients/c/"]
        assert len(client.list("clients/", start_after="")) == 5
    done = shared_store.cli("ls", "/clients/", "--delimiter", "/", "--start-after", "/clients/b/", timeout=30)
    assert done.stdout.split() == ["clients/c/", "clients/d"]
