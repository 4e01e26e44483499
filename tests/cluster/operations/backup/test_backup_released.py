"""Backups that the released programs wrote, and the released CLI against this store."""


import pytest
from backup_tools import Store, stream_of
from harness import BUILD
from mixed import upgrade


def test_a_released_chain_continues_after_an_upgrade(released, tmp_path):
    with Store(released) as store:
        store.put("a", "released")
        store.backup(tmp_path)
        store.put("b", "mixed")
        store.backup("--since", tmp_path, tmp_path)
        upgrade(store)
        store.client = store.http()
        store.put("a", "upgraded")
        assert store.backup("--since", tmp_path, tmp_path)["kind"] == "since"
        store.works("backup", "--verify", tmp_path)
    with Store() as target:
        target.works("restore", tmp_path)
        assert target.contents() == {"a": "upgraded", "b": "mixed"}


@pytest.mark.deep
def test_a_released_chain_across_a_pool_removal_restores_without_that_pool(released, tmp_path):
    with Store(released) as store:
        for prefix in "cams", "cams/kept":
            store.put_pool(prefix, shards=1)
        for key in "cams/gate", "cams/barn", "cams/kept/a":
            store.put(key, "old")
        store.backup(tmp_path)
        store.works("pool", "rm", "cams", "--force")
        between = store.put("cams/gate", "new")["time_ns"]
        store.backup("--since", tmp_path, tmp_path)
        wanted = store.contents(), store.pools()
    with Store() as target:
        target.works("backup", "--verify", tmp_path)
        assert "unknown time" in target.fails("restore", "--at", between, tmp_path)
        target.works("restore", tmp_path)
        assert (target.contents(), target.pools()) == wanted
    with Store() as target:
        assert "separate files" in target.fails("restore", "-", data=stream_of(tmp_path))


@pytest.mark.deep
def test_a_released_chain_across_a_restore_neither_verifies_nor_starts_to_restore(released, tmp_path):
    with Store(released) as store:
        store.put("plan", "first")
        store.backup(tmp_path)
        good = store.put("plan", "good")["time_ns"]
        store.put("plan", "mistake")
        store.backup("--since", tmp_path, tmp_path)
    with Store(released) as store:
        store.works("restore", "--at", good, tmp_path)
        store.put("plan", "mended")
        store.backup("--since", tmp_path, tmp_path)
    with Store() as target:
        assert "another history" in target.fails("backup", "--verify", tmp_path)
        assert "nothing was restored" in target.fails("restore", tmp_path)
        assert target.contents() == {}
        target.works("restore", "--at", good, tmp_path)
        assert target.contents() == {"plan": "good"}


def test_the_cli_and_the_gateway_of_the_last_release_work_with_these(released_7, tmp_path):
    for name, gateway, cli in ("old-cli", BUILD, released_7), ("old-gateway", released_7, BUILD):
        source, target = Store(), Store()
        for store in source, target:
            store.gateway.command[0] = str(gateway / "sluice-gateway")
            store.build = cli
        with source, target:
            for value in "1", "2":
                source.put("a", value)
                source.works("backup", "--keep", "2", tmp_path / name)
            target.works("restore", tmp_path / name)
            assert [target.client.get("a", f"?version={number}").body for number in (1, 2)] == [b"1", b"2"]


@pytest.mark.deep
def test_a_time_between_two_released_chains_names_a_removed_pool(released_7, tmp_path):
    with Store(released_7) as store:
        store.put_pool("cams", shards=1)
        store.put("cams/gate", "old")
        store.backup("--history", tmp_path)
        between = store.put("plan", "good")["time_ns"]
        store.works("pool", "rm", "cams", "--force")
        store.backup("--history", tmp_path)
    with Store() as target:
        assert '"cams" was removed at an unknown time' in target.fails("restore", "--at", between, tmp_path)
        assert target.contents() == {"plan": "good"}
