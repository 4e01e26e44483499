"""A key's newest reading is its current value, in whatever order the puts arrive."""

import json
import random
import signal
import time

import pytest
import sluice
from backup_tools import Store
from harness import Cluster
from lambda_upload import install_lambda
from sluice_cli import AS_COPY
from waiting import wait_for

SECOND = 10**9
PAST = 1_700_000_000 * SECOND
BACKDATED = "sluice/backdated"

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


def put_all(client, key, seconds, **options):
    return [client.put(key, each, event_time=PAST + each * SECOND, **options) for each in seconds]


def readings(client, key):
    return [each.decode() for each in client.history(key, clock="event")]


@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_the_current_value_is_the_newest_reading_at_every_commit_timestamp(client, kind):
    client.put_pool(kind, shards=1, kind=kind)
    key, seconds = f"{kind}/air", [150, *random.Random(1).sample(range(150), 150), *random.Random(2).sample(range(151, 200), 49)]
    written = put_all(client, key, seconds, labels={"site": "barn"})
    for count, each in enumerate(written, 1):
        assert client.get(key, at=each.time_ns).decode() == max(seconds[:count])
    assert [each.object_time_ns for each in client.list(f"{kind}/")] == [PAST + 199 * SECOND]
    assert readings(client, key) == sorted(seconds)
    delayed = [each for count, each in enumerate(seconds, 1) if each < max(seconds[:count])]
    assert [each.decode() for each in client.history(key) if each.labels == {"site": "barn", BACKDATED: ""}] == delayed


def test_filters_and_responses_tell_a_backdated_put(cluster, client):
    written = put_all(client, "told/air", [5, 1, 7])
    assert [BACKDATED in each.labels for each in written] == [False, True, False]
    for query, wanted in (BACKDATED, [2]), (f"!{BACKDATED}", [1, 3]):
        for path in f"/v1/history/told/air?label={query}", f"/v1/history?prefix=told/&label={query}":
            assert [each["version"] for each in cluster.http().call("GET", path).json["versions"]] == wanted, path
    assert [each["count"] for each in cluster.http().call("GET", "/v1/aggregates/told/air?step=2s").json["series"][0]["steps"]] == [1, 1, 1]


def test_a_write_that_builds_on_the_current_value_becomes_current(cluster, client):
    put_all(client, "builds/source", [1])
    for number, headers in enumerate([{"If_Match": "*"}, {"Content_Type": "video/h264"}, None]):
        key = f"builds/{number}"
        put_all(client, key, [9, 2])
        if headers is None:
            client.copy("builds/source", key)
        else:
            assert cluster.http().put(key, b"1", Sluice_Object_Time=str(PAST + SECOND), **headers).status == 200
        assert bytes(client.get(key).value) == b"1"
    current = put_all(client, "builds/patched", [9, 2])[0]
    assert cluster.http().put("builds/patched", b"8", If_Match=f'"{current.version}"').status == 200
    client.delete("builds/patched")
    put_all(client, "builds/patched", [1])
    assert client.get("builds/patched").decode() == 1


def test_a_wrong_clock_does_not_pin_the_current_value(client):
    now = time.time_ns()
    for key, first, second in [("future", now + 86400 * SECOND, now), ("uptime", 500 * SECOND, SECOND),
                               ("unset", now, SECOND), ("untimed", None, now - 5 * SECOND)]:
        client.put(f"clocks/{key}", 1, event_time=None if first is None else f"{first}ns")
        client.put(f"clocks/{key}", 2, event_time=f"{second}ns")
        assert client.get(f"clocks/{key}").decode() == 2, key


def test_doctor_names_a_sensor_that_stays_behind_but_no_buffer(cluster, client):
    now = time.time_ns()
    for key in "behind/buffer", "behind/clock":
        client.put(key, 0, event_time=now)
    for minute in range(5):
        client.put("behind/buffer", minute, event_time=now - (600 - 60 * minute) * SECOND)
    assert "keep arriving older" not in cluster.cli("doctor", status=None).stdout
    for number in range(5):
        client.put("behind/clock", number, event_time=time.time_ns() - 3600 * SECOND)
    wait_for(lambda: "the readings of behind/clock keep arriving older" in cluster.cli("doctor", status=None).stdout, 30)


@pytest.mark.parametrize("count", [1, 4])
def test_retention_keeps_the_current_value_behind_delayed_readings(cluster, client, count):
    pool = f"kept{count}"
    client.put_pool(pool, shards=1, retention={"count": count})
    put_all(client, f"{pool}/air", [100, *range(20)])
    wait_for(lambda: cluster.http().get(f"{pool}/air", "?version=2").status == 410, 60, "nothing is removed")
    assert client.get(f"{pool}/air").decode() == 100


STAGE = """
from sluice_lambda import config, on_prefix
NAME = config()["name"]

@on_prefix("staged/in")
def run(event, context):
    context.put(f"staged/{NAME}", [event.decode(), "sluice/backdated" in event.labels])
"""


def test_the_result_of_the_newest_reading_stays_current(cluster, client):
    install_lambda(cluster, "all", STAGE, config={"name": "all"})
    install_lambda(cluster, "live", STAGE, config={"name": "live"}, label=f"!{BACKDATED}")
    put_all(client, "staged/in", [5, 1, 7, 2])
    wait_for(lambda: cluster.http().get("staged/all").status == 200 and len(readings(client, "staged/all")) == 4, 60)
    assert readings(client, "staged/all") == [[1, True], [2, True], [5, False], [7, False]]
    assert client.get("staged/all").decode() == [7, False]
    wait_for(lambda: cluster.http().get("staged/live").status == 200 and readings(client, "staged/live") == [[5, False], [7, False]], 60)


@pytest.mark.parametrize("options", [[], [AS_COPY], ["--no-history"]], ids=["image", "copy", "state"])
def test_a_restart_a_mirror_and_a_backup_keep_the_current_value(tmp_path, options):
    with Store() as store, Store() as restored, sluice.Client(store.url) as client:
        store.cli("mirror", "add", "copy", "--prefix", "farm/", "--to", store.url, "--into", "copy/", "--heartbeat", "100ms")
        put_all(client, "farm/air", [5, 1, 2])
        wait_for(lambda: store.http().get("copy/air", "?version=3").status == 200, 60)
        store.nodes[1].kill(signal.SIGTERM)
        store.nodes[1].start()
        wait_for(lambda: store.http().get("farm/air").status == 200, 60)
        store.works("backup", *options, tmp_path)
        restored.works("restore", tmp_path)
        for site in store, restored:
            assert [json.loads(site.http().get(key).body) for key in ("farm/air", "copy/air")] == [5, 5]
            site.http().put("farm/air", b"3", Sluice_Object_Time=str(PAST + 3 * SECOND))
            assert site.http().get("farm/air").body == b"5"
