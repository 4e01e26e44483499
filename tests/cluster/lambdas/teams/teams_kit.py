"""A cluster with two teams: its own gateway needs no token, and a second one knows those of TOKENS."""

import contextlib
import ctypes
import http.client
import json

import pytest
from harness import BUILD, Cluster, Empty, Http, Process, free_ports
from lambda_upload import lambda_form
from sluice_cli import run_cli

PATIENCE_S = 60
TOKENS = {
    "root": [("admin", "")],
    "reader": [("read", "")],
    "a": [("admin", "a/"), ("read", "shared/")],
    "a-only": [("admin", "a/")],
    "a-writer": [("write", "a/"), ("read", "shared/")],
    "b": [("admin", "b/")],
}
# Copies what it watches; its configuration can name a key to read instead.
COPY = b"""
import os
from sluice_lambda import config, on_glob
settings = config()
@on_glob(settings["watch"])
def copy(event, context):
    value = context.get(settings["get"]).value if "get" in settings else event.value
    context.put(settings["into"] + event.key.rsplit("/")[-1], bytes(value) + os.environ.get("OPERATOR_SECRET", "").encode())
"""
LANDLOCK_CREATE_RULESET = 444


def secret(name):
    return f"{name}-token-0123456789abcdef"


class Caller:
    def __init__(self, port, name):
        self.port, self.token = port, secret(name)

    def call(self, method, path, body=None, **headers):
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content_Type": "application/json"}
        client = Http(self.port, PATIENCE_S)
        try:
            return client.call(method, path, body, Authorization=f"Bearer {self.token}", **headers)
        finally:
            if client.connection is not None:
                client.connection.close()

    def upload(self, name, code=COPY, **manifest):
        body, content_type = lambda_form(code, None, {"name": name, "load_timeout_ms": 30000, **manifest})
        return self.call("POST", "/v1/lambdas", body, Content_Type=content_type)

    def install(self, name, code=COPY, **manifest):
        answer = self.upload(name, code, **manifest)
        assert answer.status == 201, answer.body
        Cluster.wait_for(lambda: self.show(name)["state"] in ("active", "disabled"), PATIENCE_S, f"{name} is not loaded")

    def show(self, name):
        answer = self.call("GET", f"/v1/lambdas/{name}")
        assert answer.status == 200, answer.body
        return answer.json

    def show_when(self, name, condition):
        """On a busy machine a status can lack a node's figures or the parked events."""
        found = []
        Cluster.wait_for(lambda: found.append(self.show(name)) or condition(found[-1]), PATIENCE_S, f"the status of {name} is not as expected")
        return found[-1]

    def names(self, what="lambdas"):
        return {each["name"] for each in self.call("GET", f"/v1/{what}").json[what]}

    def log_status(self, name):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)) as stream:
            stream.request("GET", f"/v1/lambdas/{name}/log", headers={"Authorization": f"Bearer {self.token}"})
            return stream.getresponse().status

    def cli(self, *arguments):
        return run_cli(*arguments, url=f"http://127.0.0.1:{self.port}", env={"SLUICE_TOKEN": self.token}, status=None)


class Teams(Empty):
    def __init__(self, nodes=1, sluiced_options=()):
        if ctypes.CDLL(None).syscall(LANDLOCK_CREATE_RULESET, None, 0, 1) < 1:
            pytest.skip("the kernel has no Landlock")
        super().__init__(nodes=nodes, sluiced_options=("--lambda-env", "OPERATOR_SECRET", "--lambda-caps", "network=yes", *sluiced_options))
        for node in self.nodes.values():
            node.env = {"OPERATOR_SECRET": "+secret"}
        self.port, self.guarded_grpc_port = free_ports(2)
        tokens = self.directory / "tokens.json"
        tokens.touch(0o600)
        tokens.write_text(json.dumps({"tokens": [{"token": secret(name), "role": role, "prefix": prefix} for name, grants in TOKENS.items() for role, prefix in grants]}))
        command = [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{self.port}", "--grpc", f"127.0.0.1:{self.guarded_grpc_port}", "--tokens", tokens]
        self.guarded = Process("guarded", [*command, "--nodes", ",".join(self.addresses.values())], self.directory / "guarded.log")

    def start(self, wait=True):
        super().start(wait)
        self.guarded.start()

        def ready():
            with contextlib.suppress(OSError):
                return self["root"].call("GET", "/readyz").status == 200

        self.wait_for(ready, PATIENCE_S, "the gateway with tokens is not ready")
        return self

    def stop(self):
        self.guarded.kill()
        super().stop()

    def __getitem__(self, name):
        return Caller(self.port, name)

    def put(self, key, value=b"old"):
        answer = self["root"].call("PUT", f"/v1/objects/{key}", value)
        assert answer.status in (200, 201), answer.body

    def get(self, key):
        answer = self["root"].call("GET", f"/v1/objects/{key}")
        assert answer.status in (200, 404), answer.body
        return answer.body if answer.status == 200 else None

    def value(self, key):
        self.wait_for(lambda: self.get(key) is not None, PATIENCE_S, f"{key} is not written")
        return self.get(key)

    def pool(self, prefix, **policy):
        answer = self["root"].call("PUT", f"/v1/pools/{prefix}", {"shards": 1, "replicas": len(self.nodes), **policy})
        assert answer.status in (200, 201), answer.body
