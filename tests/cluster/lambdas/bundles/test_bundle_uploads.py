"""Folders and zip archives as lambdas: what is packed, what the manifest does, and which archives are refused."""

import os
import random
import stat
import struct
import subprocess
import zipfile

import pytest
from bundle_kit import MAIN, archive, ask, folder, lambda_files, post, refused, status, wheel, works
from harness import Empty

GOOD = lambda_files("bad")


@pytest.fixture(scope="module")
def cluster():
    with Empty(nodes=1) as running:
        yield running


def test_a_folder_brings_its_modules_and_data(cluster, tmp_path):
    path = folder(tmp_path / "herd", {
        **lambda_files("herd", order="shard", max_hops=7, exclude=["tests/", "*.ipynb", "/notes.txt"]),
        "names.py": "from cows.list import FIRST", "cows/__init__.py": "", "cows/list.py": "FIRST = 'Bella'",
        "data/größe.txt": "groß", "data/notes.txt": "", "data/empty": "", "notes.txt": "", "data/a.ipynb": "", "tests/x.py": "",
        ".env": "", ".git/config": "", "__pycache__/x.pyc": "", "venv/pyvenv.cfg": "", "pyproject.toml": "[tool.ruff]\n"})
    (path / "link.txt").symlink_to(folder(tmp_path, {"shared.txt": "shared"}) / "shared.txt")
    works(cluster, "lambda", "put", f"{path}/", "--max-hops", 0)
    assert ask(cluster, "herd", "load('names').FIRST, (HERE / 'data/größe.txt').read_text(), (HERE / 'link.txt').read_text()") == "('Bella', 'groß', 'shared')"
    assert ask(cluster, "herd", "' '.join(sorted(str(p.relative_to(HERE)) for p in HERE.rglob('*') if p.is_file()))").split() == [
        "cows/__init__.py", "cows/list.py", "data/empty", "data/größe.txt", "data/notes.txt", "link.txt", "main.py", "names.py",
        "pyproject.toml", "sluice.json", "sluice.lock"]
    assert ask(cluster, "herd", "load('main').evaluate is evaluate, load('yaml').__name__") == "(True, 'yaml')"
    assert ask(cluster, "herd", "(HERE / 'names.py').write_text('')") == "PermissionError"
    first = status(cluster, "herd")
    assert (first["isolation"], first["order"], first["max_hops"]) == ("process", "shard", 0)
    os.utime(path / "names.py", (0, 0))
    works(cluster, "lambda", "put", path / "cows/..")
    assert (status(cluster, "herd")["sha256"], status(cluster, "herd")["max_hops"]) == (first["sha256"], 7)
    assert "share one interpreter" in refused(cluster, "lambda", "put", path, "--isolation", "inprocess")


def test_an_archive_as_desktop_tools_make_it(cluster, tmp_path):
    manifest = b'\xef\xbb\xbf{"name": "desk", "entry": "./app/start.py",\r\n"config": {"watch": "desk/"}}'
    (tmp_path / "Archive (2).zip").write_bytes(archive({
        "My Lambda/": "", "My Lambda/sluice.json": manifest, "My Lambda\\app\\start.py": "from .text import WORD\n" + MAIN,
        "My Lambda/app/text.py": "WORD = 'moo'", "__MACOSX/My Lambda/._sluice.json": "\0", ".DS_Store": "",
        **{f"My Lambda/{name}": content for name, content in wheel("tiny", "1.0").items()}}))
    subprocess.run(["curl", "-fsS", "-H", "Sluice-Timeout: 50s", "-F", f'file=@"{tmp_path}/Archive (2).zip"', f"http://127.0.0.1:{cluster.http_port}/v1/lambdas"], check=True)
    assert ask(cluster, "desk", "WORD, load('tiny').VERSION") == "('moo', '1.0')"


