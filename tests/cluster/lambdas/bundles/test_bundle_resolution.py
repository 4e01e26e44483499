"""When an upload runs pip, and which wheels pip may choose."""

import runpy

import pytest
from bundle_kit import ask, folder, lambda_files, refused, wheel
from harness import ROOT, Empty

resolution_record = runpy.run_path(str(ROOT / "cli/lambda/bundle_resolve.py"))["resolution_record"]


@pytest.fixture(scope="module")
def cluster():
    with Empty(nodes=1) as running:
        yield running


@pytest.fixture(autouse=True)
def offline(monkeypatch, tmp_path):
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def record(path, files):
    return resolution_record(folder(path, files), ["wheel"], ["--requirement", "requirements.txt"])


def test_every_input_of_pip_counts(tmp_path, monkeypatch):
    text = "-i https://index.test/simple\n-r more/base.txt\n./own.whl\nherd==${HERD} \\\n --hash=sha256:00 # see a/b\ntorch @ https://index.test/t.whl\n"
    records = [record(tmp_path, {"requirements.txt": text.encode("utf-16"), "more/base.txt": "-c pins.txt", "more/pins.txt": "a==1", "own.whl": "1"})]
    assert record(tmp_path, {"main.py": "changed"}) == records[0]
    records += [record(tmp_path, files) for files in ({"more/pins.txt": "a==2"}, {"own.whl": "2"}, {"wheels/a.whl": "1"}, {"wheels/a.whl": "2"})]
    for variable in "HERD", "PIP_PRE":
        monkeypatch.setenv(variable, "1")
        records.append(record(tmp_path, {}))
    assert None not in records and len(set(records)) == len(records)


@pytest.mark.parametrize("line", [".", "-e lib", "../lib[fast]", "a @ git+https://git.test/a", "a.tar.gz", "-r https://index.test/r.txt", "-r requirements.txt"])
def test_what_can_change_unseen_is_resolved_every_time(tmp_path, line):
    assert record(tmp_path, {"requirements.txt": line}) is None


@pytest.mark.long
@pytest.mark.long
def test_unchanged_requirements_do_not_run_pip(cluster, tmp_path):
    def runs_pip(files, **variables):
        log = tmp_path / "pip.log"
        log.unlink(missing_ok=True)
        cluster.cli("lambda", "put", folder(tmp_path / "app", files), env={"PIP_LOG": log, **variables})
        return log.exists()

    assert runs_pip({**lambda_files("app"), "requirements.txt": "herd", **wheel("herd", "1")})
    assert not runs_pip({"names.py": "FIRST = 'Berta'"})
    assert ask(cluster, "app", "load('herd').VERSION, load('names').FIRST") == "('1', 'Berta')"
    assert runs_pip({}, SLUICE_RESOLVE=1)
    (cached,) = (tmp_path / "cache/sluice/wheels").iterdir()
    cached.write_bytes(b"corrupt")
    assert runs_pip({})


@pytest.mark.deep
def test_a_wheel_that_was_built_on_another_kind_of_node_is_resolved(cluster, tmp_path):
    files = {**lambda_files("far", platform={"machine": "s390x"}), "requirements.txt": "herd", **wheel("herd", "1", tag="py3-none-linux_s390x")}
    assert "linux_s390x.whl, which does not run on this node" in refused(cluster, "lambda", "put", folder(tmp_path / "far", files))
