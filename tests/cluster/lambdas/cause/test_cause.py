"""GET /v1/cause and `sluice cause` against what lambdas say of their own runs, on three nodes."""

import json

import pytest
from cause_kit import WITNESS, cause, check, versions, wait_version, witness
from delivery_kit import Feeder, kill_leader, pool, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import act, fresh_name, put, result
from transports import Grpc

T0 = 1_700_000_000 * 10**9


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def call(cluster, method, path, document=None):
    answer = cluster.http().call(method, path, document and json.dumps(document), Content_Type="application/json", Sluice_Timeout="30s")
    assert answer.status < 300, answer.body
    return answer


def pipeline(cluster, name, cut, **more):
    """The graph a -> b -> c -> d. Each stage also writes to side/ first."""
    def settings(source, target):
        return {"from": f"{name}/{source}/", "to": [f"{name}/side/{source}-", f"{name}/{target}/"], "sees": f"{name}/", "sleep": 0.003}

    edges = ("ab", "bc", "cd")
    call(cluster, "PUT", f"/v1/graphs/{name}", {
        "cut": cut, "edges": [{"from": source, "to": target} for source, target in edges],
        "vertices": [*({"name": source, "prefix": f"{name}/{source}/", "lambda": "witness", "config": settings(source, target), **more}
                       for source, target in edges), {"name": "d", "prefix": f"{name}/d/"}]})
    # A stage's previous version handles events until the new one has loaded.
    cluster.wait_for(lambda: call(cluster, "GET", f"/v1/graphs/{name}").json["state"] == "active", PATIENCE_S, f"{name} is not active")


@pytest.fixture(scope="module")
def image(cluster):
    install_lambda(cluster, "witness", WITNESS, enabled=False, config={"from": "nothing/", "to": [], "sees": "nothing/"})


@pytest.fixture(scope="module")
def chain(cluster, image):
    """One frame that has passed a pipeline with the origin's cut."""
    name = fresh_name()
    pipeline(cluster, name, "origin")
    put(cluster.http(), f"{name}/a/1", b"frame", T0)
    wait_version(cluster, f"{name}/d/1")
    return name


def test_a_result_leads_back_to_the_clients_write(cluster, chain):
    client = cluster.http()
    for source, target in ("cd", "bc", "ab"):
        found, _ = check(client, f"{chain}/{target}/1", 1, f"{chain}.{source}", f"{chain}/")
        assert (found["event"]["key"], found["cut"]["kind"]) == (f"{chain}/{source}/1", "origin")
        assert "reason" not in found
    also = cause(client, f"{chain}/d/1")["cut"]["also"]
    assert [each["key"].removeprefix(f"{chain}/") for each in also] == ["side/a-1", "b/1", "side/b-1", "c/1"]
    first = cause(client, f"{chain}/a/1")
    assert (first["written_by"], first["object"]["object_time_ns"], set(first)) == ("client", str(T0), {"object", "written_by"})


def test_grpc_answers_the_same(cluster, chain):
    rest = cause(cluster.http(), f"{chain}/d/1")
    with Grpc.connect(cluster.grpc_port) as channel:
        answer = Grpc(channel).call("getCause", key=f"{chain}/d/1", version=1).body
    assert (answer["lambda"], answer["event"]["key"], str(answer["cut"]["at_ns"])) == (rest["lambda"], rest["event"]["key"], rest["cut"]["at_ns"])
    assert [each["key"] for each in answer["cut"]["also"]] == [each["key"] for each in rest["cut"]["also"]]


def test_the_cli_prints_the_chain(cluster, chain):
    lines = cluster.cli("cause", f"{chain}/d/1", status=None).stdout.splitlines()
    assert [line.split()[0] for line in lines if line[0] != " "] == [f"{chain}/{stage}/1" for stage in "dcba"]
    assert lines[1] == f"  written by lambda {chain}.c" and lines[-1] == "  written by a client"
    steps = [json.loads(line) for line in cluster.cli("cause", f"{chain}/c/1", "--version", 1, "--json", status=None).stdout.splitlines()]
    assert [step["written_by"] for step in steps] == ["lambda", "lambda", "client"]
    assert cluster.cli("cause", f"{chain}/d/1", "--version", 2, status=None).returncode == 3
    assert cluster.cli("cause", status=None).returncode == 2


