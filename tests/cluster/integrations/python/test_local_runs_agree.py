"""A node and a local run give a handler the same event and reads, and make the same writes of it."""

import itertools
import os
import random
import textwrap
import time

import pytest
import sluice.testing
from harness import BUILD, Cluster
from waiting import wait_for

T0 = 1_700_000_000 * 10**9
HEAD = """
import dataclasses, sluice
from datetime import timedelta
from sluice_lambda import *
P = config()["prefix"]
FIELDS = "key version revision shard size content_type deleted time_ns object_time_ns event_time labels value id hops origin_time_ns final arrived"

def plain(found):
    if hasattr(found, "content_type"):
        return [getattr(found, name) for name in FIELDS.split()]
    return found if not hasattr(found, "__iter__") or isinstance(found, (str, dict, memoryview)) else [plain(each) for each in found]

def ask(questions, e, c):
    answers = {}
    for text in questions:
        try:
            answers[text] = plain(eval(text, globals() | {"e": e, "c": c}))
        except Exception as error:
            answers[text] = type(error).__name__
    c.put(P + "/out/answers", answers)

@on_key(P + "/ask")
def probe(event, context):
    ask(event.decode(), event, context)
"""


@pytest.fixture(scope="module")
def store():
    with sluice.testing.Store(BUILD / "sluice") as started:
        yield started


class Both:
    def __init__(self, store, key, folder):
        self.store, self.key, self.file = store, key, folder / f"{key}.py"

    def deploy(self, source="", **manifest):
        self.file.write_text(HEAD + textwrap.dedent(source))
        self.store.put_lambda(self.file, config={"prefix": self.key}, load_timeout_ms=60_000, deadline_ms=60_000, **manifest)

    def run(self, key="ask", version=None, **options):
        return sluice.testing.run_lambda(self.store, self.file, f"{self.key}/{key}", version, **options)

    def answers(self, key="ask", **options):
        """Those of the node's only run, which a local run must repeat."""
        expected = sluice.testing.Store.wait_for(self.store, f"{self.key}/out/answers", timeout=60).decode()
        assert self.run(key, **options)[f"{self.key}/out/answers"].decode() == expected
        return [*expected.values()]

    def ask(self, *questions, **options):
        self.store.put(f"{self.key}/ask", questions, **options)
        return self.answers()


@pytest.fixture
def both(store, key, tmp_path):
    yield Both(store, key, tmp_path)
    store.delete_lambda(key)


def test_a_get_returns_the_own_put_of_a_key_that_the_run_had_read(both):
    both.deploy()
    assert both.ask("c.get(P + '/n')", "c.put(P + '/n', 7), c.put(P + '/blind', 8)", "c.get(P + '/n').decode(), c.get(P + '/blind')",
                    "c.remove(P + '/n'), c.get(P + '/n')") == [None, [None, None], [7, None], [None, None]]


@pytest.mark.parametrize("cut", ["event", "origin"])
def test_reads_at_a_cut_that_later_writes_have_passed(both, store, key, cut):
    dice = random.Random(f"{os.environ.get('SLUICE_SEED', 1)} {cut}")
    keys = [f"{key}/data/{i}" for i in range(4)]

    def scatter(count, some):
        for _ in range(count):
            last = store.put(dice.choice(some), dice.randrange(99), event_time=T0 + dice.randrange(30), labels={"n": count})
            if dice.random() < 0.2:
                store.delete(last.key, event_time=T0 + dice.randrange(30))
        return last.time_ns

    at = scatter(8, keys[:2])
    scatter(12, keys[:3])
    questions = ["e", "c.list(P + '/data/')", f"c.list(P, at={at})", f"c.snapshot({keys})", f"c.snapshot({keys}, at={at})", "c.lost_pools()",
                 f"c.range(prefix=P + '/data/', start={at})", "c.query(P + '/data/').sum(lambda row: row.data)"]
    for each in map(repr, keys):
        moment = T0 + dice.randrange(30)
        questions += [f"c.get({each})", f"c.get({each}, at={at})", f"c.history({each}, 3)", f"c.range({each}, -timedelta(hours=1), labels=True)",
                      f"c.range({each}, {moment - 9}, {moment + 9}, clock='event', descending=True, limit=4)", f"c.get({each}, event_time={moment})",
                      f"c.list(P + '/data/', event_time={moment})", f"[c.get({each}, version=n) for n in range(1, 18, 2)]",
                      *(f"c.nearest({each}, {T0 + dice.randrange(30)}, {tolerance!r})" for tolerance in (0, "3ns", 1 << 62))]
    start = store.put(f"{key}/start", {"questions": questions, "writes": [[each, T0 + dice.randrange(30)] for each in keys[1:]]})
    scatter(8, keys)
    both.deploy("""
        @on_key(P + "/start")
        def first(event, context):
            for key, time in event.decode()["writes"]:
                context.put(key, 100, event_time=time)
            context.put(P + "/ask", event.decode()["questions"], labels={"stage": 1})
        """, cut=cut, start=start.time_ns - 1)
    store.wait_for(f"{key}/ask")
    scatter(12, keys)
    assert not [each for each in both.answers() if isinstance(each, str)]


