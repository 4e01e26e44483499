"""A write that went through the released gateway can be retried through the new one."""

import grpc
import pytest
from gateway_tools import gateway
from grpc_stubs import pb, rpc
from harness import Cluster


def put(port, **fields):
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        return rpc.StoreStub(channel).Put(pb.PutRequest(key="cow", **fields), timeout=20)


def test_a_retry_without_a_content_type_or_an_epoch_is_replayed(released):
    writes = [{"data": b"a"}, {"data": b"b", "content_type": "text/plain", "if_version": 1}, {"data": bytes(1 << 20)}]
    with Cluster(nodes=1) as cluster, gateway(cluster, build=released) as old:
        for version, fields in enumerate(writes, 1):
            assert put(old.grpc_port, idempotency_key=str(version), **fields).version == version
            again = put(cluster.grpc_port, idempotency_key=str(version), **fields)
            assert (again.version, again.replayed) == (version, True)
        with pytest.raises(grpc.RpcError) as refused:
            put(cluster.grpc_port, idempotency_key="1", data=b"other")
        assert dict(refused.value.trailing_metadata())["sluice-code"] == "idempotency_mismatch"
        assert cluster.http().get("cow").headers["Sluice-Version"] == "3"
