"""Keys that are not plain paths: objects that are also prefixes, long and reserved segments, and special characters."""

import hashlib
import os
import stat

import pytest
from mount_kit import Store, append, listing, shell
from waiting import wait_for


def alias(segment):
    start = segment.encode()[:200].decode(errors="ignore")
    return f"{start}~{hashlib.sha256(segment.encode()).hexdigest()[:32]}"


def test_a_key_that_is_also_a_prefix_is_a_folder_with_its_object_inside(store, top):
    store.put("farm/cow2716", b"the cow")
    assert (top / "farm/cow2716").read_bytes() == b"the cow"
    store.put("farm/cow2716/photo", b"her photo")
    cow = top / "farm/cow2716"
    assert (listing(top / "farm"), listing(cow)) == (["cow2716"], ["@object", "photo"])
    assert ((cow / "@object").read_bytes(), (cow / "photo").read_bytes()) == (b"the cow", b"her photo")
    assert os.getxattr(cow / "@object", "user.sluice.key").decode() == store.key("farm/cow2716")
    append(cow / "@object", b" moos")
    assert store.contents() == {"farm/cow2716": b"the cow moos", "farm/cow2716/photo": b"her photo"}
    (cow / "@object").unlink()
    assert (store.names(), listing(cow)) == (["farm/cow2716/photo"], ["photo"])
    (cow / "@object").write_bytes(b"again")
    assert store.contents() == {"farm/cow2716": b"again", "farm/cow2716/photo": b"her photo"}


@pytest.mark.deep
def test_a_tree_with_such_keys_is_copied_renamed_and_removed(store, top):
    tree = {"cow": b"the cow", "cow-2": b"sorts between them", "cow/photo": b"her photo"}
    for name, value in tree.items():
        store.put(f"farm/{name}", value)
    shell("cp -r farm copy; mv farm/cow farm/ox", top)
    assert {name: store.get(f"copy/{name}") for name in tree} == tree
    assert [store.get(f"farm/{name}") for name in ("cow", "cow/photo", "ox", "ox/photo")] == [None, None, b"the cow", b"her photo"]
    shell("rm -r farm copy", top)
    assert store.names() == listing(top) == []


@pytest.mark.deep
def test_the_mode_of_the_top_and_of_a_folder_with_an_object_lasts_until_the_unmount(store, top, mount):
    store.put("cow", b"the cow")
    store.put("cow/photo")
    for path in top, top / "cow":
        path.chmod(0o700)
        os.utime(path, (5, 5))
        listing(path)
        assert (stat.S_IMODE(path.stat().st_mode), path.stat().st_mtime) == (0o700, 5)
    again = mount().path
    assert [stat.S_IMODE(path.stat().st_mode) for path in (again, again / "cow", again / "cow/@object")] == [0o755, 0o755, 0o644]
    assert store.values("cow") == [b"the cow"]


@pytest.mark.parametrize("segment", ["x" * 256, "x" + "é" * 300, "@object", ".sluice"], ids=["long", "long UTF-8", "@object", ".sluice"])
def test_a_long_or_reserved_segment_has_an_alias(store, mount, segment):
    store.put(segment, b"file")
    store.put(f"folder/{'y' * 300}/inner", b"inner")
    top = mount().path
    path = top / alias(segment)
    assert path.read_bytes() == b"file"  # before any listing has shown the alias
    assert (top / "folder" / alias("y" * 300) / "inner").read_bytes() == b"inner"
    assert listing(top) == sorted([alias(segment), "folder"])
    assert os.getxattr(path, "user.sluice.key").decode() == store.key(segment)
    path.write_bytes(b"rewritten")
    assert (top / ".sluice/versions" / alias(segment) / "1").read_bytes() == b"file"
    path.rename(top / "short")
    assert (store.values(segment), store.get("short")) == ([b"file", b"rewritten", None], b"rewritten")


@pytest.mark.deep
def test_long_segments_with_the_same_start_stay_apart(store, top):
    segments = ["x" * 300 + end for end in "abc"]
    for segment in segments:
        store.put(segment, segment.encode())
    assert {name: (top / name).read_text() for name in listing(top)} == {alias(segment): segment for segment in segments}
    (top / "temporary").write_bytes(b"saved by an editor")
    (top / "temporary").rename(top / alias(segments[0]))
    assert (store.names(), store.get(segments[0])) == (segments, b"saved by an editor")


@pytest.mark.deep
def test_other_names_are_the_keys_themselves(store, top, other):
    names = sorted(["x" * 255, "a b", " a ", "100%", "%2F", "a+b", "a?b=c&d", "#1", "a\\b", '"', "*", "...", "Zoë", "牛🐄", "-", "~", alias("x" * 300),
                    ".sluice", "_sluice", "A", "a", ";", ":"])
    (top / "a+b %?#&").mkdir()
    for name in names:
        (top / "a+b %?#&" / name).write_text(name)
    assert store.contents() == {"a+b %?#&": b"", **{f"a+b %?#&/{name}": name.encode() for name in names}}
    (top / "a+b %?#&").rename(top / "Zoë & 50%+")
    assert {path.name: path.read_text() for path in (other / "Zoë & 50%+").iterdir()} == {name: name for name in names}


def test_without_a_prefix_all_keys_are_mounted(store, mount):
    store.put("file", b"1")
    top = mount(prefix=None).path
    assert store.prefix in listing(top)
    assert (top / store.prefix / "file").read_bytes() == (top / ".sluice/versions" / store.prefix / "file/1").read_bytes() == b"1"
    (top / f"{store.prefix}.txt").write_bytes(b"2")
    assert Store(store.port, "").get(f"{store.prefix}.txt") == b"2"


@pytest.mark.parametrize("form", ["{}/farm", pytest.param("{}/farm/", marks=pytest.mark.deep)])
def test_a_prefix_is_a_whole_folder(store, mount, form):
    for name in "farm/cow", "farmland/field", "farm.txt":
        store.put(name, b"1")
    top = mount(prefix=form.format(store.prefix)).path
    (top / "hen").write_bytes(b"2")
    assert (listing(top), store.get("farm/hen")) == (["cow", "hen"], b"2")


def test_an_emptied_prefix_gives_way_to_another_clients_file(store, top):
    store.put("name/child", b"child")
    (top / "name/child").unlink()
    assert listing(top / "name") == []
    store.put("name", b"file")
    wait_for(lambda: (top / "name").is_file(), 30, "the folder stays")
    assert (top / "name").read_bytes() == b"file"