def test_values_and_times_follow_the_clients_conventions(both, store, key):
    both.deploy("import numpy\nCow = dataclasses.make_dataclass('Cow', ['kg'])\npixels = numpy.full((2, 2), 7, 'u1')")
    now = int(time.time())
    values = {"{'a': [1]}": b'{"a":[1]}', "2.5": b"2.5", "Cow(600)": b'{"kg":600}', "pixels.mean()": b"7.0", "pixels.any()": b"true", "'text'": b"text",
              "pixels": b"\7" * 4, "pixels, 'image/x-raw'": b"\7" * 4, "pixels.ravel(), 'image/jpeg'": b"\7" * 4, "pixels, 'image/png'": b"\x89PNG",
              "pixels, 'application/x-npy'": b"\x93NUMPY", "pixels, 'application/json'": b"[[7,7],[7,7]]", "pixels[0, 0], 'application/octet-stream'": b"\7"}
    times = {"e.event_time": T0 + 1, "e": T0 + 1, "1700000000.5": T0 + 5 * 10**8, "'2023-11-14T22:13:20Z'": T0, f"{now}": now * 10**9,
             "1_600_000_001": 1_600_000_001 * 10**9, "'1600000001'": 1_600_000_001 * 10**9, "1_700_000_001_000": T0 + 10**9, "25": 25, "1_040_000_000": 1_040_000_000}
    arguments = [*values, *(f"b'', event_time={each}, labels={{'n': 1}}" for each in times)]
    answers = both.ask(*(f"c.put(P + '/out/{i}', {each})" for i, each in enumerate(arguments)), event_time=T0 + 1)
    assert answers == [None] * len(arguments)
    writes = both.run().writes[:-1]
    for write in writes:
        stored = store.get(write.key)
        assert (stored.version, stored.value, stored.content_type, stored.labels) == (1, write.value, write.content_type, write.labels)
        assert stored.object_time_ns == (write.object_time_ns or stored.time_ns)
    assert [write.value[:len(start)] for write, start in zip(writes, values.values(), strict=False)] == [*values.values()]
    assert [write.object_time_ns for write in writes[len(values):]] == [*times.values()]


def test_a_number_whose_unit_is_unknown_is_refused(both):
    both.deploy()
    uptimes_s = 60, 20 * 60, 14 * 86400  # the last two resemble Unix times in other units
    assert both.ask(*(f"c.put(P + '/out/a', '', event_time={each} * 10**9)" for each in uptimes_s), "c.nearest(P + '/a', e, 2)", "c.nearest(P + '/a', e, '2')",
                    "c.nearest(P + '/a', e, '2s')") == ["ValueError"] * 5 + [None]


def test_a_relative_clock_stays_in_nanoseconds(both, store, key):
    both.deploy()
    uptime = int(time.time())
    both.ask("c.put(P + '/out/copy', '', event_time=e.object_time_ns)", event_time=f"{uptime}ns")
    assert store.get(f"{key}/out/copy").object_time_ns == uptime


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
def test_a_pools_unit_applies_except_to_times_of_a_relative_clock(both, store, key, isolation):
    store.request("PUT", f"/v1/pools/{key}/ms", json={"shards": 1, "event_time_unit": "ms"})
    store.put(f"{key}/ms/a", 1, event_time=T0)
    for uptime in 1_500_000_000, 1_700_000_000:
        store.put(f"{key}/uptime", 1, event_time=f"{uptime}ns")
    both.deploy(isolation=isolation)
    ms = T0 // 10**6
    assert both.ask(f"c.get(P + '/ms/a', event_time={ms}).version", f"len(c.list(P + '/ms/', event_time={ms}))", f"c.nearest(P + '/ms/a', {ms}, 0).version",
                    f"len([*c.range(P + '/ms/a', {ms}, {ms}, clock='event')])", f"c.put(P + '/ms/b', '', event_time={ms * 1000})",
                    f"c.put(P + '/ms/b', '', event_time={ms})",
                    "c.put(P + '/ms/copy', '', event_time=c.get(P + '/uptime', event_time=1_600_000_000).object_time_ns + 1)") == [1, 1, 1, 1, "ValueError", None, None]
    assert [store.get(f"{key}/ms/{name}").object_time_ns for name in ("b", "copy")] == [each.object_time_ns for each in both.run().writes[:2]] == [T0, 1_500_000_001]