@pytest.mark.parametrize(("path", "code"), [("missing", "not_found"), ("_ready?version=99999", "not_found"), ("_ready?version=0", "invalid_argument"),
                                            ("_sluice/lambdas/witness", "forbidden")])
def test_bad_requests_are_refused(cluster, path, code):
    assert cluster.http().call("GET", f"/v1/cause/{path}").code == code


def test_deletes_patches_batched_writes_and_long_values(cluster):
    name, client = fresh_name(), cluster.http()
    pool(cluster, name)
    install_lambda(cluster, name, f"""
from sluice_lambda import on_prefix
@on_prefix("{name}/in/")
def run(event, context):
    if event.deleted:
        context.remove("{name}/log")
    elif event.key.endswith("first"):
        context.put("{name}/log", b"x" * 2_000_000)
    else:
        context.patch("{name}/log", event.key, "append")
""", order="shard", deletes=True)
    assert client.put(f"{name}/in/first", b"y" * 2_000_000, Content_Type="text/plain").status == 201
    call(cluster, "POST", "/v1/batch", {"operations": [{"op": "put", "key": f"{name}/in/{key}", "data": ""} for key in "ab"]})
    call(cluster, "DELETE", f"/v1/objects/{name}/in/a")
    cluster.wait_for(lambda: client.call("GET", f"/v1/cause/{name}/log?version=4").status == 200, PATIENCE_S, "the log is not deleted")
    steps = [cause(client, f"{name}/log", version) for version in (1, 2, 3, 4)]
    assert [(step["event"]["key"].rsplit("/")[-1], step["event"]["deleted"], step["object"]["deleted"]) for step in steps] == \
        [("first", False, False), ("a", False, False), ("b", False, False), ("a", True, True)]
    assert (steps[0]["event"]["content_type"], steps[0]["event"]["size"]) == ("text/plain", 2_000_000)


def test_a_replay_names_the_parked_event(cluster):
    name, client = fresh_name(), cluster.http()
    settings = {"from": f"{name}/in/", "to": [f"{name}/out/"], "sees": f"{name}/"}
    install_lambda(cluster, name, WITNESS, config={**settings, "broken": True})
    put(client, f"{name}/in/1", b"x")
    wait_status(cluster, name, lambda now: now["parked"] == 1)
    cluster.wait_for(lambda: any(f"{name} has parked" in node.log.read_text() for node in cluster.nodes.values()), 20, "no node warns")
    put(client, f"{name}/later", b"x")
    call(cluster, "PUT", f"/v1/lambdas/{name}/config", settings)
    act(cluster, name, "replay")
    wait_version(cluster, f"{name}/out/1")
    found, told = check(client, f"{name}/out/1", 1, name, f"{name}/")
    assert found["replayed"] and told["saw"] == {f"{name}/in/1": 1}


def test_the_summary_of_a_batch_has_the_event_that_it_names(cluster):
    """A backlog of superseded events, longer than the lambda's queue, follows the events of the first batch."""
    name, client = fresh_name(), cluster.http()
    pool(cluster, f"{name}/in")
    for key in "abcdef":
        put(client, f"{name}/in/{key}", b"x")
    for group in [*range(5), *range(5)]:
        call(cluster, "POST", "/v1/batch", {"operations": [{"op": "put", "key": f"{name}/in/{group}-{number}", "data": ""} for number in range(1000)]})
    witness(cluster, name, f"{name}/in/", [f"{name}/out/", f"{name}/also/"], f"{name}/in/f", order="latest", sample=True, batch=256, **{"from": str(T0)})
    wait_version(cluster, f"{name}/also/4-999")
    checked = [check(client, key, version, name, f"{name}/in/f") for key, version in versions(client, f"{name}/also/")]
    assert any(told["events"] > 1 for _, told in checked)
    assert not any(found.get("batch") for found, _ in checked)
    call(cluster, "DELETE", f"/v1/lambdas/{name}")