@pytest.mark.parametrize(("entry", "files", "imports"), [
    ("src/start.py", {"src/text.py": "import start; WORD = 'moo'"}, "from text import WORD"),
    ("src/farm/start.py", {"src/farm/__init__.py": "", "src/farm/text.py": "import farm.start; WORD = 'moo'", "src/farm/json.py": ""},
     "import farm.text; from .text import WORD"),
], ids=["script", "package"])
def test_an_entry_in_a_subfolder_imports_its_neighbours_and_runs_once(cluster, entry, files, imports):
    counted = f"import sys; sys.loads = getattr(sys, 'loads', 0) + 1\n{imports}\n{MAIN}"
    assert post(cluster, "src", archive({"sluice.json": lambda_files("src", entry=entry)["sluice.json"], entry: counted, **files})).status < 300
    assert ask(cluster, "src", "WORD, sys.loads, __name__") == f"('moo', 1, '{'farm' if 'farm' in entry else 'src'}.start')"


def symbolic_link(name):
    info = zipfile.ZipInfo(name)
    info.external_attr = (stat.S_IFLNK | 0o777) << 16
    return info


def with_last_entry_changed(packed, offset, layout, number):
    """Changes a field in the central directory."""
    at = packed.rindex(b"PK\1\2") + offset
    return packed[:at] + struct.pack(layout, number) + packed[at + struct.calcsize(layout):]


ZEROS = archive({**GOOD, "zeros": bytes(100_000)})
LOCK = {"format": 1, "python": "3.11"}
BAD_ARCHIVES = {
    "parent": (archive({**GOOD, "../escaped": ""}), "not a plain path"),
    "inner parent": (archive({**GOOD, "a/../../escaped": ""}), "not a plain path"),
    "windows parent": (archive({**GOOD, "..\\escaped": ""}), "not a plain path"),
    "absolute": (archive({**GOOD, "/nonexistent/escaped": ""}), "not a plain path"),
    "parent in a wheel": (archive({**GOOD, **wheel("w", "1", {"../../escaped": ""})}), "w-1-py3-none-any.whl has the entry"),
    "link": (archive({**GOOD, symbolic_link("up"): ".."}), "symbolic link"),
    "file as folder": (archive({**GOOD, "main.py/x": ""}), "conflicts with another"),
    "same name": (archive({**GOOD, "a/b": "", "a\\b": ""}), "conflicts with another"),
    "long name": (archive({**GOOD, "x" * 2000: ""}), "limit of 1023 bytes"),
    "deep": (archive({**GOOD, "x/" * 70 + "x": ""}), "more than 64 folders"),
    "too large": (with_last_entry_changed(ZEROS, 24, "<I", 2**30), "limit of 1 GiB"),
    "understated size": (with_last_entry_changed(ZEROS, 24, "<I", 10), "zeros in the bundle cannot be unpacked"),
    "checksum": (with_last_entry_changed(ZEROS, 16, "<I", 1), "CRC"),
    "encrypted": (with_last_entry_changed(ZEROS, 8, "<H", 1), "password"),
    "cut off": (ZEROS[:-30], "corrupt or incomplete"),
    "empty": (archive({}), "no .py or .so file"),
    "two entries": (archive({"a.py": "", "b.py": ""}), '"entry"'),
    "missing entry": (archive(lambda_files("bad", entry="other.py")), "other.py is not in the bundle"),
    "entry outside": (archive(lambda_files("bad", entry="../main.py")), "inside the bundle"),
    "no shared object": (archive({"lambda.so": "text"}), "lambda.so: this is a text file"),
    "syntax": (archive({**GOOD, "sluice.json": '{\n"order": "key",\n}'}), "sluice.json is not valid JSON: line 3"),
    "utf-16": (archive({**GOOD, "sluice.json": "{}".encode("utf-16")}), "UTF-16"),
    "case": (archive({**GOOD, "Requirements.txt": ""}), "rename it to requirements.txt"),
    "unknown field": (archive(lambda_files("bad", ordre="key")), '"ordre"'),
    "misspelled own field": (archive(lambda_files("bad", enviroment="x")), "entry, exclude, environment and platform"),
    "missing package": (archive({"main.py": "import absent"}), "from its requirements.txt"),
    "relative path": (archive({"main.py": "open('labels.txt')", "labels.txt": ""}), "Path(__file__).parent"),
    "canary": (archive(lambda_files("bad", canary=0.5)), "belongs to one upload"),
    "environment path": (archive(lambda_files("bad", environment="../x")), "not a path"),
    "no environments": (archive(lambda_files("bad", environment="vision")), "--python-environments"),
    "unresolved": (archive({**GOOD, "requirements.txt": "numpy"}), "requirements.txt but no wheels"),
    "unresolved project": (archive({**GOOD, "pyproject.toml": "[project]\ndependencies = ['numpy']"}), "pyproject.toml but no wheels"),
    "wheel not stored": (archive({**GOOD, "sluice.lock": {**LOCK, "wheels": [{"name": "w-1-py3-none-any.whl", "sha256": "0" * 64, "size": 1}]}}), "lacks the wheel"),
    "hash as path": (archive({**GOOD, "sluice.lock": {**LOCK, "wheels": [{"name": "w.whl", "sha256": "../" + "0" * 61, "size": 1}]}}), "wheel 1 needs"),
    "other platform": (archive({**GOOD, **wheel("w", "1", tag="cp311-cp311-win_amd64")}), '"platform": {"python": "3.'),
    "two versions": (archive({**GOOD, **wheel("w", "1"), **wheel("W", "2")}), "two wheels of w"),
    "two builds": (archive({**GOOD, **wheel("a", "1", {"cv/cv.so": "1"}), **wheel("b", "1", {"cv/cv.so": "2"})}), "both have cv.so"),
    "hidden module": (archive({**GOOD, "json.py": ""}), "json.py has the name of a module"),
    "traceback": (archive({"main.py": "import helper", "helper.py": "\n1 / 0"}), 'File "helper.py", line 2'),
}