def test_a_canarys_keys_get_its_settings(both, store, key):
    both.deploy("""
        SIDE = config().get("side", "current")
        @on_prefix(P + "/in/")
        def tell(event, context):
            context.put(event.key.replace("/in/", "/out/"), SIDE)
        """)
    store.put_lambda(both.file, config={"prefix": key, "side": "canary"}, canary=0.5, load_timeout_ms=60_000)
    wait_for(lambda: store.get_lambda(key)["canary"]["state"] == "active", 60, "the canary does not load")
    names = [f"kü{number}" for number in range(24)]
    for name in names:
        store.put(f"{key}/in/{name}", "")
    sides = [store.wait_for(f"{key}/out/{name}").value for name in names]
    assert [both.run(f"in/{name}").writes[0].value for name in names] == sides
    assert len(set(sides)) == 2


def test_the_api_and_its_refusals(both, store, key):
    both.deploy(permissions={"read": f"{key}/", "write": f"{key}/out/"})
    refusals = {
        "ValueError": ["c.get(P + '//a')", "c.put(P + '/out/', '')", "c.get(e.key, at=e.time_ns + 1)", "c.get(e.key, at=1700000000)", "c.state.get('')",
                       "c.put(P + '/out/a', '', if_version=0)", "c.patch(P + '/out/a', '', 'diff')", "c.set_timer('none', 1)", "c.buffer(-1)",
                       "c.put(P + '/out/a', float('nan'))", "c.put(P + '/out/a', '', labels={'a b': 1})"],
        "TypeError": ["c.put(P + '/out/a', None)", "c.get(1)", "c.get(e.key, when=1)", "c.patch(P + '/out/a', [1], 'merge')", "c.count('n', 0.5)"],
        "PermissionError": ["c.get('other')", "c.list('')"],
        "RuntimeError": ["config()", "on_key('a')(print)"],
    }
    names = "[[name for name in dir(each) if name[0] != '_'] for each in (e, c, c.state)]"
    answers = both.ask(names, "isinstance(e, Object) and isinstance(c, Context)", *itertools.chain(*refusals.values()))
    assert answers[1:] == [True, *(error for error, calls in refusals.items() for _ in calls)]
    store.put(f"{key}/ask", ["c.put(P + '/a', '')"])
    assert [*both.run().writes[0].decode().values()] == ["PermissionError"]
    with pytest.raises(AssertionError, match="permission"):  # a node checks a sandbox's writes after the run
        store.wait_for(f"{key}/a")


def test_patterns_select_the_same_handlers(both, store, key):
    both.deploy(r"""
        def note(name):
            return lambda event, context: context.put(f"{P}/out/{event.revision}-{event.shard}/{name}", "")
        for i, glob in enumerate(["*", "**/b", "a/**", "?/[a-c]", "[!a]*", "a[.-0]b", r"\*", "a**b", "[]x]"]):
            on_glob(f"{P}/in/{glob}")(note(i))
        on_regex(P + r"/in/\w+")(note("regex"))
        on_prefix(f"/{P}/in/")(note("last"))
        """)
    for name in "a", "b", "a/b", "a/x/b", "a.b", "*", "]", "é":
        store.put(f"{key}/in/{name}", "")
        run = both.run(f"in/{name}")
        last = store.wait_for(run.writes[-1].key)
        assert [each.key for each in store.list(last.key.removesuffix("last"))] == sorted(run)


def test_state_and_the_model_at_the_cut(both, store, key):
    both.deploy("""
        model = resource(P + "/model", device="cuda,cpu")(lambda load: [load.version, load.device, sluice.decode(load)])

        @on_key(P + "/set")
        async def remember(event, context):
            for name in "plain", "odd//name":
                context.state.put(name, {"n": 1})
            context.put(P + "/out/set", "")
        """)
    store.put(f"{key}/model", "old")
    store.put(f"{key}/set", "")
    store.wait_for(f"{key}/out/set")
    store.put(f"{key}/ask", ["model.get(c)", "model.get(c, P + '/none')", "[c.state.get(name, b'').decode() for name in ('plain', 'odd//name', 'none')]"])
    store.put(f"{key}/model", "new")
    assert both.answers() == [[1, "cpu", "old"], "LookupError", ['{"n":1}', '{"n":1}', ""]]
    changed = both.run(pins={f"{key}/model": "latest"}, state={"none": 5})[f"{key}/out/answers"].decode()
    assert [*changed.values()] == [[2, "cpu", "new"], "LookupError", ["", "", "5"]]