def test_timers_windows_and_fan_in(cluster):
    name, client = fresh_name(), cluster.http()
    pool(cluster, f"{name}/w", lateness=200_000_000)
    install_lambda(cluster, name, f"""
from sluice_lambda import on_prefix, on_timer, on_window
@on_prefix("{name}/in/")
def split(event, context):
    context.set_timer("soon", 0.01)
    context.put("{name}/left/1", "x")
    context.put("{name}/right/1", "x")
@on_timer("soon")
def soon(event, context):
    context.put("{name}/timer", str(event.time_ns))
@on_window("{name}/w/", size=0.05)
def window(window, context):
    context.put("{name}/window", str(window.event.time_ns))
""")
    install_lambda(cluster, f"{name}-join", f"""
from sluice_lambda import on_all
@on_all(["{name}/left/", "{name}/right/"], timeout=2)
def join(inputs, context):
    context.put("{name}/" + ("joined" if inputs.complete else "alone"), "1")
""", cut="origin")
    for key in ("in/1", "w/1", "left/2"):
        put(client, f"{name}/{key}", b"x")
    for key in (f"{name}/timer", f"{name}/window"):
        read_at, found = result(cluster, name, key), cause(client, key)
        assert (found["lambda"], found["event"], found["cut"]["at_ns"]) == (name, None, str(read_at))
        assert "timer" in found["reason"]
    wait_version(cluster, f"{name}/joined")
    joined = cause(client, f"{name}/joined")
    assert joined["event"]["key"] == f"{name}/right/1"
    assert [each["key"] for each in joined["cut"]["also"]] == [f"{name}/left/1", f"{name}/right/1"]
    wait_version(cluster, f"{name}/alone")
    alone = cause(client, f"{name}/alone")
    assert (alone["lambda"], alone["event"], alone["cut"]["kind"]) == (f"{name}-join", None, "origin") and "fan-in" in alone["reason"]
    assert [each["key"] for each in alone["run"]["reads"]] == [f"{name}/left/2"]
    window = cause(client, f"{name}/window")["run"]["timer"]
    assert (window["key"], int(window["window_end_ns"]) - int(window["window_start_ns"])) == (f"{name}/w/1", 50_000_000)


def test_what_is_gone_gets_a_reason(cluster):
    name, client = fresh_name(), cluster.http()
    pool(cluster, f"{name}/in/trigger", kind="trigger")
    pool(cluster, f"{name}/in/pool", kind="volatile")
    pool(cluster, f"{name}/brief", retention={"ttl": "100ms"})
    witness(cluster, name, f"{name}/in/", [f"{name}/out/"], f"{name}/none/")
    put(client, f"{name}/brief/1", b"x")
    for key in ("purged", "pool/removed", "kept"):
        put(client, f"{name}/in/{key}", b"x")
        wait_version(cluster, f"{name}/out/{key.rsplit('/')[-1]}")
    cluster.wait_for(lambda: client.call("POST", f"/v1/objects/{name}/in/trigger/fired", b"x") and client.get(f"{name}/out/fired").status == 200,
                     PATIENCE_S, "the trigger runs nothing")
    check(client, f"{name}/out/removed", 1, name, f"{name}/none/")
    assert client.call("GET", f"/v1/cause/{name}/in/trigger/fired").code == "trigger_pool"
    call(cluster, "POST", f"/v1/purge/{name}/in/purged")
    call(cluster, "DELETE", f"/v1/pools/{name}/in/pool?force=true")
    pool(cluster, f"{name}/in/pool", kind="volatile")

    def missing(key, words):
        found = cause(client, f"{name}/out/{key}", 1)
        assert (found["written_by"], found["event"], found["cut"], found["hops"]) == ("lambda", None, None, 1) and words in found["reason"]
        return found["lambda"]

    assert missing("purged", "purge") == name
    assert missing("removed", "pool has been removed") == name
    fired = cause(client, f"{name}/out/fired", 1)
    assert (fired["lambda"], fired["event"], fired["run"]["trigger_key"]) == (name, None, f"{name}/in/trigger/fired") and "trigger pool" in fired["reason"]
    call(cluster, "DELETE", f"/v1/lambdas/{name}")
    check(client, f"{name}/out/kept", 1, name, f"{name}/none/")
    cluster.wait_for(lambda: cause(client, f"{name}/brief/1")["written_by"] == "expiry", PATIENCE_S, "the object does not expire")


