"""The Python package on the oldest release that it supports, which is that of JetPack 6."""

import pathlib
import subprocess

import fsspec
import pytest
from harness import BUILD, ROOT
from testbed.cache import conda

TOUR = """
import asyncio, contextlib, dataclasses, importlib, pkgutil, sys
from datetime import datetime, timezone
import sluice, sluice_lambda

assert sys.version_info[:2] == (3, 10)
for module in pkgutil.walk_packages(sluice.__path__, "sluice."):
    if module.name != "sluice.pytest_plugin":
        importlib.import_module(module.name)

@dataclasses.dataclass
class Cow:
    seen: list["datetime"] | None

async def read(url):
    async with sluice.AsyncClient(url) as client:
        return (await client.get("cow")).decode(Cow)

with sluice.testing.Store(sys.argv[1]) as store, sluice.Client(store.url) as client:
    with client.watch("cow") as watch:
        client.put("cow", {"seen": ["2026-05-01T06:00:00.5Z", "2026-05-01T08:00:00.500000001+0200"]})
        assert next(watch).version == 1
    assert asyncio.run(read(store.url)) == Cow([datetime(2026, 5, 1, 6, 0, 0, 500000, timezone.utc)] * 2)
    with open("echo.py", "w") as file:
        file.write("import sluice_lambda\\n@sluice_lambda.on_key('cow')\\nasync def echo(event, context): context.put('out', [event.version])")
    assert "[1]" in store.cli("lambda", "run", "echo.py", "cow", "--python", sys.executable)
    files = sluice.fs.SluiceFileSystem(url=store.url)
    with files.open("whole", "w") as file:
        file.write("moo")
    with contextlib.suppress(KeyError), files.open("half", "w") as file:
        file.write("m")
        raise KeyError
    assert files.cat("whole") == b"moo" and files.modified("whole").tzinfo and not files.exists("half")
"""


@pytest.mark.deep
def test_the_package_works_on_python_3_10(tmp_path):
    python = conda("python3.10", "python=3.10") / "python"
    (tmp_path / "fsspec").symlink_to(pathlib.Path(fsspec.__file__).parent)
    subprocess.run([python, "-B", "-c", TOUR, BUILD / "sluice"], cwd=tmp_path, env={"PYTHONPATH": str(ROOT / "python")}, check=True)
