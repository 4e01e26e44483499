"""A resource is loaded once per version and process, outside the deadline, and each run gets the version of its cut."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from harness import Cluster
from resources_kit import HANDLER, ISOLATIONS, PATIENCE_S, RESOURCE, Lambda, compile_probe, log_until, put, settles

LARGE = 700_001


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=["--lambda-workers", "3"]) as started:
        yield started


def swap_under_load(probe, events, swaps):
    """Puts models while another thread puts events, and checks each result against the two timestamps."""
    models = [put(probe.client, f"{probe.name}/model", b"first")]
    times = []

    def write():
        client = probe.cluster.http()
        times.extend(int(put(client, f"{probe.name}/in/{number}", "[null]")["time_ns"]) for number in range(events - 1))

    writer = threading.Thread(target=write)
    writer.start()
    for swap in range(1, swaps + 1):
        while len(times) < swap * events // (swaps + 1) and writer.is_alive():
            writer.join(0.001)
        models.append(put(probe.client, f"{probe.name}/model", b"next".ljust(LARGE * (swap % 2), b"\0")))
    writer.join()
    times.append(int(put(probe.client, f"{probe.name}/in/{events - 1}", "[null]")["time_ns"]))  # certainly after a swap
    found = [probe.result(number)[0] for number in range(events)]
    assert [each["version"] for each in found] == [sum(int(model["time_ns"]) <= time for model in models) for time in times]
    assert len({each["version"] for each in found}) > 1
    return found


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_put_swaps_the_model_at_its_timestamp_and_each_version_is_loaded_once(cluster, isolation):
    # Without a declared key, only runs load it. A warm-up may load a version that no run then uses.
    probe = Lambda(cluster, isolation, RESOURCE.replace('NAME + "/model"', "None") + HANDLER.replace("(context, key)", '(context, NAME + "/model")'))
    found = swap_under_load(probe, 60, 4)
    instances = {each["instance"] for each in found}
    assert len(instances) == len({(each["pid"], each["version"]) for each in found})
    cluster.wait_for(lambda: sum(probe.counts("loads", "hits")) >= 60, PATIENCE_S, "runs are not counted")  # a run may be repeated
    assert probe.counts("loads") == (len(instances),) and probe.status()["failures"] == 0
    metrics = probe.client.call("GET", "/metrics").body.decode()
    assert f'sluice_lambda_resource_loads_total{{lambda="{probe.name}",node="1"}} {len(instances)}\n' in metrics


def test_no_run_gets_a_backdated_model(cluster):
    """Events arrive between each import and its restatement of the current value."""
    probe = Lambda(cluster, "inprocess")
    model = probe.put_model("current")
    assert probe.get()["text"] == "current"

    def import_old_models():
        with sluice.Client(cluster.url) as client:
            for minute in range(40):
                client.put_many([(model, "old", f"2025-05-01T00:{minute:02}:00Z")])

    with ThreadPoolExecutor() as pool:
        imports, sent = pool.submit(import_old_models), [probe.send()]
        while not imports.done():
            sent.append(probe.send())
        imports.result()
    assert {probe.result(number)[0]["text"] for number in sent} == {"current"}


@pytest.mark.deep
def test_the_cut_holds_when_other_nodes_lead_the_models_shard():
    with Cluster(nodes=3) as three:
        swap_under_load(Lambda(three, "process", placement="spread"), 150, 6)


@pytest.mark.deep
def test_a_backlog_gets_the_old_versions(cluster):
    probe = Lambda(cluster, "process", order="shard")
    probe.put_model("one")
    assert probe.get()["text"] == "one"
    assert probe.client.call("POST", f"/v1/lambdas/{probe.name}/disable").status == 200
    sent = {}
    for text in "two", "three":
        probe.put_model(text)
        sent[text] = probe.send()
    assert probe.client.call("DELETE", f"/v1/objects/{probe.name}/model").status < 300
    missing = probe.send()
    probe.put_model("four")
    assert probe.client.call("POST", f"/v1/lambdas/{probe.name}/enable").status == 200
    assert probe.get()["text"] == "four"
    assert {text: probe.result(number)[0]["text"] for text, number in sent.items()} == {"two": "two", "three": "three"}
    assert probe.result(missing) == [{"error": f"LookupError: resource {probe.name}/model: no such object at the cut of this event"}]


def test_the_version_of_a_cached_model_is_known_without_a_read(cluster):
    probe = Lambda(cluster, "process", RESOURCE + """
@on_prefix(NAME + "/in/")
def handle(event, context):
    model.get(context)
