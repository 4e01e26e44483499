"""Quotas, open windows, tokens and mirrors in a backup, and the list of what a restore leaves out."""

import json
import time

import pytest
from backup_tools import Store, stream_of
from lambda_upload import install_lambda
from mirror_sites import Mirror, Site
from mixed import upgrade
from nginx import Nginx
from sluice_cli import run_cli
from token_tools import secured
from waiting import wait_for

SECOND = 10**9
WINDOWS = """
from sluice_lambda import on_window

@on_window("scales/", size=1)
def count(window, context):
    context.put(f"counts/{window.start_ns}", str(len(list(window.versions()))))
"""
COPY = """
from sluice_lambda import on_prefix

@on_prefix("%s/")
def copy(event, context):
    context.put("%s/" + event.key, event.value)
"""


def quotas(site):
    return {each["prefix"]: {name: each[name] for name in ("bytes", "objects", "shards", "rate") if name in each} for each in site.http().call("GET", "/v1/quotas").json["quotas"]}


def test_quotas_come_back_even_if_they_are_exceeded(tmp_path, backup_kind):
    with Site() as source, Site() as target:
        target.ok("PUT", "quotas/own", {"objects": 7})
        for prefix in "farm", "own", "removed":
            source.put(f"{prefix}/a", b"x")
            source.ok("PUT", f"quotas/{prefix}", {"objects": 0})
        source.cli("backup", *backup_kind, tmp_path)
        target.cli("restore", tmp_path)
        source.ok("DELETE", "quotas/removed")
        source.put("removed/b", b"x")
        limits = {"objects": 1, "bytes": 5000, "shards": 4, "rate": 900}
        source.ok("PUT", "quotas/farm", limits)
        source.cli("backup", "--since", tmp_path, tmp_path)
        assert "the quota of own: this store has its own" in target.cli("restore", tmp_path).stderr
        assert quotas(target) == {"farm": limits, "own": {"objects": 7}}
        wait_for(lambda: target.ok("GET", "quotas/farm")["state"] == "live")
        assert target.ask("PUT", "objects/farm/b", b"x").code == "quota_exceeded"


def open_windows(site):
    return site.ok("GET", "objects?prefix=_sluice/state/windows")["objects"]


@pytest.mark.parametrize("ahead", [pytest.param(0, id="on-time"), pytest.param(2 * SECOND, id="early", marks=pytest.mark.deep)])
def test_an_open_window_runs_once_with_all_its_versions(tmp_path, ahead):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/scales", {"shards": 1, "lateness": 3 * SECOND, "retention": {"age": "1h"}})
        install_lambda(source, "windows", WINDOWS)
        install_lambda(source, "zcopy", COPY % ("counts", "copied"))
        start = (source.now() + ahead) // SECOND * SECOND
        stored = [source.ok("PUT", "objects/scales/cow", b"x", Sluice_Object_Time=str(start + number)) for number in range(5)]
        wait_for(lambda: open_windows(source))
        source.cli("backup", "--at", max(int(each["time_ns"]) for each in (*stored, *open_windows(source))), tmp_path)
        wait_for(lambda: time.time_ns() > start + 4 * SECOND)
        assert "once the overdue windows have run" in target.cli("restore", tmp_path).stderr
        assert not open_windows(target) and target.ok("GET", "pools/scales") == source.ok("GET", "pools/scales")
        wait_for(lambda: target.http().get(f"copied/counts/{start}").body == b"5", what="the next lambda misses the window")
        target.cli("restore", "--only-lambdas", tmp_path)
        assert not open_windows(target) and target.http().get(f"counts/{start}").headers["Sluice-Version"] == "1"


@pytest.mark.deep
def test_a_window_whose_versions_a_copy_lacks_is_named_and_parked(tmp_path):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/scales", {"shards": 1, "lateness": 3 * SECOND})
        install_lambda(source, "windows", WINDOWS)
        start = source.now() // SECOND * SECOND
        stored = [source.ok("PUT", "objects/scales/cow", b"x", Sluice_Object_Time=str(start + number)) for number in range(3)]
        source.cli("backup", "--no-history", "--at", max(int(each["time_ns"]) for each in (*stored, *wait_for(lambda: open_windows(source)))), tmp_path)
        assert "older versions in the open windows of the lambda windows" in target.cli("restore", tmp_path).stderr
        (parked,) = wait_for(lambda: target.ok("GET", "lambdas/windows")["parked_events"])
        assert "no longer kept" in parked["error"] and target.http().get(f"counts/{start}").status == 404


