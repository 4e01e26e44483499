"""`sluice lambda run --repeat` gives the result of the run that it repeats, whatever has changed since."""

import base64
import json
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import sluice.testing
from sluice_cli import run_cli
from waiting import wait_for

Store = sluice.testing.Store
Deploy = Callable[..., pathlib.Path]
HEAD = "from sluice_lambda import *\n"
JOIN = """
@resource("KEY/model")
def limit(model):
    return bytes(model.value).decode()
@on_key("KEY/motion")
def guard(event, context):
    door = context.get("KEY/s/door", event_time=event.event_time)
    context.put("KEY/alert", f"{event.version} {door.decode(str)} {door.final} {limit.get(context)}")
"""


@pytest.fixture
def deploy(store: Store, key: str, tmp_path: pathlib.Path) -> Iterator[Deploy]:
    def upload(source: str, **options: Any) -> pathlib.Path:
        file = tmp_path / "mine.py"
        file.write_text(HEAD + source.replace("KEY", key))
        store.put_lambda(file, name=key, **options)
        return file

    yield upload
    run_cli("lambda", "rm", key, url=store.url, status=None)


def repeat(store: Store, file: pathlib.Path, key: str, status: int = 0) -> subprocess.CompletedProcess[str]:
    wait_for(lambda: store.list(key), 30, f"{key} is not written")
    return run_cli("lambda", "run", file, key, "--version", 1, "--repeat", "--json", url=store.url, status=status)


def check(store: Store, file: pathlib.Path, key: str, expected: str) -> str:
    done = repeat(store, file, key)
    assert base64.b64decode(json.loads(done.stdout)["data"]).decode() == store.get(key, version=1).decode(str) == expected
    assert f"the result is the same as version 1 of {key}" in done.stderr
    return done.stderr


def test_a_join_is_repeated_with_its_reading_and_model_after_the_lambda_is_removed(store: Store, key: str, deploy: Deploy) -> None:
    store.put_pool(f"{key}/s", shards=1, lateness=10**9)
    store.put(f"{key}/model", "first")
    file = deploy(JOIN, wait_for=f"{key}/s/")
    store.put(f"{key}/s/door", "open")
    now = time.time_ns()
    store.put(f"{key}/motion", "x", event_time=now)
    store.put(f"{key}/s/door", "locked", event_time=now)
    assert "differs" not in check(store, file, f"{key}/alert", "1 locked True first")
    for name in "model", "s/door", "motion":
        store.put(f"{key}/{name}", "later")
    store.delete_lambda(key)
    assert f"version 1 of {key} ran" in check(store, file, f"{key}/alert", "1 locked True first")
    file.write_text(file.read_text().replace("{event.version}", "new"))
    told = repeat(store, file, f"{key}/alert").stderr
    assert "mine.py differs from the upload that ran" in told and "the result DIFFERS" in told
    file.write_text(file.read_text().replace("/motion", "/other"))
    told = repeat(store, file, f"{key}/alert", status=1).stderr
    assert "mine.py differs from the upload that ran" in told and "no handler watches" in told
    assert "is not known as a lambda's result" in repeat(store, file, f"{key}/model", status=1).stderr


def test_a_backfill_is_repeated_with_its_pinned_model(store: Store, key: str, deploy: Deploy) -> None:
    event = store.put(f"{key}/motion", "x")
    store.put(f"{key}/model", "newer than the event")
    file = deploy('limit = resource("KEY/model")(lambda model: bytes(model.value))\non_key("KEY/motion")(lambda event, context: context.put("KEY/alert", limit.get(context)))',
                  pins={f"{key}/model": "latest"}, **{"from": str(event.time_ns)})
    store.put(f"{key}/model", "newest")
    check(store, file, f"{key}/alert", "newer than the event")


def test_the_runs_of_lists_are_repeated_with_their_own_results(store: Store, key: str, deploy: Deploy) -> None:
    file = deploy("""
@on_prefix("KEY/in/")
def detect(event, context):
    frame, names = event.key.rsplit("/", 1)[1], event.decode()
    for name in {*names} - {"lost"}:
        context.put("KEY/classes/" + name, frame)
    context.put("KEY/found/a", json.dumps(names))

import json
@on_results("KEY/found/", "KEY/classes/", timeout=0.5)
def answer(results, context):
    context.put(f"KEY/out/{results.list.version}", f"{[each.decode(str) for each in results.values()]} {results.missing}")
""")
    for version, names in enumerate([["a", "b"], [], ["lost", "a"]], 1):
        store.put(f"{key}/in/{version}", names)
        store.wait_for(f"{key}/found/a", version=version, timeout=30)
    for version, expected in enumerate(["['1', '1'] []", "[] []", "['3'] ['lost']"], 1):
        check(store, file, f"{key}/out/{version}", expected)
    for version, expected in (1, "['1', '1'] []"), (2, "['3'] ['lost']"):
        done = run_cli("lambda", "run", file, f"{key}/classes/a", "--version", version, url=store.url)
        assert expected in done.stdout


@pytest.mark.deep
def test_a_window_and_the_timeout_of_a_fan_in_are_repeated(store: Store, key: str, deploy: Deploy) -> None:
    store.put_pool(f"{key}/w", shards=1, lateness=5 * 10**8)
    file = deploy("""
on_window("KEY/w/", size=0.1)(lambda window, context: context.put("KEY/sum", f"{window.start_ns} {sum(each.decode(int) for each in window.versions())}"))
on_all(["KEY/left", "KEY/right"], timeout=0.1)(lambda inputs, context: context.put("KEY/both", str([each and each.version for each in inputs])))
""")
    start = time.time_ns() // 10**8 * 10**8
    for offset, value in (0, 2), (1, 3), (10**8, 7):
        store.put(f"{key}/w/a", value, event_time=start + offset)
    store.put(f"{key}/left", "x")
    check(store, file, f"{key}/sum", f"{start} 5")
    check(store, file, f"{key}/both", "[1, None]")
