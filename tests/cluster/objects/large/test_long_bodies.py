"""Request bodies that are longer than one value, and values that are longer than the gateway's limit."""

import base64
import json

import pytest
from harness import Cluster, Empty
from large_kit import CHUNK, MIB, Gateway, append, begin, content, run, same
from sluice_cli import run_cli

pytestmark = pytest.mark.deep


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


def batch(value: bytes) -> bytes:
    return json.dumps({"operations": [{"op": "put", "key": "batched", "data": base64.b64encode(value).decode()}]}).encode()


@pytest.mark.parametrize("chunked", [False, True])
def test_a_batch_carries_a_value_of_64_mib(cluster, chunked):
    value = content(chunked, 64 * MIB)
    body = iter([batch(value)]) if chunked else batch(value)
    answer = cluster.http().call("POST", "/v1/batch", body, Content_Type="application/json", Sluice_Processing_Timeout="30s")
    assert answer.status == 200, answer.body
    assert same(cluster.http().get("batched").body, value)


def test_a_batch_with_a_large_value_is_refused_for_good(cluster):
    answer = cluster.http().call("POST", "/v1/batch", batch(bytes(64 * MIB + 1)), Content_Type="application/json")
    assert answer.status == 413, answer.body


def test_a_backup_restores_a_value_of_64_mib_that_shares_its_block(tmp_path, backup_kind):
    values = {"one/a": content(1, 3 * MIB), "one/b": content(2, 64 * MIB)}
    with Cluster(nodes=1) as source:
        run(source, "pool", "put", "one", "--shards", 1)
        for key, value in values.items():
            run(source, "put", key, "--timeout", 30, input=value)
        run(source, "backup", *backup_kind, tmp_path)
    with Empty(nodes=1) as target:
        run(target, "restore", tmp_path)
        assert same({key: target.http().get(key).body for key in values}, values)


def test_an_upload_that_is_too_large_is_told_the_limit_of_the_value(cluster):
    with Gateway(cluster, "--value-limit", "5M") as low:
        wanted = f"the value is larger than this gateway's limit of {5 * MIB} bytes"
        assert wanted in run_cli("put", "huge", url=low.url, status=None, text=False, input=bytes(64 * MIB + 1)).stderr.decode()
        upload = begin(low.http(), "huge")
        assert append(low.http(), "huge", upload, 0, bytes(CHUNK)).status == 200
        assert append(low.http(), "huge", upload, CHUNK, None, Content_Length=str(MIB + 1)).json["detail"] == wanted
        assert append(low.http(), "huge", upload, CHUNK, iter([bytes(MIB + 1)])).json["detail"] == wanted
