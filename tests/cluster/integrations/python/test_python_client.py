"""The blocking and the asyncio client against a real store."""

import asyncio
import gc
import inspect
import json
import multiprocessing
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
import sluice
from harness import Cluster


@pytest.mark.parametrize("name", ["a b+c", "100%/%2F?x=1#y", "Kühe/🐄", "a\u2028b", "é" * 500])
def test_keys_stay_text(store, key, name):
    key = f"{key}/{name}"
    with store.watch(key=key) as watch:
        written = store.put(key, "moo")
        seen = [store.get(key), watch.poll(30), store.snapshot([key])[key], *store.history(key), *store.history(prefix=key)]
    assert [(each.key, each.value, each.time_ns, each.etag) for each in seen] == [(key, b"moo", written.time_ns, written.etag)] * 5
    assert [each.key for each in store.list(key)] == [key]


def test_reads_of_the_past(store, key):
    seen = datetime(2026, 5, 1, tzinfo=UTC)
    first = store.put(key, {"a": 1}, event_time=seen)
    store.patch(key, {"b": 2}, event_time=seen - timedelta(1))
    assert store.delete(key).deleted
    for options in {"version": 1}, {"at": first}, {"at": first.time}, {"event_time": seen}:
        assert store.get(key, **options).decode() == {"a": 1}
    head = store.head(key, version=1)
    assert (head.value, head.size, head.event_time, head.content_type) == (None, 7, seen, "application/json")
    assert [each.value for each in store.history(key)] == [b'{"a":1}', b'{"a":1,"b":2}', None]
    assert [each.version for each in store.history(key, clock="event", values=False)] == [2, 1, 3]
    assert [each.version for each in store.history(key, -timedelta(hours=1), descending=True, limit=2)] == [3, 2]
    assert list(store.history(key + "/never")) == []
    assert store.snapshot([key]).missing == [key] and list(store.snapshot(prefixes=[key], at=first)) == [key]


def test_errors_have_types(store, key):
    first = store.put(key, "1", if_absent=True)
    store.put(key, "2", if_match=first)
    for match in first, first.etag, 1:
        with pytest.raises(sluice.ConditionFailed) as caught:
            store.put(key, "3", if_match=match)
        assert (caught.value.code, caught.value.status, caught.value.version) == ("condition_failed", 412, 2)
    store.delete(key)
    for error, call in [
        (sluice.Deleted, lambda: store.get(key)), (sluice.Deleted, lambda: store.head(key)), (sluice.NotFound, lambda: store.head(key + "x")),
        (sluice.Invalid, lambda: store.put("a/../b", "")), (sluice.Invalid, lambda: store.get("")), (sluice.Invalid, lambda: store.watch(regex="(")),
        (sluice.TooLarge, lambda: store.get("x" * 7000)), (sluice.Invalid, lambda: store.trigger(key, "")),
        (sluice.Conflict, lambda: store.batch([sluice.Put(f"{key}/{i}", "") for i in range(50)])),
        (sluice.NotFound, lambda: store.get_lambda("none")), (ValueError, lambda: store.put(key, "", "a/b\r\nX: y")),
        (ValueError, lambda: sluice.Client("ftp://host")), (ValueError, lambda: sluice.Client("host:port")),
    ]:
        with pytest.raises(error):
            call()
    for read in store.get, store.head, store.delete:
        with pytest.raises(sluice.NotFound, match=f"^{key}/ü: "):
            read(f"{key}/ü")
    with pytest.raises(TypeError, match="would replace the whole value"):
        store.patch(key, [{"op": "add", "path": "/a", "value": 1}])


def test_batches_and_listings(store, key, monkeypatch):
    monkeypatch.setattr("sluice._remote.PAGE_MAX", 2)
    assert store.put_pool(key, shards=1, lateness=timedelta(seconds=2))["lateness"] == "2000000000"
    first = store.batch([sluice.Put(f"{key}/{name}", {"n": 1}, if_absent=True) for name in ("a", "b", "c/1", "c/2", "d")])
    with pytest.raises(sluice.ConditionFailed):
        store.batch([sluice.Delete(f"{key}/a"), sluice.Put(f"{key}/b", "", if_match=7)])
    second = store.batch([sluice.Delete(f"{key}/a", if_match=first[0]), sluice.Patch(f"{key}/b", {"m": 2}, if_match=1, event_time=first[0])])
    assert [(each.version, each.deleted) for each in second] == [(2, True), (2, False)]
    listing = store.list(key + "/", delimiter="/")
    assert ([each.key for each in listing], listing.prefixes) == ([f"{key}/b", f"{key}/d"], [f"{key}/c/"])
    assert len(store.list(key, at=first[0])) == 5 and len(store.list(key, limit=3)) == 3
    assert [each.value for each in store.history(prefix=key)][-2:] == [None, b'{"n":1,"m":2}']


