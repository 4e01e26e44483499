"""Debian's InfluxDB server, as a peer for tests and benchmarks.

Its package is unpacked and not installed, because installing it starts a service. The server reports no usage, runs in
a network namespace of its own, and is called through a Unix socket.
"""

import contextlib
import http.client
import json
import os
import pathlib
import socket
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterator
from typing import Any

from harness import BUILD, Answer, Http, Process
from installs import Unavailable, once
from waiting import wait_for

CONFIGURATION = """\
reporting-disabled = true
bind-address = "127.0.0.1:8088"
[meta]
dir = "{data}/meta"
[data]
dir = "{data}/data"
wal-dir = "{data}/wal"
query-log-enabled = false
[monitor]
store-enabled = false
[http]
bind-address = "127.0.0.1:8086"
log-enabled = false
unix-socket-enabled = true
bind-socket = "{socket}"
"""


def unpack(folder: pathlib.Path) -> None:
    done = subprocess.run("apt-get download influxdb && dpkg-deb -x influxdb_*.deb .", shell=True, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Unavailable(f"cannot download Debian's influxdb: {' '.join(done.stderr.splitlines()[-1:])}")


class Influxd:
    def __init__(self, process: Process, path: str) -> None:
        self.process, self.path, self.http = process, path, Http(0)

    def call(self, method: str, path: str, body: bytes | None = None, **headers: str) -> Answer:
        if self.http.connection is None or self.http.connection.sock is None:
            self.http.connection = http.client.HTTPConnection("localhost")
            self.http.connection.sock = socket.socket(socket.AF_UNIX)
            try:
                self.http.connection.sock.connect(self.path)
            except OSError:
                self.http.connection.close()
                raise
        return self.http.call(method, path, body, **headers)

    def query(self, text: str, database: str = "") -> list[dict[str, Any]]:
        """The series of the result, with times in nanoseconds."""
        result, = self.call("POST", "/query?" + urllib.parse.urlencode({"q": text, "db": database, "epoch": "ns"})).json["results"]
        assert "error" not in result, json.dumps(result)
        return result.get("series", [])


@contextlib.contextmanager
def influxd(data: pathlib.Path) -> Iterator[Influxd]:
    isolated = ["unshare", "-n" if os.geteuid() == 0 else "-rn"]
    if subprocess.run([*isolated, "ip", "link", "set", "lo", "up"], capture_output=True, check=False).returncode != 0:
        raise Unavailable("InfluxDB needs a network namespace, which this machine refuses")
    program = once(BUILD / "influxdb", "influxdb", unpack) / "usr/bin/influxd"
    with tempfile.TemporaryDirectory(prefix="influxd-") as short:  # a socket's path has at most 107 bytes
        configuration, path = data / "influxdb.conf", f"{short}/http"
        configuration.write_text(CONFIGURATION.format(data=data, socket=path))
        command = [*isolated, "sh", "-c", 'ip link set lo up && exec "$@"', "sh", program, "run", "-config", configuration]
        server = Influxd(Process("influxd", command, data / "influxd.log").start(), path)
        try:
            wait_for(lambda: server.call("GET", "/ping").status == 204, 60, "influxd does not start")
            yield server
        finally:
            server.process.kill()
