"""A key that a run gets and then puts behaves like state."""

import collections
import subprocess

import pytest
import sluice
from delivery_kit import kill_leader, pool, put, wait_idle, wait_status
from harness import ROOT, Cluster
from lambda_upload import install_lambda
from ledger import Events
from syncs import Counted
from totals_kit import PYTHON, backlog, burst, install, upto, values
from waiting import wait_for

C = """
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "api/sluice_lambda.h"

static int count(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    struct sluice_lambda_object before;
    char text[24] = "";
    const int result = host->get(context, "NAME-out/total", &before);
    if (result == 0)
        memcpy(text, before.value, before.size);
    else if (result != SLUICE_LAMBDA_NOT_FOUND)
        return result;
    return host->put(context, "NAME-out/total", text, sprintf(text, "%ld", atol(text) + 1), NULL);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state)
{
    return host->watch(host, SLUICE_PREFIX, "NAME/", count, (void *)host);
}
"""
CPP = """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("NAME/", [](const sluice::event &, sluice::context &context) {
        context.put("NAME-out/total", context.get<long>("NAME-out/total").value_or(0) + 1);
    });
}
"""


@pytest.fixture(scope="module")
def cluster():
    with Counted() as running:
        yield running


@pytest.mark.parametrize("isolation", ["process", "inprocess"])
@pytest.mark.parametrize("language", ["py", "c", pytest.param("cc", marks=pytest.mark.long)])
def test_every_event_is_counted(cluster, tmp_path, language, isolation):
    name = f"{language}-{isolation}"
    if language == "py":
        install(cluster, name, "add()", isolation=isolation)
    else:
        source = tmp_path / f"count.{language}"
        source.write_text({"c": C, "cc": CPP}[language].replace("NAME", name))
        compiler = ["cc"] if language == "c" else ["c++", "-fno-gnu-unique"]
        subprocess.run([*compiler, "-shared", "-fPIC", "-I", ROOT, "-o", tmp_path / "count.so", source], check=True)
        install_lambda(cluster, name, (tmp_path / "count.so").read_bytes(), isolation=isolation, deadline_ms=60_000)
    burst(cluster, name, 30, keys=3)
    assert values(cluster, f"{name}-out/total") == upto(30)


@pytest.mark.parametrize(("name", "body"), [("direct", "add()"), ("serial", "context.state.put('seen', event.key); add()")])
def test_runs_do_not_wait_for_the_sync_of_the_count_before(cluster, name, body):
    pool(cluster, name, kind="volatile")
    install(cluster, name, body)
    runs = burst(cluster, name, 1)["runs"]
    with cluster.disk.paused():
        cluster.bulk([f"{name}/0"] * 3)
        wait_status(cluster, name, lambda now: now["runs"] == runs + 3)
        assert cluster.http().get(f"{name}-out/total").body == b"1"
    assert wait_idle(cluster, name, 4)["failures"] == 0
    assert values(cluster, f"{name}-out/total") == upto(4)


def test_two_lambdas_share_a_count(cluster):
    for name in "north", "south":
        install(cluster, name, "add('herd')")
    cluster.bulk(["north/gate", "south/gate"] * 20)
    for name in "north", "south":
        assert wait_idle(cluster, name, 20)["failures"] == 0
    assert values(cluster, "herd") == upto(40)


@pytest.mark.parametrize(("name", "before", "expected", "stale"), [("kept", "pass", "101", 0), ("lost", "context.put('first', '')", "2", 1)])
def test_a_put_between_a_runs_get_and_its_commit(cluster, tmp_path, name, before, expected, stale):
    install(cluster, name, f"{before}; add(); event.version > 1 and pause('{tmp_path}')", isolation="inprocess")
    burst(cluster, name, 1)
    put(cluster, f"{name}/0")
    wait_for((tmp_path / "paused").exists)
    put(cluster, f"{name}-out/total", b"100")
    (tmp_path / "go").touch()
    now = wait_idle(cluster, name, 2)
    assert values(cluster, f"{name}-out/total") == ["1", "100", expected]
    assert (now["failures"], now["stale_writes"]) == (0, stale)
    assert not stale or "lost-out/total" in now["last_error"]


def test_a_run_that_does_not_put_decides_on_the_latest_value_and_other_keys_stay_at_the_cut(cluster):
    put(cluster, "door-setting", b"1")
    install(cluster, "door", "wanted = event.version % 2; number() == wanted or context.put('door-out/total', str(wanted)); "
                             "context.put('door-seen', str(number('door-setting')))")
    backlog(cluster, "door", lambda: (cluster.bulk(["door/0"] * 6), put(cluster, "door-setting", b"2")))
    wait_idle(cluster, "door", 6)
    assert values(cluster, "door-out/total") == ["1", "0"] * 3
    assert values(cluster, "door-seen") == ["1"] * 6


@pytest.mark.deep
def test_a_restarted_node_knows_the_totals(tmp_path):
    with Counted() as cluster:
        install(cluster, "door", f"event.version > 1 and pause('{tmp_path}'); wanted = event.version % 2; "
                                 "number() == wanted or context.put('door-out/total', str(wanted))", isolation="inprocess")
        backlog(cluster, "door", lambda: cluster.bulk(["door/0"] * 2))
        wait_for(lambda: (tmp_path / "paused").exists() and cluster.http().get("door-out/total").status == 200)
        cluster.nodes[1].kill()
        (tmp_path / "go").touch()
        cluster.nodes[1].start()
        wait_for(lambda: cluster.http().get("door-out/total").body == b"0", 60)
        assert values(cluster, "door-out/total") == ["1", "0"]


