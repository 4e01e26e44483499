"""Extended attributes: a version's metadata and its labels."""

import errno
import gzip
import os

import pytest
from mount_kit import append, fails, opened, shell

FIXED = ["key", "version", "etag", "time", "event_time", "content_encoding"]


def test_the_metadata_of_the_latest_version(store, top):
    store.put("farm/cow", b"1", Sluice_Object_Time="2020-01-01T00:00:00Z")
    assert os.getxattr(top / "farm/cow", "user.sluice.version") == b"1"
    with fails(errno.ENODATA):
        os.getxattr(top / "farm/cow", "user.sluice.content_encoding")
    packed = gzip.compress(b"moo" * 100)
    written = store.put("farm/cow", packed, Content_Type="text/x-cow", Content_Encoding="gzip", Sluice_Object_Time="2020-01-02T03:04:05.5Z")
    assert (top / "farm/cow").read_bytes() == packed
    assert {name: os.getxattr(top / "farm/cow", f"user.sluice.{name}").decode() for name in [*FIXED, "content_type"]} == {
        "key": store.key("farm/cow"), "version": "2", "etag": store.call("HEAD", "objects", "farm/cow", Accept_Encoding="gzip").headers["ETag"],
        "time": written["time"], "event_time": "2020-01-02T03:04:05.500000000Z", "content_type": "text/x-cow", "content_encoding": "gzip"}
    append(top / "farm/new", b"1")
    append(top / "farm/new", b"2")
    assert os.getxattr(top / "farm/new", "user.sluice.version") == b"2"


def test_only_the_content_type_can_be_set(store, top):
    store.put("file", b"1")
    for name in FIXED:
        with fails(errno.EOPNOTSUPP):
            os.setxattr(top / "file", f"user.sluice.{name}", b"7")
    os.setxattr(top / "file", "user.sluice.content_type", b"text/x-cow")
    assert (store.values("file"), store.latest("file")["content_type"]) == ([b"1", b"1"], "text/x-cow")
    append(top / "file", b"2")
    (top / "file").write_bytes(b"3")
    assert [each["content_type"] for each in store.history("file")[2:]] == ["text/x-cow"] * 2


def test_a_new_file_gets_its_content_type_from_its_extension(store, top):
    types = {"a.jpg": "image/jpeg", "a.json": "application/json", "a.txt": "text/plain", "a.mp4": "video/mp4", "a": "application/octet-stream"}
    for name in types:
        (top / name).write_bytes(b"1")
    assert {name: store.latest(name)["content_type"].partition(";")[0] for name in types} == types


def test_labels_are_attributes(store, top):
    path, name = top / "file", " Zoë, 100% the=second "
    store.put("file", b"1", Sluice_Labels="cow=2716")
    assert os.getxattr(path, "user.cow") == b"2716"
    os.setxattr(path, "user.name", name.encode())
    os.setxattr(path, "user.empty", b"")
    os.removexattr(path, "user.cow")
    assert {key: value for key, value in store.labels("file").items() if not key.startswith("fs.")} == {"name": name, "empty": ""}
    assert {each for each in os.listxattr(path) if not each.startswith("user.sluice.")} == {"user.name", "user.empty"}
    for code, call in [(errno.ENODATA, lambda: os.getxattr(path, "user.cow")), (errno.ENODATA, lambda: os.removexattr(path, "user.cow")),
                       (errno.ENODATA, lambda: os.setxattr(path, "user.cow", b"1", os.XATTR_REPLACE)),
                       (errno.EEXIST, lambda: os.setxattr(path, "user.name", b"1", os.XATTR_CREATE))]:
        with fails(code):
            call()
    assert store.values("file") == [b"1"] * 4
    append(path, b"2")
    path.write_bytes(b"3")
    assert [each["labels"]["name"] for each in store.history("file")[4:]] == [name] * 2


def test_attributes_of_an_open_file_are_committed_with_it(store, top):
    with opened(top / "file", "w") as file:
        file.write(b"half")
        os.setxattr(file.fileno(), "user.cow", b"2716")
        os.setxattr(file.fileno(), "user.sluice.content_type", b"text/x-cow")
        os.fchmod(file.fileno(), 0o600)
        assert store.history("file") == []
    assert (store.values("file"), store.labels("file")["cow"], store.latest("file")["content_type"]) == ([b"half"], "2716", "text/x-cow")


@pytest.mark.deep
def test_attributes_beyond_the_limits_of_labels_are_refused_at_once(store, top):
    labels = [("user.a b", b"1"), ("user." + "n" * 64, b"1"), ("user.cow", b"\xff"), ("user.cow", b"a\nb=c"), ("user.cow", b"a\0b"),
              ("user.cow", b"x" * 1100), ("user.fs.mode", b"777")]
    with opened(top / "file", "w") as file:
        file.write(b"kept")
        for name, value in labels:
            with fails(errno.EOPNOTSUPP):
                os.setxattr(file.fileno(), name, value)
        for value in b"text/plain\r\nSluice-Labels: a=b", b"text/" + b"x" * 300, b"inode/directory", b"":
            with fails(errno.EINVAL):
                os.setxattr(file.fileno(), "user.sluice.content_type", value)
        accepted = []
        with pytest.raises(OSError):
            for number in range(33):
                os.setxattr(file.fileno(), f"user.n{number}", b"1")
                accepted.append(f"n{number}")
    assert store.values("file") == [b"kept"]
    assert len(accepted) >= 27 and set(accepted) <= set(store.labels("file"))


@pytest.mark.deep
def test_cp_a_copies_labels_without_complaint(store, top):
    store.put("file", b"1", Sluice_Labels="cow=2716")
    assert shell("cp -a file copy 2>&1", top) == ""
    assert store.labels("copy")["cow"] == "2716"
    assert os.getxattr(top / "copy", "user.sluice.key").decode() == store.key("copy")


@pytest.mark.deep
def test_mv_takes_a_folder_to_another_mount_without_a_complaint(store, top, other):
    (top / "folder").mkdir()
    (top / "folder/file").write_bytes(b"moo")
    assert shell(f"mv folder {other}/moved 2>&1", top) == ""
    assert store.contents() == {"moved": b"", "moved/file": b"moo"}
    versions = len(store.history("moved"))
    os.setxattr(other / "moved", "user.sluice.content_type", b"inode/directory")
    with fails(errno.EINVAL):
        os.setxattr(other / "moved", "user.sluice.content_type", b"text/plain")
    assert len(store.history("moved")) == versions