@pytest.mark.deep
@pytest.mark.parametrize("way", ["files", "stream", "only-lambdas"])
def test_retention_waits_for_a_failed_upload_until_the_restore_is_repeated(tmp_path, way):
    with Site() as source, Site() as target, Nginx(target.url, directives=f"location = /v1/lambdas {{ limit_except GET {{ deny all; }} proxy_pass {target.url}; }}") as proxy:
        source.ok("PUT", "pools/scales", {"shards": 1, "lateness": 2 * SECOND, "retention": {"age": "1h"}})
        install_lambda(source, "windows", WINDOWS)
        start = source.put("scales/cow", b"x") // SECOND * SECOND
        source.cli("backup", "--at", wait_for(lambda: open_windows(source))[0]["time_ns"], tmp_path)
        wait_for(lambda: time.time_ns() > start + 4 * SECOND)
        assert "the overdue windows of the lambda windows" in run_cli("restore", tmp_path, url=proxy.url, status=range(1, 9)).stderr
        assert not target.ok("GET", "pools/scales").get("retention")
        target.put("result", b"x")
        again = {"files": [tmp_path], "stream": ["-"], "only-lambdas": ["--only-lambdas", tmp_path]}[way]
        target.cli("restore", *again, input=stream_of(tmp_path))
        assert target.ok("GET", "pools/scales") == source.ok("GET", "pools/scales") and target.http().get(f"counts/{start}").body == b"1"

        target.ok("PUT", "pools/scales", {"retention": {}})
        assert "not from the backup" in target.cli("restore", tmp_path, status=1).stderr
        target.cli("restore", "--only-lambdas", tmp_path)
        assert not target.ok("GET", "pools/scales").get("retention")


