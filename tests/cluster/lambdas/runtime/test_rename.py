"""Renaming a lambda, which keeps its cursors, state, timers and parked events."""

import itertools
import json
import threading

import pytest
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, lambda_status, upload_lambda
from reads_kit import act, fresh_name, put
from timed_kit import pages, parked, state_keys

COUNTER = """
from sluice_lambda import config, on_prefix, on_timer
ROOT, STRICT = config()["root"], config().get("strict")

@on_prefix(ROOT + "/in/")
def count(event, context):
    if event.key.endswith("/timer"):
        return context.set_timer("later", 4)  # beyond the 3 s after which the state of a removed lambda goes
    assert not (STRICT and event.key.endswith("/bad"))
    count = 1 + int(context.state.get("count", 0))
    context.state.put("count", str(count))
    context.put(f"{ROOT}/out/{count}", event.key)

@on_timer("later")
def later(event, context):
    context.put(ROOT + "/fired", "yes")
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


def counted(cluster, root, count):
    """Waits for that many results, and returns their events. Each result must have been written once."""
    cluster.wait_for(lambda: cluster.http().get(f"{root}/out/{count}").status == 200, PATIENCE_S, f"result {count} is missing")
    results = list(pages(cluster, f"/v1/objects?prefix={root}/out/", "objects"))
    assert [each["version"] for each in results] == [1] * count
    return sorted(cluster.http().get(each["key"]).body.decode() for each in results)


def test_the_new_name_continues_with_the_backlog_the_state_the_timers_and_the_parked_events(cluster, tmp_path):
    old, new, client = fresh_name(), fresh_name(), cluster.http()
    install_lambda(cluster, old, COUNTER, config={"root": old, "strict": True}, retry_ms=5)
    put(client, f"{old}/in/a", b"")
    put(client, f"{old}/in/bad", b"")
    counted(cluster, old, 1)
    parked(cluster, old)
    put(client, f"{old}/in/timer", b"")
    cluster.wait_for(lambda: len(state_keys(cluster, old)) == 2, PATIENCE_S, "the timer is not set")
    act(cluster, old, "disable")
    put(client, f"{old}/in/waiting", b"")

    (tmp_path / "counter.py").write_text(COUNTER)
    rename = "lambda", "put", tmp_path / "counter.py", "--name", new, "--renamed-from", old, "--config", json.dumps({"root": old})
    cluster.cli(*rename)
    assert client.call("GET", f"/v1/lambdas/{old}").status == 404 and lambda_status(cluster, new)["first_name"] == old
    counted(cluster, old, 2)
    assert json.loads(cluster.cli("cause", f"{old}/out/1", "--json").stdout.splitlines()[0])["lambda"] == new
    assert parked(cluster, new)["key"] == f"{old}/in/bad"
    cluster.cli("lambda", "replay", new)
    counted(cluster, old, 3)
    cluster.wait_for(lambda: client.get(f"{old}/fired").status == 200, PATIENCE_S, "the timer does not fire")

    cluster.cli(*rename)  # a script can keep the option
    put(client, f"{old}/in/b", b"")
    assert counted(cluster, old, 4) == [f"{old}/in/{key}" for key in ("a", "b", "bad", "waiting")]
    assert b"keeps its first name reserved" in upload_lambda(cluster, old, COUNTER, config={"root": old}).body
    cluster.cli("lambda", "rm", "--yes", new)
    install_lambda(cluster, old, COUNTER, config={"root": "other"})


def test_what_others_know_by_its_name_is_not_renamed(cluster):
    first, second = fresh_name(), fresh_name()
    for name in first, second:
        install_lambda(cluster, name, COUNTER, config={"root": name})

    def refusal(name, **manifest):
        response = upload_lambda(cluster, name, COUNTER, config={"root": first}, **manifest)
        assert 400 <= response.status < 500 and lambda_status(cluster, first)["version"] == 1
        return response.json["detail"]

    assert "both exist" in refusal(second, renamed_from=first)
    assert "the name of a lambda" in refusal("third", renamed_from="a/b")
    assert "for a restore" in refusal("third", first_name=first)
    assert upload_lambda(cluster, first, COUNTER, config={"root": first}, canary=0.5).status == 201
    assert "has a canary" in refusal("third", renamed_from=first)


@pytest.mark.deep
def test_renames_under_load_neither_repeat_nor_lose_an_event():
    with Cluster() as cluster:
        install_lambda(cluster, "one", COUNTER, config={"root": "load"})
        written, over = [], threading.Event()
        backlog = 200  # the runs take turns on one name, so on a busy machine the writer would leave them ever further behind

        def write():
            client = cluster.http()
            while not over.wait(0.003):
                if len(written) <= backlog or client.get(f"load/out/{len(written) - backlog}").status == 200:
                    written.append(put(client, f"load/in/{len(written)}", b"")["key"])

        writer = threading.Thread(target=write)
        writer.start()
        try:
            for old, new in itertools.pairwise(["one", "two", "three", "one", "two"]):
                install_lambda(cluster, new, COUNTER, config={"root": "load"}, renamed_from=old)
                count = len(written) + 20
                cluster.wait_for(lambda count=count: cluster.http().get(f"load/out/{count}").status == 200, PATIENCE_S, f"{new} does not run")
        finally:
            over.set()
            writer.join()
        assert counted(cluster, "load", len(written)) == sorted(written)
        cluster.cli("lambda", "rm", "--yes", "two")
        cluster.wait_for(lambda: state_keys(cluster, "one") == [], PATIENCE_S, "the state stays")


@pytest.mark.deep
def test_a_restore_brings_back_a_renamed_lambda(tmp_path, backup_kind):
    with Cluster(nodes=1) as source:
        install_lambda(source, "old", COUNTER, config={"root": "r"})
        put(source.http(), "r/in/a", b"")
        counted(source, "r", 1)
        install_lambda(source, "new", COUNTER, config={"root": "r", "strict": True}, retry_ms=5, renamed_from="old")
        put(source.http(), "r/in/bad", b"")
        parked(source, "new")
        act(source, "new", "disable")
        put(source.http(), "r/in/waiting", b"")
        source.cli("backup", *backup_kind, tmp_path / "backup")
    with Empty(nodes=1) as target:
        target.cli("restore", tmp_path / "backup")
        act(target, "new", "enable")
        if backup_kind:  # a copy of versions has no waiting events
            put(target.http(), "r/in/waiting", b"")
        assert counted(target, "r", 2) == ["r/in/a", "r/in/waiting"] and parked(target, "new")["key"] == "r/in/bad"
