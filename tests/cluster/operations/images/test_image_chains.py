"""`sluice backup` makes chains of images, and `sluice restore` brings the same store back from them."""

import json
import os
import random
import signal

import pytest
from image_kit import back_up, contents, files_of, fill, install_tally, is_image, kinds_in, stream_of, weigh
from mirror_sites import Site
from relay import Relay
from sluice_cli import run_cli
from token_tools import secured
from waiting import wait_for


def test_a_chain_restores_across_a_purge_and_the_removal_of_a_pool(tmp_path):
    with Site() as source, Site() as target, Site() as piped:
        for prefix in "barn", "shed":
            source.ok("PUT", f"pools/{prefix}", {"shards": 2})
        fill(source, 1, prefixes=("farm", "barn", "shed"))
        source.put("farm/secret", b"the combination")
        full = back_up(source, "--keep", 2, tmp_path)
        source.ok("POST", "purge/farm/secret")
        source.ok("DELETE", "pools/shed?force=true")
        source.ok("PUT", "pools/yard", {"shards": 3})
        fill(source, 2, prefixes=("farm", "barn", "yard"))
        later = back_up(source, "--keep", 2, tmp_path)
        assert kinds_in(tmp_path) == ["full image", "incremental image"] and later["since"] == full["id"]
        assert source.cli("backup", "--verify", tmp_path).stdout.count("sound") == 2

        done = target.cli("restore", tmp_path)
        piped.cli("restore", "-", input=stream_of(tmp_path))
        assert done.stdout == f"{int(full['versions']) + int(later['versions'])} versions are restored\n"
        for restored in target, piped:
            assert contents(restored) == contents(source) != {}
            assert restored.http().get("farm/secret", "?version=1").status == 410
            assert [pool["prefix"] for pool in restored.ok("GET", "pools")["pools"] if pool["prefix"] in ("shed", "yard")] == ["yard"]

        # The restored store takes the folder over, with a chain of its own.
        back_up(target, "--keep", 2, tmp_path)
        assert kinds_in(tmp_path)[2:] == ["full image"]
        assert "another store" in piped.cli("backup", tmp_path, status=1).stderr


def test_an_incremental_image_does_not_repeat_values(tmp_path):
    with Site() as source:
        source.put("models/big", random.Random(1).randbytes(2 << 20))
        full = back_up(source, tmp_path)
        source.put("farm/gate", b"open")
        later = back_up(source, "--since", tmp_path, tmp_path)
        assert int(full["bytes"]) > 2 << 20 and int(later["bytes"]) < 100_000 and later["versions"] == "1"


def test_both_commands_show_their_progress_on_a_terminal(tmp_path):
    with Site() as source, Site() as target:
        source.put("farm/gate", b"open")
        screen, terminal = os.openpty()
        source.cli("backup", tmp_path, stderr=terminal)
        target.cli("restore", tmp_path, stderr=terminal)
        os.close(terminal)
        with open(screen, "rb", buffering=0) as lines:
            shown = b""
            while b"next:" not in shown:
                shown += lines.read(4096)
        assert b"backed up 1 versions" in shown and b"restored 1 versions" in shown and b"(100%)" in shown


def test_streams_continue_each_other_through_manifests(tmp_path):
    with Site() as source, Site() as target:
        manifest, streams = tmp_path / "last.json", b""
        for seed in 1, 2:
            fill(source, seed, 10)
            streams += source.cli("backup", "--since", manifest, "--or-full", "--manifest", manifest, "-", text=False).stdout
        (folder := tmp_path / "joined").mkdir()
        (folder / "both.sluice").write_bytes(streams)
        fill(source, 3, 10)
        assert back_up(source, "--since", folder, folder)["since"] == json.loads(manifest.read_text())["id"]
        target.cli("restore", folder)
        assert is_image(streams) and contents(target) == contents(source)


