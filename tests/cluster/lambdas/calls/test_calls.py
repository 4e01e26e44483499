"""Calls of pipelines: each caller gets its own result, or the reason why there is none."""

import asyncio
import contextlib
import json
import signal
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from harness import Busy, Cluster, Empty
from transports import Grpc
from waiting import wait_for

import sluice

KINDS = ("persistent", "volatile", "trigger")
# Three stages, POOL/a/ -> b/ -> c/ -> out/, each of which appends its letter. A value can instruct the last one.
STAGES = """
from sluice_lambda import on_glob, on_regex

@on_regex("persistent/[abc]/.*")
@on_regex("volatile/[abc]/.*")
@on_glob("trigger/a/**")
@on_regex("trigger/[bc]/.*")
def stage(event, context):
    pool, here, name = event.key.split("/", 2)
    value, target = bytes(event.value), f"{pool}/{dict(a='b', b='c', c='out')[here]}/{name}"
    write = context.trigger if pool == "trigger" else context.put
    if value == b"failab":
        raise ValueError("a secret")
    if value == b"refuseab":
        context.put(target, b"", if_version=999)
    elif value == b"manyab":
        for number in range(12):
            write(f"{target}/{number}", b"")
    elif value == b"floodab":
        for number in range(300):
            write(f"{pool}/elsewhere/{number}", b"")
    elif value != b"nothingab":
        write(target, value + here.encode())
"""
RELAY = """
import time
from sluice_lambda import config, on_prefix

SETTINGS = config()

@on_prefix(SETTINGS["from"])
def relay(event, context):
    value = bytes(event.value)
    time.sleep(SETTINGS.get("sleep", 0))
    if value == SETTINGS.get("fails", "fail").encode():
        raise ValueError("a secret")
    context.put(SETTINGS["to"] + event.key.removeprefix(SETTINGS["from"]), value)
"""
ADMIN = "the-token-of-the-administrator"


def install(client, name, source, **manifest):
    client.put_lambda(source=source, name=name, **manifest)
    wait_for(lambda: client.get_lambda(name)["state"] == "active", 60, f"{name} is not active")


def install_stages(client, **manifest):
    for kind in KINDS:
        client.put_pool(kind, kind=kind, shards=3)
    install(client, "stages", STAGES, **manifest)


@contextlib.contextmanager
def relay(client, source, target, config=None, **manifest):
    name = f"relay-{uuid.uuid4().hex[:8]}"
    install(client, name, RELAY, config={"from": source, "to": target, **(config or {})}, **manifest)
    try:
        yield name
    finally:
        client.delete_lambda(name)


def failure(client, *arguments, **options):
    with pytest.raises(sluice.CallFailed) as caught:
        client.call(*arguments, **options)
    return caught.value


class Guarded(Empty):
    def __init__(self):
        super().__init__(nodes=1)
        (self.directory / "tokens.json").write_text(json.dumps({"tokens": [{"token": ADMIN, "role": "admin", "prefix": ""}]}))
        self.gateway.command += ["--tokens", str(self.directory / "tokens.json")]

    def status(self):
        return self.http().call("GET", "/v1/cluster", Authorization=f"Bearer {ADMIN}").json


@pytest.fixture(scope="module")
def cluster():
    with Guarded() as running:
        yield running
        assert running.gateway.running()


@pytest.fixture(scope="module")
def client(cluster):
    with sluice.Client(cluster.url, token=ADMIN, timeout=60) as connected:
        install_stages(connected)
        yield connected


@pytest.mark.parametrize("kind", KINDS)
def test_concurrent_callers_of_one_key_get_their_own_results(client, kind):
    with ThreadPoolExecutor(16) as threads:
        results = list(threads.map(lambda number: client.call(f"{kind}/a/kü h", b"%d" % number, result=f"{kind}/out/"), range(48)))
    assert [(each.key, each.value) for each in results] == [(f"{kind}/out/kü h", b"%dabc" % number) for number in range(48)]


