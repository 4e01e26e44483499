"""A bad backup leaves the store as it was, and an interrupted restore can be repeated."""

import gzip
import json
import os
import pathlib
import random
import shutil
import subprocess

import pytest
from image_kit import back_up, contents, files_of, fill, stream_of
from mirror_sites import Site
from sluice_cli import AS_COPY, FAILURE, start_cli
from waiting import wait_for


@pytest.fixture(scope="module")
def chain(tmp_path_factory):
    """A folder with three images, the contents at its end, and an incremental image of another store."""
    folder, foreign = tmp_path_factory.mktemp("chain"), tmp_path_factory.mktemp("foreign")
    with Site() as source, Site() as other:
        for seed in 1, 2, 3:
            fill(source, seed, 10)
            source.put(f"frames/{seed}", random.Random(seed).randbytes(300_000))
            back_up(source, "--keep", 1, folder)
            back_up(other, "--keep", 1, foreign)
        return folder, contents(source), files_of(foreign)[-1].read_bytes()


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]


def test_bad_files_are_refused_before_the_store_changes(chain, tmp_path):
    folder, _, foreign = chain
    first, second, third = (path.read_bytes() for path in files_of(folder))
    cases = {
        "a flipped bit": ([first, second, flipped(third, len(third) // 2)], "corrupt"),
        "a flipped bit in the last block": ([first, second, flipped(third, len(third) - 5)], "corrupt"),
        "cut in a block": ([first, second, third[:len(third) // 2]], "ends before"),
        "cut before the last block": ([first, second[:-1088], third], "ends before"),
        "a missing link": ([first, third], "missing"),
        "no full image": ([second, third], "missing"),
        "another store's link": ([first + second + foreign], "does not continue"),
        "trailing bytes": ([first + b"\n" * 100], "corrupt"),
        "no backup": ([b"SLBK, but not a backup" * 10], "corrupt"),
    }
    with Site() as target:
        history = target.ok("GET", "cluster")["shards"]
        for name, (files, words) in cases.items():
            (bad := tmp_path / name).mkdir()
            for number, data in enumerate(files):
                (bad / f"{number}.sluice").write_bytes(data)
            said = target.cli("restore", bad, status=1).stderr
            assert words in said and "nothing was restored" in said, (name, said)
            target.cli("backup", "--verify", bad, status=1)
        assert "whole chain" in target.cli("restore", "-", input=second, status=1).stderr
        assert [shard["id"] for shard in target.status()["shards"]] == [shard["id"] for shard in history]
        assert "restore" not in target.status() and contents(target) == {}

        target.put("mine", b"1")
        assert "nothing was restored" in target.cli("restore", folder, status=FAILURE).stderr
        assert list(contents(target)) == ["mine"]


def test_standard_input_can_be_verified(chain):
    with Site() as site:
        site.put("gate", b"open")
        for stream in stream_of(chain[0]), site.cli("backup", AS_COPY, "-", text=False).stdout:
            assert site.cli("backup", "--verify", "-", input=stream).stdout == "standard input: sound\n"
            for bad in flipped(stream, len(stream) - 5), stream[:-5]:
                assert "standard input is corrupt" in site.cli("backup", "--verify", "-", input=bad, status=1).stderr


def test_manifests_stand_for_their_backups_and_other_files_are_named_as_such(chain, tmp_path):
    folder, expected, _ = chain
    (tmp_path / "packed").write_bytes(gzip.compress(files_of(folder)[0].read_bytes()))
    os.mkfifo(tmp_path / "pipe")
    with Site() as target:
        assert "is not a Sluice backup" in target.cli("restore", tmp_path / "packed", status=1).stderr
        assert "is a pipe" in target.cli("restore", tmp_path / "pipe", status=1).stderr
        assert target.cli("backup", "--verify", *folder.glob("*.json")).stdout.count("sound") == 3
        target.cli("restore", *folder.iterdir())
        assert contents(target) == expected


def test_a_broken_stream_leaves_a_closed_store_that_says_so_and_can_be_restored(chain):
    folder, expected, _ = chain
    with Site() as target:
        assert "run the same command again" in target.cli("restore", "-", input=stream_of(folder)[:-2000], status=1).stderr
        refusal = target.ask("GET", "objects/frames/1", Sluice_Timeout="300ms")
        assert refusal.status == 503 and "restore" in refusal.json["detail"]
        sentence = target.status()["restore"]
        assert sentence in " ".join(target.cli("cluster", status=None).stdout.split())
        findings = [json.loads(line) for line in target.cli("doctor", "--only", "cluster", "--json", status=1).stdout.splitlines()]
        assert [(each["check"], each["message"]) for each in findings if each["status"] == "failure"] == [("restore", sentence)]

        target.cli("restore", "-", input=stream_of(folder))
        assert contents(target) == expected and "restore" not in target.status()
        target.cli("restore", folder)
        assert contents(target) == expected
        target.put("farm/1", b"in use")
        target.cli("restore", folder, status=FAILURE)
        assert target.http().get("farm/1").body == b"in use"


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_a_restore_that_a_restart_interrupts_can_be_repeated(chain, nodes):
    folder, expected, _ = chain
    first, *rest = (path.read_bytes() for path in files_of(folder))
    with Site(nodes=nodes) as target:
        with start_cli("restore", "-", url=target.url, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as restore:
            restore.stdin.write(first + rest[0])
            restore.stdin.flush()
            wait_for(lambda: "restore" in target.status())
            target.nodes[1].kill()
            target.nodes[1].start()
            said = restore.communicate(rest[1], 200)[1].decode()
        assert restore.returncode in FAILURE and "again" in said, said
        target.cli("restore", folder)
        assert contents(target) == expected


@pytest.mark.deep
def test_a_disk_from_before_the_restore_is_rebuilt(chain, tmp_path):
    folder, expected, _ = chain
    with Site(nodes=3) as target:
        node, data = target.nodes[3], target.directory / "node3"

        def await_node():
            wait_for(lambda: target.status()["nodes"][2].get("rebuilding") is False, 60, "node 3 does not vote")

        await_node()
        node.kill()
        shutil.copytree(data, tmp_path / "copy")
        node.start()
        wait_for(lambda: target.cli("restore", folder, status=None).returncode == 0, 120, "the restore fails")
        node.kill()
        shutil.rmtree(data)
        shutil.copytree(tmp_path / "copy", data)
        node.start()
        wait_for(lambda: "replicas from before" in pathlib.Path(node.log).read_text(), 60, "node 3 keeps its shards")
        await_node()
        target.nodes[1].kill()
        target.nodes[2].kill()
        for key, versions in expected.items():
            for version in versions:
                if not version["deleted"]:
                    query = f"?version={version['version']}&consistency=stable"
                    wait_for(lambda key=key, query=query: target.http().get(key, query).status == 200, 60, f"node 3 lacks {key}{query}")
