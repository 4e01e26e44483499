"""Reads and waits for the states of inputs."""

import contextlib
import json
import signal
import urllib.parse

from harness import BUILD, Http, Process, free_ports
from waiting import wait_for

GRANTS = {"root": ("admin", ""), "farmer": ("admin", "farm/"), "device": ("write", "farm/cams/"), "guest": ("read", "town/"), "scraper": ("metrics", "")}


def token(name):
    return f"{name}-token-0123456789"


class Inputs:
    """The routes of inputs at one gateway, with one of the tokens above."""

    def __init__(self, port, holder=None):
        self.port, self.headers = port, {"Authorization": f"Bearer {token(holder)}"} if holder else {}

    def call(self, method, path, body=None):
        return Http(self.port).call(method, path, None if body is None else json.dumps(body), Content_Type="application/json", **self.headers)

    def beat(self, name, every="1s", **more):
        return self.call("PUT", f"/v1/inputs/{urllib.parse.quote(name)}", {"every": every, **more})

    def dismiss(self, name):
        return self.call("DELETE", f"/v1/inputs/{urllib.parse.quote(name)}")

    def expect(self, prefix, **fields):
        return self.call("PUT", f"/v1/expectations/{urllib.parse.quote(prefix, safe='')}", fields)

    def listing(self, prefix=""):
        return self.call("GET", f"/v1/inputs?prefix={urllib.parse.quote(prefix)}").json

    def states(self, prefix=""):
        return {each["name"]: each["state"] for each in self.listing(prefix)["inputs"]}

    def until(self, name, state, seconds=60):
        """Returns the input."""
        return wait_for(lambda: next((each for each in self.listing(name)["inputs"] if (each["name"], each["state"]) == (name, state)), None),
                        seconds, f"{name} is not {state}", interval=0.1, show=self.listing)

    def notices(self, key):
        """The states in all versions of a key."""
        answer = self.call("GET", f"/v1/history/{urllib.parse.quote(key)}")
        return [each["labels"]["input-state"] for each in answer.json["versions"]] if answer.status == 200 else []

    def until_notices(self, key, *states):
        wait_for(lambda: self.notices(key) == list(states), 60, f"{key} lacks {states}", interval=0.1, show=lambda: self.notices(key))


@contextlib.contextmanager
def guarded_gateway(cluster):
    """Yields the port of a further gateway, which needs tokens and has two threads."""
    port, grpc_port = free_ports(2)
    tokens = cluster.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": token(name), "role": role, "prefix": prefix} for name, (role, prefix) in GRANTS.items()]}))
    tokens.chmod(0o600)
    gateway = Process("guarded", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}", "--threads", 2,
                                  "--nodes", ",".join(cluster.addresses.values()), "--tokens", tokens], cluster.directory / "guarded.log").start()
    try:
        wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 30, "the second gateway is not ready")
        yield port
    finally:
        gateway.kill(signal.SIGTERM)
    assert gateway.child.returncode == 0


def findings(cluster):
    """The doctor's findings about inputs."""
    lines = cluster.cli("doctor", "--only", "cluster", "--json", status=None).stdout.splitlines()
    return [finding for finding in map(json.loads, lines) if finding["check"] == "inputs"]
