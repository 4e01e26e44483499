"""scripts/lint finds planted faults in new files and leaves the baseline's files alone, in a repository of its own."""

import os
import re
import runpy
import shutil
import subprocess

import pytest
from harness import BUILD, ROOT

pytestmark = pytest.mark.deep

BAD_HEADER = "#include <stdlib.h>\nstatic inline int number(const char *text) { return atoi(text); }\n"
BAD_SCRIPT = "#!/usr/bin/python3\nimport os\ndef untyped(value): return value\n"


def git(tree, *arguments):
    return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false", *arguments],
                          cwd=tree, capture_output=True, text=True, check=True).stdout.strip()


def lint(tree, *files):
    # The project's own lint may hold the lock of mypy's cache for minutes.
    variables = {"BUILD": str(BUILD.resolve()), "MYPY_CACHE_DIR": str(BUILD.resolve() / "mypy-of-tests")}
    done = subprocess.run([tree / "scripts/lint", *files], cwd=tree, env={**os.environ, **variables},
                          capture_output=True, text=True, timeout=300, check=False)
    assert not done.stderr, done.stdout + done.stderr
    if unavailable := re.search(r"^skipped: (?!lint)(.*)", done.stdout, re.M):
        pytest.skip(unavailable[1])
    return done.returncode, done.stdout


@pytest.fixture
def tree(tmp_path):
    """A repository whose first commit is the baseline and has two faulty files."""
    for folder in ("scripts", "tests", "tests/lib"):
        (tmp_path / folder).mkdir()
    for name in ("scripts/lint", "scripts/files", "scripts/mypy.ini", "tests/lib/installs.py", ".clang-tidy", "ruff.toml", "biome.jsonc"):
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "old.h").write_text(BAD_HEADER)
    (tmp_path / "old").write_text(BAD_SCRIPT)
    git(tmp_path, "init")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-m", "baseline")
    script = tmp_path / "scripts/lint"
    script.write_text(re.sub(r'BASELINE = "\w+"', f'BASELINE = "{git(tmp_path, "rev-parse", "HEAD")}"', script.read_text()))
    return tmp_path


def test_old_files_are_exempt_after_moves_and_when_new_files_include_them(tree):
    git(tree, "mv", "old.h", "moved.h")
    git(tree, "commit", "-m", "move")
    git(tree, "mv", "moved.h", "again.h")
    git(tree, "mv", "old", "scripts/old")
    (tree / "new.c").write_text('#include "again.h"\nint one(void) { return number("1"); }\n')
    git(tree, "add", "new.c")
    assert lint(tree) == (0, "1 passed, 0 failed, 0 skipped\n")


def test_listed_parts_of_old_files_are_exempt_and_their_neighbors_are_not(tree):
    for name in runpy.run_path(ROOT / "scripts/lint")["SPLIT_OFF"]:
        assert (ROOT / name).is_file()
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(BAD_HEADER)
    (tree / "client/new.h").write_text(BAD_HEADER)
    git(tree, "add", ".")
    status, output = lint(tree)
    assert status == 1 and output.endswith("FAIL  clang-tidy client/new.h\n0 passed, 1 failed, 0 skipped\n")


def test_what_a_reader_of_the_manual_leaves_in_the_checkout_is_not_checked(tree):
    (tree / "welcome").mkdir()
    for name in ("greet.h", "welcome/welcome.h"):
        (tree / name).write_text(BAD_HEADER)
    (tree / "scripts/new.h").write_text("int one(void);\n")
    assert lint(tree) == (0, "1 passed, 0 failed, 0 skipped\n")


def test_new_files_are_checked_and_only_source_needs_annotations(tree):
    (tree / "new.h").write_text(BAD_HEADER)
    (tree / "scripts/new").write_text(BAD_SCRIPT)
    (tree / "tests/new.py").write_text(BAD_SCRIPT)
    git(tree, "add", "new.h", "tests/new.py")
    status, output = lint(tree)
    assert status == 1 and output.endswith("0 passed, 3 failed, 0 skipped\n")
    for finding in (r"new\.h:2:.*bugprone-unchecked-string-to-number-conversion", r"scripts/new:2:.*F401", r"tests/new\.py:2:.*F401", r"scripts/new:3:.*no-untyped-def"):
        assert re.search(finding, output)
    assert not re.search(r"tests/new\.py.*no-untyped-def", output)
    assert lint(tree, "new.h")[1].endswith("0 passed, 1 failed, 0 skipped\n")


def test_the_quick_checks_and_the_analyzer_each_find_their_own_fault(tree):
    (tree / "scripts/new.c").write_text(BAD_HEADER + "int nothing(void) { int *none = NULL; return *none; }\n")
    both = {"bugprone-unchecked-string-to-number-conversion", "clang-analyzer-core.NullDereference"}
    found = [{check for check in both if check in lint(tree, *options)[1]} for options in (["--quick"], ["--analyzer"], [])]
    assert found == [{"bugprone-unchecked-string-to-number-conversion"}, {"clang-analyzer-core.NullDereference"}, both]


def test_a_fault_among_clean_files_fails_only_its_own_file(tree):
    for name in ("a", "b", "c"):
        (tree / f"scripts/{name}.c").write_text("#include <stdlib.h>\nvoid drop(void *old) { free(old); }\n")
    (tree / "scripts/b.c").write_text("#include <stdlib.h>\nvoid drop(void *old) { free(old); free(old); }\n")
    status, output = lint(tree)
    assert status == 1 and output.endswith("FAIL  clang-tidy scripts/b.c\n2 passed, 1 failed, 0 skipped\n")


def test_faults_in_javascript_are_found(tree):
    (tree / "scripts/good.js").write_text("export const title = document.title;\n")
    assert lint(tree) == (0, "1 passed, 0 failed, 0 skipped\n")
    faults = {"parse": "export const a = (;", "noUndeclaredVariables": "export const a = b;",
              "noUnresolvedImports": "import { name } from './good.js';\nexport const a = name;"}
    for rule, text in faults.items():
        (tree / f"scripts/{rule}.js").write_text(text)
    status, output = lint(tree)
    assert status == 1 and all(re.search(rf"{rule}\.js:\S+ \S*{rule}", output) for rule in faults), output


def test_wrong_calls_in_the_examples_are_found(tree):
    files = {"python/sluice/__init__.py": "def put(key: str) -> None: ...\n", "examples/kit/tools.py": "def draw(key: str) -> None: ...\n",
             "examples/farm/demo.py": "import sluice\nfrom kit import tools\nsluice.put(1)\ntools.draw(1)\n",
             "examples/farm/count/main.py": "import sluice\nsluice.put(1)\n"}
    for name, text in files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(text)
    output = lint(tree, "examples/farm/demo.py", "examples/farm/count/main.py")[1]
    assert re.findall(r"(\w+\.py:\d).*arg-type", output) == ["demo.py:3", "demo.py:4", "main.py:2"]


def test_without_history_the_check_is_a_skip(tree):
    shutil.rmtree(tree / ".git")
    assert lint(tree) == (0, "skipped: lint: this tree has no git history\n0 passed, 0 failed, 1 skipped\n")
