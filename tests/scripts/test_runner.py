"""scripts/test and the test runners that it calls report what happened, in a small tree of their own."""

import os
import re
import shutil
import subprocess

import pytest
from harness import BUILD, ROOT

SCRIPT_TESTS = """
import os, pytest
def test_short(): pass
@pytest.mark.alone
def test_timed(): pass
def test_old(released): pass
@pytest.mark.deep
@pytest.mark.long
def test_campaign(): assert int(os.environ["SLUICE_SEED"]) > 0
"""
PYTEST_TESTS = """
import pytest
from harness import Skip
def test_short(): pass
@pytest.mark.deep
def test_long(): assert False
def test_device(): pytest.skip("no device")
def test_disk(): raise Skip("no disk")
"""


@pytest.fixture
def run(tmp_path):
    """Runs scripts/test on the given steps. Returns the exit status, the last line and the whole output."""
    shutil.copytree(ROOT / "tests/lib", tmp_path / "tests/lib")
    (tmp_path / "tests/cluster").mkdir()
    for name in ("scripts/test", "pytest.ini", "tests/conftest.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "tests/skips.txt").write_text("# a comment\nlisted: *\n")
    (tmp_path / "tests/cluster/sample_test.py").write_text(SCRIPT_TESTS)
    (tmp_path / "tests/cluster/test_sample.py").write_text(PYTEST_TESTS)

    def run(steps, *arguments, ci=""):
        (tmp_path / "tests/steps.txt").write_text(steps)
        done = subprocess.run([tmp_path / "scripts/test", *arguments], env={**os.environ, "CI": ci, "BUILD": "build", "SLUICE_RELEASED": "none"},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, check=False)
        return done.returncode, done.stdout.splitlines()[-1], done.stdout

    return run


@pytest.mark.parametrize("command, ci, status, count", [
    ("true", "", 0, "1 passed, 0 failed, 0 skipped"),
    ("false | true", "", 1, "0 passed, 1 failed, 0 skipped"),
    ("echo 3 passed, 0 failed; exit 1", "", 1, "3 passed, 1 failed, 0 skipped"),
    ("echo 3 passed, 2 failed", "", 1, "3 passed, 2 failed, 0 skipped"),
    ("echo 0 passed, 0 failed", "", 1, "0 passed, 1 failed, 0 skipped"),
    # With its own ID, because the runner of this file would count the text if pytest printed it.
    pytest.param("echo 'Tested: 5 | Passing: 4'", "", 1, "4 passed, 1 failed, 0 skipped", id="criterion"),
    ("echo skipped: other: why", "", 0, "0 passed, 0 failed, 1 skipped"),
    ("echo skipped: other: why", "true", 1, "0 passed, 1 failed, 1 skipped"),
    ("echo skipped: listed: why", "true", 0, "0 passed, 0 failed, 1 skipped"),
    ("echo 1 passed, 0 failed, 2 skipped", "true", 1, "1 passed, 2 failed, 2 skipped"),
])
def test_a_step_is_counted_by_its_output_and_exit_status(run, command, ci, status, count):
    assert run(f"[test]\nstep alone - {command}\n", ci=ci)[:2] == (status, count)


@pytest.mark.deep
def test_each_test_runs_in_one_suite_and_one_lane_and_its_time_is_kept(run, tmp_path):
    steps = "[test deep long]\npy-sample shared - $pytest\npy-s* shared - false\npy-* alone - $pytest\n"
    assert run(steps)[:2] == (0, "2 passed, 0 failed, 0 skipped")
    assert run(steps, "--deep")[:2] == (0, "0 passed, 0 failed, 1 skipped")
    assert run(steps, "--long")[:2] == (0, "1 passed, 0 failed, 0 skipped")
    ran = {path.stem: names for path in tmp_path.glob("build/test/*.times") if (names := re.findall(r"::test_(\w+)", path.read_text()))}
    assert ran == {"py-sample": ["short"], "py-sample-alone": ["timed"], "py-sample-deep": ["old"], "py-sample-long": ["campaign"]}


def test_the_parts_of_a_step_run_each_of_its_tests_once(run, tmp_path):
    (tmp_path / "tests/many_test.py").write_text("".join(f"def test_{name}(): pass\n" for name in "abc"))
    run("[test]\npy-many/2 shared - $pytest\npy-m* shared - false\n", "py-many")
    ran = {path.stem: re.findall(r"::test_(\w)", path.read_text()) for path in tmp_path.rglob("*.times")}
    assert ran == {"py-many.1": ["a", "c"], "py-many.2": ["b"]}


def test_a_linter_counts_only_if_it_fails(run):
    assert run("[lint]\nstyle idle - echo 9 passed, 0 failed\n", "--lint")[:2] == (0, "0 passed, 0 failed, 0 skipped")
    assert run("[lint]\nstyle idle - echo 8 passed, 1 failed\n", "--lint")[:2] == (1, "0 passed, 1 failed, 0 skipped")


def test_pytest_files_are_collected_and_split_by_their_marks(run):
    steps = "[test deep]\npy-c* shared - $pytest\n"
    status, count, output = run(steps, ci="true")
    assert (status, count) == (1, "1 passed, 2 failed, 2 skipped") and "test_device: no device" in output and "test_disk: no disk" in output
    assert run(steps, "--deep")[:2] == (1, "0 passed, 1 failed, 0 skipped")


def test_an_unknown_step_fails(run):
    status, _, output = run("[test]\nstep alone - true\n", "step", "other")
    assert status == 2 and 'no step is named "other"' in output


def test_a_step_brings_its_needs_and_fails_with_them(run):
    steps = "[setup]\ngood idle - touch made\nbad idle - false\n[test]\nfirst shared good test -e made\nsecond shared bad true\n"
    assert run(steps, "first")[:2] == (0, "1 passed, 0 failed, 0 skipped")
    status, count, output = run(steps, "second")
    assert (status, count) == (1, "0 passed, 2 failed, 0 skipped") and "not run, because bad failed" in output


def test_only_idle_steps_run_beside_a_step_of_the_lane_alone(run, tmp_path):
    run("[test]\na shared - sleep 0.2; echo a >>order\nb alone - echo b >>order; sleep 0.2; echo b >>order\nc shared a echo c >>order\n"
        "d idle - until grep -q c order; do sleep 0.1; done; echo d >>order\n")
    assert (tmp_path / "order").read_text().split() == list("abbcd")


@pytest.mark.parametrize("program", ["unit-rdma", "unit-rdma-forking"])
def test_unit_programs_name_their_skips_and_fail_if_no_test_matches(program):
    def unit(pattern):
        environment = {name: value for name, value in os.environ.items() if name != "SLUICE_VERBS"}
        done = subprocess.run([BUILD / "tests" / program, "--filter", pattern], env=environment, capture_output=True, text=True, timeout=60, check=False)
        return done.returncode, done.stderr

    status, output = unit("stress/no_wake_up_is_lost_over_verbs")
    assert status == 0 and "skipped: stress/no_wake_up_is_lost_over_verbs: SLUICE_VERBS" in output and "Passing: 0" in output
    status, output = unit("stress/unknown")
    assert status == 1 and 'no test matches "stress/unknown"' in output
