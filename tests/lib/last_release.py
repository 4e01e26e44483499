"""The last release's own black-box tests, from git history. tests/released/README.md explains how they run."""

import functools
import pathlib
import subprocess
import tomllib

from folders import ROOT

SETTINGS = "tests/released/exceptions.toml"
FOLDERS = ("tests/cluster", "tests/site")
KINDS = ("tests", "long", "files", "constants", "open_tmp_path", "edits", "arguments")


def git(*arguments: str) -> subprocess.CompletedProcess:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)


@functools.cache
def settings() -> dict:
    found = tomllib.loads((ROOT / SETTINGS).read_text(encoding="utf-8"))
    if unknown := set(found) - {"commit", "exception"}:
        raise SystemExit(f"{SETTINGS}: expected commit and [[exception]], found {', '.join(sorted(unknown))}")
    return found


def commit() -> str:
    return settings()["commit"]


def entries() -> list[dict]:
    found = settings().get("exception", [])
    for entry in found:
        if not entry.get("reason") or not any(entry.get(each) for each in KINDS) or set(entry) - {"reason", "release", *KINDS}:
            raise SystemExit(f"{SETTINGS}: an exception needs a reason and one of {', '.join(KINDS)}, and may have a release; found {entry}")
        if entry.get("release", commit()) != commit():
            raise SystemExit(f"{SETTINGS}: the last release is {commit()}; delete the exceptions for {entry['release']}")
    return found


def exceptions(kind: str) -> dict[str, str]:
    """The reason for each exception of one of the KINDS. A test with `arguments` is not skipped, and so not among them."""
    return {name: " ".join(entry["reason"].split()) for entry in entries() if "arguments" not in entry for name in entry.get(kind, [])}


def rewrites() -> dict[str, list[list[str]]]:
    """For each pattern of tests, the regular expressions and replacements to apply to the CLI's arguments."""
    found: dict[str, list[list[str]]] = {}
    for entry in entries():
        for name in entry.get("tests", ["*"]) if "arguments" in entry else ():
            found.setdefault(name, []).extend(entry["arguments"])
    return found


def edits() -> list[dict[str, str]]:
    return [edit for entry in entries() for edit in entry.get("edits", [])]


@functools.cache
def why_missing() -> str | None:
    if not (ROOT / ".git").exists():
        return "this tree has no git history"
    if git("cat-file", "-e", f"{commit()}^{{commit}}").returncode != 0:
        return f"commit {commit()} is not in the git history (in a shallow clone, run git fetch --unshallow)"
    return None


def is_test(name: str) -> bool:
    path = pathlib.PurePath(name)
    return path.match("test_*.py") or path.match("*_test.py")


@functools.cache
def test_files() -> dict[str, int]:
    """The size of each test file."""
    listed = git("ls-tree", "-r", "--long", commit(), *FOLDERS)
    listed.check_returncode()
    return {name: int(size) for _, _, _, size, name in (line.split(None, 4) for line in listed.stdout.splitlines()) if is_test(name)}


@functools.cache
def files_with(text: str) -> set[str]:
    return {line.partition(":")[2] for line in git("grep", "-lF", text, commit(), "--", *FOLDERS).stdout.splitlines()}