@pytest.mark.parametrize("kind", KINDS)
def test_a_call_without_a_result_gets_the_reason(client, kind):
    failed = failure(client, f"{kind}/a/k", b"fail", result=f"{kind}/out/")
    assert (failed.status, failed.reason, failed.lambda_name) == (422, "failed", "stages")
    assert f"{kind}/c/k" in failed.detail
    assert "ValueError: a secret" in failed.detail
    assert failure(client, f"{kind}/a/k", b"nothing", result=f"{kind}/out/").reason == "no_result"
    assert failure(client, f"{kind}/a/k", b"", result="mistyped/").reason == "no_result"
    assert "no lambda" in failure(client, f"{kind}/unwatched", b"", result=f"{kind}/").detail


def test_a_refused_write_fails_the_call(client):
    assert "could not write volatile/out/k" in failure(client, "volatile/a/k", b"refuse", result="volatile/out/").detail


def test_a_pipeline_with_more_reports_than_a_node_keeps_still_ends(client):
    assert failure(client, "volatile/a/k", b"flood", result="volatile/out/").reason == "no_result"


@pytest.mark.parametrize("kind", KINDS[:2])
def test_a_retry_returns_the_same_result_and_writes_nothing(client, kind):
    key, result = f"{kind}/a/again", f"{kind}/out/"
    first = client.call(key, b"many", result=result, idempotency_key="one")
    assert (first.key, first.version) == (f"{result}again/0", 1)
    assert client.call(key, b"many", result=result).version == 2
    assert client.call(key, b"many", result=result, idempotency_key="one") == first
    assert client.put(key, b"mayn", idempotency_key="put").version == 3
    for used in "one", "put":
        with pytest.raises(sluice.Unprocessable):
            client.call(key, b"mayn", result=result, idempotency_key=used)


def test_a_retry_says_when_its_result_is_gone(client):
    client.purge(client.call("persistent/a/purged", b"", result="persistent/out/", idempotency_key="one").key)
    assert failure(client, "persistent/a/purged", b"", result="persistent/out/", idempotency_key="one").reason == "gone"


def test_a_result_can_have_the_longest_key_and_more_than_a_watch_carries(client):
    name, value = "k" * (1024 - len("persistent/out/")), bytes(range(256)) * 4100
    assert client.call(f"persistent/a/{name}", value, result="persistent/out/").value == value + b"abc"


def test_calls_that_share_a_wider_watch_get_only_results_under_their_own_prefix(client):
    for number in range(2, 12):
        assert client.call("volatile/a/w", b"", result=f"volatile/{'bc'[number % 2]}/").value == (b"a", b"ab")[number % 2]
        assert client.call(f"volatile/a/{number}", b"many", result=f"volatile/out/{number}/{number}").key == f"volatile/out/{number}/{number}"


def test_a_grpc_call_gets_the_reason_of_its_timeout(cluster, client):
    with relay(client, "volatile/sleepy/", "volatile/woken/", {"sleep": 1.5}), Grpc.connect(cluster.grpc_port) as channel:
        call = {"key": "volatile/sleepy/a", "data": b"", "result": "volatile/woken/"}
        assert Grpc(channel, ADMIN).call("call", **call, timeout_ms=60_001).code == "invalid_argument"
        with pytest.raises(grpc.RpcError) as caught:
            Grpc(channel, ADMIN).start("call", **call, timeout_ms=750)
    assert caught.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    assert json.loads(dict(caught.value.trailing_metadata())["sluice-detail-bin"])["reason"] == "timeout"


