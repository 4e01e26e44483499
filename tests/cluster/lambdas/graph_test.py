"""Pipelines of lambdas in real clusters: three stages of two uploads, applied at once, replaced and configured under load, removed."""

import json
import re
import signal
import time

import pytest
from farm import LOOP_S, Farm, Stream, module, put, status
from harness import Cluster
from lambda_upload import upload_lambda
from waiting import wait_for

JSON = {"Content_Type": "application/json"}


def pipeline(first="1", second="2", **more):
    """in/K -> mid/K -> hello/K -> greetings/K: one upload runs at the first two."""
    return {"vertices": [{"name": "first", "prefix": "in/", "lambda": "relay", "config": {"from": "in/", "to": "mid/", "say": first}},
                         {"name": "second", "prefix": "mid/", "lambda": "relay", "config": {"from": "mid/", "to": "hello/", "say": second}},
                         {"name": "greet", "prefix": "hello/", "lambda": "hello"},
                         {"name": "greeted", "prefix": "greetings/"}],
            "edges": [{"from": "first", "to": "second"}, {"from": "second", "to": "greet"}, {"from": "greet", "to": "greeted"}], **more}


def keep(cluster, *names):
    """Uploads that run where graphs say so alone."""
    for name in names:
        answer = upload_lambda(cluster, name, module(name), enabled=False)
        assert answer.status == 201 and answer.json["state"] == "disabled", answer.body


def apply(cluster, document, name="line", expected=200):
    answer = cluster.http().call("PUT", f"/v1/graphs/{name}", json.dumps(document).encode(), **JSON)
    assert answer.status == expected, f"{answer.status} {answer.body}"
    return answer.json


def stages(cluster, name="line"):
    return {stage["vertex"]: stage for stage in cluster.http().call("GET", f"/v1/graphs/{name}").json["stages"]}


def wait_active(cluster, name="line"):
    cluster.wait_for(lambda: cluster.http().call("GET", f"/v1/graphs/{name}").json["state"] == "active", LOOP_S, f"{name} is not active")


def test_a_graph_runs_as_a_whole_and_is_gone_when_it_is_removed():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        keep(cluster, "relay", "hello")
        apply(cluster, pipeline())
        client.put("in/you", b"world")
        cluster.wait_for(lambda: client.get("greetings/you").body == b"Hello, 21world!\n", LOOP_S, "no greeting")
        cluster.wait_for(lambda: all(stage["effects"] for stage in stages(cluster).values()), LOOP_S, "an effect is not counted")
        for vertex, seen in stages(cluster).items():
            assert (seen["state"], seen["events"], seen["effects"]) == ("active", 1, 1) and seen["run_ns"] > 0, f"{vertex}: {seen}"
        cluster.wait_for(lambda: all(stage["lag_ns"] == 0 for stage in stages(cluster).values()), LOOP_S, "nothing is to be done, and it lags")
        assert client.call("DELETE", "/v1/graphs/line").status == 200
        cluster.wait_for(lambda: not list(cluster.directory.glob("node1/lambdas/*")), LOOP_S, "its stages are still loaded")
        client.put("in/you", b"again")
        time.sleep(0.3)
        assert client.get("mid/you").headers["Sluice-Version"] == "1"
        assert [each["name"] for each in client.call("GET", "/v1/lambdas").json["lambdas"]] == ["relay", "hello"]