@pytest.mark.deep
def test_a_changed_cut_is_never_stated_wrongly(cluster, image):
    name, client = fresh_name(), cluster.http()
    for number, cut in enumerate(("origin", "event", "origin")):
        pipeline(cluster, name, cut)
        put(client, f"{name}/a/{number}", b"x")
        wait_version(cluster, f"{name}/d/{number}")
    assert [check(client, f"{name}/d/{number}", 1, f"{name}.c", f"{name}/")[0]["cut"]["kind"] for number in range(3)] == ["origin", "event", "origin"]


@pytest.mark.deep
def test_a_canary_on_replicas_shares_the_lambdas_name(cluster):
    name, client = fresh_name(), cluster.http()
    for more in ({}, {"canary": 0.5}):
        witness(cluster, name, f"{name}/in/", [f"{name}/out/"], f"{name}/in/", placement="spread", **more)
    for number in range(20):
        put(client, f"{name}/in/{number}", b"x")
    for number in range(20):
        wait_version(cluster, f"{name}/out/{number}")
        check(client, f"{name}/out/{number}", 1, name, f"{name}/in/")


@pytest.mark.deep
def test_a_long_cut_is_bounded(cluster):
    name, client = fresh_name(), cluster.http()
    witness(cluster, name, f"{name}/in/", [*(f"{name}/side/{number}-" for number in range(120)), f"{name}/mid/"], f"{name}/none/")
    witness(cluster, f"{name}-2", f"{name}/mid/", [f"{name}/out/"], f"{name}/none/", cut="origin")
    put(client, f"{name}/in/1", b"x")
    wait_version(cluster, f"{name}/out/1")
    cut = cause(client, f"{name}/out/1")["cut"]
    assert (len(cut["also"]), cut["more"]) == (100, True)


@pytest.mark.deep
@pytest.mark.parametrize(("cut", "most"), [("origin", 60), ("origin", 600), ("event", 600)])
def test_results_are_explained_under_load_and_after_a_leader_is_killed(cluster, image, cut, most):
    name, client = fresh_name(), cluster.http()
    pool(cluster, f"{name}/b", shards=2)
    pipeline(cluster, name, cut)
    with Feeder(cluster, [f"{name}/a/{key}" for key in range(4)], 0.02), Feeder(cluster, [f"{name}/setting"], 0.002):
        wait_version(cluster, f"{name}/d/0", 2)
        kill_leader(cluster, f"{name}/b/0")
        after = put(client, f"{name}/a/0", b"x")["version"]
        wait_version(cluster, f"{name}/d/0", after)
        results = [(key, version, f"{name}.{source}") for source, target in ("ab", "bc", "cd") for key, version in versions(client, f"{name}/{target}/")]
        checked = [check(client, *each, f"{name}/")[0] for each in results[::len(results) // most + 1]]
    assert {found["cut"]["kind"] for found in checked} == {cut}
    assert {(each["kind"], each["key"]) for found in checked for each in found["run"]["reads"] or [{}]} == {("prefix", f"{name}/")}
    # The test can tell the two cuts apart only if the setting changed while frames were in the pipeline.
    assert any(client.get(f"{name}/setting", f"?at={found['origin']['time_ns']}").headers["Sluice-Version"] !=
               client.get(f"{name}/setting", f"?at={found['event']['time_ns']}").headers["Sluice-Version"] for found in checked)