""")
    probe.put_model("one")

    def reads_for(events):
        before = cluster.status()["nodes"][0]["figures"]["reads"]
        for _ in range(events):
            probe.send()
        cluster.wait_for(lambda: (now := probe.status())["runs"] >= probe.sent and now["queued"] == 0, PATIENCE_S, "events wait")
        return cluster.status()["nodes"][0]["figures"]["reads"] - before

    # A busy machine lets the shard's permission to close time lapse, and the run then reads.
    cluster.wait_for(lambda: reads_for(40) < 20, 4 * PATIENCE_S, "most runs read the version")


@pytest.mark.deep
def test_all_stages_use_the_model_of_the_origin(cluster):
    probe = Lambda(cluster, "process", RESOURCE + """
@on_prefix(NAME + "/in/")
def first(event, context):
    text = model.get(context)["text"]
    context.count("begun")
    time.sleep(1)
    context.put(event.key.replace("/in/", "/second/"), text)

@on_prefix(NAME + "/second/")
def second(event, context):
    context.put(event.key.replace("/second/", "/out/"), json.dumps([bytes(event.value).decode(), model.get(context)["text"]]))
""", cut="origin")
    probe.put_model("old")
    early = probe.send()
    probe.put_model("new")
    assert (probe.result(early), probe.result(probe.send())) == (["old", "old"], ["new", "new"])


@pytest.mark.deep
def test_a_pool_that_is_created_again_does_not_get_the_old_model(cluster):
    probe = Lambda(cluster, "process")
    for text in "old", "new":
        assert probe.client.call("PUT", "/v1/pools/again", '{"kind": "persistent", "shards": 1}', Content_Type="application/json").status < 300
        put(probe.client, "again/model", text)
        assert [probe.get("again/model")["text"] for _ in range(3)] == [text] * 3
        assert probe.client.call("DELETE", "/v1/pools/again?force=true").status < 300
        cluster.wait_for(lambda: probe.client.call("GET", "/v1/pools/again").status == 404, PATIENCE_S, "the pool stays")
        assert probe.get("again/model")["error"].startswith("LookupError")


ASYNC = """
import asyncio
@on_prefix(NAME + "/in/")
async def handle(event, context):
    found = describe(context, None)
    await asyncio.sleep(0.01)
    answer(event, context, [found])
"""


@pytest.mark.deep
@pytest.mark.parametrize("handler", [HANDLER, ASYNC], ids=["plain", "async"])
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_load_may_take_longer_than_the_deadline(cluster, isolation, handler):
    probe = Lambda(cluster, isolation, RESOURCE + handler, deadline_ms=2000, load_timeout_ms=30_000)
    probe.put_model("sleep 2.5")
    assert [probe.result(number)[0]["version"] for number in [probe.send() for _ in range(3)]] == [1, 1, 1]
    now = probe.status()
    assert now["failures"] == 0 and now["resource_load_ns"] > max(2.5e9, now["run_ns"])
    assert isolation == "process" or now["resource_loads"] == 1


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_the_deadline_applies_again_after_a_load(cluster, isolation):
    probe = Lambda(cluster, isolation, RESOURCE + """
@on_prefix(NAME + "/in/")
def handle(event, context):
    while event.attempt == 1:
        model.get(context)
    answer(event, context, event.attempt)
""", deadline_ms=500, load_timeout_ms=100_000)
    probe.put_model("one")
    assert probe.result(probe.send()) > 1
    assert "deadline" in probe.status()["last_error"].lower()


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_loader_that_does_not_return_ends_at_the_load_timeout(cluster, isolation):
    probe = Lambda(cluster, isolation, RESOURCE + HANDLER.replace("describe(context, key)", "model.get(context, key)"), load_timeout_ms=5000)
    probe.put_model("spin")
    probe.send()
    probe.put_model("good")
    wanted = f"resource {probe.name}/model version 1: loading took longer than the load timeout of 5.000 s"
    cluster.wait_for(lambda: wanted in (probe.status()["last_error"] or ""), PATIENCE_S, "the load does not end")
    assert probe.get()["text"] == "good"
    probe.remove()


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_mistakes_are_explained_and_the_next_version_works(cluster, isolation):
    probe = Lambda(cluster, isolation)
    assert probe.get()["error"].startswith("LookupError")
    probe.put_model("raise no such layer")
    assert probe.get() == {"error": "KeyError: 'no such layer'"}
    probe.put_model("size -1")
    assert "size of a resource" in probe.get()["error"]
    assert probe.get("a//b")["error"].startswith("ValueError: resource a//b: ")
    assert probe.get("k" * 5000) == {"error": "ValueError: a resource's key has at most 1024 bytes"}
    probe.put_model("")
    first, again = probe.result(probe.send(None, f"/{probe.name}/model"))
    assert first == again and first["size"] == 0
    settles(lambda: probe.counts("bytes"), (0,))


@pytest.mark.deep
def test_a_crash_in_a_loader_fails_only_its_run(cluster):
    probe = Lambda(cluster, "process")
    probe.put_model("crash", LARGE)
    probe.send()
    cluster.wait_for(lambda: probe.status()["parked"] == 1, PATIENCE_S, "the event is not parked")
    assert "SIGABRT) in the loader" in probe.status()["last_error"]
    settles(lambda: probe.counts("bytes"), (0,))
    assert probe.client.call("DELETE", f"/v1/lambdas/{probe.name}").status < 300


@pytest.mark.deep
def test_a_run_uses_at_most_64_resources(cluster):
    probe = Lambda(cluster, "process")
    found = probe.result(probe.send(*[probe.put_model("x", key=f"m{number}") for number in range(65)]))
    assert all("instance" in each for each in found[:64]) and "at most 64 resources" in found[64]["error"]


MAPPED = """
import ctypes, numpy

