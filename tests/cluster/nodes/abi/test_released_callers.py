"""C programs that were built with a released libsluice run with this one."""

import functools
import pathlib
import random
import subprocess
import time

import pytest
from corruption import corrupt_value
from harness import ROOT, Cluster
from mixed import RELEASES

each_release = pytest.mark.parametrize("release", [commit for commit, (level, _) in RELEASES.items() if level >= 6], indirect=True)
CALLER = pathlib.Path(__file__).with_name("caller.c")
READS = ["list", "backup_list", "range", "backup_range", "watch_start", "stream_open"]


@pytest.fixture(scope="module")
def build(library, tmp_path_factory):
    """Builds a program with one release, and returns a function that runs it with today's library."""
    @functools.cache
    def built(tree, linked, source=CALLER, loaded=library):
        folder = tmp_path_factory.mktemp("caller")
        (folder / "libsluice.so.0").symlink_to(loaded)
        subprocess.run(["cc", f"-I{tree}", f"-I{tree}/api", source, linked, "-Wl,-z,now", "-o", folder / "caller"], check=True)
        return lambda cluster, *arguments: subprocess.check_output(
            [folder / "caller", cluster.addresses[1], *map(str, arguments)], env={"LD_LIBRARY_PATH": folder}, text=True, timeout=120)

    return built


@pytest.fixture
def old(build, release, released_library):
    return build(release.build.parent, released_library)


@pytest.fixture(scope="module")
def store():
    """Under whole/ nothing is missing, two pools under farm/ have lost their past, and a value under bad/ is corrupt."""
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        http, value = cluster.http(), random.Random(1).randbytes(5000)
        cluster.cli("pool", "put", "farm/live", "--kind", "volatile", "--shards", "1")
        assert http.call("PUT", "/v1/pools/farm/short", '{"shards": 1, "retention": {"count": 1}}').status == 200
        before = http.put("bad/a", value).json["time_ns"]
        for key in "whole/a", "whole/b", "farm/gate", "farm/live/frame", "farm/short/a", "farm/short/a":
            assert http.put(key, b"1").status in (200, 201)
        after = http.call("GET", "/v1/objects").json["at_ns"]
        corrupt_value(cluster, value)  # restarts the node
        assert http.put("farm/live/frame", b"2").status == 201
        cluster.wait_for(lambda: http.get("farm/short/a", "?version=1").status == 410, 60, "retention keeps the first version")
        cluster.time_for = {call: after if "list" in call else before for call in READS}
        yield cluster


@each_release
def test_the_released_example_runs(build, release, released_library, store):
    assert build(release.build.parent, released_library, release.build.parent / "examples/hello.c")(store) == "hello\n"


@pytest.mark.parametrize("call", READS)
def test_a_new_program_can_ask_for_gaps(build, library, store, call):
    new = build(ROOT, library)
    assert new(store, call, "farm/", store.time_for[call], 1).startswith("ok")
    assert new(store, call, "farm/", store.time_for[call], 0).startswith(("gone", "epoch_lost"))


@each_release
@pytest.mark.parametrize("call", READS)
def test_a_released_program_keeps_its_options(build, release, released_library, old, store, call):
    assert old(store, call, "whole/", store.time_for[call], 0).startswith("ok 2" if call in READS[:4] else "ok 0")
    assert old(store, call, "farm/", store.time_for[call], 1).startswith("ok")
    assert old(store, call, "farm/", store.time_for[call], 0).startswith(("gone", "epoch_lost"))
    if call in READS[:4]:
        before = build(release.build.parent, released_library, loaded=released_library)
        lost = (store, call, "bad/", store.time_for[call], 0)
        assert old(*lost).split()[:2] == before(*lost).split()[:2]


def test_a_restore_keeps_the_order_that_a_program_gives(build, library):
    past, new = time.time_ns() - 60 * 10**9, build(ROOT, library)
    with Cluster(nodes=1) as cluster:
        for key, flags in ("unordered", 0), ("ordered", 1):
            assert new(cluster, "restore", key, past, flags).startswith("ok")
        # Objects without a place in the log come first.
        assert [each["key"] for each in cluster.http().call("GET", f"/v1/history?to={past}").json["versions"]] == ["unordered", "ordered"]


@pytest.mark.parametrize("release", ["502ddcb5"], indirect=True)
def test_a_program_from_before_0_6_0_that_lists_needs_a_rebuild(old, store, capfd):
    with pytest.raises(subprocess.CalledProcessError):
        old(store, "list", "whole/", store.time_for["list"], 0)
    assert "undefined symbol" in capfd.readouterr().err