def test_grpc_asyncio_and_the_cli_call_too(cluster, client, tmp_path):
    async def call():
        async with sluice.AsyncClient(cluster.url, token=ADMIN, timeout=60) as other:
            return await other.call("volatile/a/k", "async ", result="volatile/out/")

    assert asyncio.run(call()).value == b"async abc"
    with Grpc.connect(cluster.grpc_port) as channel:
        result = Grpc(channel, ADMIN).start("call", key="volatile/a/g", data=b"-", result="/volatile/out/", labels={"a": "b"})
        assert (result.key, result.data, client.head("volatile/a/g").labels) == ("volatile/out/g", b"-abc", {"a": "b"})
        with pytest.raises(grpc.RpcError) as caught:
            Grpc(channel, ADMIN).start("call", key="volatile/a/g", data=b"refuse", result="volatile/out/")
        assert json.loads(dict(caught.value.trailing_metadata())["sluice-detail-bin"]) == {"reason": "failed", "lambda": "stages"}
    (tmp_path / "value").write_text("cli ")
    command, env = ("call", "volatile/a/k", tmp_path / "value", "--timeout", "60s", "--result"), {"SLUICE_TOKEN": ADMIN}
    assert cluster.cli(*command, "/volatile/out/", env=env).stdout == "cli abc"
    assert json.loads(cluster.cli(*command, "volatile/out/", "--json", env=env).stdout)["key"] == "volatile/out/k"
    assert "without a put" in cluster.cli(*command, "mistyped/", env=env, status=1).stderr


@pytest.mark.parametrize(("query", "headers"), [("", {}), ("?result=", {}), ("?result=/", {}), ("?result=%ff", {}), ("?result=a%00b", {}),
                                                ("?result=_sluice/", {}), ("?result=" + "a" * 1025, {}), ("?result=a/", {"If_Match": "*"})], ids=range(8))
def test_a_malformed_call_writes_nothing(cluster, client, query, headers):
    assert cluster.http().call("POST", f"/v1/call/malformed{query}", b"", Authorization=f"Bearer {ADMIN}", **headers).status == 400
    assert not client.list("malformed")


def test_permissions_cover_the_result_and_the_error(cluster, client):
    def caller(*grants):
        return sluice.Client(cluster.url, token=client.create_token("caller", grants)["token"], timeout=60)

    with relay(client, "team/in/", "team/out/", permissions={"owner": "team/"}) as name:
        with pytest.raises(sluice.Forbidden, match="result"):
            caller("write:team/in/").call("team/in/k", b"", result="team/out/")
        assert not client.list("team/")
        assert caller("write:team/in/", "read:team/out/").call("team/in/k", b"1", result="team/out/").value == b"1"
        hidden = failure(caller("write:/"), "team/in/k", b"fail", result="team/out/")
        assert (hidden.reason, hidden.lambda_name) == ("failed", None)
        assert "secret" not in hidden.detail
        assert name not in hidden.detail
        assert "a secret" in failure(caller("admin:team/"), "team/in/k", b"fail", result="team/out/").detail


def test_skipped_events_and_disabled_lambdas_are_reported(client):
    with relay(client, "skip/in/", "skip/out/", order="latest", label="wanted", retry_ms=600_000) as name, ThreadPoolExecutor() as threads:
        assert failure(client, "skip/in/k", b"", result="skip/out/").reason == "skipped"
        older = threads.submit(failure, client, "skip/in/k", b"fail", result="skip/out/", labels={"wanted": "1"})
        wait_for(lambda: client.get_lambda(name)["failures"], 60, "the first call has not run")
        assert client.call("skip/in/k", b"newer", result="skip/out/", labels={"wanted": "1"}).value == b"newer"
        assert (older.result().reason, older.result().lambda_name) == ("skipped", name)
        client.control_lambda(name, "disable")
        assert failure(client, "skip/in/k", b"", result="skip/out/", labels={"wanted": "1"}).reason == "disabled"


@pytest.mark.long
def test_a_retry_hears_that_a_backfill_from_disk_has_skipped_its_event():
    with Empty(nodes=1) as own, sluice.Client(own.url, timeout=60) as client:
        def attempt(number):
            return failure(client, f"old/in/{number}", b"", result="old/out/", labels={"wanted": "0"}, idempotency_key=f"call-{number}")

        client.put_pool("old", shards=1)
        assert {attempt(number).reason for number in range(20)} == {"no_result"}
        own.nodes[1].kill(signal.SIGTERM)
        own.nodes[1].start()
        own.wait_ready(60)
        with relay(client, "old/in/", "old/out/", label="wanted=1", **{"from": "0"}) as name:
            failed = attempt(10)
            assert (failed.reason, failed.lambda_name) == ("skipped", name)