@pytest.mark.parametrize("case", BAD_ARCHIVES)
def test_a_bad_archive_is_refused_with_its_cause(cluster, case):
    body, cause = BAD_ARCHIVES[case]
    answer = post(cluster, "bad", body)
    assert (answer.status, cause in answer.json["detail"]) == (422, True), answer.body
    assert not [*cluster.directory.rglob("escaped"), *cluster.directory.rglob("partial-*")]


def test_a_folder_that_cannot_be_packed_is_refused(cluster, tmp_path):
    path = folder(tmp_path / "bad", GOOD)
    (path / "loop").symlink_to(".")
    assert "loop" in refused(cluster, "lambda", "put", path)
    (path / "loop").unlink()
    os.mkfifo(path / "pipe")
    assert "not a regular file" in refused(cluster, "lambda", "put", path)
    (path / "pipe").unlink()
    with open(path / "model.bin", "wb") as file:
        file.truncate(2**30 + 1)
    assert "limit of 1 GiB; its largest file is model.bin" in refused(cluster, "lambda", "put", path)


@pytest.mark.deep
def test_size_limits(cluster, tmp_path):
    assert "limit of 20000 files" in post(cluster, "bad", archive({**GOOD, **{f"f{i}": "" for i in range(20_000)}})).json["detail"]
    path = folder(tmp_path / "bad", {**GOOD, "model.bin": random.Random(1).randbytes(65 << 20), "requirements.txt": "--not-an-option\n"})
    assert "limit of 64 MiB; its largest file is model.bin" in refused(cluster, "lambda", "put", path)
    works(cluster, "lambda", "put", folder(tmp_path / "sparse", {**lambda_files("sparse"), "model.bin": bytes(65 << 20), "pyproject.toml": ""}))
    assert ask(cluster, "sparse", "(HERE / 'model.bin').stat().st_size >> 20, (HERE / 'sluice.lock').exists()") == "(65, True)"
