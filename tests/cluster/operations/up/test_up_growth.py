"""`sluice up --nodes` grows a store, and a start that fails leaves it as it was."""

import contextlib

import pytest
from harness import Http, free_ports
from sluice_cli import FAILURE, run_cli, start_cli
from waiting import wait_for


class Store:
    def __init__(self, folder):
        self.port, grpc = free_ports(2)
        self.data, self.log = folder / "data", folder / "log"
        self.command = ["up", "--data", self.data, "--http", f"127.0.0.1:{self.port}", "--grpc", f"127.0.0.1:{grpc}", "--segment-bytes", "8M"]

    @contextlib.contextmanager
    def running(self, *options):
        with self.log.open("wb") as log, start_cli(*self.command, *options, stdout=log, stderr=log) as process:
            try:
                wait_for(lambda: process.poll() is not None or "Ctrl-C" in self.log.read_text(), 120, "no start")
                assert process.poll() is None, self.log.read_text()
                yield Http(self.port)
            finally:
                process.terminate()

    def serves(self, nodes, *options):
        with self.running(*options) as http:
            assert http.get("gate", Sluice_Timeout="25s").body == b"open"
            wait_for(lambda: len(http.call("GET", "/v1/cluster").json["nodes"]) == nodes, 30, "another number of nodes")


@pytest.fixture
def store(tmp_path):
    made = Store(tmp_path)
    with made.running() as http:
        assert http.put("gate", b"open").status == 201
    return made


def test_a_failed_start_adds_no_node(store):
    before = (store.data / "up.ini").read_text()
    (store.data / "node2").write_text("not a folder")
    for options in (["--id", "1"], ["--tokens", store.data / "missing"], []):
        run_cli(*store.command, "--nodes", "2", "--fabric", "tcp", *options, status=FAILURE)
        assert (store.data / "up.ini").read_text() == before
    store.serves(1, "--nodes", "1")


@pytest.mark.deep
def test_nodes_that_joined_during_an_interrupted_start_keep_running(store):
    before = (store.data / "up.ini").read_text()
    store.serves(2, "--nodes", "2")
    (store.data / "up.ini").write_text(before)
    store.serves(2, "--nodes", "1")


@pytest.mark.long
def test_a_store_grows_to_nine_nodes_and_changes_its_fabric(store):
    store.serves(9, "--nodes", "9")
    store.serves(9, "--fabric", "tcp")


@pytest.mark.deep
def test_a_store_begins_with_eight_nodes(tmp_path):
    with Store(tmp_path).running("--nodes", "8") as http:
        wait_for(lambda: len(http.call("GET", "/v1/cluster").json["nodes"]) == 8, 60, "a node does not join")