@pytest.mark.deep
def test_a_restored_window_has_the_results_of_a_lagging_pipeline(tmp_path):
    with Site() as source, Site() as target:
        for prefix in "raw", "scales":
            source.ok("PUT", f"pools/{prefix}", {"shards": 1, "lateness": SECOND})
        install_lambda(source, "windows", WINDOWS)
        install_lambda(source, "weigh", COPY % ("raw", "scales"), cut="origin")
        source.cli("lambda", "disable", "weigh")
        start = (source.now() // SECOND + 2) * SECOND
        for number in range(3):
            source.put("raw/cow", b"x", Sluice_Object_Time=str(start + number))
        wait_for(lambda: time.time_ns() > start + 2 * SECOND)
        source.cli("lambda", "enable", "weigh")
        wait_for(lambda: source.http().get(f"counts/{start}").body == b"3")
        timer = source.ask("GET", "history?prefix=_sluice/state/windows", Accept="application/x-ndjson").body.splitlines()
        source.cli("backup", "--at", json.loads(timer[1])["time_ns"], tmp_path)  # it has fired, and has not run
        target.cli("restore", tmp_path)
        wait_for(lambda: target.http().get(f"counts/{start}").body == b"3", show=lambda: target.http().get(f"counts/{start}").body)


def test_a_backup_names_a_missing_parent_folder(tmp_path):
    with Site() as source:
        assert "its parent folder first" in source.cli("backup", tmp_path / "absent/farm", status=1).stderr


def test_tokens_come_back_by_name_and_stay_revoked(tmp_path):
    with Site() as source, secured(source) as old, Site() as target, secured(target) as new:
        team = old.root.create("admin:farm/", expires_in="30d")
        barn, dropped, revoked = team.create("write:farm/barn/"), old.root.create("read"), old.root.create("read")
        old.root.ticket(prefix="farm/")
        record = old.root.get(f"_sluice/tokens/{barn.id}").json
        old.root.cli("backup", "--no-tokens", tmp_path)
        assert record["verifier"].encode() not in stream_of(tmp_path)
        assert "4 stored tokens: the backup was made without them" in new.root.cli("restore", tmp_path).stderr
        assert "there is no backup" in dropped.cli("backup", "--tokens", tmp_path, code=1).stderr

        old.root.cli("backup", "--since", tmp_path, tmp_path)
        assert barn.token.rpartition("_")[2].encode() not in stream_of(tmp_path)
        assert "--tokens FILE" in target.cli("restore", tmp_path).stderr
        assert "4 stored tokens: --no-tokens" in new.root.cli("restore", "--no-tokens", tmp_path).stderr
        said = new.root.cli("restore", tmp_path).stderr
        assert all(f"restored the token {each.id}" in said for each in (team, barn, dropped, revoked)) and "write:farm/barn/" in said
        wait_for(lambda: new.root.listed() == old.root.listed())

        assert old.root.revoke(dropped).status == new.root.revoke(revoked).status == 200
        old.root.cli("token", "expire", team.id, "--in", "1h")
        old.root.cli("backup", "--since", tmp_path, tmp_path)
        assert f"the token {revoked.id}: this store has revoked it" in new.root.cli("restore", tmp_path).stderr
        wait_for(lambda: new.root.listed() == {each.id: old.root.listed()[each.id] for each in (team, barn)})
        assert [barn.at(new).put(key).status for key in ("farm/barn/gate", "farm/gate")] == [201, 403]

        path = f"/v1/restore?token_id={'0' * len(barn.id)}"
        assert [new.root.call("POST", path, body).status for body in (b"", b"[", record | {"more": 1})] == [400] * 3
        assert [caller.call("POST", path, record).status for caller in (barn.at(new), new.root.create("admin"))] == [403] * 2


def test_a_mirror_comes_back_paused_and_takes_over_when_it_is_resumed(tmp_path):
    with Site() as edge, Site() as centre, secured(centre) as gate, Site() as restored:
        token = gate.root.create("write:farm/", "read:models/").token
        for name, direction in ("farm", "to"), ("models", "from"):
            edge.ok("PUT", f"mirrors/{name}", {"prefix": name, direction: f"http://127.0.0.1:{gate.port}", "token": token, "heartbeat": "100ms"})

        def exchange(site, key):
            site.put(f"farm/{key}", b"x")
            centre.put(f"models/{key}", b"x")
            wait_for(lambda: key in centre.values("farm/") and key in site.values("models/"), show=lambda: site.ok("GET", "mirrors"))

        exchange(edge, "before")
        edge.cli("backup", "--no-mirrors", tmp_path)
        assert "the mirror farm: the backup was made without mirrors" in restored.cli("restore", tmp_path).stderr
        assert token.encode() not in stream_of(tmp_path) and restored.ok("GET", "mirrors")["mirrors"] == []
        assert gate.root.create("read").call("GET", "/v1/backup?mirrors=true").status == 403
        edge.cli("backup", "--since", tmp_path, tmp_path)
        assert not any(token in manifest.read_text() for manifest in tmp_path.glob("*.json"))
        restored.cli("restore", tmp_path)
        restored.cli("mirror", "rm", "farm")
        restored.cli("restore", tmp_path)
        exchange(edge, "during")
        assert [(each["state"], each["options"]) for each in restored.ok("GET", "mirrors")["mirrors"]] == [("paused", {"heartbeat": "100ms"})] * 2
        assert restored.ask("PUT", "objects/models/own", b"x").status == 403 and set(restored.values("models/")) == {"before"}
        assert "farm is paused" in restored.cli("doctor", status=None).stdout

        for name in "farm", "models":
            restored.cli("mirror", "resume", name)
        exchange(restored, "after")
        assert len(centre.ok("GET", "mirrors")["mirrors"]) == 2
        assert len(centre.histories("farm/")["before"]) == len(restored.ok("GET", "history/models/before")["versions"]) == 1
        wait_for(lambda: edge.ok("GET", "mirrors/farm")["state"] == "failing")
        wait_for(lambda: "remove the other one here before you resume it" in edge.ok("GET", "mirrors/farm")["error"])


@pytest.mark.deep
@pytest.mark.parametrize("direction", ["to", "from"])
def test_a_mirror_resumes_after_the_other_cluster_was_restored(tmp_path, direction):
    with Site() as source, Site() as target, Mirror("farm", source, target, direction) as mirror:
        mirror.add()
        mirror.put("before")
        mirror.check()
        mirror.other.cli("backup", "--history", tmp_path)
        mirror.other.stop()
        (mirror.other.directory / "node1").rename(mirror.other.directory / "lost")
        mirror.other.start()
        assert "another cluster runs it" in mirror.other.cli("restore", tmp_path).stderr
        mirror.fails_with("sluice mirror resume")
        mirror.put("after")
        mirror.owner.cli("mirror", "resume", "farm")
        mirror.check()


def test_the_site_of_a_released_cluster_is_restored_or_listed(release, tmp_path):
    with Store(release.build) as old:
        level_4 = release.level >= 4
        old.put("farm/cow", "held")
        old.works("hold", "put", "audit")
        old.put("farm/cow", "later")
        if level_4:
            old.works("quota", "put", "farm", "--objects", 5)
            old.works("mirror", "add", "up", "--prefix", "barn/", "--into", "copy/", "--to", old.url)
        old.backup(tmp_path / "own")
        upgrade(old)
        old.cli("backup", "--no-history", tmp_path / "cut")
        old.cli("backup", tmp_path / "image")
    for name in "own", "cut", "image":
        whole = release.level >= 5 or name != "own"
        with Site() as target:
            assert ("restored 1 hold," if whole else "any quotas: the backup does not record them") in target.cli("restore", tmp_path / name).stderr
            assert quotas(target) == ({"farm": {"objects": 5}} if whole and level_4 else {})
            if name == "image":
                assert target.http().get("farm/cow", "?at=" + target.ok("GET", "holds/audit")["at_ns"]).body == b"held"
                assert [each["state"] for each in target.ok("GET", "mirrors")["mirrors"]] == ["paused"] * level_4
