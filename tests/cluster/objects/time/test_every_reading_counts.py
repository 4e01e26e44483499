"""A reading counts at its own time, whenever it arrives, and its results have that time too."""

import signal
import time

import pytest
import sluice
from harness import Cluster
from lambda_upload import install_lambda
from mixed import held, upgrade
from waiting import wait_for

SECOND = 10**9
HOUR = 3600 * SECOND
PAST = 1_700_000_000 * SECOND // HOUR * HOUR

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


def strict_pool(client, name, lateness="1h"):
    client.put_pool(name, shards=1, lateness=lateness)
    wait_for(lambda: client.put(f"{name}/-", 0, event_time=PAST).late, what="the lateness does not apply")


def readings(client, key, **options):
    return [(each.object_time_ns, each.decode()) for each in client.history(key, clock="event", **options)]


def results(client, key, count):
    wait_for(lambda: len([*client.history(prefix=key)]) >= count, 60, f"{key} lacks results")
    return [*client.history(prefix=key)]


def test_late_readings_count_by_every_path_and_earlier_cuts_stay(cluster, client):
    strict_pool(client, "paths")
    cut = client.put("paths/a", {"v": 1}).time_ns
    assert client.put("paths/a", {"v": 2}, event_time=PAST + 2).late
    assert client.batch([sluice.Put("paths/a", {"v": 3}, event_time=PAST + 3)])[0].late
    assert client.put_many([("paths/a", {"v": 4}, PAST + 4)]).stored == 1
    assert cluster.http().call("POST", "/write?db=paths", f"a v=5i {PAST + 5}").status == 204
    assert client.tensor("paths/a")["v"].numpy().tolist() == [2, 3, 4, 5, 1]
    assert client.tensor("paths/a", at=cut)["v"].numpy().tolist() == [1]
    assert client.get("paths/a", event_time=PAST + 3).decode() == {"v": 3}


@pytest.mark.deep
@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_replicas_agree_on_what_counts_before_and_after_the_level_rises(stop):
    with held(Cluster()) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        strict_pool(client, "farm")
        client.put("farm/a", 1, event_time=PAST + 1)
        assert client.put_many([("farm/a", 2, PAST + 2)]).stored == 1
        upgrade(cluster, stop)
        client.put("farm/a", 3, event_time=PAST + 3)
        for node in cluster.nodes.values():
            node.kill()
            assert readings(client, "farm/a") == [(PAST + 1, 1), (PAST + 2, 2), (PAST + 3, 3)]
            node.start()
            cluster.wait_ready(60)


@pytest.mark.deep
@pytest.mark.parametrize("name", ["behind", "backdated"])
def test_the_window_of_a_sensor_that_is_behind_waits_for_all_its_readings(cluster, client, name):
    strict_pool(client, name, "5s")
    if name == "backdated":
        client.put(f"{name}/a", 1)
    install_lambda(cluster, name, f"""
from sluice_lambda import on_window
@on_window(key="{name}/a", size=15)
def count(window, context):
    context.put("counted/{name}", len([*window.versions()]))
""")
    opened = client.put(f"{name}/a", 1, event_time=PAST).time_ns
    time.sleep(11)  # longer than an import's window waits
    second = client.put(f"{name}/a", 1, event_time=PAST + 11 * SECOND).time_ns
    [result] = results(client, f"counted/{name}", 1)
    assert result.time_ns >= opened + 20 * SECOND and result.object_time_ns == PAST + 15 * SECOND - 1
    assert result.decode() == 2 or second > opened + 20 * SECOND


STAGES = """
from sluice_lambda import on_key
@on_key("NAME/in")
def first(event, context):
    context.put("NAME/same", event.value)
    context.put("NAME/other", event.value, event_time=event.object_time_ns + 5)

@on_key("NAME/other")
def second(event, context):
    context.patch("NAME/log", b"x", "append")
"""


@pytest.mark.parametrize("options", [{}, {"isolation": "inprocess"}, {"batch": 4, "batch_ms": 200}], ids=["sandbox", "inprocess", "batch"])
def test_a_result_has_its_event_s_time_unless_the_handler_gives_another(cluster, client, options, request):
    name = request.node.callspec.id
    install_lambda(cluster, name, STAGES.replace("NAME", name), **options)
    times = [PAST + 3 * SECOND, PAST + SECOND, PAST + 2 * SECOND]
    for each in times:
        client.put(f"{name}/in", 1, event_time=each)
    untimed = client.put(f"{name}/in", 1)
    assert [each.object_time_ns for each in results(client, f"{name}/same", 4)] == [*times, untimed.time_ns]
    assert [each.object_time_ns for each in results(client, f"{name}/log", 4)][:3] == [each + 5 for each in times]