@pytest.mark.deep
def test_a_lambda_that_is_removed_by_force_leaves_a_hole_that_an_upload_and_the_same_document_fill():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        keep(cluster, "relay", "hello")
        apply(cluster, pipeline())
        wait_active(cluster)
        refused = client.call("DELETE", "/v1/lambdas/hello")
        assert refused.status == 409 and "line.greet" in refused.json["detail"] and "force" in refused.json["detail"], refused.body
        assert cluster.cli("lambda", "rm", "hello", "--force").stdout == "hello: removed\n"
        graph = client.call("GET", "/v1/graphs/line").json
        seen = stages(cluster)
        assert graph["state"] == "missing" and [seen[vertex]["state"] for vertex in ("first", "second", "greet")] == ["active", "active", "missing"], graph
        assert "sluice lambda put FILE --name hello --for-graphs" in cluster.cli("graph", "show", "line", "--seconds", "0").stdout
        client.put("in/you", b"world")
        cluster.wait_for(lambda: client.get("hello/you").body == b"21world", LOOP_S, "the other stages do not go on")
        keep(cluster, "hello")
        assert "exists again" in stages(cluster)["greet"]["error"]
        assert apply(cluster, graph)["state"] in ("active", "loading"), "the answer can be put again"
        wait_active(cluster)
        client.put("in/you", b"again")
        cluster.wait_for(lambda: client.get("greetings/you").body == b"Hello, 21again!\n", LOOP_S, "the graph is not whole again")
        assert client.get("greetings/you").headers["Sluice-Version"] == "1", "a new stage begins with what is written from then on"


def times(cluster, name="line"):
    return {each["vertex"]: each for each in cluster.http().call("GET", f"/v1/graphs/{name}").json["times"]}


def test_a_graph_tells_how_long_events_take_from_the_first_put_to_each_vertex():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        keep(cluster, "relay", "hello")
        apply(cluster, pipeline())
        wait_active(cluster)
        assert client.call("POST", "/v1/lambdas/line.second/disable").status == 200
        cluster.wait_for(lambda: {node["state"] for node in status(cluster, "line.second")["nodes"]} == {"disabled"}, LOOP_S, "some node has not heard of it")
        put(client, "in/you", b"world", "one")
        cluster.wait_for(lambda: client.get("mid/you").status == 200, LOOP_S, "the first stage does nothing")
        time.sleep(1.5)  # more than the second below: a new leader's first entries may be up to 250 ms ahead of the clock
        assert client.call("POST", "/v1/lambdas/line.second/enable").status == 200
        cluster.wait_for(lambda: times(cluster).keys() == {"first", "second", "greet", "greeted"}, LOOP_S, "no times of some vertex")
        seen = times(cluster)
        took = {vertex: sum(node["sum_ns"] for node in each["nodes"]) / 1e9 for vertex, each in seen.items()}
        assert all(each["count"] == 1 for each in seen.values()), seen
        assert all(took[vertex] > took["first"] + 0.9 for vertex in ("second", "greet", "greeted")), f"the wait at the second stage goes with the event to the end: {took}"
        assert seen["greeted"]["p99_ns"] >= seen["greeted"]["p50_ns"] >= 1e9, seen
        text = client.call("GET", "/metrics").body.decode()
        assert re.search(r'^sluice_graph_seconds_bucket\{graph="line",vertex="greeted",node="\d",le="1"\} 0$', text, re.M), text
        assert re.search(r'^sluice_graph_seconds_count\{graph="line",vertex="greeted",node="\d"\} 1$', text, re.M), text
        assert apply(cluster, client.call("GET", "/v1/graphs/line").json)["times"] == list(times(cluster).values()), "the answer can be put again"


SLOW = b"""
import time
from sluice_lambda import on_prefix

@on_prefix("mid/")
def slow(event, context):
    time.sleep(0.3)
"""


