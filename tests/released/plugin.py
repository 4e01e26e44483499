"""Applies exceptions.toml inside the release's pytest process, where only the release's own harness can be imported."""

import fnmatch
import importlib
import json
import os
import pathlib
import re
import tempfile
from site import addsitedir

import pytest

EXCEPTIONS = json.loads(os.environ.pop("RELEASED_EXCEPTIONS"))
# tests/skips.txt accepts the skips that begin with this.
PREFIX = "exception for the last release: "
collected = set()
rewrites = []  # of the running test

# A conftest.py of the release copies the constants when pytest loads it, which is before any hook of a session.
addsitedir(os.path.abspath("tests/lib"))
for constant, value in EXCEPTIONS["constants"].items():
    module, _, name = constant.partition(".")
    if not hasattr(importlib.import_module(module), name):
        raise pytest.UsageError(f"the release's harness has no constant {constant}")
    setattr(importlib.import_module(module), name, value)


def start_cli(*arguments, **options):
    """Applies the upgrade steps to a command. Arguments can contain spaces, so a space in a rule stands for their separator."""
    line = "\0".join(os.fsdecode(each) if isinstance(each, bytes) else str(each) for each in arguments)
    for old, new in rewrites:
        line, count = re.subn(old.replace(" ", "\0"), new.replace(" ", "\0"), line)
        if count:
            arguments = line.split("\0")
    return start_released_cli(*arguments, **options)


sluice_cli = importlib.import_module("sluice_cli")
start_released_cli, sluice_cli.start_cli = sluice_cli.start_cli, start_cli


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    rewrites[:] = [rule for pattern, rules in EXCEPTIONS["rewrites"].items() if matches(pattern, item) for rule in rules]


@pytest.fixture
def tmp_path(request, tmp_path):
    """Only their owner can enter pytest's folders, and the sandboxes of a node that runs as root have other users."""
    if not request.node.nodeid.startswith(tuple(EXCEPTIONS["open_tmp_path"])):
        yield tmp_path
        return
    with tempfile.TemporaryDirectory(prefix="sluice-test-", ignore_cleanup_errors=True) as folder:
        os.chmod(folder, 0o711)
        yield pathlib.Path(folder)


class ExceptedFile(pytest.Module):
    """It is not imported, because it may need what today's Python packages no longer have."""

    def collect(self):
        pytest.skip(PREFIX + EXCEPTIONS["tests"][self.nodeid])


def pytest_pycollect_makemodule(module_path, parent):
    if str(module_path.relative_to(parent.config.rootpath)) in EXCEPTIONS["tests"]:
        return ExceptedFile.from_parent(parent, path=module_path)
    return None


def pytest_collectreport(report):
    if report.passed:
        collected.add(report.nodeid)


def matches(pattern, item):
    """Only * is special, and a name without parameters matches all variants."""
    return any(fnmatch.fnmatchcase(name, pattern.replace("[", "[[]").replace("?", "[?]")) for name in (item.nodeid, item.nodeid.partition("[")[0]))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """It sees all tests of the given files, before pytest selects by marks and names."""
    whole_files = collected - {argument.partition("::")[0] for argument in config.args if "::" in argument}
    for pattern, reason in (dict.fromkeys(EXCEPTIONS["rewrites"]) | EXCEPTIONS["tests"]).items():
        matching = [item for item in items if matches(pattern, item)]
        if not matching and pattern.partition("::")[0] in whole_files:
            raise pytest.UsageError(f"tests/released/exceptions.toml: {pattern} matches no test")
        for item in matching if reason else ():
            item.add_marker(pytest.mark.skip(reason=PREFIX + reason))
    for item in items:
        if item.nodeid.startswith(tuple(EXCEPTIONS["long"])):
            item.add_marker("long")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    """`run` hides the builds of earlier releases, so the release's fixtures skip the tests that start them. This corrects the reason."""
    report = (yield).get_result()
    if report.skipped and isinstance(report.longrepr, tuple) and report.longrepr[2].endswith("this tree has no git history"):
        report.longrepr = (*report.longrepr[:2], PREFIX + "it starts the programs of an earlier release")
