"""on_results: detect, crop, classify, and answer once. Every frame's crops have the same keys."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice.testing
from harness import BUILD, Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, upload_lambda
from reads_kit import act, put, status
from timed_kit import MS, REPORT, VARIANTS, each_node_killed, expect, install, pages, reports, taken

# A frame is a JSON array with a text for each animal.
DETECT = """
import json
from sluice_lambda import config, on_prefix

list_first = config().get("list_first")

@on_prefix("frames/")
def detect(event, context):
    camera = event.key.removeprefix("frames/")
    crops = {f"{camera}/{number}": text for number, text in enumerate(json.loads(bytes(event.value)))}
    writes = [*(("crops/" + name, text) for name, text in crops.items()), ("found/" + camera, json.dumps([*crops]))]
    for key, value in reversed(writes) if list_first else writes:
        context.put(key, value)
"""
CLASSIFY = """
from sluice_lambda import config, on_prefix

suffix = config().get("suffix", "")

@on_prefix("crops/")
def classify(event, context):
    text = bytes(event.value).decode()
    assert text != "bad"
    if text != "lost":
        context.put("classes/" + event.key.removeprefix("crops/"), text.upper() + suffix)
"""
ANSWER = """
@on_results("found/", "classes/", timeout=1.5)
def answer(results, context):
    assert results.complete == (not results.missing)
    report(context, "answer", results.event.origin_time_ns, results.list.key,
           *(f"{name}={bytes(each.value).decode()}" for name, each in results.items()), *(name + "=" for name in results.missing))
"""
IN_BATCHES = """
from sluice_lambda import config, on_prefix

counts = config().get("counts")

@on_prefix("crops/", batch=True)
def classify(crops, context):
    if counts:
        context.state.put("crops", str(int(context.state.get("crops") or 0) + len(crops)))
    for crop in crops:
        with context.for_event(crop):
            context.put("classes/" + crop.key.removeprefix("crops/"), bytes(crop.value).upper())