@pytest.mark.deep
def test_each_edge_has_its_own_rate_and_latency_and_the_lag_of_who_reads_at_its_end():
    relay = {"vertices": [{"name": f"from{i}", "prefix": f"in/{i}/", "lambda": "relay", "config": {"from": f"in/{i}/", "to": f"mid/{i}/"}} for i in (1, 2)] +
                         [{"name": "slow", "prefix": "mid/", "lambda": "slow"}, {"name": "seen", "prefix": "mid/2/"}],
             "edges": [{"from": "from1", "to": "slow"}, {"from": "from2", "to": "slow"}, {"from": "from2", "to": "seen"}]}
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        assert upload_lambda(cluster, "relay", module("relay"), enabled=False).status == upload_lambda(cluster, "slow", SLOW, enabled=False).status == 201
        apply(cluster, relay)
        wait_active(cluster)

        def flows():
            return {(each["from"], each["to"]): each for each in client.call("GET", "/v1/graphs/line").json["flows"]}

        for number in range(8):
            client.put("in/1/cow", b"%d" % number)
        client.put("in/2/cow", b"0")
        cluster.wait_for(lambda: [each["count"] for each in flows().values()] == [8, 1, 1], LOOP_S, "not each object is counted on its edge")
        cluster.wait_for(lambda: flows()["from1", "slow"]["lag_ns"] > 5e8, LOOP_S, "the reader is slow, and its edge does not say so")
        seen = flows()
        assert 0 < seen["from1", "slow"]["p50_ns"] <= seen["from1", "slow"]["p99_ns"] < 1e10 and seen["from2", "seen"]["lag_ns"] is None, seen
        assert [sum(each["buckets"]) for each in seen.values()] == [8, 1, 1] and all(each["buckets"][-1] for each in seen.values()), seen
        text = cluster.cli("graph", "show", "line").stdout
        assert re.search(r"^EDGE +OBJECTS/S +P50 +P99 +LAG$", text, re.M) and re.search(r"^from1 -> slow +0\.0 +[\d.]+ [mu]?s +[\d.]+ [mu]?s +[\d.]+ m?s$", text, re.M), text
        assert re.search(r"^from2 -> seen .* -$", text, re.M), text
        dot = cluster.cli("graph", "show", "line", "--dot", "--seconds", "0").stdout
        assert re.search(r'"from1" -> "slow" \[label="-/s\\np50 [\d.]+ [mu]?s, p99 [\d.]+ [mu]?s\\nlag [\d.]+ [mu]?s"\];', dot), dot
        assert re.search(r'"seen" \[style=dashed, label="seen\\nmid/2/\\nfrom the first put: p50 [^"]+"\];', dot), dot
        cluster.wait_for(lambda: flows()["from1", "slow"]["lag_ns"] == 0, LOOP_S, "all is done, and it lags")


TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
TELL = b"""
from sluice_lambda import on_prefix

@on_prefix("mid/")
def tell(event, context):
    context.put("hello/" + event.key[4:], f"{event.traceparent} {event.run_traceparent}")
"""


def traced():
    """in/K -> mid/K from a process of its own, -> hello/K in Python, -> greetings/K in C."""
    return {"vertices": [{"name": "first", "prefix": "in/", "lambda": "relay", "config": {"from": "in/", "to": "mid/"}},
                         {"name": "tell", "prefix": "mid/", "lambda": "tell"},
                         {"name": "greet", "prefix": "hello/", "lambda": "hello"},
                         {"name": "greeted", "prefix": "greetings/"}],
            "edges": [{"from": "first", "to": "tell"}, {"from": "tell", "to": "greet"}, {"from": "greet", "to": "greeted"}]}


def test_a_trace_goes_through_all_stages_each_of_which_is_a_step_of_its_own():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        for name, file, isolation in (("relay", module("relay"), "process"), ("tell", TELL, "inprocess"), ("hello", module("hello"), "inprocess")):
            answer = upload_lambda(cluster, name, file, enabled=False, isolation=isolation)
            assert answer.status == 201, answer.body
        apply(cluster, traced())
        wait_active(cluster)
        assert {vertex: status(cluster, f"line.{vertex}")["isolation"] for vertex in ("first", "tell")} == {"first": "process", "tell": "inprocess"}
        watch = Stream(cluster, "regex=(in|mid|hello|greetings)/.*&data=true")
        answer = client.put("in/you", b"world", traceparent=f"00-{TRACE}-{PARENT}-01")
        assert answer.headers["traceparent"] == answer.json["traceparent"] == f"00-{TRACE}-{PARENT}-01", answer.headers
        events = {event["key"]: event for _, event in watch.wait(4)}
        steps = [events[f"{folder}/you"]["traceparent"].split("-") for folder in ("in", "mid", "hello", "greetings")]
        assert steps[0] == ["00", TRACE, PARENT, "01"] and all(step[1] == TRACE and step[3] == "01" for step in steps), steps
        assert len({step[2] for step in steps}) == 4, f"two steps have the same name: {steps}"
        told = client.get("hello/you").body.decode().split()
        assert told == [events["mid/you"]["traceparent"], events["hello/you"]["traceparent"]], "Python sees the change's context, and its run's"
        history = client.call("GET", "/v1/history/greetings/you").json["versions"]
        assert [each["traceparent"] for each in history] == [events["greetings/you"]["traceparent"]], history

        answer = client.put("in/you", b"again")
        assert "traceparent" not in answer.headers and "traceparent" not in answer.json, answer.body
        assert all("traceparent" not in event for _, event in watch.wait(8)[4:]), "what came without a trace has one"
        assert client.get("hello/you").body == b"None None"


