"""Every reader of a prefix's history gets the versions that a restore has brought."""

import json

import pytest
from backup_tools import Store
from lambda_upload import lambda_status
from sluice_cli import AS_COPY

import sluice

COPY = """
from sluice_lambda import on_prefix

@on_prefix("weighings/")
def copy(event, context):
    context.put(f"NAME/{event.key}/{event.version}", event.value)
"""
COUNT = """
from sluice_lambda import on_prefix

@on_prefix("ask")
def count(event, context):
    context.put("counted", str(len(list(context.range(prefix="weighings/")))))
"""
KEYS = [f"weighings/{number}" for number in range(6)]


@pytest.fixture(scope="module", params=["image", "history", "latest"])
def restored(request, tmp_path_factory):
    """A restored store with one new version, and its versions as (key, version, commit timestamp)."""
    folder = tmp_path_factory.mktemp("restored")
    with Store() as source:
        written = [(key, source.put(key, '{"kg": 600}')) for key in KEYS * 2]
        source.backup(*{"image": [], "history": [AS_COPY], "latest": ["--no-history"]}[request.param], folder)
    with Store() as store:
        store.works("restore", folder)
        written = [*written[len(KEYS) * (request.param == "latest") :], ("weighings/new", store.put("weighings/new", '{"kg": 620}'))]
        yield store, [(key, each["version"], int(each["time_ns"])) for key, each in written], request.param != "latest"


def test_exports_pages_and_replays_have_them(restored):
    store, versions, _ = restored
    wanted = sorted(each[:2] for each in versions)
    assert sorted(json.loads(line)["key"] for line in store.works("export", "weighings/", "--json").splitlines()) == [key for key, _ in wanted]
    with sluice.Client(store.url, timeout=60) as client:
        assert sorted((each.key, each.version) for each in client.history(prefix="weighings/")) == wanted
    paged, query = [], ""
    while query is not None:
        page = store.client.call("GET", "/v1/history?prefix=weighings/&limit=2" + query).json
        paged += [(each["key"], each["version"]) for each in page["versions"]]
        query = f"&cursor={page['cursor']}" if page.get("cursor") else None
    assert sorted(paged) == wanted
    store.works("replay", "weighings/", "--prefix-to", "again/", "--speed", "max")
    assert len(store.client.call("GET", "/v1/history?prefix=again/").json["versions"]) == len(wanted)


def test_a_lambda_reads_them(restored, tmp_path):
    store, versions, _ = restored
    (tmp_path / "count.py").write_text(COUNT)
    store.works("lambda", "put", tmp_path / "count.py")
    store.put("ask", "now")
    store.wait_for(lambda: store.client.get("counted").status == 200, 60, "the lambda does not run")
    assert int(store.client.get("counted").body) == len(versions)


@pytest.mark.parametrize("name", ["all", "later", "range"])
def test_a_backfill_runs_those_of_its_range(restored, tmp_path, name):
    store, versions, whole = restored
    wanted = {"all": versions, "later": versions[2:], "range": versions[1:4]}[name]
    (tmp_path / f"{name}.py").write_text(COPY.replace("NAME", name))
    store.works("lambda", "put", tmp_path / f"{name}.py", "--from", wanted[0][2], *["--to", wanted[-1][2]] * (name == "range"))
    assert {each["key"] for each in store.objects() if each["key"].startswith(name)} == {f"{name}/{key}/{version}" for key, version, _ in wanted}
    assert (lambda_status(store, name)["backfill"]["gap"] is None) == whole


def test_a_site_file_does_not_repeat_its_backfill_after_a_restore(tmp_path, backup_kind):
    (tmp_path / "copy.py").write_text(COPY.replace("NAME", "out"))
    (tmp_path / "site.yaml").write_text("lambdas:\n  copy: {file: copy.py, from: 2020-01-01T00:00:00Z}\n")
    with Store() as source, Store() as target:
        source.put("weighings/old", "600")
        source.works("apply", tmp_path / "site.yaml")
        source.wait_for(lambda: source.client.get("out/weighings/old/1").status == 200, 60, "there is no backfill")
        source.backup(*backup_kind, tmp_path / "backups")
        target.works("restore", tmp_path / "backups")
        target.works("apply", tmp_path / "site.yaml")
        target.put("weighings/old", "601")
        target.wait_for(lambda: target.client.get("out/weighings/old/2").status == 200, 60, "the lambda does not run")
        assert target.client.get("out/weighings/old/1").headers["Sluice-Version"] == "1"


@pytest.mark.parametrize("way", ["image", "copy", "past copy"])
def test_a_key_that_an_incomplete_pool_lacks_altogether_is_gone_and_not_absent(tmp_path, way):
    with Store(options=("--history-ms-min", 100)) as source, Store() as target:
        source.put_pool("short", shards=2, retention={"count": 1})
        source.put("long/gate", "open")
        then = source.put("short/gate", "open")["time_ns"]
        source.put("short/gate", "shut")
        source.wait_for(lambda: source.client.get("short/gate", f"?at={then}").status == 410, 60, "nothing is removed")
        source.run("backup", *{"image": [], "copy": [AS_COPY], "past copy": ["--at", then]}[way], tmp_path)
        done = target.run("restore", "--at", then, tmp_path)
        assert done.returncode == 3 and b'"short" may lack' in done.stderr, done.stderr
        assert target.client.get("short/gate", f"?at={then}").status == 410
        assert [target.client.get(*each).status for each in (["short/gate"], ["long/never", f"?at={then}"])] == [404, 404]