@pytest.mark.long
def test_a_retry_filters_a_patch_by_the_labels_that_it_has_kept():
    with Empty(nodes=1, sluiced_options=("--segment-bytes", 1 << 20, "--cache-bytes", 1 << 20)) as own, sluice.Client(own.url, timeout=60) as client:
        def attempt(number):
            return failure(client, f"old/in/{number}", b"fail", result="old/out/", idempotency_key=f"call-{number}", timeout=5)

        client.put_pool("old", shards=1)
        for number in range(20):
            client.put(f"old/mid/{number}", b"", labels={"wanted": int(number == 11)})
        patcher = RELAY.replace("context.put", "context.patch").replace(", value)", ", value, 'append')")
        install(client, "patcher", patcher, config={"from": "old/in/", "to": "old/mid/", "fails": "never"})
        assert {attempt(number).reason for number in range(20)} == {"no_result"}
        for number in 10, 11:
            client.put(f"old/mid/{number}", b"", labels={"wanted": int(number == 10)})
        for _ in range(300):  # moves the patches out of memory; a restart would lose their reports
            client.put("old/filler", bytes(100_000))
        with relay(client, "old/mid/", "old/out/", label="wanted=1", retry_ms=600_000, **{"from": "0"}) as name:
            assert [(each.reason, each.lambda_name) for each in map(attempt, (10, 11))] == [("skipped", name), ("timeout", name)]


@pytest.mark.long
@pytest.mark.parametrize("stuck", ["first", "second"])
def test_a_retry_gets_the_result_of_an_event_that_only_the_former_filter_passes(stuck):
    with Empty(nodes=1) as own, sluice.Client(own.url, timeout=60) as client:
        options = {"result": "out/", "labels": {"old": "1"}, "idempotency_key": "one"}
        install(client, "first", RELAY, config={"from": "in/", "to": "mid/", "sleep": 6 * (stuck == "first")}, label="old", deadline_ms=60_000)
        install(client, "second", RELAY, config={"from": "mid/", "to": "out/", "sleep": 6 * (stuck == "second")}, deadline_ms=60_000)
        assert failure(client, "in/k", b"1", timeout=2, **options).reason == "timeout"
        own.cli("lambda", "set", "first", "--label", "new")
        if stuck == "second":  # loses the report that the first has run
            own.nodes[1].kill()
            own.nodes[1].start()
            own.wait_ready(60)
        assert [client.call("in/k", b"1", **options).value for _ in range(2)] == [b"1"] * 2


@pytest.mark.long
@pytest.mark.parametrize("background", [False, True])
def test_a_skip_stands_until_a_backfill_without_the_filter_runs_the_event(cluster, client, background):
    options = {"result": "wider/out/", "idempotency_key": f"wider-{background}"}
    with relay(client, "wider/in/", "wider/out/", label="wanted") as name:
        assert failure(client, "wider/in/k", b"1", **options).reason == "skipped"
        cluster.cli("lambda", "set", name, "--label", "!wanted", env={"SLUICE_TOKEN": ADMIN})
        assert failure(client, "wider/in/k", b"1", **options).reason == "skipped"
        install(client, name, RELAY, config={"from": "wider/in/", "to": "wider/out/", "sleep": 6}, deadline_ms=60_000,
                **{"from": "0"}, **({"to": str(time.time_ns())} if background else {}))
        assert client.call("wider/in/k", b"1", **options).value == b"1"


