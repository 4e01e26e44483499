"""Every read of a lambda against a model, at the event's cut and at the origin's; reads larger than a page."""

import json
import pathlib
import random
import subprocess

import pytest
from harness import ROOT, Cluster
from lambda_kit import PATIENCE_S, log_until
from lambda_upload import install_lambda
from reads_kit import ISOLATIONS, act, fresh_name, kills, put, result, status

T0 = 1_700_000_000 * 10**9
MEGABYTE = 1 << 20

# Evaluates the expressions in its event, and writes their results.
PROBE = """
import json, zlib
from sluice_lambda import Object, config, on_prefix
NAME = config()["name"]

def plain(found):
    if isinstance(found, Object):
        return [found.key, found.version, None if found.value is None else bytes(found.value).decode()]
    return found if found is None or isinstance(found, (int, str)) else [plain(each) for each in found]

def evaluate(text, names):
    try:
        return plain(eval(text, names))
    except Exception as error:
        return f"{type(error).__name__}: {error}"

@on_prefix(NAME + "/ask/")
def probe(event, context):
    answers = [evaluate(text, {"c": context, "e": event, "zlib": zlib}) for text in json.loads(bytes(event.value))]
    if any(str(each).startswith(("ConnectionError", "TimeoutError")) for each in answers):
        raise ConnectionError(answers)
    context.put(event.key.replace("/ask/", "/answer/"), json.dumps(answers))
"""

