"""Tokens and tickets through the Python client."""

import json
import pickle
from datetime import UTC, datetime, timedelta

import pytest
import sluice.testing
from harness import Cluster, Http, Process, free_ports

ROOT = "root-token-0123456789"


@pytest.fixture
def url(tmp_path):
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": [{"token": ROOT, "role": "admin"}]}))
    with Cluster(nodes=1) as cluster:
        port = free_ports(1)[0]
        command = [cluster.gateway.command[0], "--listen", f"127.0.0.1:{port}", "--nodes", cluster.addresses[1], "--tokens", tmp_path / "tokens.json"]
        gateway = Process("gateway", command, tmp_path / "gateway.log").start()
        try:
            cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 20, "the gateway is not ready")
            yield f"127.0.0.1:{port}"
        finally:
            gateway.kill()


@pytest.mark.long
def test_a_local_run_needs_only_to_read(url, tmp_path):
    file = tmp_path / "look.py"
    file.write_text("import sluice_lambda\nsluice_lambda.on_prefix('yard/')(lambda e, c: c.put('out', c.nearest(e.key, e, 0).value))")
    with sluice.Client(url, token=ROOT, timeout=30) as root:
        root.put("yard/gate", "open")
        token = root.create_token("developer", "read:yard/")["token"]
        with sluice.Client(url, token=token, timeout=30) as reader:
            assert sluice.testing.run_lambda(reader, file, "yard/gate", config={})["out"].value == b"open"
        root.revoke_token(token)


def test_a_token_from_its_creation_to_its_revocation(url):
    with sluice.Client(url, token=ROOT, timeout=30) as root:
        made = root.create_token("barn", "write:farm/", expires_at=datetime(2099, 1, 1, tzinfo=UTC))
        assert [token["expires_at"][:10] for token in root.list_tokens()] == ["2099-01-01"]
        assert root.expire_token(made["id"], expires_in=timedelta(hours=1))["expires_at"] < "2099"
        with sluice.Client(url, token=made["token"], timeout=30) as barn, barn.watch("farm/") as watch:
            barn.put("farm/cow", b"moo")
            assert next(watch).key == "farm/cow"
            with sluice.Client(url, token=barn.create_ticket(key="farm/cow", expires_in="5m")) as page:
                assert page.get("farm/cow").value == b"moo"
            root.revoke_token(made["token"])
            with pytest.raises(sluice.Unauthenticated, match="revoked"):
                next(watch)
        assert root.list_tokens() == []


def test_a_pickle_has_a_given_token_but_not_that_of_the_environment(url, monkeypatch):
    assert pickle.loads(pickle.dumps(sluice.Client(url, token=ROOT))).put("pickled", 1).version == 1
    monkeypatch.setenv("SLUICE_TOKEN", ROOT)
    data = pickle.dumps(sluice.Client(url).query("pickled"))
    assert ROOT.encode() not in data and pickle.loads(data).count() == 1


def test_grids_and_histories_show_only_what_a_token_may_read(url):
    with sluice.Client(url, token=ROOT, timeout=30) as root:
        start = datetime(2026, 5, 1, tzinfo=UTC)
        root.put_many((key, i, start + timedelta(seconds=i)) for i in range(20) for key in ("farm/open/a", "farm/secret/a"))
        with sluice.Client(url, token=root.create_token("reader", "read:farm/open/")["token"], timeout=30) as reader:
            assert list(reader.history(prefix="farm/open/")) == list(root.history("farm/open/a"))
            assert reader.tensor("farm/open/a", clock="event")[start::timedelta(seconds=2)].numpy().tolist() == list(range(0, 20, 2))
            for read in lambda: next(reader.history(prefix="farm/")), reader.tensor("farm/secret/a", clock="event")[start::timedelta(seconds=2)].numpy:
                with pytest.raises(sluice.Forbidden):
                    read()
