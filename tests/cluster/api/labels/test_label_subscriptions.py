"""sluice lambda put --label: only deletes and matching versions are events."""

import json

import pytest
from harness import Empty
from lambda_upload import install_lambda, lambda_status, upload_lambda
from waiting import wait_for

SOURCE = """
from sluice_lambda import config, on_prefix, on_timer

@on_prefix(config()["watch"] + "/")
def note(event, context):
    context.put(f"seen/{event.key}/{bytes(event.value or b'deleted').decode()}", b"")
    if "timer" in event.labels:
        context.set_timer("later", 0.3)

@on_timer("later")
def later(timer, context):
    context.put(f"seen/{timer.key}/timer", b"")
"""


@pytest.fixture(scope="module")
def cluster():
    with Empty(nodes=1) as running:
        yield running


def install(cluster, name, **manifest):
    install_lambda(cluster, name, SOURCE, config={"watch": name}, load_timeout_ms=30000, **manifest)


def put(http, name, value, labels="key=no"):
    assert http.put(f"{name}/a", str(value).encode(), Sluice_Labels=labels).status in (200, 201, 202)


def seen_until(cluster, name, last):
    def seen():
        return {each["key"].rpartition("/")[2] for each in cluster.http().call("GET", f"/v1/objects?prefix=seen/{name}/").json["objects"]}

    wait_for(lambda: last in seen(), 60, f"{last} is not handled", show=lambda: (seen(), lambda_status(cluster, name)))
    return seen()


def disable(cluster, name):
    cluster.cli("lambda", "disable", name)
    wait_for(lambda: not lambda_status(cluster, name)["cursors"], 30, "the subscriptions stay")


@pytest.mark.parametrize("kind", ["persistent", "volatile", "trigger"])
def test_a_version_must_meet_all_requirements(cluster, tmp_path, kind):
    http = cluster.http()
    assert http.call("PUT", f"/v1/pools/{kind}", json.dumps({"kind": kind, "shards": 1}), Content_Type="application/json").status == 200
    (tmp_path / f"{kind}.py").write_text(SOURCE)
    cluster.cli("lambda", "put", tmp_path / f"{kind}.py", "--config", json.dumps({"watch": kind}), "--label", "name=Zoë, 2", "--label", "!done")
    assert lambda_status(cluster, kind)["label"] == ["name=Zoë, 2", "!done"]
    for number, labels in enumerate(["other=1", "name=Zo", "name=Zo%C3%AB%2C 2, done=1", "name=Zo%C3%AB%2C 2"]):
        put(http, kind, number, labels)
    assert seen_until(cluster, kind, "3") == {"3"}
    assert lambda_status(cluster, kind)["events"] == 1


def test_timers_and_deletes_pass_the_filter(cluster):
    install(cluster, "timed", label="timer", deletes=True)
    put(cluster.http(), "timed", 1, "timer=")
    put(cluster.http(), "timed", 2)
    assert seen_until(cluster, "timed", "timer") == {"1", "timer"}
    cluster.cli("rm", "timed/a")
    assert seen_until(cluster, "timed", "deleted") == {"1", "timer", "deleted"}


def test_the_newest_match_is_not_skipped_also_from_disk():
    with Empty(nodes=1) as cluster:
        install(cluster, "newest", label="key=yes", order="latest")
        disable(cluster, "newest")
        http = cluster.http()
        for number in range(600):  # the matches are further apart than one round searches
            put(http, "newest", number, "key=yes" if number in (0, 1, 300) else "key=no")
        cluster.stop()
        cluster.start()
        cluster.cli("lambda", "enable", "newest")
        assert seen_until(cluster, "newest", "300") == {"300"}
        assert lambda_status(cluster, "newest")["superseded"] == 2


@pytest.mark.deep
def test_a_new_filter_does_not_apply_to_earlier_versions_after_a_crash():
    with Empty(nodes=1) as cluster:
        install(cluster, "wider", label="key=b")
        written = cluster.http().put("wider/a", b"1", Sluice_Labels="key=a").json
        install(cluster, "wider", label="key=a")
        wait_for(lambda: any(each["shard"] == written["shard"] and each["revision"] >= written["revision"]
                             for each in lambda_status(cluster, "wider")["cursors"]), 30, "the cursor stays")
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        put(cluster.http(), "wider", 2, "key=a")
        assert seen_until(cluster, "wider", "2") == {"2"}


def test_the_filter_follows_uploads_rollbacks_and_backups(tmp_path, backup_kind):
    with Empty(nodes=1) as cluster:
        install(cluster, "moved", label="key=a")
        install(cluster, "moved", label="key=b")
        put(cluster.http(), "moved", 1, "key=a")
        put(cluster.http(), "moved", 2, "key=b")
        assert seen_until(cluster, "moved", "2") == {"2"}
        cluster.cli("lambda", "rollback", "moved")
        cluster.cli("backup", *backup_kind, tmp_path)
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path)
        put(restored.http(), "moved", 3, "key=b")
        put(restored.http(), "moved", 4, "key=a")
        assert seen_until(restored, "moved", "4") == {"2", "4"}


def test_a_vertex_sets_its_own_filter(cluster):
    install(cluster, "image", label="key=a", enabled=False)
    graph = {"vertices": [{"name": "a", "prefix": "stage/", "lambda": "image", "config": {"watch": "stage"}, "label": "key=b"}]}
    assert cluster.http(90).call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json").status == 200
    put(cluster.http(), "stage", 1, "key=a")
    put(cluster.http(), "stage", 2, "key=b")
    assert seen_until(cluster, "stage", "2") == {"2"}


@pytest.mark.parametrize("label, message", [("a b", "name=value"), ({"a": "b"}, "or a list"), (["a"] * 33, "at most 32"), ("a=b\nc", "control")])
def test_a_malformed_filter_is_refused(cluster, label, message):
    response = upload_lambda(cluster, "bad", SOURCE, label=label)
    assert response.status == 400 and message in response.json["detail"]


def test_windows_allow_no_filter(cluster):
    source = "from sluice_lambda import on_window\non_window('w/', size=1)(lambda window, context: None)"
    assert "allow no label filter" in upload_lambda(cluster, "windows", source, label="a").json["detail"]