"""
PATIENT = ANSWER.replace("1.5", "600")


def stages(cluster, **classify):
    install_lambda(cluster, "detect", DETECT)
    install_lambda(cluster, "classify", CLASSIFY, **classify)


def play(cluster, frames):
    return [(int(put(cluster.http(), "frames/gate", json.dumps(each).encode())["time_ns"]), each) for each in frames]


def answer(began, animals, came=lambda text: True, suffix=""):
    items = [f"gate/{number}=" + (text.upper() + suffix) * came(text) for number, text in enumerate(animals)]
    return began, "found/gate", *sorted(items, key=lambda each: each.endswith("="))


def reference(cluster, frames, awaited=()):
    """The answers that follow from the commit timestamps, because a busy machine can cause timeouts."""
    def versions(key):
        return [*pages(cluster, f"/v1/history/{key}?limit=1000", "versions")] if cluster.http().get(key).status == 200 else []

    def classes():
        return [each for number in range(7) for each in versions(f"classes/gate/{number}")]

    crops = sum(text != "lost" for _, animals in frames for text in animals)
    cluster.wait_for(lambda: len(classes()) == crops and len(versions("found/gate")) == len(frames), PATIENCE_S, "the stages lag")
    written = {cluster.http().get(each["key"], f"?version={each['version']}").body.decode().lower(): int(each["time_ns"]) for each in classes()}
    dues = sorted(int(each["time_ns"]) + 1500 * MS for each in versions("found/gate"))
    late = {item.partition("=")[2].lower() for _, item in awaited} & written.keys()
    return [answer(*frame, lambda text, due=due: written.get(text, due + 1) <= due or text in late) for frame, due in zip(frames, dues, strict=True)]


def herd(frame):
    return [f"cow{frame}.{number}" for number in range(frame % 7)]


def disable(cluster, name):
    act(cluster, name, "disable")
    cluster.wait_for(lambda: not status(cluster, name)["cursors"], PATIENCE_S, "it stays enabled")


@VARIANTS
@pytest.mark.long_variants("cc-inprocess")
def test_each_frame_in_flight_is_answered_once_with_its_own_crops(tmp_path, language, manifest):
    with Cluster(nodes=1) as cluster:
        stages(cluster)
        install(cluster, tmp_path, language, ANSWER, "results", **manifest)
        frames = play(cluster, [herd(6), [], herd(2), ["cow", "lost", "calf"], herd(1), ["lost"]])
        expect(cluster, "answer", reference(cluster, frames))


@pytest.mark.deep
@VARIANTS
@pytest.mark.long_variants("cc-inprocess")
def test_batched_stages_give_each_frame_one_answer(tmp_path, language, manifest):
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "detect", DETECT, batch=4, batch_ms=20)
        install_lambda(cluster, "classify", IN_BATCHES, batch=8, batch_ms=20, config={"counts": language == "py"})
        install(cluster, tmp_path, language, ANSWER, "results", batch=2, **manifest)
        disable(cluster, "detect")  # a backlog makes batches however slowly the frames arrive
        frames = play(cluster, map(herd, range(14)))
        act(cluster, "detect", "enable")
        expect(cluster, "answer", reference(cluster, frames))
        classify = status(cluster, "classify")  # its batches share a counter, so any number of them may run again
        assert status(cluster, "detect")["runs"] < 14 and classify["runs"] - classify["conflicts"] < 42


@pytest.mark.deep
def test_a_long_list_needs_few_scans(tmp_path):
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "detect", DETECT, config={"list_first": True})
        install_lambda(cluster, "classify", CLASSIFY.replace('    if text != "lost":', '    if text == "gone":\n'
                                                             '        context.remove("classes/" + event.key.removeprefix("crops/"))\n    else:'))
        install(cluster, tmp_path, "py", '@on_results("found/", "classes/", timeout=600)\n'
                'def answer(results, context): report(context, "answer", len(results) + len(results.missing))', "results", deletes=True)
        play(cluster, [["cow"] * 200])
        expect(cluster, "answer", [(200,)])
        assert status(cluster, "timed")["counters"]["result_scans"] < 40
        play(cluster, [["gone"] * 20])  # a deletion is a result too
        expect(cluster, "answer", [(200,), (20,)])


@pytest.mark.deep
@VARIANTS
@pytest.mark.long_variants("c-spread", "cc-inprocess")
def test_each_list_runs_once_while_nodes_are_killed(tmp_path, language, manifest):
    with Cluster() as cluster:
        stages(cluster)
        install(cluster, tmp_path, language, ANSWER, "results", **manifest)
        frames = []
        with each_node_killed(cluster) as over:
            while not over():
                frames += play(cluster, [herd(len(frames)) + ["lost"] * (len(frames) % 5 == 4)])
                time.sleep(0.1)
        expect(cluster, "answer", reference(cluster, frames, taken(cluster, "answer", len(frames))))


@pytest.mark.deep
@pytest.mark.parametrize("options", [[], pytest.param(["--to", "now"], marks=pytest.mark.long)], ids=["in-order", "background"])
def test_backfills_answer_each_list_with_its_own_results(tmp_path, options):
    def answered(expected):
        cluster.wait_for(lambda: reports(cluster, "answer") == sorted(expected), PATIENCE_S, "the answers differ",
                         show=lambda: reports(cluster, "answer"))

    with Cluster(nodes=1) as cluster:
        stages(cluster)
        frames = play(cluster, [herd(3), [], herd(2)])
        cluster.wait_for(lambda: status(cluster, "classify")["events"] == 5 and not status(cluster, "classify")["queued"], PATIENCE_S, "crops wait")
        install(cluster, tmp_path, "py", PATIENT, "results", **{"from": str(frames[0][0])})
        answered([answer(*each) for each in frames])
        install_lambda(cluster, "classify", CLASSIFY, config={"suffix": "2"})
        cluster.cli("lambda", "set", "detect", "--from", f"{frames[0][0]}ns", *options)  # it revises the lists
        answered([answer(*each, suffix="2") for each in frames])


@pytest.mark.deep
def test_a_bad_list_is_parked_and_a_late_result_is_only_counted(tmp_path):
    with Cluster(nodes=1) as cluster:
        stages(cluster)
        install(cluster, tmp_path, "py", ANSWER.replace("1.5", "0.05"), "results", retry_ms=1, deletes=True)
        disable(cluster, "classify")
        ((began, _),) = play(cluster, [["cow"]])
        cluster.wait_for(lambda: reports(cluster, "answer"), PATIENCE_S, "there is no timeout")
        act(cluster, "classify", "enable")
        cluster.wait_for(lambda: status(cluster, "timed")["counters"].get("late_inputs") == 1, PATIENCE_S, "no result is late")
        lists = {"3": "a JSON array of names", "": "a JSON array of names", "[1]": "JSON strings", '["a", "a"]': "a name twice",
                 '{"a": 1, "a": 2}': "a name twice", json.dumps(["a" * 1024]): "valid key", " " * 2**20 + "[]": "larger than 1 MiB",
                 json.dumps([*map(str, range(1025))]): "more than 1,024 names"}
        for number, text in enumerate(lists):
            put(cluster.http(), f"found/{number}", text.encode())
        assert cluster.http().call("DELETE", "/v1/objects/found/gate").status < 300
        cluster.wait_for(lambda: len(status(cluster, "timed")["parked_events"]) == len(lists), PATIENCE_S, "a list is not parked")
        errors = {each["key"]: each["error"] for each in status(cluster, "timed")["parked_events"]}
        assert all(why in errors[f"found/{number}"] for number, why in enumerate(lists.values())), errors
        assert reports(cluster, "answer") == [(began, "found/gate", "gate/0=")]
        refused = upload_lambda(cluster, "other", REPORT + ANSWER.replace('"classes/"', '"/found/classes/"'))
        assert refused.status == 422 and b"must not overlap" in refused.body


@pytest.mark.deep
def test_each_caller_of_a_graph_gets_one_answer_also_after_a_parked_crop(tmp_path):
    (tmp_path / "detect.py").write_text(DETECT.replace("found/", "seen/found/"))
    (tmp_path / "classify.py").write_text(CLASSIFY.replace("classes/", "seen/classes/"))
    (tmp_path / "answer.py").write_text("""
