"""A resource can be a folder, which the node unpacks once and gives to loaders as a read-only path."""

import io
import json
import os
import pathlib
import stat
import zipfile
from collections.abc import Iterator

import pytest
from harness import Cluster
from resources_kit import HANDLER, ISOLATIONS, Lambda, compile_probe, settles

import sluice

TYPE = "application/vnd.sluice.folder+zip"
SOURCE = """
@resource(NAME + "/model")
def model(given):
    files = {str(each.relative_to(given.path)): each.read_text() for each in given.path.rglob("*") if each.is_file()}
    return {"files": files, "path": str(given.path), "inode": (given.path / "a").stat().st_ino, "size": len(given.value)}
""" + HANDLER
# Reports the errno of each statement in the event.
ATTEMPTS = """
model = resource(NAME + "/model")(lambda given: given.path)

def attempt(code, path):
    try:
        exec(code, {"os": os, "path": path})
    except OSError as error:
        return error.errno

@on_prefix(NAME + "/in/")
def handle(event, context):
    answer(event, context, [attempt(code, model.get(context)) for code in json.loads(bytes(event.value))])
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def folder(tmp_path: pathlib.Path) -> pathlib.Path:
    """With a symbolic link, as in Hugging Face's cache, and hidden files."""
    made = tmp_path / "model"
    for name in "sub", ".cache":
        (made / name).mkdir(parents=True)
        (made / name / "b").write_text("two")
    (tmp_path / "blob").write_text("one")
    (made / "a").symlink_to("../blob")
    return made


def archive(name: str, mode: int = stat.S_IFREG) -> bytes:
    out, entry = io.BytesIO(), zipfile.ZipInfo(name)
    entry.external_attr = mode << 16
    with zipfile.ZipFile(out, "w") as made:
        made.writestr(entry, "/etc")
    return out.getvalue()


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_loaders_share_one_copy_of_each_version(cluster: Cluster, folder: pathlib.Path, isolation: str) -> None:
    first, second = Lambda(cluster, isolation, SOURCE), Lambda(cluster, isolation, SOURCE)
    key = f"{first.name}/model"
    cluster.cli("put", key, folder)
    one, two = first.get(), second.get(key)
    assert one["files"] == two["files"] == {"a": "one", "sub/b": "two"} and one["size"] == 0
    assert one["inode"] == two["inode"] and one["path"] != two["path"]
    (folder / "a").write_text("new")
    with sluice.Client(cluster.url) as client:
        assert client.put(key, folder).content_type == TYPE
    assert first.get()["files"] == {"a": "new", "sub/b": "two"}
    first.remove()
    settles(lambda: os.path.exists(one["path"]), False)
    assert pathlib.Path(two["path"], "a").read_text() == "one"


@pytest.mark.parametrize("source", ["folder.c", pytest.param("folder.cc", marks=pytest.mark.deep)])
def test_native_loaders_get_the_path(cluster: Cluster, folder: pathlib.Path, source: str) -> None:
    probe = Lambda(cluster, "process", compile_probe(source))
    cluster.cli("put", f"{probe.name}/model", folder)
    assert probe.get() == "two"


def test_a_sandbox_can_only_read_and_only_its_own(cluster: Cluster, folder: pathlib.Path) -> None:
    other, probe = Lambda(cluster, "process", SOURCE), Lambda(cluster, "process", ATTEMPTS)
    for each in other, probe:
        cluster.cli("put", f"{each.name}/model", folder)
    refused = ["open(path / 'a', 'w')", "open(path / 'c', 'w')", "os.remove(path / 'a')", "os.link(path / 'a', 'a')",
               "os.rename(path, 'mine')", f"open('{other.get()['path']}/a')"]
    read, *errors = probe.result(probe.send("open(path / 'a')", *refused))
    assert read is None and all(errors), errors


