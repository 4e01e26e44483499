"""What the tests of tokens and logs share: a gateway with a token file, and callers that have a credential."""

import contextlib
import json
import uuid

import grpc
from gateway_tools import Watch, gateway
from harness import BUILD, Cluster, Http
from sluice_cli import run_cli

ROOT = "root-token-0123456789"


def token_file(*entries):
    return json.dumps({"tokens": [{"token": ROOT, "role": "admin", "subject": "root"}, *entries]})


@contextlib.contextmanager
def secured(cluster, *options, tokens=None, build=BUILD):
    """A gateway that has read the stored tokens. `root` calls it with the file's admin token."""
    if tokens is None:
        tokens = cluster.directory / f"tokens-{uuid.uuid4().hex}.json"
        tokens.write_text(token_file())
    with gateway(cluster, "--tokens", tokens, *options, build=build) as process:
        process.root = Caller(process, ROOT)
        Cluster.wait_for(lambda: process.root.call("GET", "/v1/tokens").status == 200, 20, "the tokens are not read")
        yield process


class Caller:
    def __init__(self, server, token):
        self.server, self.token = server, token
        self.id = token.split("_")[1] if token.startswith("sluice_") else None
        self.metadata = [("authorization", f"Bearer {token}")]

    def at(self, server):
        return Caller(server, self.token)

    def call(self, method, path, body=None, **headers):
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content_Type": "application/json", **headers}
        return Http(self.server.port).call(method, path, body, Authorization=f"Bearer {self.token}", **headers)

    def put(self, key, body=b"x", **headers):
        return self.call("PUT", f"/v1/objects/{key}", body, **headers)

    def get(self, key):
        return self.call("GET", f"/v1/objects/{key}")

    def try_create(self, *grants, subject="someone", **more):
        return self.call("POST", "/v1/tokens", {"subject": subject, "grants": grants, **more})

    def create(self, *grants, **more):
        answer = self.try_create(*grants, **more)
        assert answer.status == 201, answer.body
        return Caller(self.server, answer.json["token"])

    def revoke(self, other):
        return self.call("DELETE", f"/v1/tokens/{other.id}")

    def listed(self):
        return {token["id"]: token for token in self.call("GET", "/v1/tokens").json["tokens"]}

    def ticket(self, **body):
        answer = self.call("POST", "/v1/tickets", body)
        assert answer.status == 201, answer.body
        return answer.json["ticket"]

    def watch(self, query):
        return Watch(self.server.port, query, headers={"Authorization": f"Bearer {self.token}"})

    def cli(self, *arguments, code=0):
        return run_cli(*arguments, url=f"http://127.0.0.1:{self.server.port}", env={"SLUICE_TOKEN": self.token}, status=code)

    def wait_for_status(self, status, path="/metrics", never=()):
        def reached():
            found = self.call("GET", path).status
            assert found not in never
            return found == status

        Cluster.wait_for(reached, 30, f"{path} does not respond with {status}")


def channel(server):
    return grpc.insecure_channel(f"127.0.0.1:{server.grpc_port}")