# The stage before the probe: makes the writes in its event, and passes the questions on.
WRITER = """
import json
from sluice_lambda import config, on_prefix

@on_prefix(config()["name"] + "/start/")
def write(event, context):
    order = json.loads(bytes(event.value))
    for key, value, time in order["writes"]:
        context.remove(key) if value is None else context.put(key, value, event_time=time)
    context.put(event.key.replace("/start/", "/ask/"), json.dumps(order["questions"]))
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(sluiced_options=["--lambda-deadline-ms", "30000"]) as running:
        yield running


def probe(cluster, **manifest):
    name = fresh_name()
    install_lambda(cluster, name, PROBE, config={"name": name}, **manifest)
    return name


def ask(cluster, name, *questions):
    number = fresh_name()
    put(cluster.http(), f"{name}/ask/{number}", json.dumps(questions))
    return result(cluster, name, f"{name}/answer/{number}")


class Model:
    """The reads, as filters over a list of versions in commit order."""

    def __init__(self, versions):
        self.versions = versions

    def of(self, key, clock="commit"):
        found = [each for each in self.versions if each["key"] == key]
        return found if clock == "commit" else sorted(found, key=lambda each: (each["event"], each["version"]))

    def get(self, key, version=None, at=1 << 63, event_time=None):
        if event_time:
            found = [each for each in self.of(key, "event") if each["event"] <= event_time]
        else:
            found = [each for each in self.of(key) if each["commit"] <= at and (each["version"] == version if version else each["current"])]
        return shown(found[-1]) if found and found[-1]["value"] is not None else None

    def snapshot(self, keys, **when):
        return [self.get(key, **when) for key in keys]

    def list(self, prefix, **when):
        keys = sorted({each["key"] for each in self.versions if each["key"].startswith(prefix)})
        return [[*found[:2], None] for found in self.snapshot(keys, **when) if found]

    def history(self, key, limit, values):
        return self.range(key, descending=True, limit=limit, values=values)

    def nearest(self, key, time, tolerance):
        tolerance = int(tolerance.removesuffix("ns"))
        near = [each for each in self.of(key) if each["value"] is not None and abs(each["event"] - time) <= tolerance]
        return shown(min(near, key=lambda each: (abs(each["event"] - time), each["event"], -each["version"]))) if near else None

    def range(self, key=None, start=0, end=1 << 63, prefix=None, clock="commit", descending=False, limit=None, values=True):
        found = self.of(key, clock) if key else [each for each in self.versions if each["key"].startswith(prefix)]
        found = [shown(each, values) for each in found if start <= each[clock] <= end]
        return found[::-1 if descending else 1][:limit]


def shown(version, values=True):
    return [version["key"], version["version"], version["value"] if values else None]


def stored_versions(cluster, prefix):
    client = cluster.http()
    page = client.call("GET", f"/v1/history?prefix={prefix}&limit=10000").json
    assert not page.get("cursor")
    return [{"key": each["key"], "version": each["version"], "commit": int(each["time_ns"]), "event": int(each["object_time_ns"]),
             "current": "sluice/backdated" not in each.get("labels", {}),
             "value": None if each.get("deleted") else client.get(each["key"], f"?version={each['version']}").body.decode()} for each in page["versions"]]


def questions_about(prefix, keys, times, dice):
    questions = [f"c.list({prefix!r})", f"c.snapshot({keys})", f"c.range(prefix={prefix!r})", f"c.range(prefix={prefix!r}, limit=7, values=False)"]
    for at in times:
        questions += [f"c.list({prefix!r}, at={at})", f"c.snapshot({keys}, at={at})", f"c.range(prefix={prefix!r}, start={at})"]
    for key in keys:
        time, at = T0 + dice.randrange(40), dice.choice(times)
        questions += [f"c.get({key!r})", f"c.get({key!r}, at={at})", f"c.history({key!r}, 4, values=True)", f"c.range({key!r})",
                      f"c.range({key!r}, {at})", f"c.range({key!r}, end={at}, descending=True, limit=2)",
                      f"c.range({key!r}, clock='event')", f"c.range({key!r}, {time - 9}, {time + 9}, clock='event', descending=True)",
                      f"c.list({prefix!r}, event_time={time})", f"c.snapshot({keys}, event_time={time + 1})",
                      f"c.get({key!r}, event_time={1 << 62})", *(f"c.get({key!r}, version={version})" for version in range(1, 14)),
                      *(f"c.nearest({key!r}, {T0 + dice.randrange(40)}, '{tolerance}ns')" for tolerance in (0, 1, 3, 8, 1 << 62))]
    return questions


@pytest.mark.parametrize(("isolation", "cut", "placement"), [
    ("inprocess", "event", "leader"), ("process", "origin", "leader"), ("inprocess", "origin", "spread"),
    pytest.param("process", "event", "spread", marks=pytest.mark.deep)])
def test_all_reads_agree_with_a_model(cluster, isolation, cut, placement):
    dice = random.Random(f"{isolation} {cut}")
    name, client = probe(cluster, isolation=isolation, cut=cut, placement=placement), cluster.http()
    install_lambda(cluster, f"{name}w", WRITER, config={"name": name})
    prefix = f"{name}/data/"
    keys = [f"{prefix}{i}" for i in range(8)]
    from_outside = set()

    def write_from_outside(count, some_keys):
        for _ in range(count):
            key = dice.choice(some_keys)
            if dice.random() < 0.15 and client.get(key).status == 200:
                client.call("DELETE", f"/v1/objects/{key}")
                from_outside.add((key, int(client.get(key).headers["Sluice-Version"])))
            else:
                last = put(client, key, "outside", T0 + dice.randrange(40))
        return int(last["time_ns"])

    def start(origin, removes):
        writes = [[dice.choice(keys[2:7]), origin, T0 + dice.randrange(40)] for _ in range(8)] + [[key, None, 0] for key in removes]
        return int(put(client, f"{name}/start/{origin}", json.dumps({"writes": writes, "questions": questions}))["time_ns"])

    # Two pipelines and other clients write between the origins and the probe's events, and more follows those.
    act(cluster, name, "disable")
    act(cluster, f"{name}w", "disable")
    times = [write_from_outside(10, keys[:5]) for _ in range(2)]
    put(client, keys[1], "outside", T0)
    questions = questions_about(prefix, keys, times, dice)
    origins = {"a": start("a", [keys[1]])}
    write_from_outside(15, keys[2:6])
    origins["b"] = start("b", [])
    write_from_outside(15, [keys[0], *keys[2:6]])
    act(cluster, f"{name}w", "enable")
    for origin in origins:
        result(cluster, f"{name}w", f"{name}/ask/{origin}")
    write_from_outside(15, keys)
    act(cluster, name, "enable")

    versions = stored_versions(cluster, prefix)
    for origin, origin_time in origins.items():
        event_time = int(client.call("GET", f"/v1/objects?prefix={name}/ask/{origin}").json["objects"][0]["time_ns"])
        own = [each for each in versions if (each["value"] or ("" if (each["key"], each["version"]) in from_outside else "a")) == origin]
        seen = [each for each in versions if each["commit"] <= event_time and (cut == "event" or each["commit"] <= origin_time or each in own)]
        assert len(own) >= 8 and len(seen) < len(versions)
        answers = result(cluster, name, f"{name}/answer/{origin}")
        for question, answer in zip(questions, answers, strict=True):
            assert answer == eval(question, {"c": Model(seen)}), f"origin {origin}: {question}"


def test_bad_queries_are_refused_with_their_cause(cluster):
    refusals = {
        "c.range()": "either a key or a prefix",
        "c.range('k', clock='wall')": "clock must be",
        "c.range(prefix='k', clock='event')": "only be read by commit timestamp",
        "c.range('k', -1)": "start must be at least 0",
        "c.range('a//b')": "ValueError: range a//b",
        "c.range('_sluice/lambdas/x')": "ValueError",
        "c.nearest('k', e.object_time_ns, 0.5)": "tolerance must be a whole number of nanoseconds",
        "c.get('k', event_time=0)": "event_time must be at least 1",
        "c.get('k', event_time=5, version=1)": "no version together with event_time",
    }
    for answer, cause in zip(ask(cluster, probe(cluster), *refusals), refusals.values(), strict=True):
        assert cause in answer


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.long_variants("inprocess")
def test_history_has_all_30_frames_while_nodes_are_killed(cluster, isolation):
    name, client = probe(cluster, isolation=isolation), cluster.http()
    for frame in range(30):
        put(client, f"{name}/frame", bytes([frame]) * 10**6)
    # On a slow host, a fixed pause would kill each node again before it has loaded its lambdas.
    with kills(cluster, growth=1.5) as killed:
        while len(killed) < 2:
            answers = ask(cluster, name, f"len(c.history('{name}/frame', 30))", f"[o.value[-1] for o in c.history('{name}/frame', 30, values=True)]")
            assert answers == [30, list(range(29, -1, -1))]


@pytest.mark.long
@pytest.mark.alone
def test_a_range_may_be_larger_than_the_memory_of_a_run(cluster):
    """300 MiB are more than a sandboxed process is ever given at once. A history of that size is an error."""
    client, key = cluster.http(), "large/frames"
    for frame in range(100):
        put(client, key, bytes([frame]) * (3 * MEGABYTE), T0 + (frame * 37) % 100)
    for isolation in ("inprocess", "process"):
        name = probe(cluster, isolation=isolation)
        assert ask(cluster, name, f"[o.value[-1] + len(c.get(e.key).value) * 0 for o in c.range('{key}', clock='event')]") == [
            sorted(range(100), key=lambda frame: (frame * 37) % 100)]
        total, refusal = ask(cluster, name, "sum(len(o.value) for o in c.range(prefix='large/'))", f"len(c.history('{key}', 100, values=True))")
        assert total == 300 * MEGABYTE
        assert refusal.startswith("MemoryError")


@pytest.mark.long
def test_reads_of_many_pages_at_the_origins_cut(cluster):
    """More versions than libsluice returns at once, and more hidden ones than a shard skips in one reply."""
    name, client = probe(cluster, cut="origin"), cluster.http()
    pool = {"kind": "volatile", "shards": 2, "retention": {"count": 100_000}}
    assert client.call("PUT", f"/v1/pools/{name}-data", json.dumps(pool), Content_Type="application/json").status == 200
    install_lambda(cluster, f"{name}w", WRITER, config={"name": name})
    install_lambda(cluster, f"{name}f", f"""
