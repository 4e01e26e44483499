"""`sluice lambda run` and `run_lambda`, as a developer uses them."""

import importlib
import json
import os
import subprocess
import sys
import venv
from unittest import mock

import pytest
import sluice.testing
from harness import BUILD, Cluster

DIVIDE = """
from sluice_lambda import Context, Object, config, on_prefix
TOTAL = config()["total"]

@on_prefix(config()["watch"])
def divide(event: Object, context: Context) -> None:
    cows = event.decode()
    print("dividing")
    if cows < 0:
        breakpoint()
    context.put("shares/" + event.key, {"kg": TOTAL / cows}, labels={"by": "cow"})
"""
COUNT = """
from sluice_lambda import config, on_prefix, on_timer
import feed_helper
WORD, seen = config().get("word"), []

@on_prefix("")
async def count(event, context):
    seen.append(event.arrived)
    context.state.put("n", int(context.state.get("n", 0)) + 1)
    context.put("out", [feed_helper.name(), WORD])

@on_timer("silent")
def silent(event, context):
    context.remove(event.key)
"""


@pytest.fixture
def command(store, tmp_path):
    """Runs in a virtual environment without any package."""
    venv.create(tmp_path / "venv", symlinks=True)

    def run(*arguments, status=0, typed=""):
        environment = {"PATH": f"{tmp_path}/venv/bin:{os.environ['PATH']}", "SLUICE_URL": store.url}
        done = subprocess.run([BUILD / "sluice", "lambda", "run", *arguments], cwd=tmp_path, env=environment, input=typed, capture_output=True, text=True)
        assert done.returncode == status, done.stderr
        return done

    return run


def bundle(folder):
    folder.mkdir()
    (folder / "main.py").write_text(COUNT)
    (folder / "feed_helper.py").write_text(f"def name():\n    return {folder.name!r}\n")
    (folder / "sluice.json").write_text('{"config": {"word": "moo"}}')
    return folder


def test_a_parked_event_is_debugged_and_nothing_is_committed(store, key, command, tmp_path, request):
    file = tmp_path / f"{key}.py"
    file.write_text(DIVIDE)
    store.put_lambda(file, config={"total": 12, "watch": key})
    request.addfinalizer(lambda: store.delete_lambda(key))
    store.put(key, 0)
    Cluster.wait_for(lambda: store.get_lambda(key)["parked"], 60, "the event is parked")
    store.control_lambda(key, "disable")
    store.put(key, -4)

    failed = command(file.name, key, "--version", "1", "--pdb", status=1, typed="p TOTAL, cows\n")
    assert f'last):\n  File "{file}", line 11, in divide' in failed.stderr and "(12, 0)" in failed.stdout
    output = command(file.name, key, typed="p __import__('sys').prefix\ncontinue\n").stdout
    assert f"{tmp_path}/venv" in output and f"put shares/{key}  content_type=application/json" in output and '\n    {"kg":-3.0}\n' in output
    assert json.loads(command(file.name, key, "--json", typed="continue\n").stdout)["labels"] == {"by": "cow"}
    assert store.list(f"shares/{key}") == []


@pytest.mark.long
def test_the_command_names_each_mistake(store, key, command, tmp_path):
    bundle(tmp_path / "hay")
    (tmp_path / "broken.py").write_text("def (")
    (tmp_path / "native.c").touch()
    store.put(key, 1)
    for arguments, status, message in [
        (["hay"], 2, "expected a FILE_OR_FOLDER and a KEY"), (["none.py", key], 1, "there is no file"), (["native.c", key], 1, "only Python"),
        (["hay", key + "x"], 3, "there is no object"), (["hay", key, "--version", "2"], 3, "has no version 2"), (["broken.py", key], 1, "SyntaxError"),
        (["hay", key, "--name", "none"], 3, "none"), (["hay", key, "--config", "{"], 2, "not valid JSON"), (["hay", key, "--version", "0"], 1, "trigger"),
        (["hay", key, "--handler", "x"], 1, "it has count"), (["hay", key, "--python", "./none"], 1, "cannot start"),
    ]:
        error = command(*arguments, status=status).stderr
        assert message in error and "Traceback" not in error


def test_bundles_with_the_same_module_names_stay_apart(store, key, tmp_path):
    store.put(key, 1)
    path = [*sys.path]
    assert store.run_lambda(bundle(tmp_path / "hay"), key)["out"].decode() == ["hay", "moo"]
    assert store.run_lambda(bundle(tmp_path / "oats"), key, config={"word": "baa"})["out"].decode() == ["oats", "baa"]
    assert "feed_helper" not in sys.modules and sys.path == path


def test_a_loaded_lambda_keeps_its_variables(store, key, tmp_path):
    store.put(key, 1)
    module = sluice.testing.load_lambda(bundle(tmp_path / "hay"))
    first = store.run_lambda(module, key)
    assert store.run_lambda(module, key, state=first.state).state == {"n": b"2"} and module.seen == [True, False]
    assert store.run_lambda(module, "gate", handler="silent").writes == [sluice.testing.Write("remove", "gate")]


def test_an_imported_lambda_can_be_mocked(store, key, tmp_path, monkeypatch):
    store.put(key, 1)
    monkeypatch.syspath_prepend(bundle(tmp_path / "hay"))
    monkeypatch.delitem(sys.modules, "main", raising=False)
    try:
        with mock.patch("feed_helper.name", return_value="mocked"):
            assert store.run_lambda(importlib.import_module("main"), key)["out"].decode() == ["mocked", None]
            assert store.run_lambda(tmp_path / "hay", key)["out"].decode() == ["mocked", "moo"]
    finally:
        del sys.modules["main"], sys.modules["feed_helper"]


def test_a_lambda_in_a_graph_gets_the_configuration_of_its_stage(store, key, tmp_path, request):
    file = tmp_path / f"{key}.py"
    file.write_text(DIVIDE)
    store.put(f"{key}/b/cows", 2)
    store.put_lambda(file, enabled=False)
    request.addfinalizer(lambda: store.delete_lambda(key))
    vertices = [{"name": name, "prefix": f"{key}/{name}/", "lambda": key, "config": {"total": total, "watch": f"{key}/{name}/"}} for name, total in (("a", 2), ("b", 8))]
    store.request("PUT", f"/v1/graphs/{key}", json={"vertices": vertices})
    request.addfinalizer(lambda: store.request("DELETE", f"/v1/graphs/{key}"))
    assert store.run_lambda(file, f"{key}/b/cows").writes[0].decode() == {"kg": 4}
