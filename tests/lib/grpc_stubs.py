"""Generates the gRPC stubs on import, and wraps them in a client."""

import contextlib
import importlib
import subprocess
import sys
import tempfile

import grpc
from folders import ROOT

STUBS = tempfile.TemporaryDirectory()


def generate():
    """The stubs of api/proto, as a user would make them."""
    protos = sorted(str(path.relative_to(ROOT)) for path in (ROOT / "api/proto").glob("*.proto"))
    subprocess.run(["protoc", f"-I{ROOT}", f"--python_out={STUBS.name}", f"--grpc_out={STUBS.name}", "--plugin=protoc-gen-grpc=/usr/bin/grpc_python_plugin",
                    *protos], check=True, cwd=ROOT)
    sys.path.insert(0, STUBS.name)
    return [importlib.import_module(f"api.proto.{name}") for name in ("sluice_pb2", "sluice_pb2_grpc", "health_pb2", "health_pb2_grpc", "reflection_pb2",
                                                                     "reflection_pb2_grpc", "reflection_v1_pb2", "reflection_v1_pb2_grpc")]


pb, rpc, health_pb, health_rpc, reflect_pb, reflect_rpc, reflect1_pb, reflect1_rpc = generate()
CODE = grpc.StatusCode
LARGE = [("grpc.max_receive_message_length", 80 << 20), ("grpc.max_send_message_length", 80 << 20)]


class Client:
    def __init__(self, address, options=()):
        self.channel = grpc.insecure_channel(address, options=[*LARGE, ("grpc.use_local_subchannel_pool", 1), *options])
        self.store = rpc.StoreStub(self.channel)
        self.holds = rpc.HoldsStub(self.channel)
        self.lambdas = rpc.LambdasStub(self.channel)
        self.cluster = rpc.ClusterStub(self.channel)
        self.health = health_rpc.HealthStub(self.channel)

    def put(self, key, data, **more):
        return self.store.Put(pb.PutRequest(key=key, data=data, **more), timeout=20)

    def get(self, key, **more):
        return self.store.Get(pb.GetRequest(key=key, **more), timeout=20)


@contextlib.contextmanager
def fails(code, words=None):
    """The gRPC code and sluice's own; yields a dictionary that then holds trailers and details."""
    about = {}
    try:
        yield about
    except grpc.RpcError as error:
        about.update(error.trailing_metadata() or (), details=error.details())
        expected, own = code if isinstance(code, tuple) else (code, None)
        assert error.code() == expected, f"expected {expected}, came {error.code()}: {error.details()}"
        assert own is None or about.get("sluice-code") == own, f"expected {own}, came {about}"
        assert words is None or words in error.details(), f"expected {words!r} in {error.details()!r}"
        return
    raise AssertionError(f"expected {code}, but the call succeeded")