def test_progress(store, key, tmp_path):
    file = tmp_path / "film.mp4"
    file.write_bytes(b"x" * 2_500_000)
    sent, received = [], []
    store.put(key, file, progress=lambda *counts: sent.append(counts))
    found = store.get(key, progress=lambda *counts: received.append(counts))
    assert (found.value, found.content_type) == (file.read_bytes(), "video/mp4")
    assert sent == received == [(1 << 20, 2_500_000), (2 << 20, 2_500_000), (2_500_000, 2_500_000)]
    with pytest.raises(FileNotFoundError):  # not taken for a broken connection
        store.get(key, progress=lambda *_: open(tmp_path / "none"))


def test_a_write_whose_response_is_lost_is_applied_once(store, key, relay):
    client = sluice.Client(relay.url)
    for write in (lambda: client.put(key, "a", if_absent=True), lambda: client.patch(key, "b", "append"),
                  lambda: client.batch([sluice.Patch(key, "c", "append")]), lambda: client.delete(key)):
        relay.allowances = [0, 20, 300]
        write()
        assert relay.allowances == []
    assert [each.value for each in store.history(key)] == [b"a", b"ab", b"abc", None]


def test_an_unknown_outcome_can_be_resolved(store, key, relay):
    relay.allowances = [0] * 1000
    with pytest.raises(sluice.OutcomeUnknown) as caught:
        sluice.Client(relay.url, timeout=0.2).put(key, "a")
    assert store.put(key, "a", idempotency_key=caught.value.idempotency_key).version == 1


def test_a_trigger_is_not_sent_twice(store, key, relay):
    store.put_pool(key, kind="trigger", shards=1)
    relay.allowances = [0]
    with store.watch(key + "/") as watch:
        with pytest.raises(sluice.OutcomeUnknown):
            sluice.Client(relay.url).trigger(key + "/bell", "1")
        store.trigger(key + "/bell", "2")
        assert [watch.poll(30).value, watch.poll(30).value] == [b"1", b"2"]


def test_other_gateways_are_tried(store, key):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        dead = f"127.0.0.1:{closed.getsockname()[1]}"
        assert sluice.Client([dead, store.url]).put(key, "").version == 1
        for call in lambda client: client.put(key, ""), lambda client: client.watch(key):
            with pytest.raises(sluice.Unavailable, match=f"cannot connect to http://{dead}"):
                call(sluice.Client(dead, timeout=0.1))


@pytest.mark.parametrize("call", ["PUT /v1/graphs/a", "PUT /v1/lambdas/a/config", "POST /v1/lambdas/a/rollback"])
def test_the_timeout_limits_the_retries_of_a_call_that_loads_code(call, monkeypatch):
    monkeypatch.setattr("sluice._http.Cancellation.sleep", lambda *_: pytest.fail("it pauses for a retry beyond its timeout"))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(sluice.Unavailable, match="cannot connect"):
            sluice.Client(f"127.0.0.1:{closed.getsockname()[1]}", timeout=0.001).request(*call.split())


def test_a_watch_resumes_without_gaps_or_duplicates(store, key, relay):
    values = [bytes([i]) * (1_200_000 if i == 20 else 300) for i in range(40)]
    with sluice.Client(relay.url).watch(key) as watch:
        relay.break_all()  # before any change
        relay.allowances = [1500, 700, 2900, 1000, 5000, 300_000]
        for value in values:
            store.put(key, value)
        assert [watch.poll(30).value for _ in range(30)] == values[:30]
        cursor = watch.cursor
    assert list(watch) == []
    store.delete(key)
    with store.watch(key, start=cursor) as watch:
        assert [watch.poll(30).value for _ in range(11)] == [*values[30:], None]
        assert watch.poll(0.01) is None


def test_a_watch_reports_lost_history(store, key):
    store.put_pool(key, shards=1)
    store.put(key + "/a", "")
    with store.watch(key + "/", start=-timedelta(0)) as watch:
        store.request("DELETE", f"/v1/pools/{key}", query={"force": True})
        with pytest.raises(sluice.Gone):
            watch.poll(30)


