"""What `sluice cp` copies, and where it puts it."""

import json
import os
import pty
import random
import shutil
import subprocess

import pytest
from cp_kit import alias, describe

NAMES = ["a", "a.b", "a-b", "a b", "a0", "ab", "Zoë", "100%", "%41", "q?x=1#y", "a+b", "back\\slash", "-r", ".x", "*"]


def grow(folder, chance, depth):
    folder.mkdir()
    for name in chance.sample(NAMES, chance.randrange(6) if depth < 3 else 8):
        path, kind = folder / name, chance.random()
        if kind < 0.35 and depth > 0:
            grow(path, chance, depth - 1)
        elif kind < 0.5:
            path.symlink_to(chance.choice(["a", "../missing", "/", os.fsdecode(b"\xff\n")]))
        else:
            path.write_bytes(chance.randbytes(chance.choice([0, 1, 3000, 70000])))
            path.chmod(chance.choice([0o644, 0o600, 0o755, 0o444]))
        os.utime(path, ns=(0, chance.choice([0, -1_500_000_000, chance.randrange(2 * 10**18)])), follow_symlinks=False)
    folder.chmod(chance.choice([0o755, 0o700, 0o555, 0o1777, 0o2775]))


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.deep) for seed in range(2, 12))])
def test_a_tree_survives_an_upload_a_copy_and_a_download(place, seed):
    grow(place.directory / "tree", random.Random(seed), 3)
    (place.directory / "back").mkdir()
    for _ in range(2):  # the second round replaces everything
        place.cp("-r", "tree", "%/one/.")
        place.cp("-r", "%/one/tree", "%/two/.")
        place.cp("-r", "%/two/tree", "back")
        assert describe(place.directory / "back/tree") == describe(place.directory / "tree")


@pytest.mark.deep
def test_a_tree_larger_than_a_page_of_the_listing(place):
    place.write({f"tree/{number}{suffix}": b"" for number in range(1800) for suffix in (".txt", "/in")})
    place.cp("-r", "tree", "%")
    place.cp("-r", "%", "back")
    assert describe(place.directory / "back") == describe(place.directory / "tree")


@pytest.mark.deep
def test_an_existing_target_keeps_its_own_mode(place):
    place.put("d", Content_Type="inode/directory", Sluice_Labels="fs.mode=777")
    place.put("d/f")
    (place.directory / "home").mkdir(0o700)
    place.cp("-r", "%/d/.", "home")
    assert describe(place.directory / "home")["."][2] == "0o40700"


def test_an_upload_follows_the_conventions_of_the_mount(place):
    place.write({"d/note.txt": b"moo"})
    (place.directory / "d/link").symlink_to("note.txt")
    (place.directory / "d/note.txt").chmod(0o600)
    os.utime(place.directory / "d/note.txt", ns=(0, 1_700_000_000_000_000_005))
    place.cp("-r", "d", "%/d")
    note, link = place.get("d/note.txt"), place.get("d/link")
    assert note.headers["Content-Type"] == "text/plain"
    labels = {label.strip() for label in note.headers["Sluice-Labels"].split(",")}
    assert labels == {"fs.mode=600", "fs.mtime=1700000000.000000005", "fs.size=3"}
    assert (link.headers["Content-Type"], link.body) == ("inode/symlink", b"note.txt")
    assert place.get("d").headers["Content-Type"] == "inode/directory"


@pytest.mark.deep
def test_plain_objects_get_default_modes_and_their_commit_time(place):
    written = place.put("d/e/f", b"moo")
    place.put("d/setuid", b"moo", Sluice_Labels="fs.mode=6755")
    place.cp("-r", "%/d", "open")
    place.cp("-r", "%/d", "private", umask=0o077)
    tree = describe(place.directory)
    assert tree["open/e/f"][2:] == ("0o100644", int(written["time_ns"]))
    assert [tree[name][2] for name in ("open/e", "private/e", "private/e/f", "open/setuid")] == [
        "0o40755", "0o40700", "0o100600", "0o100755"]