def test_what_is_refused_changes_nothing():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        keep(cluster, "relay", "hello")
        apply(cluster, pipeline())
        before = client.call("GET", "/v1/lambdas").json
        astray, stray, unknown = pipeline("7"), pipeline("7"), pipeline("7")
        astray["vertices"][2]["prefix"] = "hullo/"
        stray["vertices"][1]["config"] = {"from": "mid/"}
        unknown["vertices"][2]["lambda"] = "hullo"
        for document, code, words in [(astray, 422, 'vertices[2].prefix is "hullo/", but hello watches "hello/"'),
                                      (stray, 422, 'vertices[1], "second": initialize refused: config: "from" and "to"'),
                                      (unknown, 422, 'vertices[2].lambda: there is no lambda "hullo"'),
                                      (pipeline("7", name="other"), 400, "a graph other than"),
                                      ({**pipeline("7"), "edges": [{"from": "first", "to": "third"}]}, 400, 'edges[0].to: there is no vertex "third"')]:
            detail = apply(cluster, document, expected=code)["detail"]
            assert words in detail, f"{detail} does not say {words}"
        after = client.call("GET", "/v1/lambdas").json
        assert [(each["name"], each["version"], each["config"]) for each in before["lambdas"]] == [(each["name"], each["version"], each["config"]) for each in after["lambdas"]]


def read(client, key, version=None):
    """The newest version or that one, as often as it takes: a shard may be without a leader."""
    query = "" if version is None else f"?version={version}"
    return wait_for(lambda: (answer := client.get(key, query)).status == 200 and answer, LOOP_S, f"{key}{query} is not readable",
                    ignore=(), show=lambda: client.get(key, query).body)


class Line(Farm):
    """Puts rising numbers under in/, and knows what must come out at the other end."""

    def run(self, writer):
        client, number = self.cluster.http(), 0
        try:
            while not self.stopping.is_set():
                number += 1
                key = f"w{writer}k{number % self.keys}"
                self.latest[key] = put(client, f"in/{key}", b"#%d" % number, f"{writer}-{number}")
                time.sleep(self.pause)
        except Exception as error:  # noqa: BLE001 - reported by the test
            self.error = error

    def verify(self):
        """Each version of in/K made exactly one version of greetings/K, in order, by whichever configuration was in force."""
        client, total = self.cluster.http(), 0
        for key, latest in self.latest.items():
            self.cluster.wait_for(lambda key=key, latest=latest: int(client.get(f"greetings/{key}").headers["Sluice-Version"]) >= latest, LOOP_S,
                                  f"greetings/{key} does not reach version {latest}")
        time.sleep(0.5)  # a repetition that should not be would come now
        said = set()
        for key, latest in self.latest.items():
            assert int(read(client, f"greetings/{key}").headers["Sluice-Version"]) == latest, f"greetings/{key} has more than {latest} versions"
            for version in range(1, latest + 1):
                came, went = (read(client, f"{folder}/{key}", version).body.decode() for folder in ("greetings", "in"))
                words = came.removeprefix("Hello, ").removesuffix(f"{went}!\n")
                assert came == f"Hello, {words}{went}!\n" and len(words) == 2, f"greetings/{key} version {version} is {came!r}, for {went!r}"
                said.add(words)
                total += 1
        return total, said


