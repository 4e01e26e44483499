"""Images and the backups of 0.7.0 have the replaced versions of resources that waiting and parked events have pinned."""

import pytest
from backup_tools import WRITERS, Store, writer_build
from sluice_cli import AS_COPY

import sluice

pytestmark = pytest.mark.deep

SCORE = """
import os
from sluice_lambda import on_prefix, resource

models = [resource(key)(lambda load: str(load.value[:2], "ascii")) for key in {keys!r}]

@on_prefix("in/")
def score(event, context):
    assert not os.path.exists("{broken}")
    context.put("out/" + event.key, "".join(each.get(context) for each in models))
"""


@pytest.fixture(params=WRITERS)
def store(request):
    with Store(writer_build(request, request.param)) as running:
        yield running


@pytest.fixture
def target():
    with Store() as running:
        yield running


def status(store):
    return store.client.call("GET", "/v1/lambdas/score").json


def start_backfill(store, folder, pins, retry_ms=600_000):
    """Its one event fails until `finish`."""
    (folder / "broken").touch()
    (folder / "score.py").write_text(SCORE.format(keys=list(pins), broken=folder / "broken"))
    store.put("in/a", "")
    with sluice.Client(store.url) as client:
        client.put_lambda(folder / "score.py", isolation="inprocess", retry_ms=retry_ms, pins=pins, **{"from": "0", "to": "now"})


def replace_models(store, keys=("model",), **options):
    """Other keys get history meanwhile."""
    with sluice.Client(store.url) as client:
        for number in range(1, 5):
            for key in keys:
                client.put(key, f"m{number} of {key}", **options)
            client.put("model/frame", "an old frame")
            client.put("model/frame", "")


def finish(target, folder, backup="b"):
    (folder / "broken").unlink(missing_ok=True)
    target.works("restore", folder / backup)
    return result(target)


def result(target):
    def outcome():
        parked = [each["error"] for each in status(target)["parked_events"] if not each["replaying"]]
        answer = target.client.get("out/in/a")
        return answer.body.decode() if answer.status == 200 else parked

    return target.wait_for(outcome, 120, "the event does not run")


def test_a_backfill_gets_its_replaced_model(store, target, tmp_path):
    store.put_pool("models", shards=2)
    replace_models(store, ["model", "models/b", "models/c"])
    start_backfill(store, tmp_path, {"model": 2, "models/b": 3, "models/c": "latest"})
    store.backup(tmp_path / "b")
    store.put("model", "m5")
    store.backup("--since", tmp_path / "b", tmp_path / "b")
    store.works("backup", "--verify", tmp_path / "b")
    assert finish(target, tmp_path) == "m2m3m4"
    assert [target.client.get(key).body for key in ("model", "models/b")] == [b"m5", b"m4 of models/b"]


@pytest.mark.parametrize("store", ["0.7.0"], indirect=True)
@pytest.mark.parametrize("options", [[], ["--history"]])
def test_a_restore_names_what_a_later_backfill_needs_from_before_its_chain(store, target, tmp_path, options):
    replace_models(store)
    store.put("in/a", "replaced")
    store.put("in/a", "")
    store.backup(*options, tmp_path / "b")
    start_backfill(store, tmp_path, {"model": 2})
    store.backup("--since", tmp_path / "b", tmp_path / "b")
    said = target.cli("restore", tmp_path / "b").stderr
    assert [each in said for each in ('version 2 of "model", which', 'version 1 of "in/a", which')] == [not options] * 2, said


@pytest.mark.parametrize("store", ["0.7.0"], indirect=True)
@pytest.mark.parametrize("kind", ["hold", "event times", "long key", "deleted"])
def test_a_pin_is_kept_in_unusual_stores_too(store, target, tmp_path, kind):
    key = "k" * 900 if kind == "long key" else "model"
    store.put("model/frame", "held")
    if kind == "hold":
        assert store.client.call("PUT", "/v1/holds/audit", "{}", Content_Type="application/json").status in (200, 201)
    replace_models(store, [key], **({"event_time": 1.7e9} if kind == "event times" else {}))
    if kind == "deleted":
        assert store.client.call("DELETE", "/v1/objects/model").status == 200
    start_backfill(store, tmp_path, {key: 2})
    store.backup(tmp_path / "b")
    assert finish(target, tmp_path) == "m2"
    assert target.client.get(key).status == store.client.get(key).status


def test_a_parked_event_gets_its_replaced_model(store, target, tmp_path):
    replace_models(store)
    start_backfill(store, tmp_path, {"model": 2}, retry_ms=1)
    store.wait_for(lambda: status(store)["parked_events"], 60, "nothing is parked")
    store.backup(tmp_path / "b")
    (tmp_path / "broken").unlink()
    target.works("restore", tmp_path / "b")
    target.works("lambda", "replay", "score")
    assert result(target) == "m2"


def test_the_restored_store_passes_the_pin_on(store, target, tmp_path):
    replace_models(store)
    start_backfill(store, tmp_path, {"model": 2})
    store.backup(tmp_path / "b")
    for _ in range(2):
        target.works("restore", tmp_path / "b")
    target.backup(tmp_path / "second")
    target.stop()
    with Store() as third:
        assert finish(third, tmp_path, "second") == "m2"


@pytest.mark.parametrize("store", ["image"], ids=["copy"], indirect=True)
@pytest.mark.parametrize("option", [AS_COPY, "--no-history"])
def test_a_parked_event_of_a_copy_of_versions_never_gets_another_model(store, target, tmp_path, option):
    replace_models(store)
    start_backfill(store, tmp_path, {"model": 2}, retry_ms=1)
    store.wait_for(lambda: status(store)["parked_events"], 60, "nothing is parked")
    store.backup(option, tmp_path / "b")
    (tmp_path / "broken").unlink()
    target.works("restore", tmp_path / "b")
    target.works("lambda", "replay", "score")
    outcome = result(target)
    assert outcome == "m2" if option == AS_COPY else "model" in outcome[0], outcome


@pytest.mark.long
def test_a_pinned_model_can_be_large(store, target, tmp_path):
    store.put("model", "m0")
    assert store.client.put("model", b"xl" + bytes(65 << 20)).status == 200
    replace_models(store)
    start_backfill(store, tmp_path, {"model": 2})
    store.backup(tmp_path / "b")
    assert finish(target, tmp_path) == "xl"
