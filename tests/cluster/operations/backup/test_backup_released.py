"""Backups that the released programs wrote, and the released CLI against this store."""

import json
import signal

import pytest
from backup_tools import Store, stream_of
from harness import BUILD
from mixed import LEVEL, Mixed


def upgrade(store):
    for process in store.gateway, store.nodes[1]:
        process.kill(signal.SIGTERM)
    store.build = BUILD
    store.use(BUILD)
    store.start(wait=False)
    store.wait_for(lambda: store.status()["level"] >= 4, 20, "the level does not rise")
    store.wait_ready()
    store.client = store.http()


def test_a_released_chain_continues_after_an_upgrade(released, tmp_path):
    with Store(released) as store:
        store.put("a", "released")
        store.backup(tmp_path)
        store.build = BUILD  # this CLI, the released gateway
        store.put("b", "mixed")
        assert b"has no lambdas" in store.run("backup", "--since", tmp_path, tmp_path).stderr
        upgrade(store)
        store.put("a", "upgraded")
        assert store.backup("--since", tmp_path, tmp_path)["kind"] == "since"
        store.works("backup", "--verify", tmp_path)
    with Store() as target:
        target.works("restore", tmp_path)
        assert target.contents() == {"a": "upgraded", "b": "mixed"}


@pytest.mark.deep
def test_either_cli_restores_into_either_store(released, tmp_path):
    with Store() as store:
        store.build = released
        store.put("a", "1")
        store.backup(tmp_path)
        store.put("a", "2")
        store.backup("--since", tmp_path, tmp_path)
    for server, cli in (BUILD, released), (released, BUILD):
        with Store(server) as target:
            target.build = cli
            for _ in range(2):
                target.works("restore", tmp_path)
            assert target.contents() == {"a": "2"}
            if server == BUILD:
                assert "restored from a backup" in target.fails("backup", "--since", tmp_path, tmp_path)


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


@pytest.mark.long
def test_level_5_reads_the_backups_of_a_partial_upgrade_and_the_chain_continues(released_5, tmp_path):
    def relay_and_back_up(value, cli):
        site.cli("put", "in/a", input=value)
        site.wait_for(lambda: site.http().get("out/a").body == value.encode(), 60, "the lambda does not run")
        assert "no lambdas" not in site.cli("backup", *(["--history"] if value == "1" else ["--since", tmp_path]), tmp_path, build=cli).stderr

    def restored(server, cli):
        with Store(server) as target:
            target.build = cli
            target.works("restore", tmp_path)
            target.works("lambda", "get", "relay")
            return target.contents()["out/a"]

    site = Mixed(BUILD, released_5, nodes=2)
    site.nodes[2].command[0] = str(released_5 / "sluiced")
    with site:
        site.cli("lambda", "put", released_5 / "lambdas/relay.so", "--config", json.dumps({"from": "in/", "to": "out/"}))
        relay_and_back_up("1", BUILD)
        site.gateway.kill(signal.SIGTERM)
        site.gateway.command[0] = str(BUILD / "sluice-gateway")
        site.gateway.start()
        site.wait_ready()
        relay_and_back_up("2", BUILD)
        site.replace(2, BUILD / "sluiced", LEVEL)
        site.wait_level(LEVEL)
        relay_and_back_up("3", released_5)
        assert restored(released_5, released_5) == "3"
        relay_and_back_up("4", BUILD)
    assert restored(BUILD, BUILD) == "4"
    with Store(released_5) as target:
        assert "newer format" in target.fails("restore", tmp_path)
        assert target.contents() == {}