@pytest.mark.deep
def test_a_graph_that_is_replaced_under_load_misses_no_event():
    with Cluster(nodes=3) as cluster:
        keep(cluster, "relay", "hello")
        apply(cluster, pipeline("a", "b"))
        wait_active(cluster)
        greet = stages(cluster)["greet"]["version"]
        client = cluster.http()
        with Line(cluster) as line:
            cluster.wait_for(lambda: client.get("greetings/w0k1").body.startswith(b"Hello, ba"), LOOP_S, "nothing passes the first graph")
            for first, second in ("cb", "cd", "ef"):
                time.sleep(0.7)
                apply(cluster, pipeline(first, second))
            cluster.wait_for(lambda: client.get("greetings/w0k1").body.startswith(b"Hello, fe"), LOOP_S, "nothing passes the last graph")
            cluster.nodes[cluster.leader_of("mid/w0k1")].kill(signal.SIGKILL)
            time.sleep(1)
            line.wait_beyond(50)
        total, said = line.verify()
        assert total > 50 and {"ba", "fe"} <= said, f"{total} events, of which came {said}"
        seen = stages(cluster)
        assert [seen[vertex]["version"] for vertex in ("first", "second", "greet")] == [3, 3, greet], f"what did not differ was not left alone: {seen}"
        print(f"      {total} events went through three stages, each once", flush=True)


GATHER = b"""
import time
from sluice_lambda import config, on_prefix

settings = config()
time.sleep(settings.get("slow", 0))

def gather(event, context):
    context.put(settings["to"] + event.key.rsplit("/", 1)[1], (settings["say"] % bytes(event.value).decode()).encode())

for prefix in settings["from"]:
    on_prefix(prefix)(gather)
"""


def two_ways(last):
    """hello/K -> mid/LAST/K -> greetings/K; the second stage takes long to load, and each document has it watch one folder more."""
    first = {"from": ["hello/"], "to": f"mid/{last}/", "say": "%s"}
    second = {"from": [f"mid/{i}/" for i in range(last + 1)], "to": "greetings/", "say": "Hello, %s!\n", "slow": 0.3}
    return {"vertices": [{"name": "first", "prefix": "hello/", "lambda": "gather", "config": first},
                         {"name": "second", "prefix": "mid/", "lambda": "gather", "config": second}],
            "edges": [{"from": "first", "to": "second"}]}


@pytest.mark.deep
def test_what_a_stage_comes_to_watch_is_not_missed_while_it_is_loaded():
    with Cluster(nodes=1) as cluster:
        assert upload_lambda(cluster, "gather", GATHER, enabled=False).status == 201
        apply(cluster, two_ways(0))
        wait_active(cluster)
        with Farm(cluster) as farm:
            for last in (1, 2):
                time.sleep(0.5)
                apply(cluster, two_ways(last))
            time.sleep(0.5)
        print(f"      {farm.verify()} events, each handled once", flush=True)


@pytest.mark.deep
def test_a_lambda_gets_another_configuration_under_load():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        for name, config in (("one", {"from": "in/", "to": "mid/", "say": "a"}), ("two", {"from": "mid/", "to": "hello/", "say": "b"})):
            answer = upload_lambda(cluster, name, module("relay"), config=config)
            assert answer.status == 201, answer.body
        assert upload_lambda(cluster, "hello", module("hello")).status == 201
        with Line(cluster) as line:
            time.sleep(0.7)
            answer = client.call("PUT", "/v1/lambdas/one/config", b'{"from":"in/","to":"mid/","say":"c"}', **JSON)
            assert answer.status == 200 and answer.json["version"] == 2, answer.body
            time.sleep(0.7)
            refused = client.call("PUT", "/v1/lambdas/one/config", b'{"from":"in/"}', **JSON)
            assert refused.status == 422 and "initialize refused" in refused.json["detail"], refused.body
        total, said = line.verify()
        assert said == {"ba", "bc"}, said
        seen = status(cluster, "one")
        assert (seen["version"], seen["config"]["say"], seen["state"]) == (2, "c", "active"), seen
        print(f"      {total} events, each handled once", flush=True)