def test_a_retry_waits_for_stages_whose_filters_pass_its_writes(client):
    labeler = RELAY.replace(", value)", ", value, labels={'wanted': value.decode()})")
    install(client, "labeler", labeler, config={"from": "pass/in/", "to": "pass/mid/", "sleep": 0.3}, label="first")
    with relay(client, "pass/mid/", "pass/out/", {"sleep": 0.5}, label="wanted=1") as name, ThreadPoolExecutor() as threads:
        options = {"result": "pass/out/", "labels": {"first": "1"}}
        assert [*threads.map(lambda _: client.call("pass/in/k", b"1", idempotency_key="passes", **options).value, range(2))] == [b"1"] * 2
        for _ in range(2):
            failed = failure(client, "pass/in/k", b"0", idempotency_key="does-not", **options)
            assert (failed.reason, failed.lambda_name) == ("skipped", name)
    client.delete_lambda("labeler")


def test_other_branches_do_not_decide_a_call(client):
    with (relay(client, "side/in/", "side/out/", {"sleep": 0.2}),
          relay(client, "side/in/", "side/log/", {"fails": "1"}, label="!quiet", retry_ms=600_000, permissions={"read": ["side/"], "write": ["side/log/"]})):
        assert client.call("side/in/k", b"1", result="side/out/", labels={"quiet": "1"}).value == b"1"
        assert failure(client, "side/in/k", b"1", result="side/mistyped/").reason == "no_result"


def test_a_failure_is_not_the_outcome_while_a_second_producer_runs(cluster, client, tmp_path):
    http = cluster.http()

    def post(value, timeout="60s"):
        return http.call("POST", "/v1/call/volatile/a/beside?result=volatile/out/beside", value, Authorization=f"Bearer {ADMIN}", Sluice_Timeout=timeout,
                         Idempotency_Key=value.decode())

    with relay(client, "volatile/a/beside", "volatile/out/beside", {"fails": "good"}, retry_ms=600_000) as name:
        assert post(b"good").body == b"goodabc"
        wait_for(lambda: "stages could not write" in post(b"refuse", "500ms").json["detail"], 60, "the timeout hides the failure")
        assert post(b"refuse", "500ms").status == 504
        late = failure(client, "volatile/a/beside", b"refuse", result="volatile/out/beside", timeout=2)
        assert late.reason == "timeout" and "stages could not write" in str(late)
        (tmp_path / "value").write_text("refuse")
        assert "stages could not write" in cluster.cli("call", "volatile/a/beside", tmp_path / "value", "--result", "volatile/out/beside",
                                                       "--timeout", "2s", env={"SLUICE_TOKEN": ADMIN}, status=5).stderr
        client.configure_lambda(name, {"from": "volatile/a/beside", "to": "volatile/out/beside"})
        assert post(b"refuse").body == b"refuse"


@pytest.mark.long
def test_permissions_rule_out_a_stuck_side_lambda(cluster, client):
    with relay(client, "volatile/a/audited", "log/", {"fails": "refuse"}, retry_ms=600_000) as name:
        cluster.cli("lambda", "set", name, "--read", "/", "--write", "log/", env={"SLUICE_TOKEN": ADMIN})
        assert failure(client, "volatile/a/audited", b"refuse", result="volatile/out/").reason == "failed"


def test_a_stuck_side_branch_of_a_graph_does_not_delay_the_first_failure(client):
    client.put_lambda(source=RELAY, name="relay", enabled=False)
    client.request("PUT", "/v1/graphs/g", json={"edges": [{"from": "main", "to": "out"}], "vertices": [
        {"name": "main", "prefix": "g/in/", "lambda": "relay", "config": {"from": "g/in/", "to": "g/out/"}},
        {"name": "side", "prefix": "g/in/", "lambda": "relay", "config": {"from": "g/in/", "to": "g/log/"}, "retry_ms": 600_000},
        {"name": "out", "prefix": "g/out/"}]})
    failed = failure(client, "g/in/k", b"fail", result="g/out/")
    client.request("DELETE", "/v1/graphs/g")
    assert (failed.reason, failed.lambda_name) == ("failed", "g.main")