FORMS = ["-r a/. f old"]
MORE_FORMS = ["-r a new", "-r a old", "-r a/. old", "f old", "-r a f old", "-r a f",
              "-r a/ new", "-r a new/", "-r a/ old/", "-r a/. new", "-r a/./ old/.", "-rT a old", "-r a//sub old",
              "f new", "f old/", "f old/kept", "a new", "a f old", "f a/x new", "f/ new", "missing f old", "-T f old",
              "-r a/. old/. other", "-r f other", "-r other/f old", "-r a/x other/x old", "-a a other/a old"]


@pytest.mark.parametrize("direction", ["up", "down", "inside"])
@pytest.mark.parametrize("form", FORMS + [pytest.param(form, marks=pytest.mark.deep) for form in MORE_FORMS])
def test_the_copy_goes_where_cp_puts_it(place, form, direction):
    place.write({f"model/{name}": name.encode() for name in
                 ("f", "a/x", "a/sub/y", "old/kept", "other/f/inner", "other/x", "other/a/x")})
    shutil.copytree(place.directory / "model", place.directory / "local")
    place.cp("-r", "local", "%")
    options = [word for word in form.split() if word.startswith("-")]
    *sources, target = form.split()[len(options):]
    expected = subprocess.run(["cp", *form.split()], cwd=place.directory / "model", capture_output=True, check=False)
    origin, goal = "local/" if direction == "up" else "%/", "local/" if direction == "down" else "%/"
    done = place.cp(*options, *(origin + source for source in sources), goal + target, status=None)
    assert (done.returncode == 0) == (expected.returncode == 0), done.stderr
    if direction != "down":
        place.cp("-r", "%", "result")
    result = place.directory / ("local" if direction == "down" else "result")
    assert describe(result, attributes=False) == describe(place.directory / "model", attributes=False)


@pytest.mark.deep
def test_the_store_needs_no_parent_folders(place):
    place.write({"f": b"1", "g": b"2"})
    place.cp("f", "%/a/b/")
    place.cp("f", "g", "%/c/")
    place.cp("f", "%/d/e")
    assert place.keys() == ["a/b/f", "c/f", "c/g", "d/e"]


def test_keys_that_are_prefixes_or_too_long_survive_a_round_trip(place):
    long, wide = "x" * 300, "a" + "é" * 150
    keys = ["cow", "cow.jpg", "cow.jpg/thumb", "cow/photo", "odd/@object", long, f"{wide}/in"]
    for key in keys:
        place.put(f"farm/{key}", key.encode())
    place.put("farm", b"top")
    place.cp("-r", "%/farm", "farm")
    files = {name: (place.directory / "farm" / name).read_text()
             for name, entry in describe(place.directory / "farm").items() if entry[0] == "file"}
    assert files == {"@object": "top", "cow/@object": "cow", "cow/photo": "cow/photo", "cow.jpg/@object": "cow.jpg",
                     "cow.jpg/thumb": "cow.jpg/thumb", f"odd/{alias('@object')}": "odd/@object", alias(long): long,
                     f"{alias(wide)}/in": f"{wide}/in"}
    place.cp("-r", "%/farm", "%/inside")
    assert place.keys("inside/") == place.keys("farm/")
    try:
        os.setxattr(place.directory, "user.probe", b"")
    except OSError:
        pytest.skip("the temporary folder has no extended attributes")
    place.cp("-r", "farm", "%/again")
    assert [place.get(f"again/{key}").body for key in keys] == [key.encode() for key in keys]
    assert place.get("again").body == place.get("inside").body == b"top"


@pytest.mark.deep
def test_an_alias_finds_its_key_in_the_target_without_the_attribute(place):
    long = "x" * 300
    place.put(f"d/{long}", b"old")
    place.write({f"d/{alias(long)}": b"new"})
    place.cp("-rT", "d", "%/d")
    assert place.keys("d/") == [long]
    assert place.get(f"d/{long}").body == b"new"


