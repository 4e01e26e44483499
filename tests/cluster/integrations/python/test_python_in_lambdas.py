"""Tensors and queries give a lambda what they give a client, and `sluice_lambda` describes the real module."""

import contextlib
import inspect
import shutil
import sys

import numpy
import pytest
import sluice
import sluice.testing
import sluice_lambda
from harness import BUILD, Cluster


def observe(source, key):
    """Runs here with a client, and as part of a lambda with its context."""
    from datetime import timedelta

    import numpy
    import sluice

    cam, scale = source.tensor(f"{key}/cam", clock="event"), source.tensor(f"{key}/scale", clock="event")["kg"]
    by_commit, step = source.tensor(f"{key}/cam"), numpy.timedelta64(25, "ns")
    second = by_commit.versions[1]
    cows = source.query(f"{key}/cows/")
    return {
        "point": cam[35, 0, 1], "all": cam.numpy(), "grid": cam[0:150:step, 0, 0].numpy(fill=99), "stride": cam[20::3, 1].numpy(),
        "recent": by_commit[-timedelta(hours=1):, 0, 0].numpy(), "commit": by_commit[second], "days": by_commit[::timedelta(1)].numpy(),
        "at": source.tensor(f"{key}/cam", clock="event", at=second)[::step].numpy(), "missing": len(source.tensor(f"{key}/none")[::step]),
        "aligned": sluice.align({"cam": cam[:, 0, 0], "kg": scale}, tolerance=step).numpy(fill=-1),
        "columns": scale.numpy(), "means": scale.resample(2 * step, origin=10).mean().numpy(),
        "scanned": scale.resample(2 * step)._in_store(scale._own_cut(), False).column(None, "sum"), "packed": type(scale._rows()).__name__,
        "local": scale.resample("1mo", time_zone="Asia/Tokyo").sum().times.view("int64"), "increase": scale.resample("50ns").increase().numpy(),
        "spike": source.tensor(f"{key}/meter", clock="event")[:35].resample("50ns").increase().numpy(),
        "groups": {barn.key: barn.sum(lambda cow: cow.data["litres"]) for barn in cows.group_by(lambda cow: cow.data["barn"])},
        "join": cows.join(source.query(f"{key}/scale"), lambda cow: 1, lambda row: 1, lambda cow, row: cow.data["litres"] + row.data["kg"]).to_list(),
        "event_time": source.query(f"{key}/cows/", event_time=11).count(), "earlier": source.query(f"{key}/", at=second).count(),
    }


def wait_until_active(store, name):
    """Until then, the previous version handles events."""
    Cluster.wait_for(lambda: store.get_lambda(name)["state"] == "active", 60, f"{name} is not active")


@pytest.fixture
def upload(store, key):
    def upload(source, **manifest):
        status = store.put_lambda(name=key, source=source, load_timeout_ms=60_000, deadline_ms=60_000, **manifest)
        wait_until_active(store, key)
        return status

    yield upload
    with contextlib.suppress(sluice.NotFound):
        store.delete_lambda(key)