import json
from sluice_lambda import on_results

@on_results("/seen/found/", "/seen/classes/", timeout=3)
def answer(results, context):
    if len(results) != 1:
        context.put("answers/gate", json.dumps([[bytes(each.value).decode() for each in results.values()], results.missing]))
""")
    (tmp_path / "site.yaml").write_text("""
lambdas: {detect: detect.py, classify: {file: classify.py, retry_ms: 1, batch: 4}, answer: answer.py}
graphs:
  herd:
    cut: origin
    vertices:
      - {name: detect, prefix: frames/, lambda: detect, config: {list_first: true}}
      - {name: classify, prefix: crops/, lambda: classify}
      - {name: answer, prefix: seen/, lambda: answer}
    edges: [{from: detect, to: classify}, {from: detect, to: answer}, {from: classify, to: answer}]
""")
    with sluice.testing.Store(program=BUILD / "sluice") as store, ThreadPoolExecutor(8) as threads:
        def call(animals):
            return json.loads(store.call("frames/gate", json.dumps(animals), result="answers/", timeout=30).value)

        store.cli("apply", tmp_path / "site.yaml")
        call(herd(6))  # the sandboxes start
        frames = [herd(number) for number in (0, 2, 3, 4, 5, 6)]
        failing, silent = threads.submit(call, ["a", "bad", "c"]), threads.submit(call, ["alone"])
        assert [*threads.map(call, frames)] == [[[text.upper() for text in each], []] for each in frames]
        assert failing.result() == [["A", "C"], ["gate/1"]]
        assert silent.exception().reason == "no_result"
        assert len([*store.history("answers/gate")]) == len(frames) + 2
