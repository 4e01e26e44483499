"""The Python packages of a lambda: wheels in the store, requirements that pip resolves, and installed environments."""

import hashlib
import platform
import random
import shutil
import subprocess
import sys
import venv

import pytest
from bundle_kit import MAIN, ask, folder, lambda_files, refused, stored_wheels, unpacked, wheel, works
from harness import Empty

SITE = f"lib/python3.{sys.version_info.minor}/site-packages"
INDEX = {**wheel("top", "1.0", requires=["base<2", "absent; python_version < '3'"]), **wheel("base", "1.0"), **wheel("base", "2.0")}


@pytest.fixture(scope="module")
def environments(tmp_path_factory):
    return tmp_path_factory.mktemp("environments")


@pytest.fixture(scope="module")
def cluster(environments):
    with Empty(nodes=1, sluiced_options=("--python-environments", environments)) as running:
        yield running


@pytest.fixture(autouse=True)
def cache(monkeypatch, tmp_path_factory):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.getbasetemp() / "cache"))


@pytest.fixture
def offline(monkeypatch):
    monkeypatch.setenv("PIP_NO_INDEX", "1")


def test_lambdas_get_their_own_versions_and_share_equal_wheels(cluster, tmp_path):
    common = wheel("common", "1", {"space/a.py": "", "common-1.data/platlib/moved.py": "", "common-1.data/scripts/tool": "",
                                   "common.pth": "extra\n", "extra/added.py": ""})
    before = len(stored_wheels(cluster)), len(unpacked(cluster, "wheel"))
    for name, version in ("old", "1.0"), ("new", "2.0"):
        files = {**lambda_files(name), **common, **wheel("numpy", version, {"space/b.py": ""})}
        assert ("storing common-1" in works(cluster, "lambda", "put", folder(tmp_path / name, files)).stderr) == (name == "old")
    assert [ask(cluster, name, "load('numpy').VERSION") for name in ("old", "new")] == ["1.0", "2.0"]
    assert (len(stored_wheels(cluster)), len(unpacked(cluster, "wheel"))) == (before[0] + 3, before[1] + 3)
    assert len({ask(cluster, name, "load('os').stat(load('common').__file__).st_ino") for name in ("old", "new")}) == 1
    assert ask(cluster, "old", "all(map(load, ['space.a', 'space.b', 'moved', 'added'])), load('importlib.metadata').version('numpy')") == "(True, '1.0')"
    assert ask(cluster, "old", "load('yaml')") == "ModuleNotFoundError"
    assert "_sluice" not in works(cluster, "pool", "ls").stdout


@pytest.mark.deep
def test_a_stored_wheel_with_other_contents_is_not_loaded(cluster, tmp_path):
    (content,) = (files := wheel("changed", "1")).values()
    works(cluster, "pool", "put", "_sluice/wheels", "--shards", 1, "--policy", '{"retention": {"count": 1}}')
    key = f"_sluice/wheels/{hashlib.sha256(content).hexdigest()}/0"
    cluster.http().put(key, content.replace(b"'1'", b"'2'"))
    path = folder(tmp_path / "changed", {**lambda_files("changed"), **files})
    assert "has the wrong SHA-256" in refused(cluster, "lambda", "put", path)
    works(cluster, "rm", key)
    works(cluster, "lambda", "put", path)


@pytest.mark.deep
def test_an_installed_environment(cluster, environments, tmp_path):
    venv.create(tmp_path / "venv")
    (environments / "vision").symlink_to(folder(tmp_path / "venv", {f"{SITE}/numpy.py": "VERSION = 'installed'"}))
    folder(environments / "older", {"lib/python3.8/site-packages/x.py": ""})
    source = folder(tmp_path, {"see.py": MAIN}) / "see.py"
    works(cluster, "lambda", "put", source, "--environment", "vision", "--config", '{"watch": "see/"}')
    assert (ask(cluster, "see", "load('numpy').VERSION"), ask(cluster, "see", "load('yaml')")) == ("installed", "ModuleNotFoundError")
    works(cluster, "lambda", "put", source)
    assert ask(cluster, "see", "load('numpy').VERSION") == "installed", "a new version keeps the environment"
    venv.create(tmp_path / "venv", system_site_packages=True)
    works(cluster, "lambda", "put", folder(tmp_path / "see", {**lambda_files("see", environment="vision"), "requirements.txt": "absent"}))
    assert ask(cluster, "see", "load('numpy').VERSION, load('yaml').__name__") == "('installed', 'yaml')"
    assert "has no environment absent" in refused(cluster, "lambda", "put", source, "--environment", "absent")
    assert f"create it with Python 3.{sys.version_info.minor}" in refused(cluster, "lambda", "put", source, "--environment", "older")


def system_library(name):
    return subprocess.run(["c++", f"-print-file-name={name}"], capture_output=True, text=True, check=True).stdout.strip()


