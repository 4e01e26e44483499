"""Shared setup of the pytest tests: the import path and common fixtures."""

import gc
import os
import pathlib
import subprocess
import types
from site import addsitedir

import pytest

addsitedir(str(pathlib.Path(__file__).resolve().parent / "lib"))

import skips
from harness import BUILD, ROOT, Cluster, Skip
from installs import Unavailable
from mixed import RELEASES
from sluice_cli import AS_COPY

gc.freeze()  # or each of the many pytest processes scans its modules again and again
# A child would hang if it collected a video decoder of an earlier test: that waits for threads which only the parent has.
os.register_at_fork(after_in_child=gc.freeze)

# Debian's torch brings Hypothesis, which otherwise writes its caches into the current folder.
os.environ.setdefault("HYPOTHESIS_STORAGE_DIRECTORY", str(BUILD / "hypothesis"))

# A new node fills a WAL segment with zeros, which at the default size is a quarter of the cost of its start.
Cluster.default_options = ("--segment-bytes", 16 << 20)


def released_build(commit):
    """The build folder of a released commit, with its sluiced, sluice, sluice-gateway and lambdas."""
    folder = pathlib.Path(os.environ.get("SLUICE_RELEASED", BUILD / "released"), commit, "build").resolve()
    if not (folder / "sluiced").exists():
        pytest.skip(f"the released commit is not built in {folder} (scripts/released)" if (ROOT / ".git").exists() else "this tree has no git history")
    return folder


def build_fixture(commit):
    return pytest.fixture(scope="session")(lambda: released_build(commit))


# The build folders of the releases, by their cluster levels. The first has level 3.
released, released_4, released_5, released_6, released_7 = map(build_fixture, RELEASES)


@pytest.fixture(params=RELEASES)
def release(request):
    """Runs the test once for each release."""
    level, node_format = RELEASES[request.param]
    return types.SimpleNamespace(build=released_build(request.param), level=level, node_format=node_format)


@pytest.fixture(params=[(), (AS_COPY,)], ids=["image", "copy"])
def backup_kind(request):
    """Runs the test for both kinds of backup. These are the options of the full one, whose kind its chain keeps."""
    return request.param


@pytest.fixture(scope="session")
def stubs():
    """The generated gRPC stubs."""
    import grpc_stubs

    return grpc_stubs


@pytest.fixture
def disk(tmp_path):
    """A file system of 120 MiB."""
    if os.geteuid() != 0 or subprocess.run(["mount", "-t", "tmpfs", "-o", "size=120m", "tmpfs", tmp_path], check=False).returncode != 0:
        pytest.skip("needs root to mount a tmpfs")
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def pytest_addoption(parser):
    parser.addoption("--part", default="1/1", metavar="K/N", help="run every Nth of the selected tests, starting with the Kth")


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config, items):
    for item in items:
        if {"released", "released_4", "released_5", "released_6", "released_7", "release"} & set(item.fixturenames):  # `make test` does not build them
            item.add_marker("deep")
        if any(item.callspec.id in mark.args for mark in item.iter_markers("long_variants")):
            item.add_marker("long")
        if item.get_closest_marker("alone") and b"mark.alone" not in item.path.read_bytes():
            raise pytest.UsageError(f"{item.nodeid}: write pytest.mark.alone in the test's own file, where scripts/test looks for it")
    yield  # pytest selects by the marks
    part, parts = map(int, config.getoption("part").split("/"))
    chosen = set(sorted(item.nodeid for item in items)[part - 1::parts])
    items[:] = [item for item in items if item.nodeid in chosen]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    """Records wall and processor time for scripts/test. A server's processor time counts for the test that stops it."""
    before = os.times()
    yield
    if path := os.environ.get("TEST_TIMES"):
        after = os.times()
        with open(path, "a", encoding="utf-8") as times:
            print(f"{after.elapsed - before.elapsed:.2f}\t{sum(after[:4]) - sum(before[:4]):.2f}\t{item.nodeid:.300}", file=times)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    """Helpers that also run outside pytest raise Skip or Unavailable."""
    report = (yield).get_result()
    if call.excinfo is not None and call.excinfo.errisinstance((Skip, Unavailable)):
        report.outcome, report.longrepr = "skipped", (*report.location[:2], str(call.excinfo.value))


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_sessionfinish(session):
    """After pytest's own summary, names the skips and prints the count in the form that scripts/test reads."""
    yield
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or session.config.option.collectonly:
        return
    stats = reporter.stats
    failed = len(stats.get("failed", [])) + len(stats.get("error", []))
    skipped = [(report.nodeid, report.longrepr[2].removeprefix("Skipped: ")) for report in stats.get("skipped", [])]
    skipped += [(report.nodeid, f"expected to fail: {report.wasxfail}") for report in stats.get("xfailed", [])]
    if forbidden := sum(skips.report(name, reason) for name, reason in skipped):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
    print(f"{len(stats.get('passed', [])) + len(stats.get('xpassed', []))} passed, {failed + forbidden} failed, {len(skipped)} skipped")
