"""The gateway measures a body before it builds a tree from it."""

import base64
import json
import pathlib
import random
import re

import grpc
import pytest
import sluice
from harness import BUILD, Cluster


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        cluster.cli("pool", "put", "one", "--shards", 1)
        yield cluster


def send(store, body, route="POST /v1/batch"):
    return store.http(70).call(*route.split(), body, Content_Type="application/json", Sluice_Timeout="60s")


def peak_mib(store):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{store.gateway.child.pid}/status").read_text())[1]) >> 10


def test_a_batch_of_millions_of_operations_costs_little_more_than_its_bytes(store):
    before = peak_mib(store)
    refused = send(store, '{"operations":[' + "{}," * 3_000_000 + "{}]}")
    assert refused.status == 400 and "1024 operations" in refused.json["detail"]
    assert peak_mib(store) - before < 100
    assert "16 MiB" in send(store, json.dumps({"operations": [{"op": "put", "key": "k" * (17 << 20)}]})).json["detail"]


@pytest.mark.parametrize("route", ["POST /v1/snapshot", "PUT /v1/pools/p", "PUT /v1/quotas/p", "PUT /v1/mirrors/m", "PUT /v1/graphs/g"])
def test_every_document_has_a_limit_of_values(store, route):
    refused = send(store, '{"keys":[' + "{}," * 70_000 + "{}]}", route)
    assert refused.status == 400 and "65536 JSON values" in refused.json["detail"]


def test_a_lambdas_configuration_can_hold_a_pixel_mask(store):
    with sluice.Client(store.url, timeout=60) as client:
        client.put_lambda(BUILD / "lambdas/thumbnail.so", config={"mask": [0] * 320 * 240})
        assert client.get_lambda("thumbnail")["config"] == {"mask": [0] * 320 * 240}
        client.request("PUT", "/v1/lambdas/thumbnail/config", json={"mask": [1] * 320 * 240})
        assert client.get_lambda("thumbnail")["config"] == {"mask": [1] * 320 * 240}
        client.request("DELETE", "/v1/lambdas/thumbnail")


@pytest.mark.parametrize("escapes", [{}, {"/": r"\/", "+": r"\u002B", "=": r"\u003d"}], ids=["plain", "escaped"])
def test_the_fullest_batch_keeps_each_value_with_its_key(store, escapes):
    chance = random.Random(1)
    data = {f'one/"data":{n}': base64.b64encode(chance.randbytes(chance.choice([0, 1, 3072, 3073]))).decode() for n in range(1024)}
    labels = {"data": "label"} | {f"l{n}": "v" for n in range(31)}
    body = json.dumps({"operations": [{"op": "put", "key": key, "data": text, "labels": labels} for key, text in data.items()]}, indent=1)
    body = body.translate(str.maketrans(escapes))
    assert send(store, body).status == 200
    stored = send(store, '{"prefixes":["one/"]}', "POST /v1/snapshot").json["objects"]
    assert {each["key"]: each.get("data", "") for each in stored} == data and stored[0]["labels"] == labels
    assert "operations[0]: data must be base64" in send(store, body.replace('"data": "', r'"data": "AAA\n', 1)).json["detail"]


@pytest.mark.parametrize(("method", "message"), [("Store/Put", b"\x12\x01x" * 30_000), ("Cluster/Recover", b"\x0a\x80\x80\x02" + b"\1" * 32768)], ids=["values", "packed"])
def test_repeated_values_and_packed_numbers_count_as_fields(store, method, message):
    with grpc.insecure_channel(f"127.0.0.1:{store.grpc_port}") as channel, pytest.raises(grpc.RpcError) as refusal:
        channel.unary_unary(f"/sluice.v1.{method}")(message, timeout=60)
    assert "20,000" in refusal.value.details()