def test_a_lambda_with_batches_keeps_calls_apart(client):
    with relay(client, "batch/in/", "batch/out/", {"sleep": 0.01}, batch=8, batch_ms=50), ThreadPoolExecutor(8) as threads:
        def call(value):
            client.put("batch/in/k", b"plain")
            return client.call("batch/in/k", value, result="batch/out/").value

        values = [b"%d" % number for number in range(16)]
        assert list(threads.map(call, values)) == values


def test_a_call_waits_for_a_fan_in_and_its_timeout(client):
    install(client, "join", """
from sluice_lambda import on_all, on_prefix

@on_prefix("fan/in/")
def branch(event, context):
    if bytes(event.value) == b"both":
        context.put("fan/other/k", b"")
    else:
        context.put("fan/other/k", b"", if_version=999)  # a failure, after which the result still comes

@on_all(["fan/in/", "fan/other/"], timeout=3)
def join(inputs, context):
    context.put("fan/out/k", str(inputs.complete))
""")
    assert client.call("fan/in/k", b"both", result="fan/out/").value == b"True"
    assert client.call("fan/in/k", b"one", result="fan/out/").value == b"False"
    assert failure(client, "fan/in/k", b"both", result="mistyped/").reason == "no_result"
    client.delete_lambda("join")


def test_a_full_queue_of_trigger_events_gets_429(client):
    with relay(client, "trigger/full/", "never/", retry_ms=600_000):
        client.trigger("trigger/full/k", b"fail")
        for _ in range(16):
            client.trigger("trigger/full/k", bytes(1 << 20))
        dropped = failure(client, "trigger/full/k", bytes(1 << 20), result="never/")
        assert (dropped.status, dropped.reason) == (429, "overloaded")


def test_a_pipeline_that_is_behind_gets_429_until_it_has_caught_up(cluster, client):
    http = cluster.http()  # one connection, and so one thread of the gateway

    def post(key):
        return http.call("POST", "/v1/call/volatile/stuck/k?result=volatile/freed/", b"fail", Authorization=f"Bearer {ADMIN}", Sluice_Timeout="150ms",
                         Idempotency_Key=key)

    with relay(client, "volatile/stuck/", "volatile/freed/", retry_ms=600_000) as name:
        late = failure(client, "volatile/stuck/k", b"fail", result="volatile/freed/", timeout=2)
        assert (late.status, late.reason, late.lambda_name) == (504, "timeout", name)
        wait_for(lambda: post(uuid.uuid4().hex).status == 429, 60, "no call is refused")
        version = client.head("volatile/stuck/k").version
        assert (post("refused").code, client.head("volatile/stuck/k").version) == ("busy", version)
        assert client.call("volatile/a/k", b"", result="volatile/out/").value == b"abc"
        client.configure_lambda(name, {"from": "volatile/stuck/", "to": "volatile/freed/", "fails": "never"})
        assert client.call("volatile/stuck/k", b"fail", result="volatile/freed/", idempotency_key=late.idempotency_key).version == 1
        wait_for(lambda: post("later").status == 200, 60, "calls are still refused")


@pytest.mark.deep
def test_retries_get_the_same_outcome_after_everything_has_restarted(cluster, client):
    def outcomes():
        return [client.call("persistent/a/r", b"1", result="persistent/out/", idempotency_key="1"),
                *(failure(client, "persistent/a/r", value, result="persistent/out/", idempotency_key=value).detail for value in ("nothing", "fail"))]

    before = outcomes()
    cluster.stop()
    cluster.start()
    assert outcomes() == before


