"""A gateway follows its token file."""

import signal

import pytest
from harness import Cluster
from sluice_cli import run_cli
from token_tools import Caller, secured, token_file

BARN = "barn-token-0123456789"


def barn(role="read", prefix="file/"):
    return {"token": BARN, "role": role, "prefix": prefix}


def wait_for_log(server, text, count=1):
    Cluster.wait_for(lambda: server.log.read_text().count(text) >= count, 20, f"the log does not say: {text}")


def test_the_file_is_read_again_when_it_changes(shared_store, tmp_path):
    """The file is laid out like a Kubernetes Secret, whose update swaps the link `..data`."""
    def publish(name, text):
        (tmp_path / name).mkdir()
        (tmp_path / name / "tokens.json").write_text(text)
        (tmp_path / "..new").symlink_to(name)
        (tmp_path / "..new").rename(tmp_path / "..data")

    publish("1", token_file())
    (tmp_path / "tokens.json").symlink_to("..data/tokens.json")
    with secured(shared_store, tokens=tmp_path / "tokens.json") as server:
        caller, unchanged = Caller(server, BARN), server.root.watch("prefix=file/")
        publish("2", "\ufeff" + token_file(barn()))
        caller.wait_for_status(200)
        watch, ticket = caller.watch("prefix=file/"), Caller(server, caller.ticket(prefix="file/"))

        publish("3", '{"tokens": [{"token" "short-secret"}]}')
        wait_for_log(server, "keeping the previous tokens")
        assert caller.get("file/x").status == 404 and "short-secret" not in server.log.read_text()

        publish("4", token_file())
        assert watch.next()[1]["code"] == "unauthenticated"
        assert caller.get("file/x").status == 401 and ticket.get("file/x").status == 401
        server.root.put("file/later")
        assert unchanged.next()[1]["key"] == "file/later"


def test_a_token_that_was_pasted_with_its_newline_works(shared_store, tmp_path):
    (tmp_path / "tokens.json").write_text(token_file({**barn(), "token": BARN + "\n"}))
    with secured(shared_store, tokens=tmp_path / "tokens.json") as server:
        assert Caller(server, BARN).get("file/x").status == 404
        assert "SLUICE_TOKEN" in run_cli("ls", url=f"http://127.0.0.1:{server.port}", status=1).stderr


@pytest.mark.deep
def test_edits_renames_and_sighup(shared_store, tmp_path):
    path = tmp_path / "tokens.json"
    path.write_text(token_file(barn()))
    with secured(shared_store, tokens=path) as server:
        caller = Caller(server, BARN)
        watch, ticket = caller.watch("prefix=file/"), Caller(server, caller.ticket(prefix="file/"))
        server.kill(signal.SIGHUP)
        wait_for_log(server, "reloaded the token file")

        path.write_text(token_file(barn(prefix="other/")))
        assert watch.next()[1]["code"] == "unavailable"
        assert caller.get("file/x").status == 403 and ticket.get("file/x").status == 401

        path.unlink()
        wait_for_log(server, "No such file")
        assert caller.get("other/x").status == 404

        (tmp_path / "new").write_text(token_file(barn("metrics", "")))
        (tmp_path / "new").rename(path)
        caller.wait_for_status(403, "/v1/objects/other/x")
