"""The package as a user gets it: installed, with the examples of its manual and under a type checker."""

import os
import re
import shutil
import subprocess
import sys

import pytest
import sluice
import sluice.testing
from harness import BUILD, ROOT

EXAMPLES = re.findall(r"(?ms)^```python\n(.*?)^```$", (ROOT / "docs/reference/python.md").read_text())
FILES = {match[1]: match.string for match in (re.match(r"# (\w+\.py)\n", each) for each in EXAMPLES) if match}


def run(*command, directory, **variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("SLUICE_", "PYTHON", "GIT_"))}
    done = subprocess.run(command, cwd=directory, env={**environment, **variables}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def source(tmp_path):
    """A repository with a copy of the package, because a build writes to its source folder."""
    shutil.copytree(ROOT / "python", tmp_path / "sluice/python", ignore=shutil.ignore_patterns("__pycache__", "build", "*.egg-info"))
    for arguments in ["init"], ["add", "."], ["-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false", "commit", "-m", "test"]:
        run("git", *arguments, directory=tmp_path / "sluice")
    return tmp_path / "sluice"


def pip(*arguments, directory):
    run(sys.executable, "-m", "pip", *arguments, "--no-index", "--no-build-isolation", "--no-cache-dir", directory=directory)


def test_the_lambda_runtime_has_every_module():
    built_in = re.search(r"PACKAGE_MODULES([^;]*?)\n\n", (ROOT / "python/adapter/package.c").read_text())[1]
    assert set(re.findall(r"\w+", built_in)) | {"testing", "pytest_plugin"} == {path.stem for path in (ROOT / "python/sluice").glob("*.py")}


@pytest.mark.deep
def test_the_examples_of_the_manual_run(tmp_path):
    (tmp_path / "manual.py").write_text("\n".join(each for each in EXAMPLES if each not in FILES.values()))
    with sluice.testing.Store(BUILD / "sluice") as store:
        output = run(sys.executable, "-W", "error::ResourceWarning", "manual.py", directory=tmp_path, SLUICE_URL=store.url, PYTHONPATH=str(ROOT / "python"))
    assert output == "herd/rosa Cow(barn='south', celsius=38.6)\n"


@pytest.mark.long
@pytest.mark.long
def test_a_wheel_brings_the_fixture_and_the_types(source, tmp_path):
    pip("wheel", "./python", "--wheel-dir", tmp_path, directory=source)
    pip("install", "--target", tmp_path / "site", f"sluice_store-{sluice.__version__}-py3-none-any.whl", directory=tmp_path)
    project, installed = tmp_path / "project", str(tmp_path / "site")
    project.mkdir()
    for name, text in FILES.items():
        (project / name).write_text(text)
    assert "1 passed" in run(sys.executable, "-m", "pytest", directory=project, PYTHONPATH=installed, SLUICE_PROGRAM=str(BUILD / "sluice"))
    run(sys.executable, "-c", "import average; average.average", directory=project, PYTHONPATH=installed)

    # With --strict, mypy also fails for an ignore that is not needed.
    (project / "mistakes.py").write_text("""
import sluice
from sluice_lambda import Context, Load, Object, on_key, resource

@resource("labels")
def labels(load: Load) -> str:
    return sluice.decode(load, str)

@on_key("k", batch=True)  # type: ignore[type-var]
def run(event: Object, context: Context) -> None:
    context.put(event.version, "")  # type: ignore[arg-type]
    labels.get(context) + event.decode(float)  # type: ignore[operator]
    context.get("k").key  # type: ignore[union-attr]
    context.query("p", float).select(lambda row: row.data.upper())  # type: ignore[attr-defined]

async def main(client: sluice.AsyncClient) -> str:
    await client.put("k", 1, if_absnt=True)  # type: ignore[call-arg]
    async for change in await client.watch("p"):
        return change.version  # type: ignore[return-value]
    return (await client.get("k")).decode(str)
""")
    # misc: Debian 12's mypy accepts only integers in a slice.
    run("mypy", "--strict", "--no-warn-return-any", "--disable-error-code=misc", "average.py", "mistakes.py", directory=project, PYTHONPATH=installed)


@pytest.mark.deep
def test_a_git_url_installs_a_client_that_needs_no_other_package(source, tmp_path, store, key):
    pip("install", "--target", tmp_path / "site", f"git+{source.as_uri()}#subdirectory=python", directory=tmp_path)
    script = f"""
import sluice
client = sluice.Client()
client.put("{key}", {{"a": 1}})
print(client.query("{key}").sum(lambda row: row.data["a"]))
try:
    client.tensor("{key}")
except ModuleNotFoundError as error:
    print(error)
"""
    output = run(sys.executable, "-S", "-c", script, directory=tmp_path, PYTHONPATH=str(tmp_path / "site"), SLUICE_URL=store.url)
    assert output == "1\nthis needs numpy: pip install numpy, or apt install python3-numpy\n"
