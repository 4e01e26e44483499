"""The same words work in every command and route, and summaries leave the output for scripts unchanged."""

import json
import os
import re

import pytest
from harness import BUILD, Cluster
from mixed import LEVEL, Mixed
from sluice_cli import run_cli


@pytest.fixture(scope="module")
def store():
    with Mixed(nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        for value, hour in (2, "06"), (1, "05"):  # the two clocks order these differently
            cluster.cli("put", "barn/a", "--event-time", f"2024-03-01T{hour}:00:00Z", *["--if-match", "1"] * (value == 1), input=str(value))
        cluster.cli("put", "barnyard", input="9")
        yield cluster


def documents(store, *arguments):
    return [json.loads(line) for line in store.cli(*arguments, "--json").stdout.splitlines()]


@pytest.mark.parametrize(("clock", "latest"), [("commit", 2), ("event", 1)])
def test_the_cli_reads_by_each_clock(store, clock, latest):
    value = 3 - latest
    assert store.cli("get", "barn/a", "--clock", clock).stdout == str(value)
    for command in ("ls", "barn/"), ("history", "barn/a"):
        assert int(documents(store, *command, "--clock", clock)[-1]["version"]) == latest
    assert int(documents(store, "snapshot", "barn/a", "--clock", clock)[0]["objects"][0]["version"]) == latest
    assert documents(store, "aggregate", "barn/a", "--step", "1d", "--clock", clock)[-1]["last"] == value


@pytest.mark.parametrize(("clock", "latest"), [("commit", 2), ("platform", 2), ("event", 1), ("object", 1)])
def test_each_clock_has_both_of_its_names(store, clock, latest):
    http, value = store.http(), 3 - latest
    assert http.call("GET", f"/v1/objects/barn/a?clock={clock}").json == value
    assert int(http.call("GET", f"/v1/objects?prefix=barn/&clock={clock}").json["objects"][0]["version"]) == latest
    assert int(http.call("GET", f"/v1/history/barn/a?clock={clock}").json["versions"][-1]["version"]) == latest
    body = json.dumps({"keys": ["barn/a"], "clock": clock})
    assert int(http.call("POST", "/v1/snapshot", body, Content_Type="application/json").json["objects"][0]["version"]) == latest
    steps = http.call("GET", f"/v1/aggregates?prefix=barn/&step=1d&clock={clock}")
    assert steps.status == 200 and (b"2024-03-01" in steps.body) == (latest == 1)


def test_an_unknown_clock_is_refused_with_the_known_ones(store):
    assert "commit or event" in store.cli("history", "barn/a", "--clock", "wall", status=2).stderr
    assert store.http().call("GET", "/v1/history/barn/a?clock=source").json["detail"] == "clock must be commit or event"


def test_a_trailing_slash_makes_a_prefix(store):
    assert [each["key"] for each in documents(store, "snapshot", "barn/")[0]["objects"]] == ["barn/a"]
    steps = documents(store, "aggregate", "barn/", "--step", "1d", "--clock", "event")
    assert [(each["key"], each["sum"]) for each in steps] == [("barn/a", 3)]


def test_rm_deletes_a_prefix_only_with_the_option(store):
    assert "--prefix" in store.cli("rm", "barn/", status=1).stderr
    assert store.cli("rm", "--prefix", "barn/", "--dry-run").stdout.split() == ["barn/a"]


@pytest.mark.parametrize(("kind", "body"), [("pool", '{"shards": 1}'), ("quota", '{"objects": 5}')])
def test_pools_and_quotas_ignore_a_trailing_slash(store, kind, body):
    http = store.http()
    made = http.call("PUT", f"/v1/{kind}s/shed/", body, Content_Type="application/json")
    assert made.status in (200, 201), made.body
    names = {http.call("GET", f"/v1/{kind}s/{path}").json["prefix"] for path in ("shed", "shed/", "%2Fshed%2F")}
    assert names == {documents(store, kind, "get", "shed/")[0]["prefix"]}
    assert [http.call("GET", f"/v1/{kind}s/{path}").status for path in ("shed//", "%2F%2F")] == [400, 400]
    assert http.call("DELETE", f"/v1/{kind}s/shed/").status < 300
    assert http.call("GET", f"/v1/{kind}s/shed").status == 404


def test_a_label_filter_takes_a_double_equals_sign(store):
    for key, value in {"two": "2", "twelve": "12", "formula": "=2", "empty": ""}.items():
        store.cli("put", f"seen/{key}", "--label", f"people={value}", input="x")
    for wanted, keys in {"==2": "formula two", "=2": "two", "=12": "twelve", "==": "empty", "==3": "", "===2": "formula",
                         "!==2": "empty twelve two"}.items():
        assert store.cli("ls", "seen/", "--label", "people" + wanted).stdout.replace("seen/", "").split() == keys.split()
    assert len(documents(store, "history", "seen/two", "--label", "people==2")) == 1


def test_help_groups_the_commands_and_gives_each_its_own_timeout():
    assert re.search(r"\n\nRun code:\n  lambda .*\n  graph ", run_cli("--help").stdout)
    assert "there is no command" in run_cli("Run code", status=2).stderr
    for command, default in ("get", "5s"), ("backup", "60s"):
        assert f"at most 60s (default: {default})" in " ".join(run_cli(command, "--help").stdout.split())


def test_pool_get_shows_retention_and_copies_beside_its_table(store):
    assert "retention: no limit\ncopies: 1 online" in store.cli("pool", "get", "/").stderr
    table = store.cli("pool", "put", "kept", "--shards", 1, "--policy", '{"retention": {"age": "30d", "count": 7, "bytes": "1MiB"}}')
    shown = store.cli("pool", "get", "kept")
    assert shown.stdout == table.stdout
    for text in "count 7 ", "age 30d ", "bytes 1.0 MiB ", "copies: 1 online for each shard, of 3 requested":
        assert text in shown.stderr
    store.cli("put", "kept/shared/a", input="x")
    store.cli("pool", "put", "kept/shared", "--history-age", "2h")
    assert re.search(r"age 2h .*\ncopies: 1 online", store.cli("pool", "get", "kept/shared").stderr)


def test_pool_get_does_not_count_the_copy_of_a_dead_node():
    with Cluster() as cluster:
        cluster.wait_for(lambda: "copies: 3 online" in cluster.cli("pool", "get", "/").stderr, 30, "a copy is missing")
        cluster.nodes[3].kill()
        cluster.wait_for(lambda: "copies: 2 online" in cluster.cli("pool", "get", "/", status=None).stderr, 30, "it still counts")


def test_lambda_get_gives_a_terminal_a_summary_and_a_pipe_json(store):
    store.cli("lambda", "put", BUILD / "lambdas/hello.so")
    store.cli("put", "hello/you", input="x")
    store.wait_for(lambda: json.loads(store.cli("lambda", "get", "hello").stdout).get("counters"), 30, "it did not run")
    summary = store.cli("lambda", "get", "hello", "--summary").stdout
    rows = {line[:12].strip(): line[12:] for line in summary.splitlines()}
    assert (rows["state"], rows["watches"], rows["counters"]) == ("active", "prefix hello/", "greetings 1")
    assert len(rows) < 24
    reader, writer = os.openpty()
    with open(reader, "rb") as screen, open(writer, "wb") as terminal:
        store.cli("lambda", "get", "hello", stdout=terminal)
        assert screen.readline().split() == [b"name", b"hello"]
