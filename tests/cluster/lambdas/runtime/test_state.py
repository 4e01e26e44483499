"""context.state, patches and conditional puts."""

import collections
import subprocess

import pytest
from harness import ROOT, Cluster
from lambda_kit import PATIENCE_S, value
from ledger import STEADY_LEADERS, Events, install, keys, kill_in_turn, make_pool, settled, status

# Each counts per key and per barn, and publishes both counts.
SOURCES = {
    "count.py": """
from sluice_lambda import on_prefix

@on_prefix("in/")
def count(event, context):
    for name in (event.key, event.key.rpartition("/")[0]):
        total = str(int(context.state.get(name, 0)) + 1)
        context.state.put(name, total)
        context.put("counts/" + name, total)
""",
    "count.cc": """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("in/", [](const sluice::event &event, sluice::context &context) {
        std::string key(event.key());
        for (const std::string &name : {key, key.substr(0, key.rfind('/'))}) {
            long total = context.state().get<long>(name).value_or(0) + 1;
            context.state().put(name, total);
            context.put("counts/" + name, total, sluice::options().event_time(event.origin_object_time()));
        }
    });
}
""",
    "count.c": """
#include <stdio.h>
#include <string.h>
#include "api/sluice_lambda.h"

static int add(const struct sluice_host *host, struct sluice_context *context, const char *name)
{
    char total[24], key[128];
    const void *before;
    uint64_t size;
    int result = host->state_get(context, name, &before, &size);
    if (result != 0 && result != SLUICE_LAMBDA_NOT_FOUND)
        return result;
    size = (uint64_t)sprintf(total, "%ld", (before == NULL ? 0 : atol(before)) + 1);
    sprintf(key, "counts/%s", name);
    return host->state_put(context, name, total, size) || host->put(context, key, total, size, NULL);
}

static int count(struct sluice_context *context, const struct sluice_event *event, void *host)
{
    char barn[128];
    sprintf(barn, "%.*s", (int)(strrchr(event->object.key, '/') - event->object.key), event->object.key);
    return add(host, context, event->object.key) || add(host, context, barn);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state)
{
    return host->watch(host, SLUICE_PREFIX, "in/", count, (void *)host);
}
""",
}


def build(folder, name):
    source = folder / name
    source.write_text(SOURCES[name])
    if name.endswith(".py"):
        return source
    compiler = ["cc"] if name.endswith(".c") else ["c++", "-std=c++17", "-fno-gnu-unique"]
    subprocess.run([*compiler, "-shared", "-fPIC", "-I", ROOT, "-o", folder / "count.so", source], check=True)
    return folder / "count.so"


@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("count.py", "--isolation process"),
        ("count.py", "--placement spread"),
        ("count.c", "--isolation inprocess"),
        ("count.cc", "--isolation process"),
    ],
)
@pytest.mark.deep
@pytest.mark.long_variants("count.py---placement spread", "count.c---isolation inprocess", "count.cc---isolation process")
def test_counts_per_key_and_per_barn_are_exact_while_nodes_are_killed(tmp_path, name, options):
    with Cluster() as cluster:
        install(cluster, build(tmp_path, name), *options.split())
        with Events(cluster, "in", pause=0.04) as events:
            kill_in_turn(cluster, 3)
        assert settled(cluster, "count")["parked"] == 0
        expected = collections.Counter(name for key, _ in events.done for name in (key, key.rpartition("/")[0]))
        assert len(events.done) > 50
        for counted, total in expected.items():
            published = cluster.http().get("counts/" + counted)
            assert (int(published.body), int(published.headers["Sluice-Version"])) == (total, total), counted


@pytest.mark.parametrize("kind", ["persistent", "trigger"])
@pytest.mark.deep
@pytest.mark.long_variants("trigger")
def test_a_burst_on_one_name_is_counted_exactly(tmp_path, kind):
    with Cluster(sluiced_options=STEADY_LEADERS if kind == "trigger" else ()) as cluster:
        make_pool(cluster, "in", kind=kind)
        install(cluster, build(tmp_path, "count.py"))
        cluster.wait_for_preferred_leaders()
        client = cluster.http()
        for number in range(200):
            assert client.put(f"in/barn/cow{number}", b"").status in (201, 202)
        assert settled(cluster, "count")["failures"] == 0
        totals = [int(client.get("counts/in/barn", f"?version={version}").body) for version in range(1, 201)]
        assert (totals if kind == "persistent" else sorted(totals)) == list(range(1, 201))


