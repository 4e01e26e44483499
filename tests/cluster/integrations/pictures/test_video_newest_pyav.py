"""The other tests use Debian's PyAV. `pip install av` gives a much later one, with its own FFmpeg."""

import os
import pathlib
import subprocess
import sys

import av
import pytest

QUICK = "colors or (upright and h265) or (gradual and h264-b)"


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pyav-newest")
    done = subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--retries=1", "--no-compile", "--only-binary=:all:",
                           "--target", folder, "av"], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        pytest.skip(f"cannot install PyAV: {done.stderr.splitlines()[-1]}")
    variables = os.environ | {"PYTHONPATH": str(folder), "TEST_TIMES": ""}
    version = subprocess.check_output([sys.executable, "-c", "import av; print(av.__version__)"], env=variables, text=True).strip()
    print(f"PyAV {version}")
    assert version != av.__version__
    return variables


@pytest.mark.parametrize("chosen", [pytest.param(QUICK, id="some", marks=pytest.mark.deep), pytest.param("", id="all", marks=pytest.mark.long)])
def test_pictures_and_clips_are_the_same_with_the_newest_pyav(environment, chosen):
    files = [pathlib.Path(__file__).with_name(f"test_video_{name}.py") for name in ("appearance", "refresh", "tensors")]
    done = subprocess.run([sys.executable, "-m", "pytest", "-q", "--tb=short", "-k", chosen, *files], env=environment,
                          stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stdout[-6000:]
