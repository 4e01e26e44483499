"""`sluice cp` with large files, concurrent writers, signals and failing servers."""

import itertools
import json
import os
import random
import signal
import socket
import socketserver
import threading

import pytest
from cp_kit import Place, describe
from harness import Cluster

pytestmark = pytest.mark.deep
MIB = 1 << 20


class Gate(socketserver.ThreadingTCPServer):
    """A proxy to the gateway that pauses after `limit` bytes. Once it is opened, it cuts the paused connections."""

    daemon_threads = True

    def __init__(self, place, limit):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.left, self.reached, self.opened = place.cluster.http_port, limit, threading.Event(), threading.Event()
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def finish_request(self, request, client_address):
        with socket.create_connection(("127.0.0.1", self.port)) as gateway:
            answers = threading.Thread(target=self.forward, args=(gateway, request), daemon=True)
            answers.start()
            self.forward(request, gateway)
            answers.join()

    def forward(self, source, target):
        try:
            while data := source.recv(MIB):
                self.left -= len(data)
                if self.left < 0 and not self.opened.is_set():
                    self.reached.set()
                    self.opened.wait()
                    break
                target.sendall(data)
        except OSError:
            pass
        for each in (source, target):
            try:
                each.shutdown(socket.SHUT_RDWR)
            except OSError:
                continue

    def __exit__(self, *_):
        self.opened.set()
        self.shutdown()
        self.server_close()


def write_large(path, mebibytes):
    block = random.Random(1).randbytes(MIB - 8)
    with path.open("wb") as file:
        for number in range(mebibytes):
            file.write(b"%8d" % number + block)
        file.write(b"end")


def peak_bytes(pid):
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM"))


def test_a_large_file_streams_and_continues_after_a_broken_connection(place):
    write_large(place.directory / "large", 200)
    for arguments in (["large", "%/large"], ["%/large", "back"]):
        with Gate(place, 180 * MIB) as gate, place.start("--url", gate.url, *arguments) as process:
            try:
                assert gate.reached.wait(100)
                assert peak_bytes(process.pid) < 100 * MIB
                assert not (place.directory / "back").exists()
            finally:
                gate.opened.set()
            assert process.wait(100) == 0, process.stderr.read()
            assert gate.left > -100 * MIB, "the transfer started again"
    place.cp("%/large", "%/copy")
    place.cp("%/copy", "copy")
    tree = describe(place.directory)
    assert tree["large"] == tree["back"] == tree["copy"]
    for name in ("large", "back", "copy"):
        (place.directory / name).unlink()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_signal_leaves_no_partial_file_under_its_name(place, number):
    place.put("f", bytes(4 * MIB))
    place.write({"f": b"old"})
    with Gate(place, 2 * MIB) as gate, place.start("--url", gate.url, "%/f", "f") as process:
        assert gate.reached.wait(60)
        process.send_signal(number)
        assert process.wait(60) == -number
    assert (place.directory / "f").read_bytes() == b"old"
    assert number == signal.SIGKILL or os.listdir(place.directory) == ["f"]


def test_a_download_is_one_cut_while_the_tree_changes(place):
    for name in "abc":
        place.put(f"d/{name}", name.encode() * MIB)
    place.put("e", b"old")
    with Gate(place, MIB // 2) as gate, place.start("-rj1", "--url", gate.url, "%/d", "%/e", ".") as process:
        assert gate.reached.wait(60)
        for key in ("d/a", "d/b", "d/new", "e"):
            place.put(key, b"new")
        place.http.call("DELETE", f"/v1/objects/{place.prefix}/d/c")
        gate.opened.set()
        assert process.wait(60) == 0, process.stderr.read()
    assert {path.name: path.read_bytes() for path in (place.directory / "d").iterdir()} == {
        name: name.encode() * MIB for name in "abc"}
    assert (place.directory / "e").read_bytes() == b"old"


def test_a_file_that_changes_during_its_upload_is_reported(place):
    write_large(place.directory / "f", 40)
    with Gate(place, MIB) as gate, place.start("--url", gate.url, "f", "%/f") as process:
        assert gate.reached.wait(60)
        with (place.directory / "f").open("ab") as file:
            file.write(b"more")
        gate.opened.set()
        assert process.wait(60) == 1
        assert "changed while" in process.stderr.read()


def test_trees_are_copied_through_failovers(tmp_path):
    with Cluster(nodes=3) as cluster:
        place = Place(cluster, tmp_path, "farm")
        place.write({f"tree/{number % 7}/{number:0200}": b"%d" % number * 100 for number in range(600)})
        steps = (["tree", "%/one"], ["%/one", "%/two"], ["%/two", "back"])
        for arguments in steps:
            victim = cluster.nodes[cluster.leader_of("farm/probe")]
            # The output is larger than a pipe, so the command cannot finish before the node is killed.
            with place.start("-r", "--json", "--timeout", "60", *arguments, stderr=None) as process:
                assert len(list(itertools.islice(process.stdout, 20))) == 20
                victim.kill()
                totals = json.loads(process.stdout.readlines()[-1])
                assert process.wait(100) == 0
            assert totals["files"] == 600
            victim.start()
            cluster.wait_ready()
        assert describe(tmp_path / "back") == describe(tmp_path / "tree")


def test_an_outage_stops_the_command(tmp_path):
    with Cluster(nodes=1) as cluster:
        place = Place(cluster, tmp_path, "farm")
        place.write({f"tree/{number:0200}": b"" for number in range(600)})
        with place.start("-r", "--json", "--timeout", "3", "tree", "%", stderr=None) as process:
            process.stdout.readline()
            cluster.gateway.kill()
            totals = json.loads(process.stdout.readlines()[-1])
            assert process.wait(100) == 5
        assert totals["stopped"] and totals["files"] + totals["failed"] < 600