SCRIPT = """
from sluice_lambda import on_prefix

@on_prefix("do/")
def do(event, context):
    state = context.state
    try:
        result = eval(bytes(event.value))
    except (ValueError, TypeError) as error:
        result = str(error)
    context.put("did/" + event.key, repr(result))
    assert not event.key.endswith("fails")
"""


@pytest.fixture(scope="module", params=[pytest.param("inprocess", marks=pytest.mark.deep), "process"])
def do(request, tmp_path_factory):
    """Evaluates an expression in a run, and returns the repr of its value."""
    script = tmp_path_factory.mktemp("lambda") / "script.py"
    script.write_text(SCRIPT)
    with Cluster(nodes=1) as cluster:
        install(cluster, script, "--isolation", request.param)

        def evaluate(expression):
            evaluate.count += 1
            assert cluster.http().put(f"do/{evaluate.count}", expression.encode()).status == 201
            return value(cluster, f"did/do/{evaluate.count}").decode()

        evaluate.count, evaluate.cluster, evaluate.again = 0, cluster, (script, "--isolation", request.param)
        yield evaluate


def test_a_run_sees_its_own_changes_and_later_runs_see_them_too(do):
    assert do("state.get('a'), state.put('a', b'\\0x'), state.get('a'), state.put('empty', '')") == "(None, None, b'\\x00x', None)"
    assert do("state.get('a'), state.get('empty'), state.remove('a'), state.get('a', 7)") == "(b'\\x00x', b'', None, 7)"
    assert do("state.get('a'), state.remove('never'), state.put('a', 'back')") == "(None, None, None)"
    assert do("state.get('a')") == "b'back'"


def test_names_need_not_be_valid_keys(do):
    names = ["a//b", "/", "..", "Kuh Müller\n", "x" * 1024, "x" * 1023]
    do(f"[context.state.put(name, str(number)) for context in [context] for number, name in enumerate({names!r})]")
    assert do(f"list(map(state.get, {names!r}))") == repr([str(number).encode() for number in range(len(names))])


@pytest.mark.parametrize(
    "expression",
    ["state.get('')", "state.get('x' * 1025)", "state.put('big', bytes(2**20 + 1))", "list(map(state.get, map(str, range(257))))"],
)
def test_the_limits_of_state_are_named(do, expression):
    assert "1,024 bytes, a value at most 1 MiB, and a run uses at most 256 names" in do(expression)


def test_a_failed_run_changes_no_state(do):
    do.cluster.http().put("do/fails", b"state.put('failed', 'yes')")
    do.cluster.wait_for(lambda: status(do.cluster, "script")["parked"] == 1, PATIENCE_S, "the event is not parked")
    assert do("state.get('failed')") == "None"


def test_state_survives_an_upgrade_but_not_a_removal(do):
    do("state.put('kept', 'yes')")
    install(do.cluster, *do.again)
    assert do("state.get('kept')") == "b'yes'"
    do.cluster.cli("lambda", "rm", "--yes", "script")
    install(do.cluster, *do.again)
    assert do("state.get('kept')") == "None"
    assert "cannot be removed" in do.cluster.cli("pool", "rm", "--force", "_sluice/state", status=None).stderr


def test_patches_conditions_and_event_times(do):
    client = do.cluster.http()
    do("context.put('doc', '{\"a\":1}', 'application/json', if_absent=True, event_time=1_500_000_000 * 10**9)")
    assert client.get("doc", "?at=2017-07-14T02:40:00Z&clock=object").body == b'{"a":1}'
    do("context.patch('doc', '{\"b\":2}', 'merge'), context.put('log', 'x'), context.patch('log', 'y', 'append', if_version=1)")
    assert (client.get("doc").json, client.get("log").body) == ({"a": 1, "b": 2}, b"xy")

    refused = settled(do.cluster, "script")["refused"]
    do("context.put('doc', 'lost', if_absent=True), context.put('doc', 'lost', if_version=1), context.remove('log', if_version=1)")
    assert (client.get("doc").json, client.get("log").body) == ({"a": 1, "b": 2}, b"xy")
    assert settled(do.cluster, "script")["refused"] == refused + 3
    do("context.remove('log', if_version=2)")
    assert keys(do.cluster, "log") == []
    assert "append, merge, zstd or custom" in do("context.patch('doc', 'x', 'json')")
    assert "above 0" in do("context.put('doc', 'x', event_time=-1)")