@pytest.mark.parametrize("isolation", ["process", pytest.param("inprocess", marks=pytest.mark.deep)])
def test_a_lambda_sees_what_a_client_saw_at_its_cut(store, key, upload, isolation):
    for i, time in enumerate([10, 30, 20, 60, 60, 110, 90]):
        store.put(f"{key}/cam", numpy.full((2, 2), i, "i2"), event_time=time)
    store.delete(f"{key}/cam", event_time=70)
    for i in range(3):
        store.put(f"{key}/scale", {"kg": 600 + i}, event_time=15 + 40 * i)
        store.put(f"{key}/cows/{i}", {"barn": "ab"[i % 2], "litres": 20 + i}, event_time=10 + i)
    for time, reading in {10: 500, 20: 501, 30: 9999, 60: 502}.items():
        store.put(f"{key}/meter", reading, event_time=time)
    expected = sluice.encode(observe(store, key))[0]
    start = store.put(f"{key}/go", "")
    for name in "cam", "scale", "cows/0", "cows/9":  # after the event, but before its run
        store.put(f"{key}/{name}", "later", event_time=25)
    upload(inspect.getsource(observe) + f"""
import numpy, sluice
from sluice_lambda import on_key
@on_key("{key}/go")
def run(event, context):
    context.put("{key}/seen", *sluice.encode(observe(context, "{key}")))
""", isolation=isolation, start=start.time_ns - 1)
    assert store.wait_for(f"{key}/seen").value == expected


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ["process", "inprocess"])
def test_batches_timers_and_large_tensors(store, key, upload, isolation):
    store.put_pool(key, shards=1, kind="volatile", retention={"count": 1000})
    for i in range(80):  # more than the 64 MiB that a run's gets may hold
        store.put(f"{key}/cam", numpy.full(1 << 20, i, "u1"))
    upload(f"""
import numpy, sluice
from sluice_lambda import on_key, on_timer
@on_key("{key}/go")
def run(event, context):
    context.set_timer("later", 0.01)
@on_timer("later")
def later(event, context):
    context.put("{key}/timer", *sluice.encode([context.tensor("{key}/cam")[:, -1].numpy().sum(), context.query("{key}/go").first().data]))
""", isolation=isolation)
    store.put(f"{key}/go", 7)
    assert store.wait_for(f"{key}/timer").decode() == [sum(range(80)), 7]
    upload(f"""
import numpy, sluice
from sluice_lambda import on_key
@on_key("{key}/n", batch=True)
def run(events, context):
    with context.for_event(events[-1]):
        context.put("{key}/batch", *sluice.encode([sluice.decode(events[0]), *context.tensor("{key}/n")]))
""", isolation=isolation, batch=3, batch_ms=10_000)
    for i in range(3):
        store.put(f"{key}/n", i)
    assert store.wait_for(f"{key}/batch").decode() == [0, 0, 1, 2]
    store.request("DELETE", f"/v1/pools/{key}", query={"force": True})


@pytest.mark.deep
def test_old_values_under_retention_and_the_origin_cut(forgetful, key):
    store = forgetful
    store.put_pool(key, shards=1, retention={"age": "50ms"})
    store.put(f"{key}/setting", 1)
    store.put(f"{key}/setting", 2)
    for i in range(5):
        store.put(f"{key}/busy", i)
    Cluster.wait_for(lambda: len(store.tensor(f"{key}/busy")) == 1, 60, "retention removes versions")
    store.put_lambda(name=key, source=f"""
import numpy, sluice
from sluice_lambda import on_key
@on_key("{key}-first")
def first(event, context):
    context.put("{key}/setting", "3")
    context.put("{key}-second", "")
@on_key("{key}-second")
def second(event, context):
    context.put("{key}-seen", *sluice.encode([context.query("{key}/", float).select(lambda row: row.data).to_list(), context.tensor("{key}/busy").numpy()]))
""", cut="origin", load_timeout_ms=60_000, deadline_ms=60_000)
    store.put(f"{key}-first", "")
    assert sluice.testing.Store.wait_for(store, f"{key}-seen").decode() == [[4, 3], [4]]


def test_the_typed_module_has_the_names_of_the_real_one(store, key, upload):
    upload(f"""
import json, types, sluice_lambda
def names(thing):
    return sorted(name for name in dir(thing) if name[0] != "_" and not isinstance(getattr(thing, name), types.ModuleType))
@sluice_lambda.on_key("{key}")
def run(event, context):
    context.put("{key}/names", json.dumps([names(each) for each in (sluice_lambda, event, context, context.state)]))
""")
    store.put(key, "")
    module, *classes = store.wait_for(f"{key}/names").decode(list)
    assert [name for name in module if not hasattr(sluice_lambda, name)] == [], "add them to python/sluice_lambda"
    for real, typed in zip(classes, (sluice_lambda.Object, sluice_lambda.Context, sluice_lambda._State), strict=True):
        assert real == sorted(name for name in {*dir(typed), *typed.__annotations__} if name[0] != "_"), "update python/sluice_lambda"


def test_lambdas_are_administered(store, key, upload):
    source = f"""
from sluice_lambda import config, on_key
word = config()["word"]
on_key("{key}")(lambda event, context: context.put("{key}/out", word))
"""
    assert upload(source, config={"word": "one"})["version"] == 1
    with pytest.raises(sluice.Unprocessable, match="KeyError"):
        upload(source, config=None)
    store.configure_lambda(key, {"word": "two"})
    wait_until_active(store, key)
    store.put(key, "")
    assert store.wait_for(f"{key}/out").decode() == "two"
    store.control_lambda(key, "disable")
    assert store.get_lambda(key)["state"] == "disabled" and key in [each["name"] for each in store.list_lambdas()]
    with pytest.raises(AssertionError, match=f"did not reach version 2 within 0 s; {key} got"):
        store.wait_for(f"{key}/out", version=2, timeout=0)


