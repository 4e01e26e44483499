"""SIGHUP reloads the file of `sluice bridge camera --config`."""

import video
from harness import Cluster
from site_kit import Supervisor
from waiting import wait_for


def test_a_reload_restarts_only_changed_cameras_and_a_faulty_file_none(tmp_path):
    video.encode(tmp_path / "gate.mp4", frames=20, rate=10, size="64x48", group=5)

    def write(**cameras):
        sections = "".join(f"[cams/{name}]\nsource = gate.mp4\n{more}\n" for name, more in cameras.items())
        (tmp_path / "cameras.conf").write_text("loop = yes\n" + sections)

    def records(name):
        def latest():
            return sum(int(each["version"]) for each in cluster.http().call("GET", f"/v1/objects?prefix=cams/{name}").json["objects"])

        before = latest()
        wait_for(lambda: latest() > before + 1, what=f"{name} is not recorded", interval=0.1)

    write(same="", changed="", removed="")
    with Cluster(nodes=1) as cluster, \
            Supervisor(tmp_path / "log", "bridge", "camera", "--config", "cameras.conf", url=cluster.url, cwd=tmp_path) as bridge:
        for name in "same", "changed", "removed":
            records(name)
        write(same="colour = red")
        bridge.reload("the cameras keep their settings")
        records("removed")
        write(added="", changed="buffer = 1M", same="")
        bridge.reload("reloaded cameras.conf cameras=3")
        for name in "same", "changed", "added":
            records(name)
        assert [bridge.said(f"cams/{name}: finished") for name in ("same", "changed", "removed")] == [0, 1, 1]
        write(only="")
        bridge.reload("reloaded cameras.conf cameras=1")
        records("only")