@resource(NAME + "/model")
def model(given):
    return numpy.frombuffer(given.value, numpy.uint8)

@on_prefix(NAME + "/in/")
def handle(event, context):
    weights = model.get(context)
    for line in open("/proc/self/maps"):
        span, permissions, _, _, inode, *path = line.split()
        low, high = (int(end, 16) for end in span.split("-"))
        if low <= weights.ctypes.data < high:
            time.sleep(0.3)
            answer(event, context, [os.getpid(), path[0], permissions, int(inode), int(weights.sum())])
"""


@pytest.mark.deep
def test_processes_map_one_buffer_also_of_a_model_from_disk():
    with Cluster(nodes=1, sluiced_options=["--lambda-workers", "3"]) as own:
        probe = Lambda(own, "process", MAPPED)
        put(probe.client, f"{probe.name}/model", b"\1" * (8 << 20))
        own.nodes[1].kill()
        own.nodes[1].start()
        own.wait_ready()
        found = [probe.result(probe.send())]
        own.wait_for(lambda: found.extend(map(probe.result, [probe.send() for _ in range(3)])) or len({each[0] for each in found}) > 1,
                     PATIENCE_S, "no second process starts")
        assert {json.dumps(each[1:]) for each in found} == {json.dumps(["/memfd:value", "rw-p", found[0][3], 8 << 20])}


@pytest.mark.deep
@pytest.mark.parametrize("exclusive", [False, True])
def test_runs_share_an_instance_unless_it_is_exclusive(cluster, exclusive):
    probe = Lambda(cluster, "inprocess", RESOURCE + """
import threading
both = threading.Barrier(2)

@on_prefix(NAME + "/in/")
def handle(event, context):
    found = model.get(context)
    both.wait(25)
    answer(event, context, found["instance"])
""", options={"exclusive": exclusive})
    probe.put_model("one")
    instances = {probe.result(number) for _ in range(3) for number in [probe.send(), probe.send()]}
    assert len(instances) == (2 if exclusive else 1)


@pytest.mark.deep
def test_a_run_takes_the_exclusive_instance_that_a_warm_up_is_loading(cluster):
    probe = Lambda(cluster, "inprocess", RESOURCE.replace("(load)", '(lambda model: (print("loading", flush=True), load(model))[1])') + HANDLER,
                   options={"exclusive": True})
    probe.put_model("sleep 1")
    log_until(cluster, probe.name, "loading")
    assert probe.get()["version"] == 1
    settles(lambda: probe.counts("loads", "bytes"), (1, 7))


@pytest.mark.deep
@pytest.mark.parametrize("source", ["probe.c", "probe.cc"])
def test_c_and_cpp_in_both_isolations(cluster, source):
    library = compile_probe(source)
    for isolation in "inprocess", "process":
        probe = Lambda(cluster, isolation, library, order="shard")
        assert "no such object" in probe.get()["error"]
        probe.put_model("small", 10)
        assert [probe.get() for _ in range(2)] == [{"text": "small", "version": 1, "live": 1}] * 2
        probe.put_model("raise a bad header", 100)
        assert probe.get() == {"error": f"resource {probe.name}/model version 2: a bad header"}
        probe.put_model("large", LARGE)
        assert [(found["text"], found["version"]) for found in (probe.get(), probe.get())] == [("large", 3)] * 2
        assert probe.status()["crashes"] == 0
        probe.remove()
