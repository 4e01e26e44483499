"""A lambda's log over gRPC, with generated stubs."""

import grpc
import pytest
from grpc_stubs import pb, rpc
from harness import Empty

SOURCE = b"""from sluice_lambda import on_prefix

@on_prefix("in/")
def note(event, context):
    context.log("saw " + event.key)
"""


def failure_of(stream) -> tuple[grpc.StatusCode, str]:
    with pytest.raises(grpc.RpcError) as caught:
        list(stream)
    return caught.value.code(), caught.value.details()


@pytest.mark.parametrize("threads", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_every_follower_gets_the_lines_until_the_lambda_is_removed(threads: int) -> None:
    cluster = Empty(nodes=1)
    cluster.gateway.command += ["--threads", str(threads)]
    with cluster, grpc.insecure_channel(f"127.0.0.1:{cluster.grpc_port}") as channel:
        lambdas, store, name = rpc.LambdasStub(channel), rpc.StoreStub(channel), pb.NameRequest(name="note")
        assert failure_of(lambdas.FollowLog(name, timeout=30))[0] == grpc.StatusCode.NOT_FOUND
        assert failure_of(lambdas.FollowLog(pb.NameRequest(), timeout=30)) == (grpc.StatusCode.INVALID_ARGUMENT, "name is missing")

        lambdas.Upload(iter([pb.UploadRequest(name="note", file=SOURCE)]), timeout=60)
        # Calls go to the threads in turn, so each thread has a follower.
        cancelled, *followers = [lambdas.FollowLog(name, timeout=60) for _ in range(threads + 2)]
        for stream in cancelled, *followers:
            stream.initial_metadata()
        cancelled.cancel()
        store.Put(pb.PutRequest(key="in/Zoë"), timeout=30)
        for stream in followers:
            assert any(each.line == "saw in/Zoë".encode() for each in stream)

        lambdas.Delete(pb.DeleteLambdaRequest(name="note"), timeout=30)
        for stream in followers:
            assert failure_of(stream) == (grpc.StatusCode.NOT_FOUND, "the lambda was removed")