from sluice_lambda import on_key
@on_key("{name}/fill")
def fill(event, context):
    for i in range(1000):
        context.put(bytes(event.value).decode().format(event.version * 1000 + i), "x")
    context.put(f"{name}/filled/{{event.version}}", "1")
""")

    def fill(pattern, thousands):
        for _ in range(thousands):
            result(cluster, f"{name}f", f"{name}/filled/{put(client, f'{name}/fill', pattern)['version']}")

    key, below = f"{name}-data/one", f"{name}-data/many/"
    fill(below + "{}", 2)
    fill(key, 11)
    act(cluster, f"{name}w", "disable")
    writes = [[key, "own", T0], [below + "1500", None, 0], *([below + new, "own", T0] for new in ("0", "1999", "1999x", "2500", "9"))]
    questions = [f"len(c.history('{key}', 20000))", f"sum(1 for _ in c.range('{key}', clock='event'))", f"c.get('{key}')",
                 f"[o.version for o in c.history('{key}', 2)]", f"[[o.key, o.version] for o in c.list('{below}')]"]
    put(client, f"{name}/start/a", json.dumps({"writes": writes, "questions": questions}))
    fill(key, 17)
    act(cluster, f"{name}w", "enable")
    listed = {**{below + str(i): 1 for i in (0, 9, "1999x", *range(1000, 3000)) if i != 1500}, below + "1999": 2, below + "2500": 2}
    assert result(cluster, name, f"{name}/answer/a") == [11001, 11001, [key, 28001, "own"], [28001, 11000], sorted(map(list, listed.items()))]


@pytest.mark.long
def test_an_incomplete_list_of_parked_events_says_so(cluster):
    name, client = probe(cluster), cluster.http()
    for number in range(1001):
        put(client, f"{name}/ask/{number}", "not JSON")
    cluster.wait_for(lambda: status(cluster, name)["parked_more"], PATIENCE_S, "the status does not say that more events are parked")
    shown = cluster.cli("lambda", "parked", name, "--json", status=None)
    assert len(shown.stdout.splitlines()) == 1000 and "more events are parked" in shown.stderr
    act(cluster, name, "skip")
    assert "parked_more" not in status(cluster, name)


@pytest.fixture(scope="module")
def compiled(tmp_path_factory):
    module = tmp_path_factory.mktemp("queries") / "queries.so"
    subprocess.run(["c++", "-std=c++17", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-I", ROOT, "-o", module,
                    pathlib.Path(__file__).with_name("time_queries.cc")], check=True)
    return module.read_bytes()


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_c_and_cxx_have_the_same_queries(cluster, compiled, isolation):
    name, client = fresh_name(), cluster.http()
    install_lambda(cluster, name, compiled, "so", isolation=isolation)
    for second in (30, 10, 20):
        put(client, f"{name}/data/a", str(second), T0 + second)
    put(client, f"{name}/data/b", "5", T0 + 5)
    put(client, f"{name}/ask", "", T0 + 18)
    assert result(cluster, name, f"{name}/answer") == {
        "c_at": [10], "c_nearest": [20], "c_range": [30, 10, 20], "c_stopped": [30], "c_results": [0, 0, -1, -2, -2, -2],
        "at": [10], "nearest": [20], "list": [10, 5], "range": [20, 30], "descending": [20, 10], "prefix": [30, 10, 20, 5]}
    log_until(cluster, name, "nearest: a tolerance of 2 ns is refused; give nanoseconds, such as 2000000000 for 2 s")
    assert client.call("DELETE", f"/v1/lambdas/{name}").status < 300
