import json

import pytest
from harness import Empty, Http
from transports import Grpc, Rest

ROLES = ("metrics", "read", "write", "admin")
PREFIXES = ("", "team", "te", "team/inner")


def token_of(role, prefix):
    return f"token-for-{role}-of-{prefix.replace('/', '-') or 'everything'}"


class Guarded(Empty):
    """One node, and a gateway with a token for each role and prefix."""

    def __init__(self):
        super().__init__(nodes=1)
        self.tokens = {(role, prefix): token_of(role, prefix) for role in ROLES for prefix in PREFIXES
                       if role != "metrics" or not prefix}
        entries = [{"token": token, "role": role, "prefix": prefix} for (role, prefix), token in self.tokens.items()]
        (self.directory / "tokens.json").write_text(json.dumps({"tokens": entries}))
        self.gateway.command += ["--tokens", str(self.directory / "tokens.json")]
        self.channel = None

    def status(self):
        return Http(self.http_port).call("GET", "/v1/cluster", Authorization=f"Bearer {self.tokens['admin', '']}").json

    def client(self, transport, token):
        self.channel = self.channel or Grpc.connect(self.grpc_port)
        return Rest(self.http_port, token) if transport == "rest" else Grpc(self.channel, token)

    def admin(self, transport):
        return self.client(transport, self.tokens["admin", ""])


@pytest.fixture(scope="module")
def store():
    with Guarded() as cluster:
        yield cluster
        assert cluster.gateway.running()


@pytest.fixture(params=["rest", "grpc"])
def transport(request):
    return request.param
