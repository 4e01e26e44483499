"""Pipelined puts, over REST and over gRPC."""

import pytest


def put(key, **more):
    return {"key": key, "data": "eA==", **more}


def test_puts_keep_their_order_and_a_failure_stops_only_its_key(store, transport):
    def send(*puts):
        result = store.admin(transport).call("pipeline", pipeline={"puts": puts})
        assert result.code == "ok", result.detail
        return [each.get("version", each["code"]) for each in result.body["results"]]

    a, b = f"piped/{transport}/a", f"piped/{transport}/b"
    puts = [put(key, idempotency_key=str(number)) for number, key in enumerate([a, b, a, a, b])]
    assert send(*puts[:3]) == [1, 1, 2]
    assert send(*puts) == [1, 1, 2, 3, 2]
    assert send(put(a), puts[0] | {"data": ""}, put(a), put(b)) == [4, "idempotency_mismatch", "skipped", 3]
    assert send(put(a)) == [5]


@pytest.mark.parametrize("bad", [None, {"key": "team/a"}, put(""), put("team//a"), put("team/a", data="x"), put("team/a", if_match=1), put("team/a", labels=[]),
                                 put("team/a", content_type="\n"), put("team/a", object_time="soon"), put("team/a", idempotency_key="x" * 256), put("other/a")])
def test_an_invalid_or_forbidden_put_is_named_and_nothing_is_applied(store, transport, bad):
    client = store.client(transport, store.tokens["write", "team"])
    result = client.call("pipeline", pipeline={"puts": [put("team/unpiped"), bad]})
    assert result.code == ("forbidden" if bad == put("other/a") else "invalid_argument") and result.detail.startswith("puts[1]: ")
    assert client.call("getObject", key="team/unpiped").code == "not_found"


@pytest.mark.parametrize("count", [0, 1025])
def test_the_number_of_puts_is_limited(store, transport, count):
    assert "1 to 1024" in store.admin(transport).call("pipeline", pipeline={"puts": [put("a")] * count}).detail