@pytest.mark.deep
def test_the_object_of_a_folder_can_be_named_and_is_never_replaced_by_a_folder(place):
    place.put("cow", b"record")
    place.put("cow/photo", b"jpeg")
    place.write({"cow/more": b"1", "new": b"new record"})
    place.cp("-r", "cow", "%")
    place.cp("%/cow", "one")
    place.cp("%/cow/@object", "two")
    assert (place.directory / "one").read_bytes() == (place.directory / "two").read_bytes() == b"record"
    place.cp("new", "%/cow/@object")
    assert place.get("cow").body == b"new record"
    assert place.keys() == ["cow", "cow/more", "cow/photo"]


def test_a_copy_inside_the_store_keeps_metadata(place):
    written = place.put("a", b"moo", Content_Type="text/x-cow", Content_Encoding="gzip", Sluice_Labels="cow=2716")
    place.put("a", b"later")
    place.cp("--at", written["time_ns"], "%/a", "%/b")
    copy = place.get("b")
    assert (copy.body, copy.headers["Content-Type"], copy.headers["Content-Encoding"]) == (b"moo", "text/x-cow", "gzip")
    place.cp("%/b", "b")
    assert (place.directory / "b").read_bytes() == b"moo"
    assert "cow=2716" in copy.headers["Sluice-Labels"]


def test_at_reads_the_past_and_can_bring_it_back(place):
    place.put("d/deleted", b"1")
    place.put("d/changed", b"2")
    then = place.http.call("GET", f"/v1/objects?prefix={place.prefix}/").json["at_ns"]
    place.http.call("DELETE", f"/v1/objects/{place.prefix}/d/deleted")
    place.put("d/changed", b"3")
    place.put("d/added", b"4")
    place.cp("-r", "--at", then, "%/d", "d")
    assert {path.name: path.read_bytes() for path in (place.directory / "d").iterdir()} == {"deleted": b"1", "changed": b"2"}
    place.cp("-rT", "--at", then, "%/d", "%/d")
    assert [place.get(f"d/{name}").body for name in ("deleted", "changed", "added")] == [b"1", b"2", b"4"]


@pytest.mark.deep
def test_a_local_link_is_followed_only_without_r(place):
    place.write({"f": b"moo"})
    (place.directory / "link").symlink_to("f")
    place.cp("link", "%/followed")
    place.cp("-r", "link", "%/kept")
    assert (place.get("followed").body, place.get("kept").body) == (b"moo", b"f")


@pytest.mark.deep
def test_a_file_that_reports_no_size_is_copied_whole(place):
    place.cp("/proc/version", "%/version")
    with open("/proc/version", "rb") as file:
        assert place.get("version").body == file.read()


def test_output_for_people_and_for_programs(place):
    place.write({"d/f": b"moo"})
    (place.directory / "d/l").symlink_to("f")
    done = place.cp("-rT", "d", "%/d")
    assert done.stdout == "" and done.stderr.startswith("copied 1 file, 1 link, 1 folder, 3 B in ")
    assert "\r" not in done.stderr
    assert place.cp("-rqT", "d", "%/d").stderr == ""
    assert f"d/f -> sluice://{place.prefix}/d/f\n" in place.cp("-rvT", "d", "%/d").stdout
    done = place.cp("-r", "--json", "%/d", "%/none", ".", status=3)
    *lines, totals = map(json.loads, done.stdout.splitlines())
    assert sorted(line["type"] for line in lines) == ["error", "file", "folder", "link"]
    assert {"type": "file", "source": f"sluice://{place.prefix}/d/f", "target": "./d/f", "size": 3} in lines
    assert [totals[name] for name in ("type", "files", "links", "folders", "bytes", "failed")] == ["summary", 1, 1, 1, 3, 1]
    assert int(totals["at_ns"]) > 0


def test_a_terminal_shows_progress(place):
    place.write({"f": b"moo"})
    ours, theirs = pty.openpty()
    place.cp("f", "%/f", stderr=theirs)
    shown = b""
    while b"copied 1 file" not in shown:
        shown += os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    assert b"\r" in shown.partition(b"copied")[0] and b"B/s" in shown.partition(b"copied")[0]
