"""A backup holds the state of lambdas, and the pool of that state stays out of everything else."""

import time

import pytest
from backup_tools import Store

TALLY = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def tally(event, context):
    name = event.key + " %?#ü"
    if bytes(event.value) == b"forget":
        context.state.remove(name)
    else:
        context.state.put(name, context.state.get(name, b"") + b"\\xff\\0")
    context.put("out/" + event.key, str(len(context.state.get(name, b"")) // 2))
"""


def count(store, key, value, total):
    store.put(key, value)
    store.wait_for(lambda: store.client.get("out/" + key).body == str(total).encode(), 30, f"{key} does not count {total}")


@pytest.fixture
def store(tmp_path):
    (tmp_path / "tally.py").write_text(TALLY)
    with Store() as running:
        running.works("lambda", "put", tmp_path / "tally.py")
        yield running


def test_a_restored_lambda_counts_on(store, tmp_path, backup_kind):
    first, both = tmp_path / "first", tmp_path / "both"
    count(store, "in/a", "x", 1)
    count(store, "in/b", "x", 1)
    store.backup(*backup_kind, both)
    first.mkdir()
    for path in both.iterdir():
        (first / path.name).write_bytes(path.read_bytes())
    count(store, "in/a", "x", 2)
    count(store, "in/b", "forget", 0)
    store.backup("--since", both, both)
    assert list(store.pools()) == [""]
    with Store() as target:
        target.works("restore", first)
        target.works("restore", both)
        count(target, "in/a", "x", 3)
        count(target, "in/b", "x", 1)
        target.works("restore", "--only-lambdas", both)
        count(target, "in/a", "x", 4)


@pytest.mark.long
def test_dropping_old_state_ends_no_chain_hold_or_watch(store, tmp_path):
    folder = tmp_path / "backups"
    store.backup(folder)
    count(store, "in/a", "x", 1)
    then = store.put("mark", "")["time"]
    count(store, "in/a", "x", 2)
    (name,) = store.client.call("GET", "/v1/objects?prefix=_sluice/state/").json["objects"]

    def dropped():
        time.sleep(1)
        return store.client.call("GET", f"/v1/objects?prefix=_sluice/state/&at={then}").status == 410

    store.wait_for(dropped, 100, f"{name['key']} keeps its history")
    store.backup("--since", folder, folder)
    assert store.client.call("GET", f"/v1/objects?at={then}").status == 200
    assert "state of lambdas" in store.fails("backup", "--at", then, tmp_path / "past")
    store.works("backup", "--no-lambdas", "--at", then, tmp_path / "past")
    store.works("hold", "put", "then", "--at", then)