def test_a_chain_has_one_kind_and_follows_the_options(tmp_path):
    with Site() as source, secured(source) as gateway:
        source.put("farm/gate", b"open")
        reader = gateway.root.create("read")
        for _ in range(2):
            reader.cli("backup", "--keep", 9, tmp_path)
        for options in [], [], ["--no-tokens"], ["--no-history"]:
            gateway.root.cli("backup", "--keep", 9, *options, tmp_path)
        assert kinds_in(tmp_path) == ["full copy", "incremental copy", "full image", "incremental image", "full copy", "incremental copy"]
        gateway.root.cli("backup", "--keep", 1, tmp_path)
        assert kinds_in(tmp_path) == ["full image"]
        gateway.root.cli("backup", "--since", tmp_path, "--no-tokens", tmp_path, code=3)
        reader.cli("backup", "--keep", 9, tmp_path)
        assert kinds_in(tmp_path) == ["full image", "full copy"]


def test_keep_replaces_a_chain_whose_last_file_is_cut(tmp_path):
    with Site() as source, Site() as target:
        source.put("farm/gate", b"open")
        back_up(source, "--keep", 2, tmp_path)
        (path,) = files_of(tmp_path)
        path.write_bytes(path.read_bytes()[:-10])
        assert f"{path} is corrupt" in source.cli("backup", "--keep", 2, tmp_path, status=1).stderr
        target.cli("restore", tmp_path)
        assert contents(target) == contents(source)


@pytest.mark.deep
def test_a_broken_download_resumes(tmp_path):
    with Site() as source, Site() as target, Relay(source.url) as link:
        for number in range(12):
            source.put(f"frames/{number % 3}", random.Random(number).randbytes(900_000))
        link.allowances = [3_000_000, 3_500_000]
        run_cli("backup", tmp_path, url=link.url)
        assert not link.allowances and sum("cursor=" in line for line in link.requests) == 2
        target.cli("restore", tmp_path)
        assert contents(target) == contents(source)


@pytest.mark.deep
@pytest.mark.parametrize(("before", "after"), [(1, 3), (3, 1)])
def test_a_site_moves_to_another_number_of_nodes_and_survives_restarts(tmp_path, before, after):
    with Site(nodes=before) as source, Site(nodes=after) as target:
        source.ok("PUT", "pools/barn", {"shards": 2})
        install_tally(source)
        weigh(source, 600, 600)
        fill(source, 1)
        back_up(source, tmp_path)
        target.cli("restore", tmp_path)
        assert contents(target) == contents(source)
        assert {len(shard["replicas"]) for shard in target.status()["shards"]} == {after}
        for number, sign in enumerate((signal.SIGKILL, signal.SIGTERM), 1):
            expected = contents(target)
            for node in target.nodes.values():
                node.kill(sign)
            for node in target.nodes.values():
                node.start()
            target.wait_ready(60)
            assert contents(target) == expected
            weigh(target, 1, 600 + number)
        if after == 3:
            expected = contents(target)
            target.nodes[target.leader_of("totals/north")].kill()
            assert contents(target) == expected


def test_a_restored_store_survives_a_kill_at_once(tmp_path):
    with Site() as source, Site() as target:
        fill(source, 1)
        back_up(source, tmp_path)
        target.cli("restore", tmp_path)
        target.nodes[1].kill()
        target.nodes[1].start()
        target.wait_ready(60)
        assert contents(target) == contents(source)


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_a_volatile_pool_comes_back_and_takes_writes(tmp_path, nodes):
    with Site() as source, Site(nodes=nodes) as target:
        source.ok("PUT", "pools/live", {"kind": "volatile", "shards": 2})
        for seed in 1, 2:
            fill(source, seed, 20, ("live",))
            source.put("live/last", b"frame")
            back_up(source, "--keep", 1, tmp_path)
        target.cli("restore", tmp_path)
        assert contents(target) == contents(source) and target.ok("GET", "pools/live")["kind"] == "volatile"
        assert int(target.ok("PUT", "objects/live/last", b"next")["version"]) == 3
        wait_for(lambda: all(shard["leader"] for shard in target.status()["shards"]))
