"""Labelling a version adds no reading and no event, and its results and causes stay those of the reading."""

import concurrent.futures
import itertools
import time

import pytest
import sluice
from lambda_upload import install_lambda, lambda_status
from mirror_sites import Mirror, Site
from waiting import wait_for

SECOND = 10**9
ORIGIN = (time.time_ns() // SECOND - 86400) * SECOND
NAMES = (f"k{number}" for number in itertools.count())
DOUBLE = """
from sluice_lambda import config, on_key

BELOW = config()["below"]

@on_key("NAME/in")
def double(event, context):
    offset = context.get("NAME/offset", event_time=event.event_time)
    if event.decode(int) < BELOW:
        context.put("NAME/out", 2 * event.decode(int) + (offset.decode(int) if offset else 0))
"""


@pytest.fixture(scope="module")
def site():
    with Site() as started:
        yield started


@pytest.fixture
def client(site):
    return sluice.Client(site.url)


def fill(client, key, values):
    return [client.put(key, value, event_time=ORIGIN + index * SECOND, labels={"barn": "north"}) for index, value in enumerate(values)]


def readings(client, key):
    return [(each.decode(int), {name: value for name, value in each.labels.items() if not name.startswith("sluice/")})
            for each in client.history(key, clock="event")]


@pytest.mark.parametrize("version", [None, 1, 2])
def test_the_reading_counts_once_and_earlier_reads_keep_their_labels(site, client, version):
    key = next(NAMES)
    before = fill(client, key, [1, 2, 3])[-1].time_ns
    site.cli("label", key, "cow=2716", "note=x", *(["--version", version] if version else []))
    client.label(key, {"note": None, "seen": 1}, version=version)
    changed = {"barn": "north", "cow": "2716", "seen": "1"}
    assert readings(client, key) == [(value, changed if value == (version or 3) else {"barn": "north"}) for value in (1, 2, 3)]
    assert client.tensor(key)[:].numpy().tolist() == [1, 2, 3]
    assert (client.get(key).decode(), "cow" in client.get(key).labels) == (3, version is None)
    assert client.get(key, at=before).labels == {"barn": "north"}
    assert client.label(key, {"seen": 1}, version=version) == client.label(key, {"seen": 1}, version=version)


def test_no_label_is_lost_among_writers(site, client):
    key = next(NAMES)
    fill(client, key, [1, 2])
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda number: sluice.Client(site.url).label(key, {f"n{number}": ""}, version=1 + number % 2), range(12)))
    assert [(value, len(labels)) for value, labels in readings(client, key)] == [(1, 7), (2, 7)]


def test_a_value_without_an_event_time_and_a_restated_one(client):
    key = next(NAMES)
    written = client.put(key, 5)
    client.put_many([(key, 1, ORIGIN)])
    client.label(key, {"a": "b"})
    assert readings(client, key) == [(1, {}), (5, {"a": "b"})]
    assert client.get(key).object_time_ns == written.time_ns


def test_it_is_no_event_and_results_still_follow(site, client):
    name = next(NAMES)
    source, result = f"{name}/in", f"{name}/out"
    install_lambda(site, name, DOUBLE.replace("NAME", name), config={"below": 100})
    values = lambda: [value for value, _ in readings(client, result)]  # noqa: E731
    fill(client, source, [1, 2, 3, 4])
    wait_for(lambda: values() == [2, 4, 6, 8], ignore=sluice.NotFound)
    with client.watch(prefix=f"{name}/") as watch:
        for key, version in itertools.product((source, result), (1, 2, 3, 4)):
            client.label(key, {"checked": "yes"}, version=version)
        client.put(source, 5, event_time=ORIGIN + 4 * SECOND)
        assert next(iter(watch)).version > 8
    wait_for(lambda: values() == [2, 4, 6, 8, 10] and lambda_status(site, name)["events"] >= 5)
    assert lambda_status(site, name)["events"] == 5
    cause = client.cause(result, version=5)
    assert (cause["copy_of"]["version"], cause["event"]["version"]) == (1, 1)

    client.put_many([(source, 7, ORIGIN)], replace=True)
    client.withdraw(source, ORIGIN + SECOND, ORIGIN + SECOND)
    client.put(f"{name}/offset", 1, event_time=ORIGIN + 2 * SECOND)
    wait_for(lambda: values() == [14, 7, 9, 11], show=values)
    client.label(result, {"checked": "again"}, version=next(each.version for each in client.history(result, clock="event") if each.decode() == 9))
    site.cli("lambda", "set", name, "--config", '{"below": 4}', "--from", "0", "--replace")
    assert values() == [7]


def test_a_mirror_and_a_backup_have_the_labels(site, client, backup_kind, tmp_path):
    name = next(NAMES)
    with Site() as target, Site() as restored, Mirror(name, site, target, "to") as mirror:
        mirror.add()
        fill(client, f"{name}/a", [1, 2])
        for version in 1, 2, 1:
            client.label(f"{name}/a", {"n": time.time_ns()}, version=version)
        mirror.catch_up()
        site.cli("backup", tmp_path, *backup_kind)
        restored.cli("restore", tmp_path, "--no-mirrors")
        wanted = readings(client, f"{name}/a")
        assert readings(sluice.Client(target.url), f"copy/{name}/a") == readings(sluice.Client(restored.url), f"{name}/a") == wanted


def test_what_cannot_be_labelled_is_refused(site, client):
    key = next(NAMES)
    fill(client, key, [1, 2, 3])
    client.withdraw(key, ORIGIN, ORIGIN)
    client.put(key, 9, event_time=ORIGIN + SECOND)
    client.put(f"{key}-video", b"frame", "video/h264")
    for arguments, words in [((key, "a=b", "--version", 1), "was withdrawn"), ((key, "a=b", "--version", 2), "same event time"),
                                     ((f"{key}-video", "a=b"), "H.264"), ((key, "a b=c"), "name"), ((key, "a"), "NAME=VALUE"),
                                     (("missing", "a=b"), "missing")]:
        assert words in site.cli("label", *arguments, status=None).stderr, arguments
    assert [value for value, _ in readings(client, key)] == [2, 9, 3]
