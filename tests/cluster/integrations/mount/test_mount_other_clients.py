"""The mount, `sluice cp` and fsspec each implement the mapping of files to objects, and must agree on it."""

import os

import pytest
from random_operations import tree

from sluice.fs import SluiceFileSystem
from sluice_cli import run_cli

pytestmark = pytest.mark.deep
MTIME_NS = 1_500_000_000_250_000_000


@pytest.fixture
def url(store):
    return f"http://127.0.0.1:{store.port}"


def fill(folder):
    (folder / "empty").mkdir()
    (folder / "cow").mkdir()
    (folder / "cow/@object").write_bytes(b"the cow")
    (folder / "cow/Zoë 100%.txt").write_bytes(b"moo")
    (folder / "cow/Zoë 100%.txt").chmod(0o640)
    os.utime(folder / "cow/Zoë 100%.txt", ns=(MTIME_NS, MTIME_NS))
    (folder / "link").symlink_to("cow/Zoë 100%.txt")


def test_fsspec_reads_what_the_mount_wrote(store, url, top):
    fill(top)
    fs = SluiceFileSystem(url=url)
    assert fs.ls(f"{store.prefix}/empty") == []
    assert fs.ls(f"{store.prefix}/cow", detail=False) == [f"{store.prefix}/cow/{name}" for name in ("@object", "Zoë 100%.txt")]
    assert fs.cat_file(f"{store.prefix}/cow/@object") == b"the cow"
    assert fs.cat_file(f"{store.prefix}/link") == b"moo"
    assert fs.info(f"{store.prefix}/cow/Zoë 100%.txt")["mtime"] == 1_500_000_000.25


def test_the_mount_reads_what_fsspec_wrote(store, url, top):
    fill(top)
    fs = SluiceFileSystem(url=url)
    fs.mkdir(f"{store.prefix}/made")
    with fs.open(f"{store.prefix}/link", "ab") as file:
        file.write(b" again")
    assert os.listdir(top / "made") == []
    assert (top / "link").read_bytes() == b"moo again"
    found = (top / "cow/Zoë 100%.txt").stat()
    assert (found.st_mode & 0o777, found.st_mtime_ns > MTIME_NS) == (0o640, True)


def test_a_tree_passes_between_the_mount_and_sluice_cp(store, url, top, scratch):
    (top / "first").mkdir()
    fill(top / "first")
    for source, target in (f"sluice://{store.prefix}/first", scratch / "local"), (scratch / "local", f"sluice://{store.prefix}/second"):
        run_cli("cp", "-r", "--url", url, source, target, timeout=60)
    assert tree(top / "first") == tree(scratch / "local") == tree(top / "second")
