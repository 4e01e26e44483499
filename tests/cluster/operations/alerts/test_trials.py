"""`sluice lambda try` compares new code or a new model over history, and `promote` and `rollback` switch it."""

import json
import time

import pytest
import sluice
from alerts_kit import SECOND, Receiver, Rule
from lambda_upload import install_lambda
from mirror_sites import Site
from waiting import wait_for

START = (time.time_ns() // (60 * SECOND) - 1440) * 60 * SECOND
HEAD = "import json\nfrom sluice_lambda import *\n"
SCORE = HEAD + """
@resource("NAME/model")
def gain(model):
    return json.loads(bytes(model.value))

@on_prefix("NAME/raw/")
def score(event, context):
    number = int(bytes(event.value))
    context.put("NAME/scores/" + event.key.split("/")[-1], gain.get(context).get(str(number), number))
"""


@pytest.fixture(scope="module")
def site():
    with Site("--lambda-caps", "network=yes", "--allow-compiler") as started:
        yield started


class Pipeline:
    """NAME/raw/ -> NAME/scores/. The model says which numbers get another score."""

    def __init__(self, site, folder, name):
        self.site, self.client, self.folder, self.name = site, sluice.Client(site.url), folder, name
        self.client.put(f"{name}/model", {})
        self.add("", SCORE)

    def add(self, suffix, code, **manifest):
        install_lambda(self.site, self.name + suffix, code.replace("NAME", self.name), **manifest)

    def file(self, name, text):
        (self.folder / name).write_text(text.replace("NAME", self.name))
        return str(self.folder / name)

    def feed(self, key, numbers, last=None):
        self.client.put_many([(f"{self.name}/raw/{key}", number, START + index * SECOND) for index, number in enumerate(numbers)])
        self.until(last or f"scores/{key}", len(numbers))

    def values(self, key):
        return [json.loads(bytes(each.value)) for each in self.client.history(f"{self.name}/{key}", clock="event", values=True)]

    def until(self, key, count):
        wait_for(lambda: self.site.ask("GET", f"objects/{self.name}/{key}").status == 200 and len(self.values(key)) == count, 60, key)

    def command(self, *words, **options):
        return self.site.cli("lambda", words[0], self.name, *words[1:], **options)

    def trial(self, *words, model=None, start=START):
        words += ("--model", self.file("model.json", json.dumps(model))) if model is not None else ()
        return json.loads(self.command("try", *words, "--from", str(start), "--json").stdout)

    def tried(self, key):
        return [json.loads(bytes(each.value)) for each in self.client.history(f"trials/{self.name}/results/{self.name}/{key}", clock="event", values=True)]

    def score_of(self, number):
        key = f"live{time.time_ns()}"
        self.client.put(f"{self.name}/raw/{key}", number)
        self.until(f"scores/{key}", 1)
        return self.values(f"scores/{key}")[0]


@pytest.fixture
def pipeline(site, tmp_path, request):
    return Pipeline(site, tmp_path, f"p{abs(hash(request.node.name)) % 10**8}")


def counts(report):
    (each,) = report["results"].values()
    return each["same"], each["changed"], each["new"], each["gone"]


def test_a_trial_counts_alerts_against_marks_and_changes_nothing(site, pipeline):
    name = pipeline.name
    with Receiver() as receiver:
        rule = Rule(site, receiver, watch=f"{name}/scores/", above=5).add()
        pipeline.add("-notify", HEAD + '@on_prefix("NAME/scores/")\ndef notify(event, context):\n    context.count("calls")', network=True)
        pipeline.feed("a", [0, 9, 0, 8, 0, 7, 0, 1, 0])
        true, false, _ = rule.until([(1, 2), (3, 4), (5, 6)], START)
        pipeline.client.mark_alert(true["id"], True)
        pipeline.client.mark_alert(false["id"], False)
        before = site.histories(f"{name}/"), site.histories("alerts/")
        report = pipeline.trial(model={"8": 0, "1": 6})
        assert receiver.attempts == []
    assert (site.histories(f"{name}/"), site.histories("alerts/")) == before
    assert counts(report) == (7, 2, 0, 0)
    assert report["stages"] == [{"name": name}, {"name": f"{name}-notify", "not_tried": "it has the network"}]
    assert [(each["change"], each.get("verdict")) for each in report["alerts"]] == [("stays", True), ("vanishes", False), ("stays", None), ("appears", None)]
    assert [(each["stored"], each["tried"]) for each in report["examples"]] == [("8", "0")]
    assert site.ok("GET", f"lambdas/{name}-notify")["counters"] == {"calls": 9}
    assert not [each for each in site.ok("GET", "lambdas")["lambdas"] if each["name"].startswith("try-")]
    text = pipeline.command("try", "--model", str(pipeline.folder / "model.json"), "--from", "-2d").stdout
    assert [rule.name, "vanish", "0", "1", "0"] in [line.split() for line in text.splitlines()]


@pytest.mark.deep
def test_later_stages_read_the_tried_results_and_the_settings_of_their_time(site, pipeline):
    name = pipeline.name
    site.ok("PUT", f"pools/{name}/scaled", {"lateness": "100ms"})
    pipeline.client.put(f"{name}/factor", 10)
    pipeline.add("-other", HEAD + '@on_key("NAME/other")\ndef other(event, context):\n    context.put("NAME/scores/other", event.value)')
    pipeline.add("-scale", HEAD + """
@on_glob("NAME/scores/*", batch=True)
def scale(events, context):
    for event in events:
        with context.for_event(event):
            again = context.get(event.key, version=event.version)
            context.put(again.key.replace("scores", "scaled"), int(bytes(again.value)) * int(bytes(context.get("NAME/factor").value)))
""")
    pipeline.add("-sum", HEAD + """
@on_window("NAME/scaled/", size=4)
def total(window, context):
    context.put(window.key.replace("scaled", "sums"), sum(int(bytes(each.value)) for each in window.versions()), event_time=window.start_ns)
""")
    pipeline.add("-both", HEAD + """
@on_all(["NAME/scores/a", "NAME/scaled/a"], timeout=30)
def both(inputs, context):
    context.put("NAME/both", [[each.key.split("/")[1], int(bytes(each.value))] for each in inputs])
""")
    pipeline.client.put(f"{name}/other", 4, event_time=START + 5 * SECOND)
    pipeline.feed("a", [1, 2, 3, 4, 5, 6, 7, 8], last="both")
    wait_for(lambda: site.ask("GET", f"objects/{name}/sums/a").status == 200 and pipeline.values("sums/a") == [100, 260], 60)
    pipeline.until("sums/other", 1)
    pipeline.client.put(f"{name}/factor", 1000)
    report = pipeline.trial(model={"6": 0}, start=START + 2 * SECOND)
    assert (counts(report), len(report["stages"])) == ((5 + 6 + 1 + 5, 4, 0, 0), 4)
    assert pipeline.tried("sums/a") == [100, 200]
    assert pipeline.tried("both")[5] == [["scores", 0], ["scaled", 0]]


def test_new_code_in_c_can_add_and_drop_results(pipeline):
    pipeline.add("", SCORE, permissions={"read": [f"{pipeline.name}/"], "write": [f"{pipeline.name}/scores/"], "owner": f"{pipeline.name}/"})
    pipeline.feed("a", [1, 2, 3])
    code = pipeline.file("new.c", """#include <sluice_lambda.h>
static const struct sluice_host *host;
static int score(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const char *key = *(const char *)event->object.value == '2' ? "NAME/scores/two" : "NAME/scores/a";
    return host->put(context, key, event->object.value, event->object.size, "application/json");
}
int sluice_lambda_initialize(const struct sluice_host *given, const char *config, void **state)
{
    host = given;
    return strcmp(config, "{\\"on\\":1}") != 0 || host->watch(host, SLUICE_PREFIX, "NAME/raw/", score, NULL);
}""")
    assert counts(pipeline.trial(code, "--config", '{"on": 1}')) == (2, 0, 1, 1)
    assert counts(pipeline.trial(code, "--config", '{"on": 1}', "--to", str(START + SECOND // 2))) == (1, 0, 0, 0)


def test_a_promoted_model_is_rolled_back_alone(pipeline):
    assert "has no finished trial" in pipeline.command("promote", status=1).stderr
    pipeline.trial(model={"1": 100})
    assert pipeline.score_of(1) == 1
    rescoring = pipeline.command("promote").stdout.split(": sluice ")[1]
    pipeline.site.cli(*rescoring.split())
    assert pipeline.score_of(1) == 100
    assert pipeline.site.ask("GET", f"pools/trials/{pipeline.name}").status == 404
    assert f"version 1 of the model {pipeline.name}/model is back; the code stays" in pipeline.command("rollback").stdout
    assert pipeline.score_of(1) == 1
    pipeline.command("rollback")
    assert pipeline.score_of(1) == 100
    pipeline.add("", SCORE.replace(", number))", ", -number))"))
    pipeline.command("rollback")
    assert (pipeline.score_of(1), pipeline.score_of(2)) == (100, 2)
    pipeline.client.put(f"{pipeline.name}/model", {"1": 7})
    pipeline.command("rollback", "--code")
    assert (pipeline.score_of(1), pipeline.score_of(2)) == (7, -2)


@pytest.mark.parametrize("way", ["promote", "apply"])
def test_code_and_its_model_are_rolled_back_together(site, pipeline, way):
    code = pipeline.file("score.py", SCORE)
    model = pipeline.file("model.json", "{}")
    manifest = pipeline.file("site.yaml", "objects: {NAME/model: model.json}\nlambdas: {NAME: score.py}\n")
    pipeline.client.delete(f"{pipeline.name}/model")
    site.cli("apply", manifest)
    pipeline.file("score.py", SCORE.replace("json.loads(bytes(model.value))", "{str(k): v for k, v in json.loads(bytes(model.value))}").replace(", number))", ", -number))"))
    pipeline.file("model.json", "[[1, 100]]")
    if way == "apply":
        site.cli("apply", manifest)
    else:
        pipeline.trial(code, "--model", model)
        pipeline.command("promote")
    for expected in [(100, -2), (1, 2), (100, -2)]:
        wait_for(lambda: site.ok("GET", f"lambdas/{pipeline.name}")["state"] == "active", 60)
        assert (pipeline.score_of(1), pipeline.score_of(2)) == expected
        pipeline.command("rollback")


def test_a_trial_that_fails_says_why_and_leaves_no_lambda(site, pipeline):
    pipeline.feed("a", [1])
    model = pipeline.file("model.json", "not JSON")
    assert "JSONDecodeError" in pipeline.command("try", "--model", model, "--from", "0", status=1).stderr
    code = pipeline.file("calls.py", SCORE + "    import socket\n    socket.create_connection(('127.0.0.1', " + str(site.http_port) + "))\n")
    assert f"fails for {pipeline.name}/raw/a" in pipeline.command("try", code, "--from", "0", status=1).stderr
    assert "has no finished trial" in pipeline.command("promote", status=1).stderr
    assert "does not use a model" in pipeline.command("try", "--model", f"slip={model}", "--from", "0", status=2).stderr
    assert not [each for each in site.ok("GET", "lambdas")["lambdas"] if each["name"].startswith("try-")]
    pipeline.trial(model={})
    pipeline.add("", SCORE + "\n")
    assert "has changed since its trial" in pipeline.command("promote", status=1).stderr


def test_a_lambda_that_would_act_on_a_trial_prevents_it(pipeline):
    pipeline.add("-all", HEAD + '@on_prefix("")\ndef each(event, context):\n    pass')
    try:
        assert f"{pipeline.name}-all watches keys below trials/" in pipeline.command("try", "--from", "0", status=1).stderr
    finally:
        pipeline.site.ok("DELETE", f"lambdas/{pipeline.name}-all")