@pytest.mark.deep
def test_retries_without_reports_get_their_reasons_beside_a_stuck_lambda():
    patcher = RELAY.replace("    context.put(", """    if value == b"nothing":
        return
    context.put("mid/" + event.key[3:], b"", labels={"a": "1"})
    context.patch("mid/" + event.key[3:], b"more", "append")
    context.put(""").replace(", value)", ", b'fail', labels={'wanted': value.decode()})")
    with Empty(nodes=1) as own, sluice.Client(own.url, timeout=60) as client:
        def outcome(value, label="first", **options):
            failed = failure(client, f"in/{value}", value, result="out/", labels={label: "1"}, idempotency_key=value, **options)
            return failed.reason, failed.lambda_name

        def outcomes():
            return [outcome("early", "other"), outcome("late"), outcome("nothing")]

        install(client, "first", patcher, config={"from": "in/", "to": "mid/"}, label="first")
        install(client, "second", RELAY, config={"from": "mid/", "to": "out/"}, label="wanted=yes", retry_ms=600_000)
        install(client, "stuck", RELAY, config={"from": "other/", "to": "out/"}, retry_ms=600_000)
        client.put("other/k", b"fail")
        reasons = [("skipped", "first"), ("skipped", "second"), ("no_result", None)]
        assert outcomes() == reasons
        for name in "first", "second":
            own.cli("lambda", "set", name, "--deadline-ms", 50_000)
        assert outcome("yes", timeout=2)[0] == "timeout"  # the cursors commit meanwhile, so the restart repeats no run
        own.nodes[1].kill(signal.SIGTERM)
        own.nodes[1].start()
        own.wait_ready(60)
        assert outcomes() == reasons
        assert outcome("yes", timeout=4)[0] == "timeout"
        client.control_lambda("second", "disable")
        assert outcome("yes") == ("disabled", "second")


@pytest.mark.deep
def test_a_retry_without_reports_gets_only_a_reason_that_is_proven():
    silent = RELAY.replace("    context.put(", "    return\n    context.put(")
    with Empty(nodes=1) as own, sluice.Client(own.url, timeout=60) as client, ThreadPoolExecutor(8) as threads:
        def upload(name, **manifest):
            install(client, name, silent, config={"from": f"{name}/in/"}, retry_ms=600_000, load_timeout_ms=60_000,
                    permissions={"read": [f"{name}/"], "write": [f"{name}/out/"]}, **manifest)

        def reason(name):
            return failure(client, f"{name}/in/k", b"fail" * (name == "latest"), result=f"{name}/out/", idempotency_key=name).reason

        def wait_for_cursor(name):
            last = own.http().put(f"{name}/in/k", b"", **{"Sluice-Labels": "wanted=1"}).json
            wait_for(lambda: any(each["shard"] == last["shard"] and each["revision"] >= last["revision"] for each in client.get_lambda(name)["cursors"]),
                     60, f"the cursor of {name} has not committed")

        filtered = {"label": "wanted"}
        first = {"narrowed": {}, "widened": filtered, "canary": {}, "stuck": filtered, "disabled": {}, "latest": {"order": "latest"}}
        for name, manifest in first.items():
            upload(name, **manifest)
        client.put("stuck/in/k", b"fail", labels={"wanted": "1"})
        reasons = threads.map(reason, first)
        wait_for(lambda: client.get_lambda("latest")["failures"], 60, "the call has not run")
        client.put("latest/in/k", b"")
        assert [*reasons] == ["no_result", "skipped", "no_result", "skipped", "no_result", "skipped"]
        for name in first.keys() - {"stuck"}:  # or the restart repeats the runs, and their reports
            wait_for_cursor(name)

        upload("narrowed", **filtered)
        upload("widened", label=None)
        upload("canary", canary=0.99, **filtered)
        upload("stuck", deadline_ms=50_000, **filtered)
        client.control_lambda("disabled", "disable")
        own.nodes[1].kill(signal.SIGTERM)
        own.nodes[1].start()
        own.wait_ready(60)
        wait_for(lambda: {client.get_lambda(name)["state"] for name in first} == {"active", "disabled"}, 60, "the lambdas have not loaded")
        assert [*threads.map(reason, first)] == ["unknown", "unknown", "unknown", "skipped", "no_result", "unknown"]


