"""A restored store watches the inputs that its source did, and the Python client manages them."""

import asyncio
from datetime import timedelta

import pytest
import sluice
from inputs_kit import Inputs
from mirror_sites import Site
from sluice_cli import AS_COPY
from waiting import wait_for


def states(client):
    return {each["name"]: (each["kind"], each["state"]) for each in client.list_inputs()}


@pytest.fixture(scope="module")
def source():
    with Site() as cluster, sluice.Client(cluster.url) as client:
        for key in "farm/scales/north", "farm/scales/retired":
            client.put(key, 610)
        client.put_expectation("farm/scales", every="1h")
        client.put_expectation("/", notify="notices/")
        client.heartbeat("backups/farm", "25h", kind="backup")
        client.heartbeat("cams/gate", "1s", kind="camera")
        client.heartbeat("jobs/retired", "1s")
        wait_for(lambda: len(client.list_inputs()) == 5)
        for name in "farm/scales/retired", "jobs/retired":
            client.dismiss_input(name)
        wait_for(lambda: len(client.list_inputs(state="dismissed")) == 2)
        yield cluster


@pytest.fixture
def target():
    with Site() as cluster:
        yield cluster


@pytest.mark.parametrize("maker", ["image", "command", "rest"])
def test_expectations_and_inputs_come_back(source, target, tmp_path, maker):
    is_image = maker == "image"
    if maker != "rest":
        source.cli("backup", *[AS_COPY] * (not is_image), tmp_path)
    else:
        (tmp_path / "site.sluice").write_bytes(source.http().call("GET", "/v1/backup?image=false").body)
    assert ("restored 2 expectations and 3 inputs" in target.cli("restore", tmp_path).stderr) != is_image
    with sluice.Client(source.url) as before, sluice.Client(target.url) as client:
        assert client.list_expectations() == before.list_expectations()
        wanted = {"backups/farm": ("backup", "ok"), "cams/gate": ("camera", "silent"), "farm/scales/north": ("sensor", "ok"),
                  "farm/scales/retired": ("sensor", "dismissed")}
        if is_image:
            wanted["jobs/retired"] = ("job", "dismissed")
        wait_for(lambda: states(client) == wanted, show=lambda: states(client))
        assert client.list_inputs("backups/")[0]["every_ms"] == 25 * 3600_000
        assert client.list_inputs("cams/")[0].get("error") == (None if is_image else "no heartbeat since the restore")
        client.heartbeat("cams/gate", "1h", kind="camera")
        wait_for(lambda: Inputs(target.http().port).notices("notices/cams/gate")[-2:] == ["silent", "ok"])


def test_an_image_without_its_inputs_reports_no_silence(source, target, tmp_path):
    source.cli("backup", tmp_path)
    assert "the inputs and expectations: --no-inputs" in target.cli("restore", "--no-inputs", tmp_path).stderr
    with sluice.Client(target.url) as client:
        assert client.list_expectations() == []
        wait_for(lambda: {state for _, state in states(client).values()} == {"dismissed"}, show=lambda: states(client))


def test_what_the_store_has_stays_and_options_leave_out_the_rest(source, target, tmp_path):
    source.cli("backup", AS_COPY, tmp_path)
    with sluice.Client(target.url) as client:
        assert "the inputs and expectations: --no-inputs" in target.cli("restore", "--no-inputs", tmp_path).stderr
        assert (client.list_expectations(), client.list_inputs()) == ([], [])
        client.put_expectation("farm/scales", every="2h")
        client.heartbeat("cams/gate", "3h")
        said = target.cli("restore", "--no-lambdas", tmp_path).stderr
        assert "the expectation of farm/scales: this store has its own" in said and "the expectation of /: --no-lambdas" in said
        assert client.list_expectations() == [{"prefix": "farm/scales", "every_ms": 7200_000}]
        assert [(each["kind"], each["every_ms"]) for each in client.list_inputs("cams/")] == [("job", 3 * 3600_000)]
        target.cli("restore", tmp_path)
        assert client.get_expectation("/") == {"prefix": "", "notify": "notices/"}


def test_the_python_clients_manage_inputs(target):
    async def manage():
        async with sluice.AsyncClient(target.url) as client:
            assert await client.put_expectation("farm/", every=timedelta(minutes=5), notify="notices") == await client.get_expectation("farm")
            assert await client.list_expectations() == [{"prefix": "farm", "every_ms": 300_000, "notify": "notices/"}]
            await client.delete_expectation("farm")
            with pytest.raises(sluice.NotFound):
                await client.get_expectation("farm")
            with pytest.raises(sluice.Invalid, match="every must be"):
                await client.heartbeat("jobs/a b", timedelta(milliseconds=5))
            with pytest.raises(TypeError, match="every must be a timedelta"):
                await client.heartbeat("jobs/a b", 60)
            assert (await client.heartbeat("jobs/a b", timedelta(seconds=1), error="disk full"))["kind"] == "job"
            assert Inputs(target.http().port).until("jobs/a b", "silent")["error"] == "disk full"
            assert [len(await client.list_inputs(prefix, state="silent")) for prefix in ("jobs/", "cams/")] == [1, 0]
            assert (await client.dismiss_input("jobs/a b"))["state"] == "dismissed"

    asyncio.run(manage())
