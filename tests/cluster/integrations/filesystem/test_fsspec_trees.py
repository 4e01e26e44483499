"""Folders, links and names through fsspec, stored as the mount stores them."""

import errno
import hashlib

import fsspec
import pytest

FOLDER, LINK = "inode/directory", "inode/symlink"


def contents(store, top):
    return {key[len(top) + 1:]: each.value if each.content_type != FOLDER else FOLDER for key, each in store.snapshot(prefixes=[top + "/"]).items()}


def relative(paths, top):
    return [each[len(top) + 1:] for each in paths]


@pytest.fixture
def tree(store, top):
    for key, value in {"cow": b"1", "cow.txt": b"22", "cow/photo": b"333", "deep/er/file": b"4444"}.items():
        store.put(f"{top}/a/{key}", value)
    store.put(f"{top}/a/empty", b"", FOLDER)
    return f"{top}/a"


def test_listings(fs, store, tree):
    assert [(each["name"], each["type"], each["size"]) for each in fs.ls(tree)] == [
        (f"{tree}/cow", "directory", 0), (f"{tree}/cow.txt", "file", 2), (f"{tree}/deep", "directory", 0), (f"{tree}/empty", "directory", 0)]
    assert all(fs.info(name) == info for name, info in fs.find(tree, withdirs=True, detail=True).items())
    files = ["cow.txt", "cow/@object", "cow/photo", "deep/er/file"]
    assert relative(fs.find(tree), tree) == relative(fs.find(tree, maxdepth=3), tree) == files
    assert relative(fs.find(tree, maxdepth=2), tree) == files[:3]
    assert relative(fs.glob(f"{tree}/*/p*"), tree) == ["cow/photo"]
    assert [(path[len(tree):], folders, names) for path, folders, names in fs.walk(tree, maxdepth=2)] == [
        ("", ["cow", "deep", "empty"], ["cow.txt"]), ("/cow", [], ["@object", "photo"]), ("/deep", ["er"], []), ("/empty", [], [])]
    assert fs.du(tree) == 10 and fs.ls(f"{tree}/cow.txt", detail=False) == [f"{tree}/cow.txt"]
    assert fs.cat(f"{tree}/cow") == fs.cat(f"{tree}/cow/@object") == b"1"
    assert tree.partition("/")[0] in fs.ls("sluice://", detail=False)
    store.put(f"{tree}/empty/new", b"")
    assert fs.ls(f"{tree}/empty", detail=False) == [f"{tree}/empty/new"]
    assert fs.find(f"{tree}/none") == list(fs.walk(f"{tree}/none")) == []


def test_mkdir_and_rmdir(fs, store, top):
    fs.makedirs(f"{top}/a/b")
    fs.makedirs(f"{top}/a/b", exist_ok=True)
    fs.touch(f"{top}/file")
    assert contents(store, top) == {"a": FOLDER, "a/b": FOLDER, "file": b""}
    for call, path, number in [
            (fs.mkdir, "a", errno.EEXIST), (lambda path: fs.makedirs(path, exist_ok=True), "file", errno.EEXIST), (fs.mkdir, "file/a", errno.ENOTDIR),
            (lambda path: fs.mkdir(path, create_parents=False), "x/y", errno.ENOENT), (fs.rmdir, "a", errno.ENOTEMPTY), (fs.rmdir, "file", errno.ENOTDIR),
            (fs.rmdir, "x", errno.ENOENT), (fs.rm, "a", errno.EISDIR), (fs.rm, "x", errno.ENOENT), (fs.open, "a/b", errno.EISDIR),
            (fs.touch, "a/b", errno.EISDIR), (fs.ls, "x", errno.ENOENT)]:
        with pytest.raises(OSError) as caught:
            call(f"{top}/{path}")
        assert caught.value.errno == number, (call, path)
    fs.rmdir(f"{top}/a/b")
    assert fs.ls(f"{top}/a") == []


def test_rm_deletes_no_neighbor(fs, store, tree):
    fs.rm(f"{tree}/cow", recursive=True)
    assert [*contents(store, tree)] == ["cow.txt", "deep/er/file", "empty"]
    fs.rm(f"{tree}/*")
    assert [*contents(store, tree)] == ["deep/er/file", "empty"]
    with pytest.raises(OSError, match="whole store"):
        fs.rm("sluice:///", recursive=True)


def test_a_tree_survives_get_and_put(fs, store, top, tree, tmp_path):
    fs.get(tree, tmp_path, recursive=True)
    assert (tmp_path / "a/cow/@object").read_bytes() == b"1"
    fs.put(str(tmp_path / "a"), f"{top}/b", recursive=True)
    assert contents(store, f"{top}/b") == {**contents(store, tree), "deep": FOLDER, "deep/er": FOLDER}