@pytest.mark.long
def test_a_call_hears_that_its_lambda_has_failed_to_load():
    with Empty(nodes=1) as own, sluice.Client(own.url, timeout=60) as client:
        expiry = time.time() + 40
        install(client, "expiring", f"{RELAY}\nassert time.time() < {expiry}", config={"from": "in/", "to": "out/"})
        own.nodes[1].kill(signal.SIGTERM)
        time.sleep(max(0, expiry - time.time()))
        own.nodes[1].start()
        own.wait_ready(60)
        failed = failure(client, "in/k", b"", result="out/")
        assert (failed.reason, failed.detail) == ("disabled", "lambda expiring has not handled in/k, because it has failed to load")


@pytest.mark.deep
def test_calls_of_a_graph_on_other_nodes_survive_a_node_and_the_gateway():
    with Cluster(nodes=3) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        client.put_pool("g", shards=3)
        client.put_lambda(source=RELAY, name="relay", enabled=False, placement="spread", config={"from": "none/", "to": "none/"})
        client.request("PUT", "/v1/graphs/g", json={"edges": [{"from": "a", "to": "b"}], "vertices": [
            {"name": name, "prefix": f"g/{name}/", "lambda": "relay", "config": {"from": f"g/{name}/", "to": f"g/{to}/", "fails": name, "sleep": 0.05}}
            for name, to in ("ab", "bc")]})
        seen = []

        def calls(number):
            while not busy.stopping.is_set():
                value = uuid.uuid4().bytes
                try:
                    seen.append(client.call(f"g/a/{number % 3}", value, result="g/c/").value == value)
                except sluice.Error as error:
                    seen.append(error)
                time.sleep(0.02)

        def progress():
            count = len(seen)
            wait_for(lambda: len(seen) > count + 12, 90, "the calls have stopped")

        busy = Busy(calls, range(4))
        with busy, ThreadPoolExecutor() as threads:
            progress()
            leader = cluster.leader_of("g/b/failing")
            failing = threads.submit(failure, client, "g/a/failing", b"b", result="g/c/")
            wait_for(lambda: client.get_lambda("g.b")["failures"], 60, "the stage does not fail")
            cluster.nodes[leader].kill()
            progress()
            cluster.gateway.kill()
            cluster.gateway.start()
            progress()
            assert (failing.result().reason, failing.result().lambda_name) == ("failed", "g.b")
        assert set(seen) == {True}
        assert sum(client.head(f"g/a/{number}").version for number in range(3)) == len(seen)


@pytest.mark.deep
def test_the_first_result_wins_although_the_gateway_reads_its_links_in_another_order():
    with Cluster(nodes=3, fabric="tcp") as cluster, sluice.Client(cluster.url, timeout=60) as client, ThreadPoolExecutor() as threads:
        install_stages(client)
        cluster.wait_for_preferred_leaders()
        install(client, "stages", STAGES.replace("        for number in range(12):", "        import time; time.sleep(0.5)\n        for number in range(12):"), processes=4)
        for kind in "volatile", "trigger":
            client.call(f"{kind}/c/warm", b"", result=f"{kind}/out/")
            calls = {f"{kind}/out/{number}/0": threads.submit(client.call, f"{kind}/c/{number}", b"manyab", result=f"{kind}/out/") for number in range(6)}
            time.sleep(0.3)
            cluster.gateway.child.send_signal(signal.SIGSTOP)
            time.sleep(2)  # the results pile up on the links
            cluster.gateway.child.send_signal(signal.SIGCONT)
            assert [each.result().key for each in calls.values()] == [*calls]


COUNTS_FAULTS = """
import resource
from sluice_lambda import on_key

@on_key("volatile/faults/in")
def count(event, context):
    before = resource.getrusage(resource.RUSAGE_THREAD).ru_minflt
    values = [bytes([number]) * 100_000 for number in range(10)]
    context.put("volatile/faults/out", str(resource.getrusage(resource.RUSAGE_THREAD).ru_minflt - before))
"""


def test_a_sandbox_keeps_its_free_heap_between_runs(client):
    install(client, "faults", COUNTS_FAULTS, isolation="process")
    faults = [int(client.call("volatile/faults/in", b"", result="volatile/faults/out").value) for _ in range(5)]
    client.delete_lambda("faults")
    assert min(faults) < 25, faults
