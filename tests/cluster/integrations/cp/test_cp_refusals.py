"""What `sluice cp` accepts as a path, what it refuses, and that it stays inside its target."""

import json
import os
import resource

import pytest
from cp_kit import describe
from harness import BUILD, Process, free_ports

LINK = {"Content_Type": "inode/symlink"}


@pytest.mark.deep
@pytest.mark.parametrize("form", ["sluice:{}/a b", "sluice:/{}/a b", "sluice:///{}/a b", "SLUICE://{}//./a b"])
def test_other_spellings_of_a_store_path(place, form):
    place.put("a b", b"moo")
    place.cp(form.format(place.prefix), "out")
    assert (place.directory / "out").read_bytes() == b"moo"


@pytest.mark.deep
@pytest.mark.parametrize(("arguments", "status", "message"), [
    (["f"], 2, "expected a SOURCE and a TARGET"),
    (["f", "farm/f"], 2, "sluice://"),
    (["f", ""], 2, "empty"),
    (["f", "s3://bucket/f"], 2, "sluice://"),
    (["f", "sluice://localhost:8080/f"], 2, "--url"),
    (["f", "%/../f"], 2, '".."'),
    (["f", "%/f\r"], 2, "control character"),
    (["f", "%/f\udce9"], 2, "UTF-8"),
    (["f", "%/" + "x" * 1024], 2, "1,024"),
    (["-", "%/f"], 2, "sluice put"),
    (["--at", "now", "f", "%/f"], 2, "--at"),
    (["-j", "0", "f", "%/f"], 2, "from 1 to 64"),
    (["missing", "%/f"], 3, "No such file"),
    (["%/missing", "."], 3, "no such object or folder"),
    (["%/d/*.txt", "."], 3, "wildcards"),
    (["%/d", "."], 1, "-r"),
    (["%/d/x", "no/such/folder"], 1, "No such file"),
    (["%/d/x", "new/"], 1, "not a folder"),
    (["%/d/x", "%/d"], 1, "onto itself"),
    (["-r", "%/d", "%/d/sub"], 1, "into itself"),
])
def test_mistakes_are_named_and_change_nothing(place, arguments, status, message):
    place.write({"f": b"moo"})
    place.put("d/x")
    assert message in place.cp(*arguments, status=status).stderr
    assert (os.listdir(place.directory), place.keys()) == (["f"], ["d/x"])


def test_files_that_cannot_be_objects_fail_and_the_rest_is_copied(place):
    deep = "/".join(["n" * 250] * 5)
    place.write({"d/a": b"1", "d/z": b"2", "d/tab\there": b"", "d/latin\udce9/in": b"", f"d/{deep}": b""})
    os.mkfifo(place.directory / "d/pipe")
    done = place.cp("-r", "--json", "d", "%/d", status=1)
    for message in ("d/pipe: is a FIFO", "control character", "UTF-8", "1,024"):
        assert message in done.stderr
    assert '"failed":4' in done.stdout and done.stdout.count('"type":"error"') == 4
    assert [key for key in place.keys("d/") if not key.startswith("n")] == ["a", "z"]


def test_links_never_lead_a_download_out_of_its_target(place):
    place.write({"outside/file": b"untouched", "target/kept": b""})
    outside = place.directory / "outside"
    (place.directory / "target/folder").symlink_to(outside)
    (place.directory / "target/file").symlink_to(outside / "file")
    before = describe(outside)
    place.put("a/folder", Content_Type="inode/directory", Sluice_Labels="fs.mode=777")
    for key in ("a/folder/file", "a/file", "a/both/file", "b/later/file"):
        place.put(key, b"new")
    place.put("a/both", bytes(outside), **LINK)
    place.put("a/later", bytes(outside), **LINK)
    done = place.cp("-r", "%/a/.", "%/b/.", "target", status=1)
    assert done.stderr.count("is a symbolic link") == 2
    (place.directory / "named").symlink_to(outside / "file")
    assert "is a symbolic link" in place.cp("%/a/file", "named", status=1).stderr
    assert describe(outside) == before
    tree = describe(place.directory / "target")
    assert [tree[name][0] for name in ("file", "both", "both/file", "both/@object")] == ["file", "folder", "file", "link"]


@pytest.mark.deep
def test_a_download_does_not_replace_a_fifo(place):
    place.put("f", b"moo")
    os.mkfifo(place.directory / "f")
    assert "FIFO" in place.cp("%/f", "f", status=1).stderr
    assert (place.directory / "f").is_fifo()


@pytest.mark.deep
def test_a_link_with_an_impossible_target_is_a_file_or_an_error(place):
    for name, value in {"empty": b"", "zero": b"a\0b", "long": b"x" * 5000}.items():
        place.put(name, value, **LINK)
    assert "zero byte" in place.cp("-r", "%/.", ".", status=1).stderr
    assert {path.name: path.lstat().st_size for path in place.directory.iterdir()} == {"empty": 0, "long": 5000}


def test_a_failed_write_leaves_the_old_file_and_no_temporary_one(place):
    place.put("d/large", bytes(100_000))
    place.put("d/small", b"moo")
    place.write({"d/large": b"old"})
    done = place.cp("-r", "%/d", ".", status=1, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096)))
    assert "File too large" in done.stderr
    assert {path.name: path.read_bytes() for path in (place.directory / "d").iterdir()} == {"large": b"old", "small": b"moo"}


@pytest.mark.deep
def test_an_unreachable_store_is_reported(place):
    place.write({"f": b"moo"})
    url = f"http://127.0.0.1:{free_ports(1)[0]}"
    assert url in place.cp("--url", url, "--timeout", "0.1", "f", "%/f", status=5).stderr


@pytest.mark.deep
def test_a_token_for_one_folder_can_copy_that_folder_and_nothing_else(place):
    place.write({"d/f": b"moo", "d/sub/g": b""})
    tokens, (port, grpc_port) = place.directory / "tokens.json", free_ports(2)
    tokens.touch(0o600)
    tokens.write_text(json.dumps({"tokens": [{"token": "w" * 32, "role": "write", "prefix": f"{place.prefix}/mine/"}]}))
    gateway = Process("guarded", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}",
                                  "--tokens", tokens, "--nodes", place.cluster.addresses[1]], place.directory / "log").start()
    try:
        place.environment.update(SLUICE_URL=f"http://127.0.0.1:{port}", SLUICE_TOKEN="w" * 32)
        place.cp("-r", "d", "%/mine")
        place.cp("-r", "%/mine", "back")
        assert describe(place.directory / "back", attributes=False) == describe(place.directory / "d", attributes=False)
        assert "copied 0 files, 0 B" in place.cp("-r", "d", "%/theirs", status=1).stderr
        for source in ("%/theirs", "sluice://"):
            assert "may not read" in place.cp("-r", source, "other", status=1).stderr
        place.environment["SLUICE_TOKEN"] = "wrong"
        assert place.cp("-r", "d", "%/mine", status=1).stderr.count("unauthenticated") == 1
    finally:
        gateway.kill()