def test_a_join_sees_a_reading_that_came_after_the_event(both, store, key):
    store.put_pool(f"{key}/sensors", shards=1, lateness="1s")
    both.deploy("S = P + '/sensors/a'\nimport numpy", wait_for=[f"{key}/sensors/"])
    reads = ["c.get(S, event_time=e)", "c.get(S)", "c.get(S, version=1)", "c.list(P + '/sensors/', event_time=e)", "c.range(S, clock='event')",
             "c.range(S, end=e, clock='event')", "c.nearest(S, e, '10ns')", "c.nearest(S, e.object_time_ns - 5, '10ns')", "c.nearest(S, e.object_time_ns - 5, '5ns')",
             "c.get(S, event_time=e.object_time_ns + 1)", "c.get(S + 'x', event_time=e)", "c.get(e.key, event_time=e)"]
    event = store.put(f"{key}/ask", [*(f"plain({each}), c.last_read_final()" for each in reads), "c.tensor(S, clock='event').numpy().tolist()"])
    late = store.put(f"{key}/sensors/a", 21, event_time=event.object_time_ns - 1).late  # on a slow machine
    (joined, final), (by_commit, _), *_ = both.answers()
    assert final and by_commit is None and (joined is None) == late


@pytest.mark.long
def test_what_retention_has_removed_is_an_error(forgetful, key, tmp_path):
    store, both = forgetful, Both(forgetful, key, tmp_path)
    store.put_pool(f"{key}/brief", shards=1, retention={"age": "50ms"})
    store.put(f"{key}/brief/a", 1)
    start = store.put(f"{key}/ask", ["c.get(P + '/brief/a')", "c.get(P + '/brief/a', version=1)", "c.get(P + '/brief/a', event_time=e)",
                                     "c.list(P + '/brief/')", "c.range(P + '/brief/a', e.time_ns - 10**9)", "c.history(P + '/brief/a')",
                                     "c.nearest(P + '/brief/a', e, 10**9)", "c.list(P + '/')", "c.allow_partial_reads()",
                                     "c.list(P + '/')", "c.lost_pools()"])
    for number in 2, 3:
        store.put(f"{key}/brief/a", number)
    Cluster.wait_for(lambda: len([*store.history(f"{key}/brief/a", values=False)]) == 1, 60, "retention removes versions")
    both.deploy(start=start.time_ns - 1)
    answers = both.answers()
    assert answers[0] == answers[-4] == "LookupError" != answers[-2] and answers[-1] == [f"{key}/brief"]


def test_a_fan_in(both, store, key):
    both.deploy("""
        on_key(P + "/in/a")(lambda event, context: context.put(P + "/left/a", "seen"))
        on_all([P + "/in/", P + "/left/"], timeout=600)(lambda inputs, context: ask(["e.complete", "e", "e.event"], inputs, context))
        """)
    store.put(f"{key}/in/a", "frame")
    assert both.answers("left/a")[0] is True


def test_a_window_with_results_that_lagged(both, store, key):
    store.put_pool(key, shards=1, lateness="100ms")
    start = store.put(f"{key}/in", 1)
    Cluster.wait_for(lambda: store.list(key + "/", event_time=start).closed, 30, "the lateness passes")
    both.deploy("""
        on_key(P + "/in")(lambda event, context: context.put(P + "/result", 2, event_time=event))
        on_window(key=P + "/result", size=0.1)(lambda window, context: ask(["e.versions()", "e.start_ns", "e.event.id"], window, context))
        """, start=start.time_ns - 1)
    assert len(both.answers("result")[0]) == 1 and next(store.history(f"{key}/result")).time_ns > start.time_ns + 10**8


def test_a_parked_timer(both, store, key):
    both.deploy("""
        on_key(P + "/in")(lambda event, context: context.set_timer("later", 0.01))

        @on_timer("later")
        def later(event, context):
            raise KeyError(event.id, event.key, event.time_ns, context.get(event.key).version)
        """)
    put = store.put(f"{key}/in", 1)
    assert (both.run("in").timers["later", put.key] - put.time).total_seconds() == 0.01
    Cluster.wait_for(lambda: store.get_lambda(key).get("parked_events"), 60, "the timer is parked")
    (parked,) = store.get_lambda(key)["parked_events"]
    with pytest.raises(KeyError) as raised:
        both.run("in", parked["version"])
    assert f"KeyError: {raised.value}" in parked["error"]
