"""How fsspec learns of `sluice://`, and pandas on top of it."""

import os
import re
import shutil
import subprocess
import sys

import pytest
from harness import ROOT

CHECK = "; print(fsspec.get_filesystem_class('sluice').__name__)"


def python(*arguments, path=ROOT / "python"):
    done = subprocess.run([sys.executable, *arguments], env={**os.environ, "PYTHONPATH": str(path)}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.deep
@pytest.mark.parametrize("imports", ["import fsspec, sluice", "import sluice, sys; assert not {'fsspec', 'http'} & {*sys.modules}; import fsspec"])
def test_importing_the_package_registers_it_in_either_order(imports):
    assert python("-c", imports + CHECK) == "SluiceFileSystem\n"


@pytest.mark.long
@pytest.mark.long
def test_the_manual_works_with_only_the_entry_point(fs, tmp_path):
    shutil.copytree(ROOT / "python", tmp_path / "source", ignore=shutil.ignore_patterns("__pycache__", "build", "*.egg-info"))
    python("-m", "pip", "install", "--no-index", "--no-build-isolation", "--no-cache-dir", "--target", tmp_path / "site", tmp_path / "source", path="")
    (example,) = re.findall(r"(?ms)^```python\n(.*?)^```$", (ROOT / "docs/guides/files/fsspec.md").read_text())
    python("-c", example, path=tmp_path / "site")
    assert fs.info("farm/herd.csv")["version"] == 2


@pytest.mark.deep
@pytest.mark.parametrize("name", ["Kühe [1] 50%?#.csv", "herd.csv.gz", "herd.csv.zip"])
def test_pandas_writes_all_or_nothing(fs, top, name):
    import pandas

    class Unprintable:
        def __str__(self):
            raise KeyError

    url, herd = f"sluice://{top}/{name}", pandas.DataFrame({"cow": ["Berta", "Rosa"], "celsius": [38.5, 38.6]})
    herd.to_csv(url, index=False)
    with pytest.raises(KeyError):
        pandas.DataFrame({"cow": ["Berta", Unprintable()]}).to_csv(url, chunksize=1)
    assert pandas.read_csv(url).equals(herd)