def test_copy_and_move(fs, store, top, tree):
    before = contents(store, tree)
    fs.copy(tree, f"{top}/b", recursive=True)
    fs.mv(f"{top}/b", f"{top}/c")
    fs.mv(f"{top}/c", f"{top}/")
    assert contents(store, f"{top}/c") == contents(store, tree) == before and not fs.exists(f"{top}/b")
    with pytest.raises(OSError, match="into itself"):
        fs.mv(tree, f"{tree}/deep")
    fs.mv(f"{tree}/cow.txt", f"{tree}/empty")
    fs.copy(f"{tree}/*/p*", f"{top}/d")
    assert fs.cat(f"{tree}/empty/cow.txt") == b"22" and contents(store, f"{top}/d") == {"photo": b"333"}


def test_a_move_leaves_a_source_that_was_written_meanwhile(fs, store, top, monkeypatch):
    def copy_then_write(*arguments, **options):
        copy(*arguments, **options)
        store.put(f"{top}/a", b"new")

    copy = fs.client.copy
    monkeypatch.setattr(fs.client, "copy", copy_then_write)
    store.put(f"{top}/a", b"old")
    fs.mv(f"{top}/a", f"{top}/b")
    assert contents(store, top) == {"a": b"new", "b": b"old"}


def test_links(fs, store, top, tree):
    for name, target in {"file": "../a/cow.txt", "folder": "../a/deep", "loop": "loop", "outside": "/etc/hosts", "dangling": "none"}.items():
        store.put(f"{top}/links/{name}", target, LINK)
    links = f"{top}/links"
    assert [(each["type"], each["destination"]) for each in fs.ls(links)] == [
        ("link", "none"), ("file", "../a/cow.txt"), ("link", "../a/deep"), ("link", "loop"), ("link", "/etc/hosts")]
    assert (fs.cat(f"{links}/file"), fs.cat(f"{links}/folder/er/file")) == (b"22", b"4444")
    assert fs.find(f"{links}/folder") == [f"{links}/folder/er/file"]
    assert fs.lexists(f"{links}/dangling") and not fs.exists(f"{links}/dangling")
    for name, number in ("loop", errno.ELOOP), ("outside", errno.ENOENT):
        with pytest.raises(OSError) as caught:
            fs.open(f"{links}/{name}")
        assert caught.value.errno == number
    fs.pipe({f"{links}/file": b"5", f"{links}/folder/new/file": b"6"})
    assert fs.cat_file(f"{links}/file", version=2) == b"5"
    fs.rm(f"{links}/folder", recursive=True)
    fs.rm(links, recursive=True)
    assert not fs.exists(links)
    assert contents(store, tree) == {"cow": b"1", "cow.txt": b"5", "cow/photo": b"333", "deep/er/file": b"4444", "deep/new/file": b"6", "empty": FOLDER}


def test_a_segment_named_object_has_the_alias_of_the_mount(fs, store, top):
    store.put(f"{top}/@object", b"1")
    assert fs.cat(top, recursive=True) == {f"{top}/@object~{hashlib.sha256(b'@object').hexdigest()[:32]}": b"1"}


@pytest.mark.parametrize("name", ["a b ", "100%", "a%20b", "a?b=1#c", "a[1].csv", "*", "Kühe/牛🐄", "a+b&c;d", "a\\b", "data:x,y", "x" * 300])
def test_a_url_is_the_key(fs, store, top, name, tmp_path):
    others = {"a1.csv": b"other", "a b": b"other"}
    for key, value in others.items():
        store.put(f"{top}/{key}", value)
    fs.pipe(f"sluice://{top}/{name}", b"1")
    assert contents(store, top) == {**others, name: b"1"}
    if name != "*":  # fsspec 2022.11 expands it before the file system sees it
        with fsspec.open(f"sluice://{top}/{name}", "r") as file:
            assert file.read() == "1"
    fs.get(f"{top}/{name}", tmp_path / "copy")
    assert fs.cat(f"{top}/{name}") == (tmp_path / "copy").read_bytes() == b"1"
    fs.rm(f"{top}/{name}")
    assert contents(store, top) == others


def test_put_takes_an_existing_local_name_literally(fs, store, top, tmp_path):
    (tmp_path / "a1").write_text("other")
    (tmp_path / "a[1]").write_text("1")
    fs.put(tmp_path / "a[1]", f"{top}/")
    fs.put(str(tmp_path / "a[1]"), f"{top}/b")
    assert contents(store, top) == {"a[1]": b"1", "b": b"1"}


def test_extra_slashes_are_dropped(fs, store, top):
    store.put(f"{top}/a", b"1")
    for url in f"sluice:///{top}/a", f"sluice://{top}//a/", f"sluice://./{top}/./a":
        with fsspec.open(url) as file:
            assert file.read() == b"1"
    assert fs.ls(f"sluice:///{top}/", detail=False) == [f"{top}/a"]