def test_a_failed_run_fails_the_wait(store, key, upload):
    upload(f'from sluice_lambda import on_key\non_key("{key}")(lambda event, context: 1 / 0)')
    store.put(key, "")
    with pytest.raises(AssertionError, match=f"(?s)the lambda {key} failed: .*ZeroDivisionError.*line 2"):
        store.wait_for(f"{key}/out")


def test_an_event_decodes_like_an_object_of_the_client(store, key, upload):
    upload(f"""
import dataclasses, sluice_lambda
@dataclasses.dataclass
class Cow:
    kg: float
    type: str = "Jersey"
@sluice_lambda.on_key("{key}")
def run(event, context):
    context.put("{key}/out", str([event.decode(), event.decode(Cow)]))
""")
    store.put(key, {"kg": 600})
    assert store.wait_for(f"{key}/out").decode() == "[{'kg': 600}, Cow(kg=600.0, type='Jersey')]"


def test_a_failure_begins_with_its_exception_and_not_with_a_note(store, key, upload):
    upload(f"""
import sluice_lambda
@sluice_lambda.on_key("{key}")
def run(event, context):
    try:
        context.put("{key}/out", object())
    except TypeError as error:
        error.add_note("at the gate")
        raise
""")
    store.put(key, "")
    with pytest.raises(AssertionError, match="(?s)failed: TypeError: [^\n]*cannot store.*at the gate"):
        store.wait_for(f"{key}/out")


@pytest.mark.deep
def test_a_lambda_may_load_for_longer_than_the_clients_timeout(store, key, upload):
    upload(f"""
import time
from sluice_lambda import config, on_key
time.sleep(config().get("seconds", 0))
on_key("{key}")(print)
""")
    assert sluice.Client(store.url, timeout=2).configure_lambda(key, {"seconds": 3.2})["version"] == 2


@pytest.mark.deep
def test_the_test_store_has_the_users_environments(tmp_path, monkeypatch):
    packages = tmp_path / f"vision/lib/python3.{sys.version_info.minor}/site-packages"
    packages.mkdir(parents=True)
    (packages / "model.py").write_text("import os; NAME = os.environ['MODEL_NAME']")
    (tmp_path / "see.py").write_text("import model, sluice_lambda\nsluice_lambda.on_key('in')(lambda event, context: context.put('out', model.NAME))")
    for name, value in ("SLUICE_PYTHON_ENVIRONMENTS", str(tmp_path)), ("SLUICE_LAMBDA_ENV", "MODEL_NAME"), ("MODEL_NAME", "cows"):
        monkeypatch.setenv(name, value)
    with sluice.testing.Store(BUILD / "sluice") as own:
        own.cli("lambda", "put", tmp_path / "see.py", "--environment", "vision", "--load-timeout-ms", "60000")
        own.put("in", "")
        assert own.wait_for("out").decode() == "cows"


def test_a_store_that_cannot_start_says_why():
    with pytest.raises(FileNotFoundError, match="set SLUICE_PROGRAM"):
        sluice.testing.Store(BUILD / "none")
    with pytest.raises(RuntimeError, match="up did not start"):
        sluice.testing.Store("false")


def test_the_command_runs_against_the_test_store(store, key, monkeypatch):
    monkeypatch.setenv("SLUICE_URL", "http://127.0.0.1:1")
    store.put(key, "moo")
    assert store.cli("get", key) == "moo"
    with pytest.raises(AssertionError, match="exited with status 3"):
        store.cli("get", key + "x")


@pytest.mark.deep
def test_a_bundle_has_queries(store, key, upload, tmp_path):
    folder = tmp_path / key
    folder.mkdir()
    (folder / "main.py").write_text(f"""
from sluice_lambda import on_key
on_key("{key}/in")(lambda event, context: context.put("{key}-out", str(context.query("{key}/").sum(lambda row: row.data))))
""")
    with pytest.raises(IsADirectoryError, match="upload a zip archive"):
        store.put_lambda(folder)
    store.cli("lambda", "put", folder)
    assert store.put_lambda(shutil.make_archive(folder, "zip", folder))["version"] == 2
    (folder / "sluice.json").write_text(f'{{"name": "{key}"}}')
    assert store.put_lambda(shutil.make_archive(tmp_path / 'other "name"', "zip", folder))["name"] == key
    with pytest.raises(sluice.Invalid, match="name"):
        store.put_lambda(source="import sluice_lambda")
    store.put(f"{key}/in", 7)
    assert store.wait_for(f"{key}-out").decode() == "7"
