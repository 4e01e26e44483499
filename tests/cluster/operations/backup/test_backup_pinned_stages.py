"""After a restore, later stages handle the results of old events with the same pins as before."""

import json

import pytest
from backup_tools import WRITERS, Store, writer_build

import sluice

pytestmark = pytest.mark.deep

FIRST = """
import os
from sluice_lambda import on_prefix

@on_prefix("in/")
def first(event, context):
    assert not os.path.exists("%s")
    context.put("mid/" + event.key, b"")
"""
SECOND = """
from sluice_lambda import on_prefix, resource

model = resource("model")(lambda load: str(load.value, "ascii"))

@on_prefix("mid/")
def second(event, context):
    context.put("out/" + event.key, model.get(context))
"""
PINS = {"model": 1}


def install(store, folder, kind):
    client = sluice.Client(store.url)
    first = FIRST % (folder / "broken")
    if kind == "graph":
        client.put_lambda(source=first, name="first", isolation="inprocess", enabled=False, retry_ms=600_000)
        client.put_lambda(source=SECOND, name="second", enabled=False)
        vertices = [{"name": "a", "prefix": "in/", "lambda": "first", "from": "0"},
                    {"name": "b", "prefix": "mid/", "lambda": "second", "from": "0", "pins": PINS}]
        (folder / "g.json").write_text(json.dumps({"vertices": vertices, "edges": []}))
        store.cli("graph", "apply", folder / "g.json")
    else:
        client.put_lambda(source=SECOND, name="second", pins=PINS, **{"from": "0", **({"to": "now"} if kind == "range" else {})})
        client.put_lambda(source=first, name="first", isolation="inprocess", retry_ms=600_000, **{"from": "0"})


@pytest.mark.parametrize("kind", ["in order", "range", "graph"])
@pytest.mark.parametrize("writer", WRITERS)
def test_a_later_stage_keeps_its_pins_for_old_origins_alone(request, tmp_path, kind, writer):
    (tmp_path / "broken").touch()
    with Store(writer_build(request, writer)) as source, Store() as between, Store() as target:
        for key, value in ("model", "m1"), ("model", "m2"), ("in/old", ""):
            source.put(key, value)
        install(source, tmp_path, kind)
        source.put("in/new", "")
        source.backup(tmp_path / "one")
        between.works("restore", tmp_path / "one")
        between.backup(tmp_path / "two")
        (tmp_path / "broken").unlink()
        target.works("restore", tmp_path / "two")
        for store in source, between, target:
            answers = [lambda key=key, store=store: store.client.get(f"out/mid/in/{key}") for key in ("old", "new")]
            store.wait_for(lambda answers=answers: all(each().status == 200 for each in answers), 90, "results are missing")
            assert [each().body for each in answers] == [b"m1", b"m2"]
        if kind == "graph":
            version = target.client.call("GET", "/v1/lambdas/g.b").json["version"]
            target.cli("graph", "apply", tmp_path / "g.json")
            assert target.client.call("GET", "/v1/lambdas/g.b").json["version"] == version