def test_a_bad_archive_fails_the_load_with_its_cause(cluster: Cluster) -> None:
    probe = Lambda(cluster, "process", SOURCE)
    for data, content_type, message in ((archive("../a"), TYPE, "is not a plain path inside its folder"), (archive("/a"), TYPE, "is not a plain path"),
                                        (archive("a", stat.S_IFLNK), TYPE, "symbolic link"), (archive("a")[:-9], TYPE, "corrupt or incomplete"),
                                        (b"", TYPE, "it is empty"), (b"PK\1\2" * 200_001, TYPE, "limit of 20000 files"),
                                        (archive("a"), "application/zip", "is not a folder, so it has no path")):
        assert cluster.http().put(f"{probe.name}/model", data, Content_Type=content_type).status < 300
        assert message in probe.get()["error"]


def test_too_many_implied_folders_are_refused_before_any_is_made(cluster: Cluster) -> None:
    probe, out = Lambda(cluster, "process", SOURCE), io.BytesIO()
    with zipfile.ZipFile(out, "w") as made:
        made.writestr("first", "corrupt")  # unpacking would fail here, for another reason
        for number in range(2000):
            made.writestr(f"{number}/" + "d/" * 60 + "f", "")
    assert cluster.http().put(f"{probe.name}/model", out.getvalue().replace(b"corrupt", b"CORRUPT"), Content_Type=TYPE).status < 300
    assert "limit of 20000 files and folders" in probe.get()["error"]


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_external_weights_of_onnx_have_only_one_link(cluster: Cluster, folder: pathlib.Path, isolation: str) -> None:
    """The onnx package refuses them otherwise."""
    probe = Lambda(cluster, isolation, SOURCE.replace('"size"', '"links": {name: (given.path / name).stat().st_nlink for name in files}, "size"'))
    names = ["model.onnx.data", "./sub/b", "../a", "missing"]
    (folder / "model.onnx").write_bytes(b"".join(b"\x0a\x08location\x12" + bytes([len(name)]) + name.encode() for name in names) + b"\x0a\x08location\x12\x7f.")
    (folder / "model.onnx.data").write_text("weights")
    cluster.cli("put", f"{probe.name}/model", folder)
    found = probe.get()
    assert {name: found["files"][name] for name, links in found["links"].items() if links == 1} == {"model.onnx.data": "weights", "sub/b": "two"}


def test_packing_names_what_it_refuses(cluster: Cluster, folder: pathlib.Path) -> None:
    (folder / "empty").mkdir()
    assert "a folder without files" in cluster.cli("put", "refused", folder / "empty", status=1).stderr
    (folder / "loop").symlink_to(".")
    assert "loop cannot be packed: a symbolic link forms a loop" in cluster.cli("put", "refused", folder, status=1).stderr
    with (folder / "huge").open("wb") as file:
        file.truncate(2047 << 20)
    assert "limit of 2,047 MiB" in cluster.cli("put", "refused", folder, status=1).stderr
    with sluice.Client(cluster.url) as client, pytest.raises(sluice.TooLarge):
        client.put("refused", folder)


def test_a_site_file_stores_a_folder_once_and_without_secrets(cluster: Cluster, folder: pathlib.Path) -> None:
    probe, site = Lambda(cluster, "process", SOURCE), folder.with_name("site.yaml")
    (folder / "token").write_text("hidden")
    site.write_text(f"secrets: {{token: model/token}}\nobjects:\n  {probe.name}/model: model\n")
    for _ in range(2):
        os.utime(folder / "sub/b", (0, len(cluster.cli("apply", site).stdout) * 1e6))
    assert probe.get()["files"] == {"a": "one", "sub/b": "two"}
    assert json.loads(cluster.cli("get", f"{probe.name}/model", "--json").stdout)["version"] == 1


def test_a_local_run_gets_the_path(cluster: Cluster, folder: pathlib.Path) -> None:
    source = folder.with_name("local.py")
    source.write_text("from sluice_lambda import on_prefix, resource\nmodel = resource('local/model')(lambda given: given.path / 'sub/b')\n"
                      "on_prefix('local/in/')(lambda event, context: print('it is', model.get(context).read_text()))\n")
    cluster.cli("put", "local/model", folder)
    cluster.cli("put", "local/in/1", source)
    done = cluster.cli("lambda", "run", source, "local/in/1")
    assert "it is two" in done.stdout + done.stderr