@pytest.mark.deep
def test_an_environment_can_have_its_own_gflags(cluster, environments, tmp_path):
    library = folder(environments / "arrow", {f"{SITE}/x.py": ""}) / "lib/libgflags.so"
    shutil.copy(system_library("libgflags.so.2.2"), library)
    files = {**lambda_files("arrow", environment="arrow"), "main.py": f"import ctypes; gflags = ctypes.CDLL({str(library)!r})\n{MAIN}"}
    works(cluster, "lambda", "put", folder(tmp_path / "arrow", files))
    assert ask(cluster, "arrow", "gflags._name") == str(library)


@pytest.mark.deep
@pytest.mark.parametrize(("cxx", "openssl", "used"), [("6.0.999", "3.100.0", True), ("6.0.9", "3.0.0", False)])
def test_the_libraries_of_a_conda_environment_are_used_if_they_are_newer(cluster, environments, tmp_path, cxx, openssl, used):
    name = f"conda{cxx}"
    root = folder(environments / name, {f"{SITE}/x.py": "", f"conda-meta/openssl-{openssl}-h0_0.json": ""})
    for library in "libstdc++.so.6", "libcrypto.so.3", "libssl.so.3":
        shutil.copy(system_library(library), root / "lib")
    (root / "lib/libstdc++.so.6").rename(root / f"lib/libstdc++.so.{cxx}")
    (root / "lib/libstdc++.so.6").symlink_to(f"libstdc++.so.{cxx}")
    works(cluster, "lambda", "put", folder(tmp_path / name, lambda_files(name, environment=name)))
    mapped = ask(cluster, name, f"' '.join(sorted({{line.split('/')[-1].strip() for line in open('/proc/self/maps') if '/{name}/' in line}}))")
    assert mapped == (f"libcrypto.so.3 libssl.so.3 libstdc++.so.{cxx}" if used else "")


@pytest.mark.deep
@pytest.mark.parametrize("files", [
    {"requirements.txt": "# pinned\r\nTop == 1.0\r\n".encode("utf-16")},
    {"pyproject.toml": "\ufeff[project]\nname = 'x'\ndependencies = ['top>=1']\n"},
])
def test_pip_resolves_requirements(cluster, tmp_path, offline, files):
    works(cluster, "lambda", "put", folder(tmp_path / "pip", {**lambda_files("pip"), **INDEX, **files, "pip.py": "raise SystemExit(9)"}))
    assert ask(cluster, "pip", "load('top').VERSION, load('base').VERSION") == "('1.0', '1.0')"
    assert ask(cluster, "pip", "load('os').path.isfile(load('base').__cached__)") == "True"


@pytest.mark.deep
@pytest.mark.parametrize(("files", "cause"), [
    ({"requirements.txt": "top\nbase==2.0"}, "conflicting dependencies"),
    ({"pyproject.toml": "[project]\ndynamic = ['dependencies']"}, "export them to requirements.txt"),
    ({"pyproject.toml": "[tool.poetry.dependencies]\ntop = '*'"}, "export them to requirements.txt"),
    ({"pyproject.toml": "[project\n"}, "line 1"),
    ({"requirements.txt": "top", **lambda_files("bad", platform={"python": "3.99"})}, "needs Python 3.99"),
    ({"requirements.txt": "native", **wheel("native", "1", tag="py3-none-manylinux2014_s390x"), **lambda_files("bad", platform={"machine": "s390x"})},
     f'manylinux2014_s390x.whl, which does not run on this node; put "platform": {{"python": "3.{sys.version_info.minor}", "machine": "{platform.machine()}"'),
])
def test_requirements_that_cannot_be_met_are_refused(cluster, tmp_path, offline, files, cause):
    assert cause in refused(cluster, "lambda", "put", folder(tmp_path / "bad", {**lambda_files("bad"), **INDEX, **files}))


@pytest.mark.long
def test_a_wheel_larger_than_a_value(cluster, tmp_path):
    weights = random.Random(1).randbytes(70 << 20)
    works(cluster, "lambda", "put", folder(tmp_path / "large", {**lambda_files("large"), **wheel("large", "1", {"large/weights": weights})}))
    shutil.rmtree(tmp_path / "large")
    expression = "load('hashlib').sha256(load('pkgutil').get_data('large', 'weights')).hexdigest()"
    assert ask(cluster, "large", expression) == hashlib.sha256(weights).hexdigest()


@pytest.mark.long
def test_two_releases_of_numpy_from_the_package_index(cluster, tmp_path):
    versions = {"numpy1": "1.26.4", "numpy2": "2.1.3"}
    for name, version in versions.items():
        files = {**lambda_files(name, load_timeout_ms=60000), "main.py": "import numpy\n" + MAIN, "requirements.txt": f"numpy=={version}\n"}
        works(cluster, "lambda", "put", folder(tmp_path / name, files))
    for name, version in versions.items():
        assert ask(cluster, name, "numpy.__version__, round(float(numpy.linalg.det([[2, 1], [1, 3]])))") == f"('{version}', 5)"
