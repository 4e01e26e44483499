"""The last release's tests run as they were committed, against today's programs, in a small repository of their own."""

import os
import shutil
import subprocess

import pytest
from harness import ROOT

RELEASED_TESTS = """
import subprocess, pytest, product
from harness import BUILD
from mixed import LEVEL
from old_helper import EXPECTED

def test_program(): assert subprocess.check_output(BUILD / "program", text=True) == EXPECTED
def test_package(): assert product.ANSWER == 42
@pytest.mark.deep
@pytest.mark.parametrize("number", [1, 2])
def test_level(number): assert LEVEL == 100
@pytest.mark.alone
def test_timed(): pass
def test_old(released): pass
"""
STEPS = "[deep long]\nreleased-* shared - tests/released/run\n[long]\nreleased-* alone - tests/released/run\n"
SETTINGS = """
commit = "release"
[[exception]]
reason = "today's"
files = ["python", "tests/skips.txt"]
constants = ["mixed.LEVEL"]
"""
FILE = "tests/cluster/group/test_old.py"


class Checkout:
    def __init__(self, root):
        self.root = root

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def run(self, *command, exception="", ci=""):
        """Returns the exit status, the last line and the whole output."""
        self.write("tests/released/exceptions.toml", SETTINGS + (exception and f"[[exception]]\n{exception}"))
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("SLUICE_", "GIT_", "TEST_TIMES"))}
        done = subprocess.run(command, cwd=self.root, env=environment | {"CI": ci, "BUILD": "build"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=120, check=False)
        return done.returncode, done.stdout.rstrip().rpartition("\n")[2], done.stdout

    def git(self, *arguments):
        assert self.run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false", *arguments)[0] == 0


@pytest.fixture
def checkout(tmp_path):
    """After the release, its test was emptied, a helper was deleted and the level rose."""
    made = Checkout(tmp_path)
    for folder in ("tests/lib", "tests/released"):
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("scripts/test", "pytest.ini", "tests/conftest.py", "tests/skips.txt"):
        made.write(name, (ROOT / name).read_text())
    made.write("python/product.py", "ANSWER = 42\n")
    made.write("tests/lib/old_helper.py", "EXPECTED = 'moo\\n'\n")
    made.write(FILE, RELEASED_TESTS)
    for arguments in ["init"], ["add", "."], ["commit", "-m", "release"], ["branch", "release"]:
        made.git(*arguments)
    made.write(FILE, "")
    (tmp_path / "tests/lib/old_helper.py").unlink()
    made.write("tests/lib/mixed.py", "LEVEL = 100\n")
    made.write("tests/steps.txt", STEPS)
    made.write("build/program", "#!/bin/sh\necho moo\n")
    return made


def test_the_sample_fails_when_todays_program_or_package_is_broken(checkout):
    assert checkout.run("scripts/test", "--deep", ci="true")[:2] == (0, "2 passed, 0 failed, 0 skipped")
    checkout.write("build/program", "#!/bin/sh\necho baa\n")
    checkout.write("python/product.py", "ANSWER = None\n")
    assert checkout.run("scripts/test", "--deep")[:2] == (1, "0 passed, 2 failed, 0 skipped")


@pytest.mark.deep
def test_the_long_suite_runs_all_tests_but_those_with_earlier_releases(checkout):
    status, count, output = checkout.run("scripts/test", "--long", ci="true")
    assert (status, count) == (0, "5 passed, 0 failed, 1 skipped") and "it starts the programs of an earlier release" in output


@pytest.mark.deep
@pytest.mark.parametrize("pattern, count", [
    ("::test_level[1]", "1 passed, 0 failed, 1 skipped"), ("::test_level", "0 passed, 0 failed, 2 skipped"), ("", "0 passed, 0 failed, 1 skipped"),
])
def test_an_exception_counts_as_a_skip_with_its_reason(checkout, pattern, count):
    _, last, output = checkout.run("tests/released/run", FILE, "-k", "level", exception=f"reason = 'on purpose'\ntests = ['{FILE}{pattern}']", ci="true")
    assert last == count and "exception for the last release: on purpose" in output


@pytest.mark.deep
def test_an_upgrade_step_is_applied_to_a_file_or_to_the_commands_of_a_test(checkout):
    checkout.write("build/sluice", '#!/bin/sh\necho "$2"\n')
    exception = f"""reason = 'on purpose'
edits = [{{file = '{FILE}', old = 'subprocess.check_output(BUILD / "program", text=True)', new = '__import__("sluice_cli").run_cli("get", "a b").stdout'}}]
"""
    command = "tests/released/run", f"{FILE}::test_program"
    assert checkout.run(*command, exception=exception)[1] == "0 passed, 1 failed, 0 skipped"
    exception += f"arguments = [['^get ', 'get moo ']]\ntests = ['{FILE}::test_program']"
    assert checkout.run(*command, exception=exception)[1] == "1 passed, 0 failed, 0 skipped"


@pytest.mark.deep
def test_a_folder_can_be_left_to_the_long_suite(checkout):
    exception = "reason = 'slow'\nlong = ['tests/cluster/group/']"
    assert checkout.run("scripts/test", "--deep", exception=exception)[:2] == (0, "0 passed, 0 failed, 0 skipped")
    assert checkout.run("scripts/test", "--long", exception=exception)[:2] == (0, "5 passed, 0 failed, 1 skipped")


@pytest.mark.deep
@pytest.mark.parametrize("exception, message", [
    (f"reason = 'x'\ntests = ['{FILE}::test_none']", "test_none matches no test"),
    (f"reason = 'x'\ntests = ['{FILE}::test_level[3]']", "test_level[3] matches no test"),
    ("reason = 'x'\ntests = ['tests/cluster/test_none.py::*']", "has no such test file"),
    ("reason = 'x'\nlong = ['tests/cluster/none/']", "has no such test file or folder"),
    ("reason = 'x'\nfiles = ['none']", "none must exist"),
    (f"reason = 'x'\nedits = [{{file = '{FILE}', old = 'none', new = ''}}]", "that contains 'none'"),
    (f"reason = 'x'\narguments = [['a', 'b']]\ntests = ['{FILE}::test_none']", "test_none matches no test"),
    (f"tests = ['{FILE}']", "needs a reason"),
    (f"reason = 'x'\nrelease = 'earlier'\ntests = ['{FILE}']", "delete the exceptions for earlier"),
])
def test_a_faulty_exception_fails(checkout, exception, message):
    status, _, output = checkout.run("scripts/test", "--deep", exception=exception)
    assert status == 1 and message in output


def test_ci_accepts_a_source_archive_but_not_a_clone_without_the_release(checkout):
    checkout.git("branch", "--delete", "release")
    status, count, output = checkout.run("scripts/test", "--deep", ci="true")
    assert (status, count) == (1, "0 passed, 1 failed, 1 skipped") and "git fetch --unshallow" in output
    shutil.rmtree(checkout.root / ".git")
    assert checkout.run("scripts/test", "--deep", ci="true")[:2] == (0, "0 passed, 0 failed, 1 skipped")