def test_an_abandoned_watch_ends_its_thread(store, key):
    store.watch(key)
    gc.collect()
    Cluster.wait_for(lambda: all(each.name != "sluice-watch" for each in threading.enumerate()), 30, "the thread ends")


def test_threads_and_forked_processes_share_a_client(store, key):
    def write(name):
        for i in range(10):
            assert store.put(f"{key}/{name}", i).version == i + 1 == store.get(f"{key}/{name}").decode() + 1

    write("first")
    child = multiprocessing.get_context("fork").Process(target=write, args=("child",))
    child.start()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(4)))
    child.join()
    assert child.exitcode == 0


def test_the_asyncio_client_has_every_method(store):
    client = sluice.AsyncClient(store.url)
    for name in (name for name in dir(sluice.Client) if not name.startswith("_")):
        assert inspect.signature(getattr(client, name)) == inspect.signature(getattr(client.blocking, name)), name


def test_asyncio(store, key, relay):
    async def main():
        async with sluice.AsyncClient(relay.url, threads=1, timeout=600) as client:
            watch = await client.watch(key)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(watch), 0.01)
            await asyncio.gather(*(client.put(key, i) for i in range(5)))
            assert [(await anext(watch)).decode() for _ in range(5)] == [each.decode() async for each in client.history(key)] == [0, 1, 2, 3, 4]
            assert (await client.run(client.tensor(key).numpy)).tolist() == [0, 1, 2, 3, 4]
            with pytest.raises(sluice.NotFound):
                await client.get(key + "x")
            await watch.close()
            assert [each async for each in watch] == []

            relay.silent = True
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.get(key), 0.05)
            assert await asyncio.wait_for(client.run(lambda: "free"), 30) == "free"  # the only thread

    asyncio.run(main())


@pytest.mark.deep
def test_a_value_over_the_limit_is_refused_with_the_reason(store, key):
    with pytest.raises(sluice.TooLarge, match="64"):
        store.patch(key, bytes(65 << 20), "append")


@pytest.mark.deep
def test_appends_and_a_watch_survive_the_loss_of_leader_and_gateway():
    with Cluster(nodes=3) as cluster, sluice.Client(f"127.0.0.1:{cluster.http_port}", timeout=60) as client:
        client.put("log", "")
        leader, watch = cluster.nodes[cluster.leader_of("log")], client.watch(key="log")
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(lambda: [client.patch("log", f"{i},", "append").version for i in range(600)])
            seen = [watch.poll(60).version for _ in range(50)]
            leader.kill()
            seen += [watch.poll(60).version for _ in range(50)]
            cluster.gateway.kill()
            cluster.gateway.start()
            seen += [watch.poll(60).version for _ in range(500)]
        assert seen == writer.result() == list(range(2, 602))
        assert client.get("log").decode() == "".join(f"{i}," for i in range(600))


@pytest.mark.deep
def test_tls_and_a_token_for_a_prefix(tmp_path, monkeypatch):
    certificate, private, tokens = (tmp_path / name for name in ("certificate.pem", "key.pem", "tokens.json"))
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", private, "-out", certificate], check=True, capture_output=True)
    tokens.touch(0o600)
    tokens.write_text(json.dumps({"tokens": [{"token": "t" * 32, "role": "write", "prefix": "farm/cow1"}]}))
    cluster = Cluster(nodes=1, directory=tmp_path)
    cluster.gateway.command += ["--tokens", str(tokens), "--tls-certificate", str(certificate), "--tls-key", str(private)]
    for name, value in ("URL", f"https://127.0.0.1:{cluster.http_port}"), ("TOKEN", "t" * 32 + "\r\n"), ("CA", str(certificate)):
        monkeypatch.setenv(f"SLUICE_{name}", value)
    cluster.start(wait=False)
    try:
        with sluice.Client(timeout=60) as client, client.watch("farm/cow1/") as watch:
            client.put("farm/cow1/list", list(range(10_000)))
            assert watch.poll(30).decode() == client.tensor("farm/cow1/list").numpy()[0].tolist() == list(range(10_000))
            with pytest.raises(sluice.Forbidden):
                client.get("farm/cow10")
        with pytest.raises(sluice.Unauthenticated):
            sluice.Client(token="").get("farm/cow1")
        monkeypatch.delenv("SLUICE_CA")
        with pytest.raises(sluice.Error, match="is not trusted"):
            sluice.Client().get("farm/cow1")
    finally:
        cluster.stop()
