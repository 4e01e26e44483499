"""Lambdas in real clusters: uploads good and bad, effects exactly once while processes are killed, upgrades under load, removal."""

import hashlib
import http.client
import json
import os
import signal
import subprocess
import time
import uuid

import pytest
from farm import LOOP_S, Farm, hostile, install, module, put, status
from harness import BUILD, Cluster
from lambda_upload import upload_lambda


def test_an_upload_runs_at_once_and_is_gone_when_it_is_deleted():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        install(cluster)
        assert client.put("hello/you", b"world").status == 201
        cluster.wait_for(lambda: client.get("greetings/you").body == b"Hello, world!\n", LOOP_S, "no greeting")
        seen = status(cluster)
        assert seen["counters"]["greetings"] == 1 and seen["watches"] and not seen["parked"], seen
        assert client.call("DELETE", "/v1/lambdas/hello").status in (200, 204)
        assert client.call("GET", "/v1/lambdas/hello").status == 404
        cluster.wait_for(lambda: not list(cluster.directory.glob("node1/lambdas/*")), LOOP_S, "it is still loaded")
        client.put("hello/you", b"again")
        time.sleep(0.3)
        assert client.get("greetings/you").headers["Sluice-Version"] == "1"


def test_a_bad_upload_is_refused_in_words_and_the_version_before_goes_on():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        version = install(cluster)
        good = module("hello")
        other = bytearray(good)
        other[18:20] = b"\x28\x00" if good[18:20] != b"\x28\x00" else b"\x3e\x00"
        for file, config, words in [
            (b"int main(void) { return 0; }\n", None, "text file"),
            (bytes(other), None, "this node is"),
            (good[:len(good) // 2], None, "cut off"),
            (module("motion"), {"threshold": 7}, "\"threshold\" is a number from 0 to 1"),
        ]:
            answer = upload_lambda(cluster, "hello", file, **({"config": config} if config else {}))
            assert answer.status == 422, f"{words}: {answer.status} {answer.body}"
            assert words in answer.json["detail"], f"{words}: {answer.json}"
        seen = status(cluster)
        assert int(seen["version"]) == version and seen["state"] == "active", seen
        client.put("hello/you", b"world")
        cluster.wait_for(lambda: client.get("greetings/you").body == b"Hello, world!\n", LOOP_S, "no greeting")


GREET = b"""
from sluice_lambda import config, on_prefix

word = config().get("word", "Hello")

@on_prefix("hello/")
def greet(event, context):
    if bytes(event.value) == b"crash":
        raise ValueError("no greeting for " + event.key)
    print("greets", event.key)
    context.put("greetings/" + event.key[6:], word.encode() + b", " + event.value + b"!\\n", "text/plain")
"""


@pytest.mark.deep
def test_python_is_uploaded_as_text_and_runs_on_every_node():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        bad = upload_lambda(cluster, "greet", GREET + b"x = (\n" + b"# " + b"long" * 500)
        assert bad.status == 422 and "SyntaxError: '(' was never closed" in bad.json["detail"], bad.body
        assert upload_lambda(cluster, "greet", GREET).status == 201
        cluster.wait_for(lambda: status(cluster, "greet")["state"] == "active", LOOP_S, "it is not active")
        with Farm(cluster) as farm:  # keys of all shards, led by different nodes
            farm.wait_beyond(50)
        assert farm.verify() > 50
        put(client, "hello/mouse", b"crash", "crash")
        cluster.wait_for(lambda: status(cluster, "greet").get("parked_events"), LOOP_S, "it is not parked")
        error = status(cluster, "greet")["parked_events"][0]["error"]
        assert error.startswith("ValueError: no greeting for hello/mouse\nTraceback") and "lambda.py" in error, error
        assert upload_lambda(cluster, "greet", GREET, config={"word": "Moo"}).status == 201
        cluster.wait_for(lambda: put(client, "hello/cow", b"you", uuid.uuid4().hex) and client.get("greetings/cow").body == b"Moo, you!\n",
                         LOOP_S, "the new configuration is not in service")
        apart = upload_lambda(cluster, "greet", b"import numpy\n" + GREET, config={"word": "Baa"}, isolation="process")
        assert apart.status == 201, apart.body
        cluster.wait_for(lambda: put(client, "hello/sheep", b"you", uuid.uuid4().hex) and client.get("greetings/sheep").body == b"Baa, you!\n",
                         LOOP_S, "it does not run in a process of its own")


def test_c_is_uploaded_as_text_and_compiled_by_every_node():
    with open("lambdas/hello/hello.c", "rb") as file:
        source = file.read()
    with Cluster(nodes=3, sluiced_options=("--allow-compiler", "yes")) as cluster:
        bad = upload_lambda(cluster, "hello", source.replace(b"char key[1100]", b"char kay[1100]"), "c")
        line = source[:source.index(b"snprintf(key")].count(b"\n") + 1
        assert bad.status == 422 and f"lambda.c:{line}:" in bad.json["detail"] and "'key' undeclared" in bad.json["detail"], bad.body
        spying = upload_lambda(cluster, "hello", source + b'#include "/etc/shadow"\n', "c")
        assert spying.status == 422 and "Permission denied" in spying.json["detail"], spying.body
        good = upload_lambda(cluster, "hello", source, "c")
        assert good.status == 201 and good.json["sha256"] == hashlib.sha256(source).hexdigest(), good.body
        cluster.wait_for(lambda: status(cluster)["state"] == "active", LOOP_S, "it is not active")
        with Farm(cluster) as farm:  # keys of all shards, led by different nodes
            farm.wait_beyond(50)
        assert farm.verify() > 50
        assert upload_lambda(cluster, "hello", source, isolation="process").status == 201
        cluster.wait_for(lambda: status(cluster)["version"] == 2 and status(cluster)["state"] == "active", LOOP_S, "it does not run in a process of its own")
    with Cluster(nodes=1) as cluster:
        refused = upload_lambda(cluster, "hello", source, "c")
        assert refused.status == 422 and "allow-compiler" in refused.json["detail"], refused.body


def test_the_version_before_comes_back_with_its_configuration():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        def says(word):
            cluster.wait_for(lambda: put(client, "hello/cow", b"you", uuid.uuid4().hex) and client.get("greetings/cow").body == word + b", you!\n",
                             LOOP_S, f"it does not say {word}")
        assert upload_lambda(cluster, "greet", GREET, config={"word": "Moo"}).status == 201
        none = client.call("POST", "/v1/lambdas/greet/rollback")
        assert none.status == 409 and "no previous version" in none.json["detail"], none.body
        assert upload_lambda(cluster, "greet", GREET.replace(b"!", b"?"), config={"word": "Baa"}).status == 201
        cluster.wait_for(lambda: put(client, "hello/sheep", b"you", uuid.uuid4().hex) and client.get("greetings/sheep").body == b"Baa, you?\n",
                         LOOP_S, "it is not upgraded")
        back = client.call("POST", "/v1/lambdas/greet/rollback")
        assert back.status == 200 and back.json["version"] == 3, back.body
        says(b"Moo")
        assert status(cluster, "greet")["config"] == {"word": "Moo"}
        assert client.call("POST", "/v1/lambdas/greet/rollback").json["version"] == 4
        cluster.wait_for(lambda: put(client, "hello/goat", b"you", uuid.uuid4().hex) and client.get("greetings/goat").body == b"Baa, you?\n",
                         LOOP_S, "the one that was left is not back")


@pytest.mark.deep
def test_a_parked_event_outlives_its_leader_and_is_replayed_once():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        file = GREET.replace(b'context.put("greetings/"', b'context.put("sums/" + event.key[6:], context.get("other").value)\n    context.put("greetings/"')
        assert upload_lambda(cluster, "greet", file).status == 201
        put(client, "other", b"then", "then")
        versions = {key: put(client, f"hello/{key}", b"crash", key) for key in ("cow", "goat", "hen")}
        put(client, "other", b"now", "now")

        def parked():
            return {each["key"]: each for each in status(cluster, "greet").get("parked_events", []) if not each["replaying"]}

        cluster.wait_for(lambda: len(parked()) == 3, LOOP_S, "they are not parked")
        before, leader = parked(), cluster.leader_of("hello/cow")
        cluster.nodes[leader].kill(signal.SIGKILL)
        cluster.wait_for(lambda: {key: each["error"] for key, each in parked().items()} == {key: each["error"] for key, each in before.items()},
                         LOOP_S, "the list is lost with the leader")
        assert "no greeting for hello/cow" in before["hello/cow"]["error"], before
        again = client.call("POST", "/v1/lambdas/greet/replay?key=hello/cow")
        assert again.status == 200 and again.json["events"] == 1, again.body
        cluster.wait_for(lambda: parked().get("hello/cow", before["hello/cow"])["at_ns"] != before["hello/cow"]["at_ns"], LOOP_S, "what fails again is not parked again")
        assert upload_lambda(cluster, "greet", file.replace(b'== b"crash"', b'== b"never"')).status == 201
        skipped = client.call("POST", f"/v1/lambdas/greet/skip?key=hello/hen&version={versions['hen']}")
        assert skipped.status == 200 and skipped.json["events"] == 1, skipped.body
        all_ = client.call("POST", "/v1/lambdas/greet/replay")
        assert all_.status == 200 and all_.json["events"] == 2, all_.body
        cluster.nodes[leader].start()
        other = cluster.leader_of("hello/goat")
        cluster.nodes[other].kill(signal.SIGKILL)  # whoever is at it, or was
        cluster.wait_for(lambda: status(cluster, "greet").get("parked_events") == [], LOOP_S, "they are not handled")
        cluster.nodes[other].start()
        time.sleep(1)
        client = cluster.http()
        for key in ("cow", "goat"):
            for where, said in (("sums", b"then"), ("greetings", b"Hello, crash!\n")):
                seen = client.get(f"{where}/{key}")
                assert seen.body == said and seen.headers["Sluice-Version"] == "1", f"{where}/{key}: {seen.body} {seen.headers}"
        assert client.get("greetings/hen").status == 404


@pytest.mark.deep
def test_while_there_is_a_key_nothing_runs_that_it_did_not_sign():
    with Cluster(nodes=3) as cluster:
        client, folder = cluster.http(), cluster.directory

        def run(*command):
            return subprocess.run(list(map(str, command)), env={**os.environ, "SLUICE_URL": f"http://127.0.0.1:{cluster.http_port}"}, cwd=folder,
                                  capture_output=True, text=True, timeout=60, check=False)

        def works(*command):
            done = run(*command)
            assert done.returncode == 0, f"{command}: {done.stderr}"

        def says(word):
            cluster.wait_for(lambda: put(client, "hello/cow", b"you", uuid.uuid4().hex) and client.get("greetings/cow").body == word + b", you!\n",
                             LOOP_S, f"it does not say {word}")

        sluice, greet = (BUILD / "sluice").resolve(), folder / "greet.py"
        greet.write_bytes(GREET)
        assert upload_lambda(cluster, "greet", GREET, config={"word": "Boo"}).status == 201
        works("openssl", "genpkey", "-algorithm", "ed25519", "-out", "release.key")
        works("openssl", "pkey", "-in", "release.key", "-pubout", "-out", "release.pub")
        early = run(sluice, "lambda", "key", "add", "release", "release.pub")
        assert early.returncode == 1 and "greet is not signed with this key" in early.stderr, early
        works(sluice, "lambda", "put", greet, "--sign", "release.key", "--config", '{"word":"Moo"}')
        private = run(sluice, "lambda", "key", "add", "release", "release.key")
        assert private.returncode == 1 and "private key" in private.stderr, private
        works(sluice, "lambda", "key", "add", "release", "release.pub")

        for more, words in (({}, "not signed"), ({"signature": "A" * 86 + "=="}, "matches none of this cluster's keys")):
            refused = upload_lambda(cluster, "greet", GREET, **more)
            assert refused.status == 422 and words in refused.json["detail"], refused.body
        stolen = run(sluice, "lambda", "put", greet, "--sign", "release.pub")
        assert stolen.returncode == 1 and "private key" in stolen.stderr, stolen
        # Another configuration, the version before and a graph go by the signature that came with the file.
        assert client.call("PUT", "/v1/lambdas/greet/config", b'{"word":"Baa"}', Content_Type="application/json").status == 200
        says(b"Baa")
        assert client.call("POST", "/v1/lambdas/greet/rollback").status == 200
        says(b"Moo")
        graph = {"vertices": [{"name": "in", "prefix": "hello/", "lambda": "greet", "config": {"word": "Moo"}}]}
        placed = client.call("PUT", "/v1/graphs/farm", json.dumps(graph).encode(), Content_Type="application/json")
        assert placed.status == 200 and status(cluster, "farm.in")["signed_by"] == "release", placed.body
        assert client.call("DELETE", "/v1/graphs/farm").status == 200
        restart_all(cluster)
        cluster.wait_for(lambda: [node["state"] for node in status(cluster, "greet")["nodes"]] == ["active"] * 3, LOOP_S, "not every node loads it again")
        says(b"Moo")
        works(sluice, "lambda", "key", "rm", "release")
        assert upload_lambda(cluster, "greet", GREET, config={"word": "Boo"}).status == 201


def test_a_key_counts_as_soon_as_it_is_added_and_until_it_is_removed():
    """Also at a node that follows the map, and hears of a change later than the client that made it."""
    private = subprocess.check_output(["openssl", "genpkey", "-algorithm", "ed25519"])
    public = subprocess.check_output(["openssl", "pkey", "-pubout"], input=private)
    with Cluster(nodes=3) as cluster:
        for node in cluster.nodes.values():
            node.kill(signal.SIGKILL)
            cluster.wait_ready()
            node.start()
            for method, body in (("PUT", json.dumps({"public_key": public.decode()}).encode()), ("DELETE", None)) * 10:
                changed = cluster.http().call(method, "/v1/lambda-keys/release", body)
                assert changed.status < 300, changed.body
                refused = upload_lambda(cluster, "junk", module("hello")[:100])
                assert refused.status == 422 and ("not signed" in refused.json["detail"]) == (method == "PUT"), (method, refused.body)


def exactly_once_while(disturb, nodes=3, fabric="shm", name="", isolation=None):
    with Cluster(nodes=nodes, fabric=fabric) as cluster:
        install(cluster, isolation=isolation)
        with Farm(cluster) as farm:
            time.sleep(0.5)
            disturb(cluster)
            time.sleep(0.5)
            farm.wait_beyond(50)
        total = farm.verify()
        assert total > 50, f"only {total} events"
        print(f"      {name}{total} events, each greeted once", flush=True)


def kill_leaders(cluster):
    for key in ("hello/w0k1", "greetings/w0k1"):
        leader = cluster.leader_of(key)
        cluster.nodes[leader].kill(signal.SIGKILL)
        time.sleep(1.5)
        cluster.nodes[leader].start()
        time.sleep(2)


@pytest.mark.deep
def test_effects_happen_exactly_once_while_leaders_are_killed_over_shm():
    exactly_once_while(kill_leaders)


@pytest.mark.long
def test_effects_happen_exactly_once_from_a_process_of_its_own_too():
    exactly_once_while(kill_leaders, isolation="process")


@pytest.mark.long
def test_effects_happen_exactly_once_while_leaders_are_killed_over_tcp():
    exactly_once_while(kill_leaders, fabric="tcp")


def kill_in_turn(cluster):
    """SIGKILL for one node after another, every two seconds, for SLUICE_KILL_SECONDS."""
    names = list(cluster.nodes)
    for i in range(max(1, int(os.environ.get("SLUICE_KILL_SECONDS", 8)) // 2)):
        node = cluster.nodes[names[i % len(names)]]
        node.kill(signal.SIGKILL)
        time.sleep(1)
        node.start()
        time.sleep(1)
        if i % 15 == 14:
            print(f"      {i + 1} nodes killed", flush=True)


@pytest.mark.long
def test_the_ledger_balances_though_a_node_dies_every_two_seconds():
    exactly_once_while(kill_in_turn)


def halt_leader(cluster):
    """A leader that wakes up believes for a moment that it still leads; its lambda's effects were sent by its successor and are
    forgotten by then."""
    leader = cluster.leader_of("hello/w0k1")
    cluster.nodes[leader].kill(signal.SIGSTOP)
    time.sleep(9)
    cluster.nodes[leader].kill(signal.SIGCONT)
    time.sleep(2)


@pytest.mark.long
def test_effects_happen_exactly_once_when_a_leader_was_halted_and_wakes():
    exactly_once_while(halt_leader)


def upgrades(cluster):
    for _ in range(5):
        install(cluster)
        time.sleep(0.2)


def test_effects_happen_exactly_once_while_the_lambda_is_upgraded():
    exactly_once_while(upgrades)


SLOW = b"""
import time
from sluice_lambda import on_prefix

@on_prefix("old/")
def copy(event, context):
    time.sleep(0.5)
    context.put("copies/" + event.key, b"by version 1")
"""

OTHER = b"""
from sluice_lambda import on_prefix

@on_prefix("new/")
def copy(event, context):
    context.put("copies/" + event.key, b"by version 2")
"""


def test_what_an_upgrade_watches_no_more_is_still_handled_up_to_then():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        assert upload_lambda(cluster, "copy", SLOW).status == 201
        for number in range(8):
            put(client, f"old/{number}", b"x", f"old {number}")
        assert upload_lambda(cluster, "copy", OTHER).status == 201
        cluster.wait_for(lambda: status(cluster, "copy")["state"] == "active", LOOP_S, "the upgrade is not active")
        put(client, "old/late", b"x", "old late")
        put(client, "new/0", b"x", "new 0")
        for key in [*(f"old/{number}" for number in range(8)), "new/0"]:
            cluster.wait_for(lambda key=key: client.get(f"copies/{key}").status == 200, LOOP_S, f"{key} was not handled")
        assert client.get("copies/old/0").body == b"by version 1" and client.get("copies/new/0").body == b"by version 2"
        assert client.get("copies/old/late").status == 404


def restart_all(cluster):
    for node in cluster.nodes.values():
        node.kill(signal.SIGKILL)
    for node in cluster.nodes.values():
        node.start()
    cluster.wait_ready()
    time.sleep(1)


@pytest.mark.deep
def test_effects_happen_exactly_once_when_all_nodes_are_killed_at_once():
    exactly_once_while(restart_all)


def test_a_lambda_that_is_disabled_catches_up_when_it_is_enabled():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        install(cluster)
        with Farm(cluster) as farm:
            time.sleep(0.3)
            assert client.call("POST", "/v1/lambdas/hello/disable").status in (200, 204)
            cluster.wait_for(lambda: status(cluster)["state"] == "disabled", LOOP_S, "not disabled")
            time.sleep(0.3)
        assert client.call("POST", "/v1/lambdas/hello/enable").status in (200, 204)
        print(f"      {farm.verify()} events, each greeted once", flush=True)


@pytest.mark.deep
def test_a_lambda_that_retention_has_passed_says_so_and_goes_on_with_what_is_left():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500, "--volatile-bytes", 32 << 20)) as cluster:
        client = cluster.http()
        made = client.call("PUT", "/v1/pools/hello", json.dumps({"kind": "volatile", "shards": 1, "replicas": 1}).encode(), Content_Type="application/json")
        assert made.status == 200, made.body
        install(cluster)
        assert client.call("POST", "/v1/lambdas/hello/disable").status in (200, 204)
        cluster.wait_for(lambda: status(cluster)["state"] == "disabled", LOOP_S, "not disabled")
        for number in range(5000):  # 40 MiB: more than the pool's memory has room for
            put(client, f"hello/k{number % 3}", b"%d " % number + b"x" * 8192, f"behind-{number}")
        assert status(cluster)["skipped"] == 0
        assert client.call("POST", "/v1/lambdas/hello/enable").status in (200, 204)
        cluster.wait_for(lambda: client.get("greetings/k1").body.startswith(b"Hello, 4999 "), LOOP_S, "it does not go on with what is left")
        seen = status(cluster)
        cluster.wait_for(lambda: status(cluster)["state"] == "active", LOOP_S, "it has caught up, and is called behind")
        assert seen["skipped"] > 0, seen
        assert any(each.get("skipped_to", 0) > 0 for each in seen["cursors"]), seen


def test_what_it_prints_is_followed():
    with Cluster(nodes=1) as cluster:
        install(cluster)
        client = cluster.http()
        client.put("hello/you", b"world")
        stream = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=LOOP_S)
        stream.request("GET", "/v1/lambdas/hello/log")
        answer = stream.getresponse()
        assert answer.status == 200 and answer.headers["Content-Type"].startswith("text/event-stream"), answer.status
        for line in answer:
            if b"hello/you version 1 is greeted" in line:
                break
        stream.close()


@pytest.mark.long
def test_a_lambda_in_a_process_of_its_own_harms_itself_alone():
    kinds = {"segv": "killed by signal 11", "abort": "killed by signal 6", "exit": "exit code 3", "loop": "killed at its deadline", "fork": "fork gives EPERM",
             "threads": "killed at its deadline", "hog": "no memory after", "socket": "socket gives EPERM", "kill": "kill gives EPERM", "log": "killed at its deadline"}
    if os.geteuid() != 0:  # then the kernel does not count the sandbox's threads apart from others
        kinds["threads"] = "its limit of 256 threads"
    survived = {"fork", "hog", "socket", "kill"}
    with Cluster(nodes=1, sluiced_options=("--lambda-deadline-ms", 1500)) as cluster:
        client = cluster.http()
        install(cluster)
        answer = upload_lambda(cluster, "hostile", hostile(), isolation="process")
        assert answer.status == 201 and answer.json["state"] == "active", answer.body
        pid = cluster.nodes[1].child.pid
        with Farm(cluster) as farm:
            versions = {kind: put(client, f"in/{kind}", kind.encode(), kind) for kind in kinds}
            versions["close"] = put(client, "in/close", b"close", "close")
            cluster.wait_for(lambda: len(status(cluster, "hostile").get("parked_events", [])) == len(kinds), 180, "not all of them are parked")
        print(f"      {farm.verify()} events of its neighbour meanwhile, each greeted once", flush=True)
        client, seen = cluster.http(), status(cluster, "hostile")
        assert seen["state"] == "active" and seen["crashes"] >= 5 * (len(kinds) - len(survived)), seen  # and their retries
        said = {each["key"]: each["error"] for each in seen["parked_events"]}
        for kind, words in kinds.items():
            assert words in said[f"in/{kind}"], f"{kind}: {said}"
            assert kind in survived or f"in the callback for in/{kind} revision " in said[f"in/{kind}"], said
            assert client.get(f"in/{kind}", f"?version={versions[kind]}").body == kind.encode()
        put(client, "in/good", b"well", "good")
        cluster.wait_for(lambda: client.get("out/done").headers["Sluice-Version"] == "2", LOOP_S, "what closes its descriptors, or does no harm, is not handled")
        assert cluster.nodes[1].child.pid == pid and cluster.nodes[1].running(), "the node has died"


def test_where_nodes_run_no_lambdas_in_their_process_they_run_in_their_own():
    with Cluster(nodes=1, sluiced_options=("--allow-inprocess", "no")) as cluster:
        client = cluster.http()
        refused = upload_lambda(cluster, "hello", module("hello"), isolation="inprocess")
        assert refused.status == 422 and "only in sandboxes" in refused.json["detail"], refused.body
        refused = upload_lambda(cluster, "hostile", hostile(), config={"socket": 1})
        assert refused.status == 422 and "socket gives EPERM" in refused.json["detail"], refused.body
        install(cluster)
        assert status(cluster)["isolation"] == "process"
        client.put("hello/you", b"world")
        cluster.wait_for(lambda: client.get("greetings/you").body == b"Hello, world!\n", LOOP_S, "no greeting")
        for name in ("motion", "thumbnail"):
            install(cluster, name)


@pytest.mark.alone
def test_who_asks_how_lambdas_fare_does_not_wait_for_a_dead_node():
    with Cluster(nodes=3, fabric="tcp") as cluster:
        assert upload_lambda(cluster, "hello", module("hello")).status == 201
        cluster.nodes[3].kill(signal.SIGKILL)
        cluster.wait_for(lambda: cluster.status()["nodes"][2]["state"] != "up", LOOP_S, "nobody notices")
        began = time.monotonic()
        seen = [node["node"] for node in status(cluster)["nodes"]]
        took = time.monotonic() - began
        assert seen == [1, 2] and took < 0.8, f"nodes {seen} answered after {took:.2f} s"
