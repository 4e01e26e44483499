"""Pipelines that read at their origin's cut, and joins by event time, on three nodes that are being killed."""

import json
import random
import time

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import ISOLATIONS, act, fresh_name, kills, put, result, status

T0 = 1_700_000_000 * 10**9
FRAME_NS = 33_000_000

STAGE = """
import json, time
from sluice_lambda import config, on_prefix
C = config()

@on_prefix(C["from"])
def run(event, context):
    time.sleep(0.01)  # inference
    if C.get("broken"):
        raise RuntimeError("broken")
    seen = json.loads(bytes(event.value))
    note = context.get(C["note"], at=event.time_ns)  # a plain get would make it a total
    seen.append({"setting": bytes(context.get(C["setting"]).value).decode(), "object_time": event.object_time_ns,
                 "note": note and bytes(note.value).decode()})
    item = event.key.removeprefix(C["from"])
    context.put(C["note"], item)
    context.put(C["to"] + item, json.dumps(seen))
"""

# The frame that is committed second finds the first.
JOIN = """
from sluice_lambda import config, on_regex
NAME = config()["name"]

@on_regex(NAME + "/[ab]")
def pair(event, context):
    side = event.key[-1]
    if side == "a" and (other := context.nearest(f"{NAME}/b", event.object_time_ns, 10_000_000)):
        context.put(f"{NAME}/pairs/{int(bytes(event.value))}-{int(bytes(other.value))}", "1")
    context.put(f"{NAME}/done/{side}{event.version}", "1")
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def stage_config(name, source, target):
    return {"from": f"{name}/{source}/", "to": f"{name}/{target}/", "setting": f"{name}/setting", "note": f"{name}/note"}


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_all_stages_see_the_origins_setting_and_event_time(cluster, isolation):
    name, client = fresh_name(), cluster.http()
    install_lambda(cluster, name, STAGE, isolation=isolation, enabled=False, config=stage_config(name, "a", "b"))
    graph = {"cut": "origin",
             "vertices": [*({"name": source, "prefix": f"{name}/{source}/", "lambda": name, "config": stage_config(name, source, target)}
                            for source, target in ("ab", "bc", "cd")), {"name": "d", "prefix": f"{name}/d/"}],
             "edges": [{"from": source, "to": target} for source, target in ("ab", "bc", "cd")]}
    answer = client.call("PUT", f"/v1/graphs/{name}", json.dumps(graph), Content_Type="application/json", Sluice_Timeout="30s")
    assert answer.status == 200, answer.body
    count = 0
    with kills(cluster) as killed:
        while len(killed) < 3 or count < 30:
            put(client, f"{name}/setting", f"for {count}")
            put(client, f"{name}/a/{count}", "[]", T0 + count)
            put(client, f"{name}/setting", "too new")
            count += 1
            time.sleep(0.03)
    for item in range(count):
        seen = result(cluster, f"{name}.c", f"{name}/d/{item}")
        assert [(each["setting"], each["object_time"]) for each in seen] == [(f"for {item}", T0 + item)] * 3
        assert [each["note"] for each in seen[1:]] == [str(item)] * 2, "all pipelines write this key, and each reads its own version"
    assert client.call("DELETE", f"/v1/graphs/{name}").status < 300


@pytest.mark.deep
def test_a_replay_keeps_the_origin(cluster):
    name, client = fresh_name(), cluster.http()
    first, second = f"{name}-1", f"{name}-2"
    install_lambda(cluster, first, STAGE, config=stage_config(name, "a", "b"))
    install_lambda(cluster, second, STAGE, cut="origin", config={**stage_config(name, "b", "c"), "broken": True})
    act(cluster, first, "disable")
    put(client, f"{name}/setting", "old")
    put(client, f"{name}/a/x", "[]", T0)
    put(client, f"{name}/setting", "new")
    act(cluster, first, "enable")
    cluster.wait_for(lambda: status(cluster, second)["parked_events"], PATIENCE_S, "the event is not parked")
    install_lambda(cluster, second, STAGE, cut="origin", config=stage_config(name, "b", "c"))
    act(cluster, second, "replay")
    cluster.wait_for(lambda: client.get(f"{name}/c/x").status == 200, PATIENCE_S, "the event is not replayed")
    seen = json.loads(client.get(f"{name}/c/x").body)
    assert (seen[1]["setting"], seen[1]["note"]) == ("old", "x")
    assert seen[1]["object_time"] == T0
    assert int(client.call("GET", f"/v1/objects?prefix={name}/c/x").json["objects"][0]["object_time_ns"]) == T0


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.deep
def test_a_join_equals_a_single_process_on_input_out_of_order(cluster, isolation):
    name, client, dice = fresh_name(), cluster.http(), random.Random(isolation)
    install_lambda(cluster, name, JOIN, isolation=isolation, config={"name": name})
    frames = [(side, number, T0 + number * FRAME_NS + dice.randrange(-7_000_000, 7_000_000)) for number in range(80) for side in "ab"
              if dice.random() < 0.9]
    frames.sort(key=lambda frame: frame[2] + {"a": 300_000_000, "b": 100_000_000}[frame[0]] + dice.randrange(400_000_000))
    wanted = sorted(f"{a[1]}-{b[1]}" for a in frames for b in frames if (a[0], b[0]) == ("a", "b") and abs(a[2] - b[2]) <= 10_000_000)
    assert 40 < len(wanted) < 72 and all(len(set(pair.split("-"))) == 1 for pair in wanted)

    with kills(cluster, 0.1) as killed:
        written = []
        for index, (side, number, seen) in enumerate(frames):
            if index == len(frames) // 2:
                cluster.wait_for(lambda: len(killed) >= 2, PATIENCE_S, "no second node is killed")
            written.append(side + str(put(client, f"{name}/{side}", str(number), seen)["version"]))
    for each in written:
        result(cluster, name, f"{name}/done/{each}")
    for pair in wanted:
        result(cluster, name, f"{name}/pairs/{pair}")
    pairs = client.call("GET", f"/v1/objects?prefix={name}/pairs/").json["objects"]
    assert [(each["key"].rpartition("/")[2], each["version"]) for each in pairs] == [(pair, 1) for pair in wanted]