@pytest.mark.deep
def test_a_large_total_grows(cluster):
    install(cluster, "large", "before = context.get('large-total'); context.put('large-total', bytes(before.value if before else b'') + b'x' * 200_000)")
    burst(cluster, "large", 6)
    assert cluster.http().get("large-total").body == b"x" * 1_200_000


def test_the_writes_of_a_run_keep_their_order(cluster):
    pool(cluster, "order-out")
    install(cluster, "order", "context.put('order-out/detail', 'x'); add()")
    burst(cluster, "order", 10)
    client = sluice.Client(cluster.url)
    writes = sorted((each.revision, key) for key in ("detail", "total") for each in client.history(f"order-out/{key}"))
    assert [key for _, key in writes] == ["detail", "total"] * 10


def test_a_count_stays_right_when_runs_begin_to_put_a_second_one(cluster):
    install(cluster, "mixed", "add(); event.version % 3 or add('mixed-out/thirds')")
    burst(cluster, "mixed", 36, keys=4)
    assert (values(cluster, "mixed-out/total"), values(cluster, "mixed-out/thirds")) == (upto(36), upto(12))


@pytest.mark.parametrize("isolation", ["process", "inprocess"])
@pytest.mark.deep
def test_a_get_returns_the_runs_own_put_after_any_number_of_reads(cluster, isolation):
    name = f"own-{isolation}"
    install(cluster, name, "first = number(); [number(f'none/{n}') for n in range(40)]; context.put('NAME-out/total', str(first + 1)); add()",
            isolation=isolation)
    burst(cluster, name, 4)
    assert values(cluster, f"{name}-out/total") == upto(8)


def test_a_batch_counts_each_of_its_events(cluster):
    source = """
from sluice_lambda import on_prefix

@on_prefix("batch/", batch=True)
def run(events, context):
    for event in events:
        with context.for_event(event):
            found = context.get("batch-total")
            context.put("batch-total", str(int(found.value) + 1 if found else 1))
"""
    install_lambda(cluster, "batch", source, batch=8, deadline_ms=60_000)
    burst(cluster, "batch", 40)
    assert values(cluster, "batch-total") == upto(40)


@pytest.mark.deep
def test_a_removed_total_starts_again(cluster):
    install(cluster, "wraps", "context.remove('wraps-out/total') if number() == 2 else add()")
    burst(cluster, "wraps", 8)
    assert values(cluster, "wraps-out/total") == ["1", "2"] * 3


@pytest.mark.deep
def test_a_run_rewrites_the_latest_version_of_its_own_key(cluster):
    install(cluster, "self", "number(event.key) < 100 and add(event.key, 100)")
    backlog(cluster, "self", lambda: [put(cluster, "self/doc", value) for value in (b"1", b"2")])
    wait_idle(cluster, "self", 3)
    assert values(cluster, "self/doc") == ["1", "2", "102"]


@pytest.mark.deep
def test_old_events_add_to_the_current_value(cluster):
    cluster.bulk(["old/0"] * 5)
    put(cluster, "old-out/total", b"10")
    (source := cluster.directory / "old.py").write_text(PYTHON.replace("BODY", "add()").replace("NAME", "old"))
    cluster.cli("lambda", "put", source, "--from", "0", "--to", "now")
    wait_idle(cluster, "old", 5)
    assert cluster.http().get("old-out/total").body == b"15"


@pytest.mark.deep
def test_a_deterministic_lambda_counts_triggers_in_a_volatile_pool(cluster):
    pool(cluster, "pulse", kind="trigger")
    pool(cluster, "pulse-out", kind="volatile")
    install(cluster, "pulse", "add()", deterministic=True)
    wait_status(cluster, "pulse", lambda now: cluster.http().put("pulse/0", b"").status == 202 and now["events"] >= 20)
    wait_status(cluster, "pulse", lambda now: now["queued"] == 0 and values(cluster, "pulse-out/total") == upto(now["events"]))


@pytest.mark.parametrize(("body", "placement"), [("add()", "leader"), ("add(); event.version % 2 and add(f'odd/{event.key}')", "spread")],
                         ids=["direct", "mixed"])
@pytest.mark.deep
def test_counts_are_exact_when_leaders_are_killed(body, placement):
    with Cluster() as cluster:
        install(cluster, "gate", body, placement=placement)
        with Events(cluster, "gate", writers=2, pause=0.1) as events:
            for key in "gate-out/total", "gate/barn0/cow00":
                wanted = len(events.done) + 20
                wait_for(lambda wanted=wanted: len(events.done) >= wanted, 120)
                kill_leader(cluster, key)
        wait_for(lambda: cluster.http().get("gate-out/total").body == str(len(events.done)).encode(), 120)
        wait_idle(cluster, "gate", 0)
        assert values(cluster, "gate-out/total") == upto(len(events.done))
        for key, count in collections.Counter(key for key, _ in events.done if placement == "spread").items():
            wait_for(lambda key=key, count=count: cluster.http().get(f"odd/{key}").body == str((count + 1) // 2).encode(), 120)
